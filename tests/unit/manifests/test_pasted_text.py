"""Files and commands that went through a web page, a chat or a word processor."""

from __future__ import annotations

import contextlib
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from swarmlet.manifests.deploy_file.workloads import parse_workloads
from swarmlet.manifests.document import FaultyError, Value, read, scalars
from swarmlet.manifests.pasted_text import restored_command, restored_yaml

LEFT, RIGHT, LOW, APOSTROPHE, DASH = "\u201c", "\u201d", "\u201e", "\u2019", "\u2013"
NBSP, ZERO = "\xa0", "\u200b"


def plain(value: Value) -> Any:
    if isinstance(value.content, dict):
        return {name: plain(entry) for name, entry in value.content.items()}
    return list(map(plain, value.content)) if isinstance(value.content, list) else value.content


def workload(fields: str) -> Any:
    requests, faults = parse_workloads(read(f"workloads: {{web: {{{fields}}}}}".encode())[0])
    return requests.workloads[0] if requests.workloads else [fault.refusal() for fault in faults]


@pytest.mark.parametrize(
    ("text", "meant"),
    [
        (f"a:\n{NBSP}{NBSP}b:{NBSP}[c,{NBSP}d]\n", {"a": {"b": ["c", "d"]}}),
        (f"a:\n{NBSP} b: |\n{NBSP} {NBSP} c{NBSP}d\n", {"a": {"b": "c d\n"}}),
        (f"{ZERO}a: b{ZERO}\n{ZERO}c: d", {"a": "b", "c": "d"}),
        (f"a: b{NBSP} # c", {"a": "b"}),
        (f"ima{ZERO}ge: b\nenviron\xadment: c", {"image": "b", "environment": "c"}),
        (f"a:\n  {DASH} b\n  \u2022 c\n  -{NBSP}d", {"a": ["b", "c", "d"]}),
        (
            f"a:\n- {LEFT}TZ=Europe/Berlin{RIGHT}\n- {RIGHT}80:80{RIGHT} # c",
            {"a": ["TZ=Europe/Berlin", "80:80"]},
        ),
        (
            f"{LEFT}a{RIGHT}: [{LEFT}b, c{RIGHT}, \u2018d{APOSTROPHE}, {LOW}it's\"]",
            {"a": ["b, c", "d", "it's"]},
        ),
        (f"{{{LEFT}a{RIGHT}: {LEFT}C:\\new{RIGHT}}}", {"a": "C:\\new"}),
        ("```yaml\na: b\n```\n", {"a": "b"}),
        ('\n~~~\n{"a": "b"}\n~~~', {"a": "b"}),
    ],
)
def test_a_look_alike_in_the_place_of_syntax_is_read_as_that(text: str, meant: Any) -> None:
    assert plain(read(text.encode())[0]) == meant


@pytest.mark.parametrize(
    "text",
    [
        f"a: {LOW}Hallo{LEFT}, sagte er, it{APOSTROPHE}s 5{NBSP}km {DASH} far",
        f'a: "{LEFT}b{RIGHT}{NBSP}"',
        f"a: |\n  {NBSP}b:{NBSP}c\n  {DASH} d\n  {LEFT}e{RIGHT}\nf: g",
        "a: \U0001f469\u200d\U0001f4bb",
    ],
)
def test_a_look_alike_inside_a_text_stays(text: str) -> None:
    assert restored_yaml(text, scalars) == text


@pytest.mark.parametrize(
    ("written", "words"),
    [
        (f"sh -c {LEFT}echo hi{RIGHT}", ("sh", "-c", "echo hi")),
        (f"sleep{NBSP}5", ("sleep", "5")),
        (f"tool --name=\u2018a b{APOSTROPHE}", ("tool", "--name=a b")),
        (
            f'echo it{APOSTROPHE}s "{LEFT}5{NBSP}km{RIGHT} {DASH}x"',
            ("echo", f"it{APOSTROPHE}s", f"{LEFT}5{NBSP}km{RIGHT} {DASH}x"),
        ),
    ],
)
def test_a_command_has_the_words_that_it_shows(written: str, words: tuple[str, ...]) -> None:
    assert workload(f"command: {written}").command == words


