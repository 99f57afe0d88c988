"""``stratoswarm down``: stops what ``up`` or its service keeps running."""

from __future__ import annotations

import argparse
import contextlib

from swarmlet.boot import installed
from swarmlet.boot.manager import Manager
from swarmlet.boot.service import CLUSTER
from swarmlet.cli.parser import Parser, add_common
from swarmlet.cli.render import Renderer
from swarmlet.cli.server import at_boot
from swarmlet.cli.server.up_record import Record
from swarmlet.cli.services import service_of
from swarmlet.cli.settings import load_cluster_settings
from swarmlet.client.admin_socket import socket_of
from swarmlet.client.api import Api
from swarmlet.errors import Code, Exit, SwarmletError, error
from swarmlet.model.names import few

#: Workloads that a sentence names.
_NAMED = 5


def add_down(parser: Parser) -> None:
    """Add the options of ``down``."""
    add_common(parser)
    parser.add_argument(
        "--not-at-boot",
        action="store_true",
        help="also remove the system service that  up --at-boot  installed; all data is kept",
    )
    parser.add_argument(
        "--uninstall",
        action="store_true",
        help="also remove the system service, settings and programs; all data is kept",
    )
    parser.set_defaults(run=down)


def down(args: argparse.Namespace, render: Renderer) -> Exit:
    """End the processes that ``up`` keeps running; all data on disk stay."""
    directory = load_cluster_settings(args).config.data_dir
    containers = _containers(directory)
    manager = service_of(CLUSTER, directory)
    if manager is not None:
        manager.stop()
    if args.uninstall:
        return _uninstall(directory, manager, containers, render)
    if manager is None or Record(directory).keeper():
        _stop(directory)
    render.say(f"the cluster in {directory} has stopped; to start it again: stratoswarm up")
    if manager is not None and args.not_at_boot:
        at_boot.uninstall(manager, directory, render)
    elif manager is not None:
        render.say(at_boot.at_next_boot(manager))
    if containers:
        names = few(containers, _NAMED)
        render.say(
            f"these containers keep running: {names}; to stop them:  stratoswarm up -d,  then  stratoswarm"
            " stop NAME"
        )
    return Exit.DONE


def _stop(directory: str) -> None:
    """End the processes of ``up``; raise ``SWL-627`` if there are none, but a coordinator runs."""
    try:
        Record(directory).stop()
    except SwarmletError as failure:
        if (
            failure.code == Code.COORDINATOR_NOT_RUNNING
            and (pid := installed.holder(CLUSTER, directory)) is not None
        ):
            raise error(Code.NOT_STARTED_BY_UP, path=directory, pid=str(pid)) from None
        raise


def _uninstall(directory: str, manager: Manager | None, containers: list[str], render: Renderer) -> Exit:
    """End what still runs, which may be nothing, and uninstall."""
    from swarmlet.cli.server.engine_leftovers import leftovers  # noqa: PLC0415 - for this alone
    from swarmlet.cli.server.uninstall import uninstall  # noqa: PLC0415 - for this alone

    record = Record(directory)
    if record.keeper():
        record.stop()
    record.end_leftovers()
    left = [*leftovers(directory)]  # first: the program's files are about to go
    uninstall(directory, manager, render)
    for line in left:
        render.say(line)
    if containers and not left:
        render.say(f"these containers keep running: {few(containers, _NAMED)}; to find them:  docker ps")
    return Exit.DONE


def _containers(directory: str) -> list[str]:
    """Return the workloads whose containers outlive the cluster; none when it does not answer."""
    with contextlib.suppress(SwarmletError):
        workloads = Api(socket_of(directory)).workloads.list().items
        return [
            workload.name for workload in workloads if workload.spec.kind.outlives_agent and workload.running
        ]
    return []
