"""A join token is taken from what people save and paste; what is said when it is not there."""

from __future__ import annotations

import os
from functools import partial
from pathlib import Path

import pytest

from swarmlet._native import Token
from swarmlet.agent.process import read_now
from swarmlet.cli.device.token_input import take_token
from swarmlet.cli.render import Renderer
from swarmlet.errors import Exit, SwarmletError
from tests.vectors import read

QUIET = Renderer(color=False, quiet=True)
TOKEN = read("tokens.txt")["token.text"].decode()


def file(tmp_path: Path, content: bytes) -> str:
    path = tmp_path / "token"
    path.write_bytes(content)
    path.chmod(0o600)
    return str(path)


@pytest.mark.parametrize(
    "saved",
    [
        f'"{TOKEN}"\n',
        f"'{TOKEN}'\n",
        f"# token for the garden pi, 24h\n{TOKEN}\n",
        f"swarmlet join --token {TOKEN}\n",
        f"join a device:\r\n  swarmlet join --token {TOKEN} --cluster 10.0.0.1:7946\r\n",
        f"SWARM_TOKEN=\u201c{TOKEN}\u201d",
        "\n".join(TOKEN[at : at + 80] for at in range(0, len(TOKEN), 80)),
    ],
)
@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_a_file_is_taken_as_people_save_it(tmp_path: Path, saved: str, encoding: str) -> None:
    expected = Token.parse(TOKEN).signed
    found = take_token(None, file(tmp_path, saved.encode(encoding)), QUIET)
    assert found is not None
    assert found.signed == expected


def test_an_argument_may_be_the_whole_command() -> None:
    found = take_token(f"swarmlet join --token '{TOKEN}'", None, QUIET)
    assert found is not None
    assert found.signed == Token.parse(TOKEN).signed


def test_a_token_that_lacks_a_character_is_called_damaged(tmp_path: Path) -> None:
    with pytest.raises(SwarmletError, match=r"SWL-102: .*its checksum does not match"):
        take_token(None, file(tmp_path, f'# pi\n"{TOKEN[:-1]}"'.encode()), QUIET)


@pytest.mark.parametrize("content", [b"", b"\n", b"  \r\n\n", b"\xef\xbb\xbf\r\n", b"\xff\xfe\r\0\n\0"])
@pytest.mark.parametrize("held", [False, True])
def test_an_empty_file_is_called_empty_and_what_fills_it_is_named(
    tmp_path: Path, content: bytes, held: bool
) -> None:
    path = file(tmp_path, content)
    with pytest.raises(SwarmletError) as caught:
        read_now(partial(take_token, None, path, QUIET))() if held else take_token(None, path, QUIET)
    failure = caught.value
    assert (failure.code, failure.exit_code) == ("SWL-118", Exit.REFUSED)
    assert f"the token file {path} is empty" in failure.what
    assert "stratoswarm cluster create-join-token -q" in failure.next


def test_a_file_that_holds_something_else_is_no_empty_one(tmp_path: Path) -> None:
    for content in (b"x", b" " * 100 + b"x"):
        with pytest.raises(SwarmletError, match=r"SWL-101: .* does not begin with swarm_join_"):
            take_token(None, file(tmp_path, content), QUIET)


@pytest.mark.parametrize("text", ["", " "])
def test_an_empty_argument_is_called_empty(text: str) -> None:
    with pytest.raises(SwarmletError, match="SWL-118: --token is empty"):
        take_token(text, None, QUIET)


@pytest.mark.parametrize(("text", "path"), [("-", None), (None, "-")])
def test_empty_standard_input_is_a_possibility_that_is_named(
    text: str | None, path: str | None, tmp_path: Path
) -> None:
    before = os.dup(0)
    try:
        os.dup2(os.open(file(tmp_path, b""), os.O_RDONLY), 0)
        with pytest.raises(SwarmletError, match="SWL-118: standard input is empty"):
            take_token(text, path, QUIET)
        reading, writing = os.pipe()
        os.close(writing)
        os.dup2(reading, 0)
        with pytest.raises(SwarmletError, match=r"SWL-101: .*standard input was empty, or it does not begin"):
            take_token(text, path, QUIET)
    finally:
        os.dup2(before, 0)
        os.close(before)


def test_the_name_of_a_file_in_place_of_the_token_is_told(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    path = Path(file(tmp_path, TOKEN.encode()))
    monkeypatch.chdir(path.parent)
    with pytest.raises(SwarmletError, match="pass it with --token-file"):
        take_token(path.name, None, QUIET)
