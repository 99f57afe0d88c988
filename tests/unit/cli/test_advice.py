"""A command that is told finds the cluster that the one before spoke of."""

from __future__ import annotations

import argparse

import pytest

from swarmlet.cli import advice, node
from swarmlet.cli.advice import place_of
from swarmlet.cli.cluster import build
from swarmlet.cli.parser import Parser, _options, _subparsers, parse

HERE = " --data-dir /srv/c"
BUILDERS = {"stratoswarm": build, "swarmlet": node.build}


def placed(text: str, place: str, program: str = "stratoswarm") -> str:
    return advice.placed(text, place, program, BUILDERS[program])


@pytest.mark.parametrize(
    ("text", "told"),
    [
        ("stratoswarm inspect lamp", f"stratoswarm inspect{HERE} lamp"),
        (
            "or  stratoswarm stop lamp;  stratoswarm ps",
            f"or  stratoswarm stop{HERE} lamp;  stratoswarm ps{HERE}",
        ),
        ("run  stratoswarm down  on its coordinators", "run  stratoswarm down  on its coordinators"),
        ("next: stratoswarm nodes ls", f"next: stratoswarm nodes ls{HERE}"),
        ("stratoswarm cluster token revoke ab12", f"stratoswarm cluster token revoke{HERE} ab12"),
        ("stratoswarm cluster restore FILE", f"stratoswarm cluster restore{HERE} FILE"),
        ("stratoswarm run -- COMMAND...", f"stratoswarm run{HERE} -- COMMAND..."),
        (f"stratoswarm down{HERE}", f"stratoswarm down{HERE}"),
        ("cluster stratoswarm was founded", "cluster stratoswarm was founded"),
        ("swarmlet join --token T", "swarmlet join --token T"),
    ],
)
def test_what_was_typed_stands_behind_the_command_and_before_its_arguments(text: str, told: str) -> None:
    assert placed(text, HERE) == told
    assert placed(text, "") == text


@pytest.mark.parametrize(
    ("text", "told"),
    [
        ("swarmlet run", f"swarmlet run{HERE}"),
        ("join again: swarmlet join --token-file FILE", f"join again: swarmlet join{HERE} --token-file FILE"),
        ("swarmlet config show --origin", f"swarmlet config show{HERE} --origin"),
        ("on the coordinator run  stratoswarm nodes ls", "on the coordinator run  stratoswarm nodes ls"),
        ("no swarmlet agent runs there", "no swarmlet agent runs there"),
        ("stratoswarm/swarmlet run", "stratoswarm/swarmlet run"),
        ("swarmlet token inspect TOKEN", "swarmlet token inspect TOKEN"),
    ],
)
def test_a_device_is_told_of_its_own_directory_and_not_the_clusters(text: str, told: str) -> None:
    assert placed(text, HERE, "swarmlet") == told


def commands(parser: Parser) -> list[Parser]:
    return [command for inner in _subparsers(parser).values() for command in commands(inner)] or [parser]


@pytest.mark.parametrize("program", BUILDERS)
@pytest.mark.parametrize("place", [" --data-dir /srv/c --config /etc/c.toml", " --context lab"])
def test_exactly_the_commands_that_take_a_place_are_told_it(program: str, place: str) -> None:
    for command in commands(BUILDERS[program]()):
        command.fill()
        added = place if {*place.split()[::2]} <= {*_options([command])} else ""
        assert placed(f"{command.prog} web", place, program) == f"{command.prog}{added} web"


def test_what_is_told_is_what_the_parser_takes() -> None:
    args, _ = parse(build(), ("ps", "--data-dir", "/srv/my cluster"))
    place = place_of(args)
    assert place == " --data-dir '/srv/my cluster'"
    assert place_of(argparse.Namespace(data_dir=None, config_file="/etc/c.toml")) == " --config /etc/c.toml"
    again, _ = parse(build(), ("nodes", "ls", "--data-dir", "/srv/my cluster"))
    assert again.data_dir == "/srv/my cluster"


def test_a_command_for_this_machine_alone_is_told_without_the_context() -> None:
    start = "stratoswarm up, or  stratoswarm cluster start"
    assert placed(start, " --context lab") == start
    assert (
        placed("stratoswarm cluster status", " --context lab") == "stratoswarm cluster status --context lab"
    )
