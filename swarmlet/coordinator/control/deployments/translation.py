"""Translates a pasted file with what its sender may know of the cluster; changes nothing."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Coroutine, Sequence
from concurrent.futures import ThreadPoolExecutor
from functools import cached_property
from typing import Any, Final, TypeVar

from swarmlet import __version__
from swarmlet.coordinator.control import folders, lookup, nodes, secrets, volumes
from swarmlet.coordinator.control.access.roles import Role
from swarmlet.coordinator.control.context import Context
from swarmlet.coordinator.control.listing import Listing
from swarmlet.coordinator.control.paging import RequestedPage
from swarmlet.coordinator.control.workloads import status
from swarmlet.manifests.facts import removed_owners
from swarmlet.manifests.file_edits import edited
from swarmlet.manifests.pasted_file import translate
from swarmlet.model.folder_list import FolderView
from swarmlet.model.objects import ObjectList
from swarmlet.model.pasted_file import EditedView, EditRequest, PastedFile, TranslationView
from swarmlet.model.states import FINISHED
from swarmlet.model.views import NodeView, WorkloadView
from swarmlet.model.volume_list import VolumeView

_T = TypeVar("_T")
#: Seconds after which a fact is given up: the coordinator may have stopped.
_FACT_S: Final = 60.0
#: Reads one file at a time, since the largest take seconds.
_reader: Final = ThreadPoolExecutor(1, "translation")


#: Returns the stored objects of Kubernetes that pods of a namespace can use.
Objects = Callable[[str], Coroutine[Any, Any, ObjectList]]


async def translation(context: Context, pasted: PastedFile, objects: Objects) -> TranslationView:
    """Return the request that a pasted file stands for, or its faults."""
    loop = asyncio.get_running_loop()
    return await loop.run_in_executor(_reader, translate, pasted, _Facts(context, loop, objects))


async def edit(_context: Context, request: EditRequest) -> EditedView:
    """Return the text of a file with another domain or backup schedule."""
    return EditedView(text=await asyncio.get_running_loop().run_in_executor(_reader, edited, request))


class _Facts:
    """Asks the operations of the event loop from another thread, when a fact is first needed."""

    can_build = False
    version = __version__

    def __init__(self, context: Context, loop: asyncio.AbstractEventLoop, objects: Objects) -> None:
        self._objects = objects
        self._context = context
        self._loop = loop
        self._removed: dict[str, Sequence[WorkloadView]] = {}

    @cached_property
    def nodes(self) -> Sequence[NodeView]:
        return self._ask(_items(nodes.listing(self._context, RequestedPage(), brief=False)))

    @cached_property
    def workloads(self) -> Sequence[WorkloadView]:
        return self._ask(_items(status.listing(self._context, RequestedPage(), brief=False, hidden=FINISHED)))

    @cached_property
    def all_workloads(self) -> Sequence[WorkloadView]:
        return self._ask(
            _items(status.listing(self._context, RequestedPage(), brief=False, hidden=frozenset()))
        )

    @cached_property
    def volumes(self) -> Sequence[VolumeView]:
        if self._context.access.scope:
            return ()
        return self._ask(volumes.listing(self._context, fleets=volumes.Fleets.REPORTED)).items

    @cached_property
    def folders(self) -> Sequence[FolderView]:
        return self._ask(folders.listing(self._context)).items

    @property
    def running(self) -> Sequence[WorkloadView]:
        return [item for item in self.workloads if item.state not in FINISHED]

    @cached_property
    def secrets(self) -> set[str]:
        is_admin = self._context.role is Role.ADMIN
        return {item.name for item in self._ask(secrets.listing(self._context)).items} if is_admin else set()

    def removed(self, app: str) -> Sequence[WorkloadView]:
        if app not in self._removed:
            names = removed_owners(app, self.volumes, self.all_workloads)
            self._removed[app] = self._ask(_shown(self._context, names))
        return self._removed[app]

    def objects(self, namespace: str, *, prune: bool) -> Sequence[dict[str, Any]]:  # noqa: ARG002 - never
        if refusal := self._context.access.refusal(Role.OPERATOR):  # objects are of the whole cluster
            raise refusal
        return self._ask(self._objects(namespace)).items

    def _ask(self, operation: Coroutine[Any, Any, _T]) -> _T:
        return asyncio.run_coroutine_threadsafe(operation, self._loop).result(_FACT_S)


async def _items(listing: Awaitable[Listing[Any]]) -> list[Any]:
    return await (await listing).views()


async def _shown(context: Context, names: Sequence[str]) -> list[WorkloadView]:
    return [status.show_workload(context, lookup.workload(context, name)) for name in names]
