"""Adds the settings of both programs as options, and loads the checked settings for a command."""

from __future__ import annotations

import argparse
import contextlib
import os
from collections.abc import Iterable, Mapping

from swarmlet.config import cluster_settings, node_settings, service_settings
from swarmlet.config.cluster_settings import ClusterConfig
from swarmlet.config.load import CLUSTER, NODE, Loaded, find_place, load
from swarmlet.config.node_settings import Config, Setting
from swarmlet.config.show import add_flags, taken_flags
from swarmlet.errors import SwarmletError


def add_settings(
    parser: argparse.ArgumentParser, table: Iterable[Setting], only: frozenset[str] | None = None
) -> None:
    """Add ``--config`` and an option for every setting that has a flag.

    Args:
        parser: The parser that gets the options.
        table: A settings table.
        only: Fields to add; ``None`` for all.
    """
    group = parser.add_argument_group(
        "settings (you can also set them in the environment or a configuration file)"
    )
    group.add_argument(
        "--config", metavar="FILE", dest="config_file", help="read settings from this TOML file"
    )
    keys = [key for key in table if only is None or key.field in only]
    add_flags(group, keys, [key.field for key in keys])  # type: ignore[arg-type] # a group adds as a parser does


def load_node_settings(args: argparse.Namespace, environ: Mapping[str, str] | None = None) -> Loaded[Config]:
    """Return the node's settings for these arguments; ``SWL-401`` names all that is wrong."""
    return load(NODE, taken_flags(args, node_settings.SETTINGS), args.config_file, environ)


def load_cluster_settings(args: argparse.Namespace) -> Loaded[ClusterConfig]:
    """Return the coordinator's settings for these arguments; ``SWL-401`` names all that is wrong."""
    return load(CLUSTER, taken_flags(args, cluster_settings.SETTINGS), args.config_file)


def node_to_show(args: argparse.Namespace) -> Config:
    """Return the node's settings; those of the node of ``stratoswarm up`` if that is the only one."""
    loaded, place = load_node_settings(args), find_place(os.environ)
    if loaded.chosen("data_dir") or os.path.exists(f"{loaded.config.data_dir}/identity"):  # noqa: PTH110
        return loaded.config
    service = service_settings.read(CLUSTER.name, None if place.is_root else place.home)
    with contextlib.suppress(SwarmletError):  # wrong settings of a cluster are not a node's
        directory = f"{load(CLUSTER, environ=service or None).config.data_dir}/node"
        if service or os.path.exists(f"{directory}/identity"):  # noqa: PTH110
            args.data_dir = directory
            return load_node_settings(args).config
    return loaded.config
