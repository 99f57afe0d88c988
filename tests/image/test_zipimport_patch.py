"""The image's faster reading of zips, with the unchanged ``zipimport`` as its oracle."""

from __future__ import annotations

import importlib.util
import io
import marshal
import zipfile
import zipimport
from pathlib import Path
from types import SimpleNamespace

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

PATCH = Path(__file__).parents[2] / "image/zipimport_patch.py"


@pytest.fixture(scope="module")
def patched() -> SimpleNamespace:
    names = {"__name__": "patched"}
    exec(Path(zipimport.__file__).read_text() + PATCH.read_text(), names)  # noqa: S102 - as the image does
    names.setdefault("MAX_UINT32", 0xFFFFFFFF)  # both came with Python 3.13
    names["zipimporter"]._get_files = lambda self: names["_zip_directory_cache"][self.archive]
    return SimpleNamespace(**names)


def packed(members: dict[str, bytes], comment: bytes = b"") -> bytes:
    with zipfile.ZipFile(buffer := io.BytesIO(), "w", zipfile.ZIP_DEFLATED) as archive:
        archive.comment = comment
        for name, content in members.items():
            archive.writestr(name, content)
    return buffer.getvalue()


def outcome(read, path: Path) -> object:
    try:
        return read(str(path))
    except Exception as failure:  # noqa: BLE001 - both must raise the same
        return repr(failure)


@given(
    members=st.dictionaries(st.text("ab/.\xe9", min_size=1, max_size=5), st.binary(max_size=9), max_size=4),
    prefix=st.sampled_from([b"", b"", b"#!/bin/sh\n"]),
    comment=st.sampled_from([b"", b"", b"a comment"]),
    cut=st.sampled_from([0, 0, 0, 1, 22]),
)
@settings(suppress_health_check=[HealthCheck.function_scoped_fixture])
def test_every_zip_has_the_same_entries_or_error(patched, tmp_path, *, members, prefix, comment, cut) -> None:
    content = prefix + packed(members, comment)
    (path := tmp_path / "some.zip").write_bytes(content[: len(content) - cut])
    assert outcome(patched._read_directory, path) == outcome(zipimport._read_directory, path)


def loaded(importer, name: str) -> object:
    spec = importer.find_spec(name)
    found = spec and (spec.origin, spec.has_location, spec.cached, spec.submodule_search_locations)
    return found, outcome(importer.get_code, name)


@pytest.mark.parametrize("method", [zipfile.ZIP_STORED, zipfile.ZIP_DEFLATED])
def test_a_plain_zip_is_read_the_fast_way_and_has_the_same_modules(patched, tmp_path, method) -> None:
    unchecked = importlib.util.MAGIC_NUMBER + (1).to_bytes(12, "little")
    code = unchecked + marshal.dumps(compile("a = 1", "a.py", "exec"))
    members = {
        "one.py": b"",
        "package/__init__.py": b"",
        "stale.pyc": bytes(16),
        "stale.py": b"",
        "bare/": b"",
    }
    members |= {"two.pyc": code, "compiled/__init__.pyc": code, "extra.pyc": code}
    members |= {"number.pyc": unchecked + marshal.dumps(7), "short.pyc": code[:20], "old.pyc": bytes(16)}
    with zipfile.ZipFile(path := str(tmp_path / "some.zip"), "w") as archive:
        for name, content in members.items():
            entry = zipfile.ZipInfo(name)
            entry.extra = b"zz\0\0" if name == "extra.pyc" else b""
            archive.writestr(entry, content, method)
    entries = patched._read_plain_directory(path)
    assert entries.keys() == members.keys()
    assert patched._read_plain_member(path, entries["two.pyc"]) == code
    ours, theirs = patched.zipimporter(path), zipimport.zipimporter(path)
    for module in ("one", "package", "stale", "bare", "two", "compiled", "extra", "none"):
        assert loaded(ours, module) == loaded(theirs, module)
    for module in ("number", "short", "old"):
        assert outcome(ours.get_code, module) == outcome(theirs.get_code, module)
