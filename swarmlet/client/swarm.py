"""A cluster, as programs use it."""

from __future__ import annotations

import functools
import os
import time
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final, Self, Unpack

from swarmlet.client.arguments import AnyPath, checked
from swarmlet.client.connection import connect, connect_with_access, default_context
from swarmlet.client.deploy.options import DeployOptions
from swarmlet.client.function_methods import Functions
from swarmlet.client.keywords import DeployKeywords, RunFields
from swarmlet.client.log_reporter import LogReporter
from swarmlet.client.transport import riding
from swarmlet.client.workload import Workload
from swarmlet.errors import usage_error
from swarmlet.model.deployment_view import Change, ChangeView, DeploymentView
from swarmlet.model.fleets import NodeValuesView, VariablesRequest
from swarmlet.model.views import EventView, NodeView

if TYPE_CHECKING:
    from swarmlet.client.deploy.plan import Plan
    from swarmlet.client.fleet import Fleet
    from swarmlet.model.backups import RecoveryView

#: The fields that say how long a workload lives; without any it runs once, to its end.
_LIFE: Final = frozenset({"mode", "restart", "schedule", "replicas", "domain", "domains"})
#: Only output that the coordinator keeps is whole, however fast a task writes.
_KEPT: Final = {"keep": "10m"}
_EVENTS_AT_ONCE: Final = 1000
_EVENTS_PAUSE_S: Final = 0.5


