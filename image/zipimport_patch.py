"""Appended to ``Lib/zipimport.py``: reads plain zips faster, and leaves all others to the code above it.

A program reads the directories of three zips at each start, and ``zipimport`` decodes them field by field. It
also inflates and unmarshals each module twice, the first time only for the name of its file.
"""
# ruff: noqa: F821 - the names are those of zipimport

_read_any_directory, _get_any_filename = _read_directory, zipimporter.get_filename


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


def _get_filename(self, fullname):
    path, files = _get_module_path(self, fullname), self._get_files()
    entries = [files[path + suffix] for suffix, _, _ in _zip_searchorder if path + suffix in files]
    return entries[0][0] if len(entries) == 1 else _get_any_filename(self, fullname)


zipimporter.get_filename = _get_filename
