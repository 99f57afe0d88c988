"""Takes another version of this coordinator: checks it, stores it with its agents, and asks for a restart."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable, Collection, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Final

from swarmlet import __version__
from swarmlet.errors import Code, error
from swarmlet.model import coordinator_paths
from swarmlet.model.coordinator_updates import PROGRAM, ProgramRequest, ProgramStatus
from swarmlet.model.releases import Release
from swarmlet.model.updates import UpdateStatus
from swarmlet.system import installation
from swarmlet.updates import files, state
from swarmlet.updates.obstacles import COORDINATOR, obstacle
from swarmlet.updates.offers import chosen
from swarmlet.updates.parent import Parent

if TYPE_CHECKING:
    from swarmlet.updates.store import ProgramStore

#: Seconds after which a client gets the answer that the work goes on, and in which it reads the last one.
_WORD_S: Final = 10.0
_ANSWERED_S: Final = 0.2

#: Brings files into this coordinator's content, by their digests.
Fetch = Callable[[Collection[str]], Awaitable[None]]

logger = logging.getLogger(__name__)


class OwnProgram:
    """The program of this coordinator, for the life of its process.

    Args:
        directory: The data directory.
        keys: The keys whose programs it takes.
        is_allowed: Whether its owner lets the cluster update it.
    """

    def __init__(self, directory: Path, keys: Collection[str] = (), *, is_allowed: bool = True) -> None:
        self._directory = directory
        self.keys = tuple(keys)
        self._is_allowed = is_allowed
        #: The process that tries this version, if one does.
        self.parent = Parent()
        #: Set when the coordinator has to end, so that a new version is tried.
        self.restart = asyncio.Event()
        #: Held by the leader from its look at the coordinators to the answer of the one that it asks.
        self.asking = asyncio.Lock()
        self._preparing: tuple[Sequence[Release], asyncio.Task[None]] | None = None

    @property
    def store(self) -> ProgramStore:
        """The updates in the data directory."""
        from swarmlet.updates.store import ProgramStore  # noqa: PLC0415 - most starts do not need it

        return ProgramStore(self._directory, PROGRAM)

    def status(self) -> ProgramStatus:
        """Return whether this coordinator takes updates, and what became of the last one."""
        stored = self.store.load()
        refusal = obstacle(COORDINATOR, self._directory, self.keys, is_allowed=self._is_allowed)
        updates = UpdateStatus(installation.processor(), refusal, stored.trial is not None, stored.failed)
        return ProgramStatus(__version__, updates, self.keys)

    async def take(self, request: ProgramRequest, fetch: Fetch | None = None) -> bool:
        """Get a version ready, and restart with it if that is asked; return false while that goes on.

        A repeated request does no harm, also after the restart.

        Raises:
            SwarmletError: ``SWL-321`` it is not taken, ``SWL-322`` it cannot be installed, ``SWL-323``
                another update is under way; as ``fetch``.
        """
        stored = self.store.load()
        attempts = {known.attempt for known in (stored.trial, stored.failed) if known is not None}
        if request.attempt in attempts:
            return True
        if stored.trial is not None:
            raise error(Code.UPDATE_UNDER_WAY, version=stored.trial.version)
        own, agents = chosen(request.releases, self.status())
        if not await self._prepared(own, agents, fetch):
            return False
        if request.attempt:
            self.store.ask_for(state.Trial(own.version, request.attempt, request.trial_s))
            logger.warning("the coordinator is restarting for an update", extra={"version": own.version})
            asyncio.get_running_loop().call_later(_ANSWERED_S, self.restart.set)
        return True

    async def _prepared(self, own: Release, agents: Sequence[Release], fetch: Fetch | None) -> bool:
        """Wait a while for the task that stores a version, which goes on when a client is gone."""
        wanted = (own, *agents)
        if self._preparing is not None and self._preparing[0] != wanted:
            others, task = self._preparing
            if not task.done():
                raise error(Code.UPDATE_UNDER_WAY, version=others[0].version)
            self._preparing = None
        if self._preparing is None:
            task = asyncio.create_task(self._prepare(own, agents, fetch))
            task.add_done_callback(lambda ended: ended.cancelled() or ended.exception())
            self._preparing = wanted, task
        task = self._preparing[1]
        await asyncio.wait([task], timeout=_WORD_S)
        if task.done():
            self._preparing = None
            task.result()
        return task.done()

    async def _prepare(self, own: Release, agents: Sequence[Release], fetch: Fetch | None) -> None:
        if fetch is not None:
            await fetch([release.sha256 for release in (own, *agents)])
        await asyncio.to_thread(self._install, own, agents)

    def _install(self, own: Release, agents: Sequence[Release]) -> None:
        store, content = self.store, self._directory / coordinator_paths.CONTENT
        for release in (own, *agents):
            files.check_content(files.ProgramFile(content / release.sha256, release))
        if not store.has(own):
            store.add(own, content / own.sha256)
        for agent in agents:
            store.add_beside(agent, content / agent.sha256)
        store.unpack(own.version)


#: The program of a coordinator that has no process of its own to restart.
UNCHANGING: Final = OwnProgram(Path("/nonexistent"), is_allowed=False)
