"""Keeps the project of Dask's workers up to date, and judges what they report of their tasks."""

from __future__ import annotations

import asyncio
import contextlib
import time
from collections.abc import Mapping
from typing import Any

from swarmlet.client.environment.imports import Loaded
from swarmlet.client.environment.project import Project
from swarmlet.client.functions.differences import Allowance, Differences
from swarmlet.client.functions.outputs import Outputs
from swarmlet.dask import node_program
from swarmlet.errors import Code, SwarmletError, error


class ProjectLine:
    """The project of one Dask cluster; ``scheduler`` is Dask's ``rpc`` to that."""

    def __init__(self, project: Project, differences: Differences) -> None:
        self._project, self._differences = project, differences
        self._outputs, self._allowance = Outputs(project.places.outputs), Allowance()
        self._loaded = Loaded(differences.modules)
        self._folders = self._outputs.list_folders()
        #: The version of the project and the folders that the scheduler has, and the updates that it got.
        self._sent: tuple[int, tuple[str, ...]] = 0, ()
        self._count = 0
        self._sending = asyncio.Lock()

    def look(self) -> bool:
        """Look for changes before new tasks; return whether there is something to send.

        Raises:
            SwarmletError: ``SWL-751``: a module has changed. Or the project is too large now.
        """
        with self._allowance.spending() as is_due:
            if is_due:
                if self._loaded.has_changed():
                    detail = "they keep your modules as they were before the reload"
                    raise error(Code.NODES_DIFFER, detail=detail, hint="create a new SwarmCluster")
                self._differences.check_values()
                self._project.refresh(time.monotonic())
                self._folders = self._outputs.list_folders()
        return self._sent != (self._project.version, self._folders)

    def begin_round(self, futures: Mapping[Any, Any]) -> None:
        """Let new tasks replace the outputs of earlier ones, if a client's ``futures`` have all ended."""
        if self._outputs.has_arrivals and all(one.status != "pending" for one in [*futures.values()]):
            self._outputs.forget()

    async def send(self, scheduler: Any) -> None:
        """Return once the scheduler and the workers have all changes."""
        async with self._sending:
            folders = self._folders
            version, batches = self._project.read_changes(self._sent[0])
            while changes := await asyncio.to_thread(next, batches, b""):
                await self._send_update(scheduler, changes, ())
            if folders != self._sent[1]:
                await self._send_update(scheduler, b"", folders)
            self._sent = version, folders

    async def _send_update(self, scheduler: Any, changes: bytes, folders: tuple[str, ...]) -> None:
        self._count += 1
        await getattr(scheduler, node_program.UPDATE)(
            name=f"project-{self._count}", changes=changes, folders=folders
        )

    def forget_scheduler(self) -> None:
        """Send all again, to a scheduler that has restarted."""
        self._sent = 0, ()

    async def answer_reports(self, scheduler: Any) -> None:
        """Answer workers until cancelled, also after a restart of the scheduler."""
        while True:
            with contextlib.suppress(OSError), contextlib.ExitStack() as stack:
                line = await scheduler.live_comm()
                stack.callback(line.abort)
                await line.write({"op": node_program.REPORTS})
                while True:
                    await line.write(await asyncio.to_thread(self._judge, await line.read()))
            await asyncio.sleep(1)

    def _judge(self, report: dict[str, Any]) -> tuple[str, str]:
        """Return why no result of a worker counts any more, and why that of its last task does not."""
        self._differences.check(report["findings"], self._project)
        if fault := self._differences.fault:
            self._differences.fault = None
            return f"{_describe(fault)}, in a new SwarmCluster", ""
        refusal = self._outputs.write(report["files"], f"the task {report['task']}", "its worker")
        return "", _describe(refusal) if refusal else ""


def _describe(failure: SwarmletError) -> str:
    return f"{failure}; next: {failure.next}"
