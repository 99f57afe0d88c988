"""What a node says of itself cannot drive the terminal of the person who reads it, whatever shows it."""

from __future__ import annotations

import json
import logging

import pytest
import yaml

from swarmlet.cli.admin import events
from swarmlet.cli.main import guarded
from swarmlet.cli.render import Renderer
from swarmlet.errors import error
from swarmlet.model.views import EventView
from swarmlet.report.logs import ConsoleFormatter, JsonFormatter
from tests.fakes.api import FakeApi

#: Clears the screen, in both forms a terminal knows; sets its title; turns the writing direction round.
SAID = "pi\x1b[2J \x9b2J \x1b]0;x\x07 \u202e"


def driven(text: str) -> str:
    """Return the characters that a terminal would obey."""
    return "".join(one for one in text if not one.isprintable() and one != "\n")


@pytest.mark.parametrize(
    "show",
    [
        lambda render: render.out(SAID),
        lambda render: render.say(SAID),
        lambda render: render.warn(SAID),
        lambda render: render.tell(SAID),
        lambda render: render.pass_on(SAID),
        lambda render: render.table([SAID], [[SAID]]),
        lambda render: render.fail(error("SWL-207", detail=SAID)),
        lambda render: render.fail(error("SWL-109", pattern="a", name=SAID)),
        lambda render: render.emit({"name": SAID}, "name", table=lambda _: ([], []), names=lambda: [SAID]),
    ],
)
def test_nothing_that_is_shown_drives_the_terminal(show, capsys):
    show(Renderer())
    shown = capsys.readouterr()
    assert driven(shown.out + shown.err) == ""


@pytest.mark.parametrize(("fmt", "read"), [("json", json.loads), ("yaml", yaml.safe_load)])
def test_a_format_for_programs_is_plain_and_keeps_the_value(fmt, read, capsys):
    Renderer().emit({"name": SAID}, fmt, table=lambda _: ([], []), names=list)
    shown = capsys.readouterr().out
    assert driven(shown) == ""
    assert read(shown) == {"name": SAID}


def test_followed_events_are_plain_and_one_line_each(capsys):
    class Coordinator(FakeApi):
        def get(self, kind, _path, **_query):
            return kind(items=(event,))

    event = EventView(sequence=1, at_ms=0, source="gossip", what="told", node="pi", detail=f"{SAID}\nforged")
    events._after(Coordinator(), "table", Renderer(), 0)
    shown = capsys.readouterr().out
    assert driven(shown) == ""
    assert shown.count("\n") == 1


@pytest.mark.parametrize("form", [ConsoleFormatter(), JsonFormatter()])
def test_log_lines_are_plain(form):
    record = logging.LogRecord("swarmlet", logging.INFO, "", 0, f"a node said {SAID}\nforged", (), None)
    record.reason = f"{SAID}\nforged"
    assert driven(form.format(record)) == ""
    assert form.format(record).count("\n") == 0


def test_the_traceback_of_a_failure_is_plain(capsys):
    def fail():
        raise error("SWL-109", pattern="a", name=SAID)

    assert guarded(["--debug"], fail) == 4
    shown = capsys.readouterr().err
    assert "Traceback" in shown
    assert driven(shown) == ""
