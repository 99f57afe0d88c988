"""Where ``secret set`` takes a value from, and what it says of it: nothing."""

from __future__ import annotations

import io
from pathlib import Path
from typing import Any

import pytest

from swarmlet.cli.cluster import build
from swarmlet.cli.parser import parse
from swarmlet.cli.render import Renderer
from swarmlet.client.api import Api
from swarmlet.errors import SwarmletError
from swarmlet.model.requests import MOST_SECRET, SecretRequest
from swarmlet.model.uploads import SecretView


class Coordinator(Api):
    """Keeps what it is given."""

    def __init__(self) -> None:
        super().__init__("/nowhere")
        self.given: list[tuple[str, SecretRequest]] = []

    def change(self, _kind: type[Any], _method: str, path: str, body: Any = None) -> Any:
        self.given.append((path, body))
        return SecretView(name="password", set_ms=0, set_by="uid:0", used_by=("web",), updated=("web",))


def put(*words: str) -> SecretRequest:
    args, rest = parse(build(), ["secret", "set", "password", *words])
    args.rest = rest
    coordinator = Coordinator()
    assert args.run(args, coordinator, Renderer(color=False, quiet=False)) == 0
    ((path, request),) = coordinator.given
    assert path == "/v1/secrets/password"
    return request


def test_a_value_comes_from_a_file_as_it_is(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    file = tmp_path / "value"
    file.write_bytes(b"canary\x00\xff\n")
    request = put("--file", str(file), "--no-update")
    assert (request.value, request.update) == (b"canary\x00\xff\n", False)
    shown = capsys.readouterr()
    assert "web" in shown.err
    assert "line break" in shown.err
    assert "canary" not in shown.out + shown.err + repr(request)


def test_a_person_at_a_terminal_is_asked(monkeypatch: pytest.MonkeyPatch) -> None:
    class Terminal(io.StringIO):
        def isatty(self) -> bool:
            return True

    monkeypatch.setattr("sys.stdin", Terminal())
    monkeypatch.setattr("getpass.getpass", lambda _prompt: "typed")
    assert put().value == b"typed"


@pytest.mark.parametrize(
    ("words", "said"),
    [
        (("canary",), "as an argument"),
        (("--file", "/no/such"), "no such file"),
        (("--file", "/dev/null"), "is empty"),
        (("--file", "/dev/zero"), f"larger than {MOST_SECRET} bytes"),
    ],
)
def test_what_cannot_be_a_value_is_refused_and_not_repeated(words: tuple[str, ...], said: str) -> None:
    with pytest.raises(SwarmletError, match=said) as refused:
        put(*words)
    assert "canary" not in str(refused.value) + refused.value.next
