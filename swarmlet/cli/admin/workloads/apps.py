"""The option ``--app``, which stands for all workloads of an application."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from swarmlet.cli.parser import Parser
from swarmlet.client.transport import Transport, part
from swarmlet.errors import Code, SwarmletError, usage_error
from swarmlet.model.names import few, to_node_name
from swarmlet.model.views import View, WorkloadList, WorkloadView

#: The answers of a coordinator that is too old to store objects, and to a user of a part of the cluster.
NO_OBJECTS: Final = frozenset({Code.REQUEST_REFUSED, Code.OUTSIDE_THE_SCOPE})


def add_app(parser: Parser, does: str) -> None:
    """Add ``--app``; ``does`` begins its help."""
    parser.add_argument(
        "--app", action="append", default=[], metavar="APP", help=f"{does} an application (repeat for more)"
    )


def members(apps: Iterable[str], admin: Transport, *, ended: bool = False) -> list[WorkloadView]:
    """Return the workloads of applications; those that have ``ended`` only if asked for.

    Raises:
        SwarmletError: ``SWL-400``: an application has no such workload.
    """
    found: dict[str, WorkloadView] = {}
    for app in apps:
        items = admin.get(WorkloadList, "/v1/workloads", **({"all": "true"} if ended else {})).items
        names = {app, to_node_name(app)}  # a folder has names such as node_exporter
        own = {item.workload_id: item for item in items if item.spec.app and item.spec.app in names}
        if not own:
            others = sorted({item.spec.app for item in items if item.spec.app})
            running = f"there are {few(others, 5)}" if others else "none is running"
            raise usage_error(f"no application {app[:63]!r} is running: {running}", "stratoswarm ps")
        found |= own
    return list(found.values())


def objects_path(app: str) -> str:
    """Return the route of the objects of Kubernetes that an application was deployed from."""
    return f"/v1/namespaces/{part(app)}/objects"


def remove_objects(apps: Iterable[str], admin: Transport) -> None:
    """Remove the objects of stopped applications, if they have any, so that none starts a workload again."""
    for app in apps:
        try:
            admin.change(View, "DELETE", objects_path(app))
        except SwarmletError as refusal:
            if refusal.code not in NO_OBJECTS:
                raise
