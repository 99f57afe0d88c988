"""Variables of a workload from a file."""

from __future__ import annotations

import socket
import threading
from pathlib import Path

import pytest

from swarmlet.cli.admin.workloads.env_file import read_env_file
from swarmlet.cli.admin.workloads.run_request import build_request
from swarmlet.cli.cluster import build
from swarmlet.cli.parser import parse
from swarmlet.errors import UsageError


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_a_file_is_read_however_it_was_saved(tmp_path: Path, encoding: str) -> None:
    (tmp_path / ".env").write_bytes("NAME='käthe'\r\nLEVEL=info\r\n".encode(encoding))
    assert read_env_file(f"{tmp_path}/.env") == {"NAME": "käthe", "LEVEL": "info"}


def test_a_variable_that_was_typed_wins_over_the_files_and_the_last_file_over_the_others(
    tmp_path: Path,
) -> None:
    (tmp_path / "one").write_text("A=1\nB=1\nC=1\n")
    (tmp_path / "two").write_text("export B='2'\nC=2\n")
    words = ["run", "--env-file", f"{tmp_path}/one", "--env", "C=3", "--env-file", f"{tmp_path}/two", "image"]
    args, rest = parse(build(), words)
    assert build_request(args, rest).env == {"A": "1", "B": "2", "C": "3"}


def test_what_is_wrong_is_told_with_the_file_and_the_line(tmp_path: Path) -> None:
    (tmp_path / ".env").write_text("A=1\nB: 2\n")
    with pytest.raises(UsageError, match=r"\.env has no NAME=VALUE in line 2"):
        read_env_file(f"{tmp_path}/.env")
    for name in ("absent", "", "a\0b"):
        with pytest.raises(UsageError, match="cannot be read"):
            read_env_file(f"{tmp_path}/{name}")


def test_a_name_alone_passes_on_the_variable_of_this_shell(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("TOKEN", "t")
    monkeypatch.delenv("UNSET", raising=False)
    args, rest = parse(build(), ["run", "-e", "TOKEN", "-e", "UNSET", "image"])
    assert build_request(args, rest).env == {"TOKEN": "t"}


def test_a_descriptor_is_read_as_it_is_also_a_socket_that_does_not_block() -> None:
    ours, theirs = socket.socketpair()
    with ours, theirs:
        ours.settimeout(0)
        theirs.sendall(b"A=1\n")
        later = threading.Timer(0.05, lambda: (theirs.sendall(b"B=2\n"), theirs.shutdown(socket.SHUT_WR)))
        later.start()
        assert read_env_file(f"/dev/fd/{ours.fileno()}") == {"A": "1", "B": "2"}
        later.join()


def test_options_that_were_pasted_mean_what_they_show() -> None:
    pairs = ("\u201cA=b\u201d", "\u200bB=\u201cc\u201d", "C='d'")
    words = ["run", *(f"--env={pair}" for pair in pairs), "--constraint", "name==a\u200b", "web\xa0"]
    request = build_request(*parse(build(), words))
    assert request.env == {"A": "b", "B": "c", "C": "'d'"}
    assert (request.constraints, request.image) == (("name==a",), "web")


def test_values_that_docker_would_read_otherwise_are_named(tmp_path: Path) -> None:
    (tmp_path / ".env").write_text("A=a #secret\nB='secret'\nC=c#d \nexport D=d\n")
    warnings: list[str] = []
    read_env_file(f"{tmp_path}/.env", warnings.append)
    (warning,) = warnings
    assert ("removed from A, B," in warning, "secret" in warning) == (True, False)


def test_options_of_docker_mean_the_same_or_are_named() -> None:
    warnings: list[str] = []
    words = "run --tmpfs /a:size=10m --tmpfs /b:rw,size=1g,nosuid -v d:/d:ro,z --entrypoint sh web"
    request = build_request(*parse(build(), words.split()), warnings.append)
    assert (request.scratch, request.container.scratch_mb) == (("/a", "/b"), 1074)
    assert (request.container.entrypoint, request.volumes[0].read_only) == (("sh",), True)
    assert warnings == []
    with pytest.raises(UsageError, match="--tmpfs /b cannot have noexec"):
        build_request(*parse(build(), ["run", "--tmpfs", "/b:noexec", "web"]))
    assert not build_request(*parse(build(), ["run", "--tmpfs", "/a:size=10m", "web"])).container
    with pytest.raises(UsageError) as caught:
        parse(build(), ["run", "--restart", "on-failure:3", "web"])
    assert "--retries 3" in caught.value.next