def test_an_escape_of_a_web_page_is_named_unless_it_is_quoted() -> None:
    (fault,) = workload("command: sh -c &quot;a &amp;&amp; b&quot;")
    assert "&quot; is an HTML escape" in fault
    assert workload("command: sed 's/x/&quot;/'").command == ("sed", "s/x/&quot;/")


def test_an_option_with_a_dash_is_named() -> None:
    (fault,) = workload(f"command: ls {DASH}all")
    assert "U+2013 (en dash)" in fault


@pytest.mark.parametrize(
    ("data", "name", "said"),
    [
        (b"\n<!DOCTYPE html>\n<html>", "a.yaml", "a saved web page"),
        (b"404: Not Found", "a.yaml", "a web server's error message"),
        (b'{"message": "Not Found", "status": "404"}', "a.yaml", "a web server's error message"),
        (
            b'<?xml version="1.0"?>\n<Error><Code>AccessDenied</Code>',
            "a.yaml",
            "a web server's error message",
        ),
        (b'{"payload":{"blob":{}}}', "a.yaml", "a saved web page"),
        (b"# syntax=1\nARG V=3\n\nFROM python:$V\n", "Dockerfile", "a Dockerfile"),
        (b"#!/bin/sh\nsudo docker run -d nginx\n", "run.sh", "stratoswarm run"),
        (b"1 services:\n2   web:\n", "a.yaml", "copied with line numbers"),
        (b"diff --git a/x b/x\n", "a.yaml", "a patch"),
        (b"a:\n<<<<<<< HEAD\n  b: 1\n=======\n  b: 2\n>>>>>>> x\n", "a.yaml", "a Git merge conflict"),
        (b"Here it is:\n\n```yaml\na: b\n```\nEnjoy", "a.yaml", "a Markdown code fence"),
        (b"pi@garden:~ $ cat a.yaml\na:\n  b: c", "a.yaml", "a shell command"),
        (b"$ cat a.toml\na = 1", "a.toml", "a shell command"),
        (b"> a:\n>   b: c", "a.yaml", "quoted text from an email"),
        (b"a:\n- &quot;80:80&quot;", "a.yaml", "an HTML escape"),
        (b"{\\rtf1\\ansi", "a.yaml", "Rich Text Format"),
        (b"PK\x03\x04\xff", "a.yaml", "a ZIP archive"),
        (f"{{{LEFT}a{RIGHT}: 1}}".encode(), "a.json", "U[+]201C"),
        (f"a = {LEFT}b{RIGHT}".encode(), "a.toml", "U[+]201C"),
        (f'a: "b{RIGHT}\nc: d'.encode(), "a.yaml", "U[+]201D"),
    ],
)
def test_what_cannot_be_undone_is_named(data: bytes, name: str, said: str) -> None:
    with pytest.raises(FaultyError, match=said):
        read(data, name)


def test_numbers_are_read_as_programs_write_them() -> None:
    request = workload("command: a, replicas: 2.0, resources: {cpu: 5E-1}")
    assert (request.replicas, request.resources.cpu) == (2, 0.5)
    assert "not a whole number" in workload("command: a, replicas: 2.5")[0]


@given(st.text(f"a:-|[],#\"'\\ \n\x85{LEFT}{RIGHT}{APOSTROPHE}{DASH}{NBSP}{ZERO}"))
def test_every_line_keeps_its_number(text: str) -> None:
    assert restored_yaml(text, scalars).count("\n") == text.count("\n")
    restored_command(text)
    with contextlib.suppress(FaultyError):
        read(text.encode())


@pytest.mark.parametrize(
    ("fields", "named"),
    [
        (f"image: web, max{DASH}replicas: 2", "U+2013 (en dash)"),
        (f"image: web, restart: al{ZERO}ways", "U+200B (zero width space)"),
        (f"image: web, replicas: 1{ZERO}0", "U+200B (zero width space)"),
    ],
)
def test_a_look_alike_inside_a_refused_word_is_named(fields: str, named: str) -> None:
    (fault,) = workload(fields)
    assert named in fault