class Swarm(Functions):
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
        super().__init__()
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
        """Close idle connections, and stop the workers of :meth:`map` and executors. Workloads go on."""
        self._stop_workers()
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
    def fleet(self, name: str) -> Fleet:
        """Return the app with a name that runs on each of many devices.

        Raises:
            NotFoundError: There is none.
        """
        from swarmlet.client.fleet import Fleet  # noqa: PLC0415 - for fleets alone

        return Fleet(self.api, name)

    @checked
    def set_variables(self, node: str, variables: Mapping[str, str | None]) -> NodeValuesView:
        """Set the variables that fleets fill in on a node; ``None`` removes one."""
        return self.api.fleets.set_variables(node, VariablesRequest(variables={**variables}))

    @checked
    def run(
        self,
        command: Sequence[AnyPath] | str = (),
        /,
        *,
        python: AnyPath | None = None,
        name: str | None = None,
        **fields: Unpack[RunFields],
    ) -> Workload:
        """Start a workload, by default a task that runs once; return when the cluster has accepted it.

        Args:
            command: A program with its arguments, or the arguments of ``python``. A text is split into words.
            python: A script of this machine, which comes with its project and the packages that it imports.
            name: The name of the workload; by default the cluster chooses one.
            fields: Fields of a deploy file, with its units, such as ``resources={"memory": "1g"}``. With
                ``domain="shop.example.com"`` it is a service.

        Raises:
            UsageError: A field is unknown, or has a wrong value.
        """
        from swarmlet.client.deploy.single import request_of  # noqa: PLC0415 - loads the readers of files

        given = _workload_fields(command, python, name, fields)
        if python is None:
            request = request_of(self.api, given, self._reporter)
        else:
            from swarmlet.client.environment.script_request import make_request  # noqa: PLC0415 - for scripts

            request = make_request(self.api, Path(python), given, self._reporter)
        return Workload(self.api, self.api.workloads.submit(request))

    @checked
    def plan(
        self, file: AnyPath | Sequence[AnyPath] | Mapping[str, Any], /, **options: Unpack[DeployKeywords]
    ) -> Plan:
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
        **options: Unpack[DeployKeywords],
    ) -> DeploymentView:
        """Make a :meth:`plan`, and :meth:`apply` it."""
        return self.apply(self.plan(file, **options), wait=wait, timeout=timeout)

    @checked
    def start(self, app: str, *, wait: bool = True) -> DeploymentView:
        """Start a stopped application again as it was deployed; with ``wait`` return once it runs."""
        view = self.api.deployments.start(app)
        self._until_running(view.items if wait else ())
        return view

    @checked
    def remove(self, app: str, *, volumes: bool = False) -> None:
        """Stop an application and remove it. Its data stays, unless ``volumes`` deletes that too."""
        from swarmlet.client.app_removal import remove  # noqa: PLC0415 - rarely needed

        remove(self.api, app, self._reporter, with_volumes=volumes)

    @checked
    def restore(  # noqa: PLR0913 - all but one are keywords
        self,
        backup: AnyPath,
        /,
        *,
        folder: str = "",
        node: str = "",
        to: str = "",
        only: Sequence[str] = (),
        clean: Sequence[str] = (),
        name: str | None = None,
        replace: bool = False,
        dry_run: bool = False,
        partial: bool = False,
        privileged: bool = False,
        wait: bool = True,
    ) -> tuple[ChangeView, ...]:
        """Restore an application from a backup, and return the changes of its workloads.

        Progress goes to the log. ``KeyboardInterrupt`` cancels it until the data is put in place.

        Args:
            backup: A file of this machine; with ``folder`` its name there, or an application's for the last.
            folder: The folder that a node lends.
            node: That node, where several lend the folder.
            to: The node for the volumes, even if a constraint names another.
            only: Volumes to restore, as ``NAME`` or ``WORKLOAD/NAME``; the version that runs then stays.
            clean: Host folders in which the files that the backup lacks are deleted.
            name: Another name for the application.
            replace: Whether data that is there may be destroyed.
            dry_run: Whether to only check the backup and the options.
            partial: Whether to accept that some volumes or attributes of files cannot be restored.
            privileged: Whether the application may get the access to its node that it had in the backup.
            wait: Whether to wait until the application runs.
        """
        from swarmlet.client import restores  # noqa: PLC0415 - as above
        from swarmlet.model.backups import FolderRestoreRequest, RestoreOptions  # noqa: PLC0415 - as above

        kind = functools.partial(FolderRestoreRequest, folder=folder, node=node) if folder else RestoreOptions
        volumes, folders = ((names,) if isinstance(names, str) else tuple(names) for names in (only, clean))
        options = kind(
            to=to,
            only=volumes,
            clean=folders,
            name=name,
            replace=replace,
            dry_run=dry_run,
            partial=partial,
            privileged=privileged,
        )
        changes = restores.restore(self.api, os.fspath(backup), options, self._reporter).changes
        self._until_running(changes if wait else ())
        return changes

    @checked
    def recover(
        self, node: str, /, *, to: str = "", apps: Sequence[str] = (), folder: str = "", dry_run: bool = False
    ) -> tuple[RecoveryView, ...]:
        """Restore the applications of a lost node from their newest backups, and wait until they run.

        The arguments are the options of ``stratoswarm nodes recover``. The result says what became of each
        application: one without a backup is ``skipped``.

        Raises:
            WorkError: An application could not be restored, or does not run.
        """
        from swarmlet.client import restores, transfers  # noqa: PLC0415 - as above
        from swarmlet.model.backups import RecoverRequest  # noqa: PLC0415 - as above

        names = (apps,) if isinstance(apps, str) else tuple(apps)
        request = RecoverRequest(to=to, apps=names, folder=folder, dry_run=dry_run)
        done = transfers.succeeded(restores.recover(self.api, node, request, self._reporter))
        self._until_running(done.changes)
        return done.recovery

    def _until_running(self, changes: Iterable[ChangeView]) -> None:
        from swarmlet.client import rollout  # noqa: PLC0415 - as above

        kept = [change for change in changes if change.change is not Change.GONE]
        for result in rollout.follow(self.api, kept, self._reporter):
            if result.failure is not None:
                raise result.failure

    @checked
    def events(self) -> Iterator[EventView]:
        """Return the events from this call on, without an end, also across restarts of the coordinator."""
        newest = self.api.cluster.events(limit=1).items
        return self._events_after(newest[-1].sequence if newest else 0)

    def _events_after(self, sequence: int) -> Iterator[EventView]:
        while True:
            fetch = functools.partial(self.api.cluster.events, after=sequence, limit=_EVENTS_AT_ONCE)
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
    named = {field for field, value in fields.items() if value or field not in {"domain", "domains"}}
    given: dict[str, Any] = {} if _LIFE & named else {"mode": "batch", "logs": _KEPT}
    if python is not None:
        if isinstance(command, str):
            raise usage_error(
                "the arguments of a script must be a list", 'run(["--all"], python="report.py")'
            )
        given |= {"kind": "python", "source": os.fspath(python)}
        command = [Path(python).name, *command] if command else ()
    if command:
        given["command"] = command if isinstance(command, str) else [*map(str, command)]
    return given | ({} if name is None else {"name": name}) | dict(fields)
