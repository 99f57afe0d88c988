"""What people type by habit is answered with what does the same here, and that is taken."""

from __future__ import annotations

import re

import pytest

from swarmlet.cli import cluster, foreign_commands, node
from swarmlet.cli.parser import Parser, parse
from swarmlet.errors import SwarmletError

TABLES = (
    foreign_commands.CLUSTER,
    foreign_commands.DEVICE,
    foreign_commands.RUN,
    foreign_commands.DEPLOY,
    foreign_commands.EXEC,
    foreign_commands.NODES,
    foreign_commands.INNER_CLUSTER,
)


def refused(parser: Parser, *words: str) -> SwarmletError:
    with pytest.raises(SwarmletError, match="SWL-400") as caught:
        parse(parser, words)
    return caught.value


@pytest.mark.parametrize(
    ("words", "told"),
    [
        (("run", "--net", "bridge", "nginx"), "--network host"),
        (("run", "--rm", "-it", "alpine", "sh"), "omit this option"),
        (("run", "python3", "-i"), "stratoswarm run -- python3 -i  for a process"),
        (("attach", "lamp"), "stratoswarm logs -f NAME"),
        (("delete", "lamp"), "stratoswarm rm APP"),
        (("run", "--on", "pi", "nginx"), "--constraint name==NODE"),
        (("nodes", "delete", "pi"), "stratoswarm nodes rm NODE"),
        (("cluster", "stop"), "stratoswarm down"),
        (("nodse", "ls"), "did you mean  nodes ?"),
    ],
)  # fmt: skip
def test_a_habit_is_answered_with_what_does_the_same(words: tuple[str, ...], told: str) -> None:
    assert told in refused(cluster.build(), *words).next


def test_a_command_of_the_cluster_typed_on_a_device_is_sent_there() -> None:
    assert refused(node.build(), "ps").next == "stratoswarm ps  on the coordinator"


@pytest.mark.parametrize("text", [one for table in TABLES for one in table.values()])
def test_every_command_that_is_told_exists(text: str) -> None:
    for program, line in re.findall(r"\b(swarmlet|stratoswarm) ((?:[A-Za-z-]+ ?)+)", text):
        parser = node.build() if program == "swarmlet" else cluster.build()
        words = [word for word in line.split() if word.islower()]
        for word in words:
            inner = [
                one for one in parser._actions if getattr(one, "choices", None) and not one.option_strings
            ]
            if word.startswith("-"):
                assert any(word in one.option_strings for one in parser._actions), text
            elif inner and isinstance(inner[0].choices, dict):
                assert word in inner[0].choices, text
                parser = inner[0].choices[word]
                parser.fill()


@pytest.mark.parametrize("known", [cluster.build()._actions[-1].choices, node.build()._actions[-1].choices])
def test_no_habit_hides_a_command(known: dict[str, Parser]) -> None:
    table = foreign_commands.CLUSTER if "run" in known and "ps" in known else foreign_commands.DEVICE
    assert not set(table) & set(known)
