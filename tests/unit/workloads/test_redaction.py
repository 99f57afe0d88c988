"""What a program prints leaves its node without secrets."""

from __future__ import annotations

import base64
import html
import json
import shlex
import subprocess
from urllib.parse import quote

import pytest
from hypothesis import given
from hypothesis import strategies as st

from swarmlet.errors import Code
from swarmlet.model.spec import HealthCheck
from swarmlet.workloads.containers.exit_states import Program, unstarted
from swarmlet.workloads.health.rules import asked
from swarmlet.workloads.redaction import passwords_in_command, redacted

PASSWORD = 'p@ss/w"rd 77!'


@pytest.mark.parametrize(
    "form",
    [
        PASSWORD,
        PASSWORD[:11],
        PASSWORD.upper(),
        quote(PASSWORD, safe=""),
        json.dumps(PASSWORD)[1:-1],
        PASSWORD.encode().hex(),
        base64.b64encode(PASSWORD.encode()).decode(),
    ],
)
def test_a_secret_is_hidden_in_each_usual_form(form: str) -> None:
    assert (
        redacted(f"cannot log in with {form} at db", [f"{PASSWORD}\n"], [])
        == "cannot log in with (sealed) at db"
    )


def as_bash_quotes(value: str) -> str:
    words = ["bash", "-c", 'printf %q "$0"', value]
    return subprocess.run(words, env={"LC_ALL": "C"}, capture_output=True, text=True, check=True).stdout


@pytest.mark.parametrize(
    "secret", ["Grüße-Köln-Äpfel", "a$b&c!d#e(f)g*h", "k9'Z\"ü<x\\7'q", "пароль", "a&b!c"]
)
@pytest.mark.parametrize(
    "escaped",
    [
        ascii,
        shlex.quote,
        html.escape,
        as_bash_quotes,
        quote,
        lambda value: repr(value.encode()),
        lambda value: json.dumps(repr(value.encode())),
        lambda value: value.replace("'", "''"),
        lambda value: value.encode("ascii", "xmlcharrefreplace").decode(),
    ],
)
def test_a_secret_with_special_characters_is_hidden_however_they_are_escaped(secret: str, escaped) -> None:
    shown = redacted(f"cannot read {escaped(secret)} at db", [secret], [])
    assert shown.removeprefix("cannot read ").removesuffix(" at db").strip("b$'\"") == "(sealed)"


@pytest.mark.parametrize("user", ["a", "an", "ana"])
def test_a_password_is_hidden_in_a_header_for_basic_authentication(user: str) -> None:
    header = base64.b64encode(f"{user}:{PASSWORD}".encode()).decode()
    assert header[8:] not in redacted(f"Basic {header}", [], [PASSWORD])


@pytest.mark.parametrize(
    ("text", "variable", "shown"),
    [
        ("password tiny is wrong", "postgres://app:tiny@db/shop", "password (sealed) is wrong"),
        ("tiny is wrong", "host=db password=tiny", "(sealed) is wrong"),
        ("no answer from redis://:unknown@cache", "", "no answer from redis://:(sealed)@cache"),
        ("1 of 1 on port 80: no response", "1", "1 of 1 on port 80: no response"),
        ("untrue", "true", "untrue"),
    ],
)
def test_the_rest_of_a_line_stays_readable(text: str, variable: str, shown: str) -> None:
    assert redacted(text, [], [variable]) == shown


@given(st.text(max_size=100), st.text("0123456789@/.", min_size=8, max_size=60), st.text(max_size=100))
def test_no_long_secret_survives(before: str, secret: str, after: str) -> None:
    assert secret not in redacted(before + secret + after, [secret], [])


@pytest.mark.parametrize("line", ["password={}", '"api_key": "{}"', "DB_PASS = {}"])
def test_what_reads_like_a_password_is_hidden_although_it_is_in_no_variable(line: str) -> None:
    assert redacted(line.format("hunter2"), [], []) == line.format("(sealed)")


@pytest.mark.parametrize(
    "command",
    [
        ["redis-server", "--requirepass", "hunter2"],
        ["sh", "-c", "app --api-token='hunter2' --port 6379"],
        ["app", "redis://user:hunter2@db"],
    ],
)
def test_a_password_in_the_command_is_found(command: list[str]) -> None:
    assert set(passwords_in_command(command)) == {"hunter2"}


def test_a_command_line_in_the_place_of_a_program_is_not_quoted() -> None:
    line = "mysqladmin ping -phunter2"
    assert asked(HealthCheck(command=(line,)), None) == "mysqladmin ..."
    of_image = Program("of img:1", "pi")
    said = f"[FATAL tini (7)] exec {line} failed: No such file or directory\n".encode()
    assert "the command mysqladmin ... does not" in unstarted(said, of_image).what
    assert "the command of img:1 does not" in of_image.fault(Code.COMMAND_NOT_FOUND).what
