"""The passphrase in a file is the one that would be typed, however the file was saved."""

from __future__ import annotations

from pathlib import Path

import pytest

from swarmlet.cli.render import Renderer
from swarmlet.cli.server.passphrase import take_passphrase
from swarmlet.errors import UsageError

QUIET = Renderer(color=False, quiet=True)


def taken(tmp_path: Path, data: bytes) -> bytes:
    path = tmp_path / "passphrase"
    path.write_bytes(data)
    path.chmod(0o600)
    return take_passphrase(str(path), QUIET, twice=True)


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
@pytest.mark.parametrize("end", ["", "\n", "\r\n", "\r\na second line"])
def test_marks_encodings_and_line_ends_are_no_part_of_it(tmp_path: Path, encoding: str, end: str) -> None:
    assert taken(tmp_path, f"größer 'als' 7{end}".encode(encoding)) == "größer 'als' 7".encode()


@pytest.mark.parametrize(
    "written", ["größer als 7  ", "\tgrößer als 7\u200b", "größer\u00a0als\u20037", "gro\u0308ßer als 7"]
)
def test_what_nobody_sees_on_paper_is_no_part_of_it(tmp_path: Path, written: str) -> None:
    assert taken(tmp_path, written.encode()) == "größer als 7".encode()


def test_another_encoding_is_told_before_a_backup_is_closed_by_it(tmp_path: Path) -> None:
    with pytest.raises(UsageError, match=r"is not UTF-8 text: line 1 .* Latin-1"):
        taken(tmp_path, "größer".encode("latin-1"))


@pytest.mark.parametrize("data", [b"", b"\n", b"\xef\xbb\xbf\r\n"])
def test_an_empty_one_protects_nothing(tmp_path: Path, data: bytes) -> None:
    with pytest.raises(UsageError, match="is empty; it would protect nothing"):
        taken(tmp_path, data)
