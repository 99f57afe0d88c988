"""A cluster, as programs use it."""

from __future__ import annotations

import os
import time
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final, Self

from swarmlet.client.arguments import AnyPath, checked
from swarmlet.client.connection import connect, connect_with_access, default_context
from swarmlet.client.deploy.options import DeployOptions
from swarmlet.client.log_reporter import LogReporter
from swarmlet.client.transport import riding
from swarmlet.client.workload import Workload
from swarmlet.errors import usage_error
from swarmlet.model.deployment_view import DeploymentView
from swarmlet.model.views import EventView, NodeView

if TYPE_CHECKING:
    from swarmlet.client.deploy.plan import Plan

#: The fields that say how long a workload lives; without any it runs once, to its end.
_LIFE: Final = frozenset({"mode", "restart", "schedule", "replicas"})
#: Only output that the coordinator keeps is whole, however fast a task writes.
_KEPT: Final = {"keep": "10m"}
_EVENTS_AT_ONCE: Final = 1000
_EVENTS_PAUSE_S: Final = 0.5


class Swarm:
    """A cluster. Threads may share it, and its failures are :class:`~swarmlet.errors.SwarmletError`.

    Without arguments it is the cluster that ``stratoswarm`` would use.

    Args:
        context: A name of ``stratoswarm context ls``.
        access: A line of ``stratoswarm users token NAME --access``.

    Attributes:
        api: A typed method for each route of the admin API, such as ``api.nodes.get("pi")``.
    """

    @checked
    def __init__(self, context: str | None = None, access: str | None = None) -> None:
        self._reporter = LogReporter()
        if access is None:
            self.api = connect(default_context() if context is None else context, self._reporter.say)
        else:
            self.api = connect_with_access(access, self._reporter.say, source="access")

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_failure: object) -> None:
        self.close()

    def __repr__(self) -> str:
        return f"<Swarm at {self.api.way.shown}>"

    def close(self) -> None:
        """Close idle connections. Workloads go on."""
        self.api.close()

    @checked
    def nodes(self) -> tuple[NodeView, ...]:
        """Return the members of the cluster."""
        return self.api.nodes.list().items

    @checked
    def workloads(self, *, ended: bool = False) -> list[Workload]:
        """Return the workloads, newest first; those that have ``ended`` only if asked for."""
        return [Workload(self.api, view) for view in self.api.workloads.list(ended=ended).items]

    @checked
    def workload(self, name: str) -> Workload:
        """Return the workload with a name, ``APP/NAME`` or id.

        Raises:
            NotFoundError: There is none.
        """
        return Workload(self.api, self.api.workloads.get(name))

    @checked
    def run(
        self,
        command: Sequence[AnyPath] | str = (),
        /,
        *,
        python: AnyPath | None = None,
        name: str | None = None,
        **fields: Any,
    ) -> Workload:
        """Start a workload, by default a task that runs once; return when the cluster has accepted it.

        Args:
            command: A program with its arguments, or the arguments of ``python``. A text is split into words.
            python: A script of this machine, which runs with the node's Python.
            name: The name of the workload; by default the cluster chooses one.
            fields: Fields of a deploy file, with its units, such as ``resources={"memory": "1g"}``.

        Raises:
            UsageError: A field is unknown, or has a wrong value.
        """
        from swarmlet.client.deploy.single import request_of  # noqa: PLC0415 - loads the readers of files

        request = request_of(self.api, _workload_fields(command, python, name, fields), self._reporter)
        return Workload(self.api, self.api.workloads.submit(request))

    @checked
    def plan(self, file: AnyPath | Sequence[AnyPath] | Mapping[str, Any], /, **options: Any) -> Plan:
        """Read and check a deploy file, a Compose project or manifests; change nothing.

        Args:
            file: A file or a folder, several files, or the content of a file.
            options: Options of ``stratoswarm deploy``, such as ``prune=True``; and ``environment``, the
                variables of a Compose file in place of this process's.

        Raises:
            UsageError: The files have faults, which it lists, or an option is unknown.
        """
        from swarmlet.client.deploy.plan import plan  # noqa: PLC0415 - as above

        paths = [file] if isinstance(file, str | os.PathLike) else file
        files = paths if isinstance(paths, Mapping) else [os.fspath(path) for path in paths]
        return plan(self.api, files, DeployOptions(**options), self._reporter)

    @checked
    def apply(self, plan: Plan, *, wait: bool = True, timeout: float | None = None) -> DeploymentView:
        """Make the changes of a plan, and return them; with ``wait`` once every workload runs.

        Raises:
            WorkError: A workload failed, finds no node or port, or is late: images and workloads may each
                take ``timeout`` seconds.
        """
        from swarmlet.client.deploy.plan import apply, until_running  # noqa: PLC0415 - as above

        plan = replace(plan, options=plan.options._replace(timeout_s=timeout))
        view = apply(plan)
        for warning in view.warnings:
            self._reporter.warn(warning)
        if wait:
            until_running(plan, view.items)
        return view

    @checked
    def deploy(
        self,
        file: AnyPath | Sequence[AnyPath] | Mapping[str, Any],
        /,
        *,
        wait: bool = True,
        timeout: float | None = None,
        **options: Any,
    ) -> DeploymentView:
        """Make a :meth:`plan`, and :meth:`apply` it."""
        return self.apply(self.plan(file, **options), wait=wait, timeout=timeout)

    @checked
    def events(self) -> Iterator[EventView]:
        """Return the events from this call on, without an end, also across restarts of the coordinator."""
        newest = self.api.cluster.events(limit=1).items
        return self._events_after(newest[-1].sequence if newest else 0)

    def _events_after(self, sequence: int) -> Iterator[EventView]:
        while True:
            fetch = partial(self.api.cluster.events, after=sequence, limit=_EVENTS_AT_ONCE)
            events = riding(fetch, self._reporter.say)().items
            yield from events
            if events:
                sequence = events[-1].sequence
            else:
                time.sleep(_EVENTS_PAUSE_S)


def _workload_fields(
    command: Sequence[AnyPath] | str, python: AnyPath | None, name: str | None, fields: Mapping[str, Any]
) -> dict[str, Any]:
    """Return the fields that a deploy file would have for the arguments of :meth:`Swarm.run`."""
    given: dict[str, Any] = {} if _LIFE & fields.keys() else {"mode": "batch", "logs": _KEPT}
    if python is not None:
        if isinstance(command, str):
            raise usage_error("the arguments of a script are a list", 'run(["--all"], python="report.py")')
        given |= {"kind": "python", "source": os.fspath(python)}
        command = [Path(python).name, *command] if command else ()
    if command:
        given["command"] = command if isinstance(command, str) else [*map(str, command)]
    return given | ({} if name is None else {"name": name}) | dict(fields)
