"""Appended to ``Lib/zipimport.py``: reads plain zips faster, and leaves all others to the code above it.

A program reads the directories of three zips at each start, and ``zipimport`` decodes them field by field. It
also reads and unmarshals each module twice, the first time only for the name of its file, with nine system
calls each time.
"""
# ruff: noqa: F821 - the names are those of zipimport

import posix as _posix

_read_any_directory = _read_directory
_find_any_spec, _get_any_code = zipimporter.find_spec, zipimporter.get_code
# The beginning of bytecode that is never compared with a source (PEP 552).
_UNCHECKED = _bootstrap_external.MAGIC_NUMBER + b"\1\0\0\0"


def _read_directory(archive):
    try:
        files = _read_plain_directory(archive)
    except Exception:  # noqa: BLE001 - the other reader raises the error that callers expect
        files = None
    return _read_any_directory(archive) if files is None else files


def _read_plain_directory(archive):
    """Return the entries of a zip without a comment, a prefix, Zip64 or names beyond ASCII; else ``None``."""
    from _struct import Struct  # noqa: PLC0415 - zipimport loads before imports work

    end, header = Struct("<4s6xHIIH"), Struct("<4s6x3H3I3H8xI")
    with _io.open_code(archive) as file:
        end_offset = file.seek(-end.size, 2)
        signature, count, size, offset, comment_size = end.unpack(file.read())
        if signature != STRING_END_ARCHIVE or comment_size or offset + size != end_offset:
            return None
        file.seek(offset)
        directory = file.read(size)
    files, position, unpack = {}, 0, header.unpack_from
    for _ in range(count):
        signature, method, time, date, crc, packed, unpacked, name_size, extra_size, comment_size, start = (
            unpack(directory, position)
        )
        position += header.size
        name = directory[position : position + name_size].decode("ascii")
        position += name_size + extra_size + comment_size
        if signature != b"PK\x01\x02" or start > offset or MAX_UINT32 in {packed, unpacked} or name[0] == "/":
            return None
        files[name] = (f"{archive}/{name}".rstrip("/"), method, packed, unpacked, start, time, date, crc)
    return files if position == size else None


def _only_entry(self, fullname):
    """Return the entry of a module and whether it is a package; ``None`` unless it has exactly one file."""
    path, files = _get_module_path(self, fullname), self._get_files()
    found = [
        (entry, is_package)
        for suffix, _, is_package in _zip_searchorder
        if (entry := files.get(path + suffix))
    ]
    return found[0] if len(found) == 1 and type(self) is zipimporter else (None, False)


def _find_spec(self, fullname, target=None):
    entry, is_package = _only_entry(self, fullname)
    if entry is None:
        return _find_any_spec(self, fullname, target)
    spec = _bootstrap.ModuleSpec(fullname, self, origin=entry[0])
    spec.has_location = True
    if is_package:
        spec.submodule_search_locations = [entry[0].rpartition("/")[0]]
    return spec


def _get_code(self, fullname):
    entry, _ = _only_entry(self, fullname)
    data = _read_plain_member(self.archive, entry) if entry and entry[0].endswith(".pyc") else b""
    if data[:8] == _UNCHECKED and isinstance(code := marshal.loads(data[16:]), _code_type):
        return code
    return _get_any_code(self, fullname)


def _read_plain_member(archive, entry):
    """Return a member by one read; nothing unless its header has its name in ASCII and no extra field."""
    path, method, size, _, start, *_ = entry
    name_size = len(path) - len(archive) - 1
    descriptor = _posix.open(archive, _posix.O_RDONLY)
    try:
        data = memoryview(_posix.pread(descriptor, 30 + name_size + size, start))
    finally:
        _posix.close(descriptor)
    header, data = data[:30], data[30 + name_size :]
    if header[:4] != b"PK\x03\x04" or header[26:] != name_size.to_bytes(4, "little") or len(data) != size:
        return b""
    return _get_decompress_func()(data, -15) if method else data


zipimporter.find_spec, zipimporter.get_code = _find_spec, _get_code
