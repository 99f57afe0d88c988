"""Adds the settings of both programs as options, and loads the checked settings for a command."""

from __future__ import annotations

import argparse
import os
from collections.abc import Iterable, Mapping

from swarmlet.config import cluster_settings, node_settings, service_settings
from swarmlet.config.cluster_settings import ClusterConfig
from swarmlet.config.load import CLUSTER, NODE, Loaded, find_place, load
from swarmlet.config.node_settings import Config, Setting
from swarmlet.config.show import add_flags, taken_flags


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
    """Return the node's settings; those of a cluster's service if its node is the only one."""
    loaded, place = load_node_settings(args), find_place(os.environ)
    service = service_settings.read(CLUSTER.name, None if place.is_root else place.home)
    if service and not loaded.chosen("data_dir") and not os.path.exists(f"{loaded.config.data_dir}/identity"):  # noqa: PTH110
        args.data_dir = f"{load(CLUSTER, environ=service).config.data_dir}/node"
        return load_node_settings(args).config
    return loaded.config
