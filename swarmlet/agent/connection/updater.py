"""Takes another version of this agent from the cluster: checks it, fetches it, and asks for a restart.

``swarmlet/updates`` stores and tries it; that is loaded only where there are updates.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
import os
import socket
import threading
from collections.abc import AsyncIterator, Callable, Collection
from typing import TYPE_CHECKING, TypeVar

from swarmlet import __version__
from swarmlet.config.node_settings import Config
from swarmlet.errors import Code, error
from swarmlet.identity.store import Memory
from swarmlet.link.events import Carried
from swarmlet.link.stream_descriptors import StreamDescriptors
from swarmlet.link.stream_targets import UpdateTarget
from swarmlet.model import coordinator_paths
from swarmlet.model.releases import Release
from swarmlet.model.updates import UpdateStatus
from swarmlet.system import installation
from swarmlet.updates.obstacles import AGENT, obstacle
from swarmlet.updates.parent import Parent
from swarmlet.workloads.persistence.contents import Contents
from swarmlet.workloads.processes.workdirs import let_through

if TYPE_CHECKING:
    from swarmlet.updates.store import ProgramStore

T = TypeVar("T")

_log = logging.getLogger(__name__)

PROGRAM = "swarmlet"
#: The shortest and the longest trial, whatever the cluster asks for.
_LEAST_TRIAL_S, _MOST_TRIAL_S = 5, 86_400


def trusted_keys(config: Config, memory: Memory) -> frozenset[str]:
    """Return the keys whose programs this device takes: its owner's, or else its builder's and its join's."""
    return frozenset(config.update_keys or (*installation.release_keys(), *memory.update_keys))


def has_updates(data_dir: str) -> bool:
    """Return whether an update has ever come to a data directory."""
    return os.path.isdir(f"{data_dir}/{coordinator_paths.PROGRAMS}")  # noqa: PTH112 - pathlib costs milliseconds at every start


def store_in(data_dir: str) -> ProgramStore:
    """Return the agent's updates in a data directory."""
    from swarmlet.updates.store import ProgramStore  # noqa: PLC0415 - most starts do not need it

    return ProgramStore(data_dir, PROGRAM)


def open_interpreter(data_dir: str) -> None:
    """Let workloads with users of their own reach the interpreter of an update, in the data directory.

    Call it at every start, before the node reports its Python: systemd closes the directory each time.
    """
    if installation.is_update() and os.geteuid() == 0:
        with contextlib.suppress(OSError):  # the node then reports that workloads cannot use its Python
            let_through(data_dir)


class Updater:
    """Serves the cluster's requests for updates, for one version at a time."""

    def __init__(self, config: Config, keys: Collection[str], contents: Contents, parent: Parent) -> None:
        self.parent = parent
        #: Set when the agent has to end, so that a new version is tried.
        self.restart = asyncio.Event()
        self._config = config
        self._keys = keys
        self._contents = contents
        self._requested: list[Release] = []
        self._disk = threading.Lock()

    def status(self) -> UpdateStatus:
        """Return whether this agent takes updates, and what became of the last one."""
        status = UpdateStatus(installation.processor(), self._obstacle())
        if not has_updates(self._config.data_dir):
            return status
        state = store_in(self._config.data_dir).load()
        on_trial = state.trial is not None and state.trial.version == __version__
        return UpdateStatus(status.processor, status.refusal, on_trial, state.failed)

    def _obstacle(self) -> str:
        """Return why this agent takes no update at all, with the way out; empty when it takes them."""
        return obstacle(AGENT, self._config.data_dir, self._keys, is_allowed=self._config.updates)

    @contextlib.asynccontextmanager
    async def serve(self, target: UpdateTarget) -> AsyncIterator[StreamDescriptors]:
        """Get a version ready during a block, whose stream ends then; its end leaves a download unfinished.

        Raises:
            SwarmletError: ``SWL-321`` this agent does not take it, ``SWL-323`` another update is under way.
        """
        self._check(target.release)
        ours, theirs = socket.socketpair()
        self._requested.append(target.release)
        with ours, theirs:
            preparing = asyncio.ensure_future(self._prepare(target.release))
            preparing.add_done_callback(lambda _: ours.close())

            async def ended(_: Carried) -> None:
                if preparing.done():
                    preparing.result()
                    if target.attempt:
                        await asyncio.shield(self._switch(target))

            try:
                yield StreamDescriptors(theirs.fileno(), None, ended, ends_with_source=True)
            finally:
                self._requested.remove(target.release)
                preparing.cancel()
                await asyncio.gather(preparing, return_exceptions=True)

    def _check(self, release: Release) -> None:
        from swarmlet.updates import files, state  # noqa: PLC0415 - most agents are never asked

        detail = self._obstacle() or ("" if files.is_signed(release) else "the signature is invalid")
        if detail:
            hint = "to see which nodes accept the update, run: stratoswarm nodes update --dry-run"
            raise error(
                Code.UPDATE_REFUSED, program=PROGRAM, version=release.version, detail=detail, hint=hint
            )
        trial = store_in(self._config.data_dir).load().trial
        if other := trial or next((other for other in self._requested if other != release), None):
            raise error(Code.UPDATE_UNDER_WAY, version=other.version)
        own = PROGRAM, __version__, installation.processor()
        if refusal := state.refusal(release, own, self._keys):
            raise refusal

    async def _prepare(self, release: Release) -> None:
        store = store_in(self._config.data_dir)
        if not await self._on_disk(store.has, release):
            try:
                file = await self._contents.get(release.sha256, release.size)
            except OSError as fault:
                raise store.not_installed(release.version, fault) from None
            await self._on_disk(store.add, release, file)
            self._contents.drop([release.sha256])
        await self._on_disk(store.unpack, release.version)

    async def _on_disk(self, call: Callable[..., T], *arguments: object) -> T:
        """Run a call on a thread, after that of an earlier request: cancelling does not end a thread."""

        def run() -> T:
            with self._disk:
                return call(*arguments)

        return await asyncio.to_thread(run)

    async def _switch(self, target: UpdateTarget) -> None:
        """Record the trial, and ask for the restart that begins it."""
        from swarmlet.updates.state import Trial  # noqa: PLC0415 - most agents are never asked

        limit_s = min(max(target.trial_s, _LEAST_TRIAL_S), _MOST_TRIAL_S)
        trial = Trial(target.release.version, target.attempt[:64], limit_s)
        await self._on_disk(store_in(self._config.data_dir).ask_for, trial)
        _log.info("restarting the agent for an update", extra={"version": trial.version})
        self.restart.set()
