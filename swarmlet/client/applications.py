"""Finds the workloads of applications."""

from __future__ import annotations

import contextlib
from collections.abc import Iterable, Iterator, Sequence
from itertools import chain

from swarmlet.client.api import Api
from swarmlet.errors import NotFoundError, usage_error
from swarmlet.model.names import few, to_node_name
from swarmlet.model.views import WorkloadView


def list_names(app: str) -> list[str]:
    """Return the names of the apps that a typed name may mean: a folder has names such as node_exporter."""
    return [name for name in dict.fromkeys((app, to_node_name(app))) if name]


def list_workloads(app: str, api: Api, *, ended: bool = False, node: str | None = None) -> list[WorkloadView]:
    """Return the workloads of an app, or those on a node, newest first; ``ended`` ones if asked for."""
    lists = (api.workloads.list(ended=ended, node=node, app=name).items for name in list_names(app))
    return sorted(chain(*lists), key=lambda item: -item.created_ms)


def members(
    apps: Iterable[str], api: Api, *, ended: bool = False, node: str | None = None
) -> list[WorkloadView]:
    """Return the workloads of applications, or those on a node; those that have ``ended`` if asked for.

    Raises:
        SwarmletError: ``SWL-400``: an application has no such workload.
    """
    found: dict[str, WorkloadView] = {}
    for app in apps:
        own = {item.workload_id: item for item in list_workloads(app, api, ended=ended, node=node)}
        if not own and node:
            raise usage_error(f"no app {app[:63]!r} runs on {node}", f"stratoswarm ps --node {node}")
        if not own:
            items = api.workloads.list(ended=ended).items
            others = sorted({item.spec.app for item in items if item.spec.app})
            running = (
                f"the running apps are {few(others, 5)}" if others else "the cluster has no running apps"
            )
            raise usage_error(f"no app {app[:63]!r} is running: {running}", "stratoswarm ps")
        found |= own
    return list(found.values())


def in_start_order(apps: Sequence[str], api: Api) -> list[WorkloadView]:
    """Return the running :func:`members`, each after those that it depends on, also by way of ended tasks."""
    running = members(apps, api)
    if not any(item.spec.together and item.spec.together.after for item in running):
        return running
    from swarmlet.model.apps import in_start_order as ordered  # noqa: PLC0415 - ps needs no graphlib

    return ordered(running, sorted(members(apps, api, ended=True), key=lambda item: item.created_ms))


@contextlib.contextmanager
def suggest_app_option(command: str, purpose: str) -> Iterator[None]:
    """Make the error for an app's name, given in place of a workload's, suggest ``command --app``."""
    try:
        yield
    except NotFoundError as unknown:
        if app := unknown.fields.get("app"):
            unknown.fields["instead"] = f"{app} is an app; to {purpose}:  stratoswarm {command} --app {app}"
        raise
