"""``stratoswarm --help`` groups its commands by task."""

from __future__ import annotations

import re

import pytest

from swarmlet.cli import cluster
from swarmlet.cli.parser import _subparsers


def test_the_help_begins_with_the_common_commands_and_lists_each_command_once() -> None:
    parser = cluster.build()
    listed = re.findall(r"^  ([a-z][a-z-]+) ", parser.format_help(), re.MULTILINE)
    assert listed[:8] == ["up", "deploy", "apps", "logs", "why", "rollback", "nodes", "ui"]
    assert sorted(listed) == sorted(_subparsers(parser))


@pytest.mark.parametrize("name", ["backup", "restore"])
def test_the_help_for_an_app_names_the_command_for_the_cluster(name: str) -> None:
    assert f"stratoswarm cluster {name}" in " ".join(_subparsers(cluster.build())[name].format_help().split())
