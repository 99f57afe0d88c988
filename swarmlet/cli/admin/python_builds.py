"""``stratoswarm python``: the standalone builds of Python that this machine brings to nodes."""

from __future__ import annotations

import argparse
from pathlib import Path

from swarmlet.cli.parser import Parser, add_common, add_output
from swarmlet.cli.render import Renderer
from swarmlet.client.deploy import python_builds
from swarmlet.errors import Exit


def add_add(parser: Parser) -> None:
    """Add the options of ``python add``."""
    add_common(parser)
    parser.add_argument("file", help="an install_only archive (.tar.gz) of python-build-standalone")
    parser.set_defaults(run=add)


def add_ls(parser: Parser) -> None:
    """Add the options of ``python ls``."""
    add_common(parser)
    add_output(parser)
    parser.set_defaults(run=ls)


def add(args: argparse.Namespace, render: Renderer) -> Exit:
    """Keep a build for later deployments."""
    build = python_builds.add(Path(args.file))
    render.say(
        f"added Python {build.version} for {build.processor}: it is sent to nodes when a workload needs it"
    )
    return Exit.DONE


def ls(args: argparse.Namespace, render: Renderer) -> Exit:
    """List the builds."""
    builds = python_builds.stored()
    rows = [[one.version, one.processor, f"{one.size / 1e6:.0f} MB", one.path] for one in builds.items]
    render.emit(
        builds,
        args.output,
        table=lambda _wide: (["VERSION", "PROCESSOR", "SIZE", "FILE"], rows),
        names=lambda: [one.path for one in builds.items],
    )
    return Exit.DONE
