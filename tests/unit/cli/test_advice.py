"""A command that is told finds the cluster that the one before spoke of."""

from __future__ import annotations

import argparse

import pytest

from swarmlet.cli import node
from swarmlet.cli.advice import _COMMANDS, _HERE, place_of, placed
from swarmlet.cli.cluster import build
from swarmlet.cli.parser import parse
from swarmlet.errors import SwarmletError

HERE = " --data-dir /srv/c"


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
        ("swarmlet test-connection --cluster pi:1", "swarmlet test-connection --cluster pi:1"),
    ],
)
def test_a_device_is_told_of_its_own_directory_and_not_the_clusters(text: str, told: str) -> None:
    assert placed(text, HERE, "swarmlet") == told


@pytest.mark.parametrize("command", sorted(_COMMANDS["swarmlet"] - {"identity", "config"}))
def test_each_command_that_is_told_the_place_takes_it(command: str) -> None:
    args, _ = parse(node.build(), (command, "--data-dir", "/srv/my pi", "--config", "/etc/c.toml"))
    assert place_of(args) == " --data-dir '/srv/my pi' --config /etc/c.toml"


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
    for words in sorted(_HERE):
        with pytest.raises(SwarmletError, match="--context"):
            parse(build(), (*words.split(), "--context", "lab"))
