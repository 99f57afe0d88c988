"""A node with the agent's own supervisor, volumes and transfers."""

from __future__ import annotations

import asyncio
import contextlib
import tempfile
from collections.abc import Callable, Coroutine
from functools import cache
from pathlib import Path

from msgspec.structs import replace

from swarmlet import __version__
from swarmlet.config.folders import lent_folders
from swarmlet.config.sharing import Sharing
from swarmlet.link import messages as m
from swarmlet.link.fixed_text import memory_source
from swarmlet.link.stream_messages import LogsOpen, SecretSent, StreamClose
from swarmlet.link.stream_targets import PortTarget
from swarmlet.model.compatibility import PROTOCOL
from swarmlet.model.folders import ListedFolder
from swarmlet.model.spec import Secret
from swarmlet.model.states import AssignmentState
from swarmlet.model.volumes import latest
from swarmlet.model.workload import Kind
from swarmlet.workloads import driver_protocol
from swarmlet.workloads.drivers import Drivers
from swarmlet.workloads.persistence.volume_notes import volumes_root
from swarmlet.workloads.resources.volumes import Volumes
from swarmlet.workloads.streams.transfers import Transfers
from swarmlet.workloads.supervisor import Settings, Supervisor
from tests.fakes.drivers import FakeDriver
from tests.fakes.records import profile
from tests.sim.app_life.engine import Engine, Program
from tests.sim.app_life.line import Line
from tests.sim.app_life.virtual_time import Time

#: Seconds between two tries to connect, and between two reports of volumes.
_ROUND_S = 5


class OwnDrivers(dict):
    """The drivers that a supervisor is given, with the ``Drivers`` that it should make of them."""

    whole: Drivers


class Node:
    """One device. ``find_line`` returns the line of the coordinator that runs, if one does."""

    def __init__(
        self,
        number: int,
        folder: Path,
        clock: Time,
        find_line: Callable[[], Line | None],
        on_program: Callable[[Program], None],
    ) -> None:
        self.number, self.name, self._clock, self._find_line = number, folder.name, clock, find_line
        self.uid, self.serial = f"00000000-0000-4000-8000-{number:012d}", f"{number:032x}"
        self.engine = Engine(self.name, folder / "engine", on_program)
        self.engine.open_secret = self._open_secret
        self.is_unplugged = False
        #: The values of all secrets that it has been sent.
        self.secrets_seen = set[str]()
        self.profile = profile(self.name, engine="docker")
        self.inbox = asyncio.Queue[m.AnyMessage]()
        self.is_on = False
        self._folder, self._boots = folder, 0
        self._shared: tuple[ListedFolder, ...] = ()
        self._line: Line | None = None
        self._is_welcomed = False
        self._tasks: set[asyncio.Task] = set()
        (folder / "agent").mkdir(parents=True)

    def share(self, name: str, common: Path | None = None) -> Path:
        """Share a folder of this node, or ``common`` storage; the cluster learns of it at the next hello."""
        path = common or self._folder / name
        path.mkdir(exist_ok=True)
        self._shared += (ListedFolder(name, str(path), common=common is not None),)
        return path

    async def switch_on(self, cluster_id: str) -> None:
        identity = driver_protocol.Node(cluster_id, self.uid, self.name)
        data_dir = str(self._folder / "agent")
        settings = Settings(
            data_dir, identity, sharing=lambda: Sharing(self._shared), allows_root=lambda: True
        )
        self._supervisor = Supervisor(
            settings,
            now_ms=self._clock.wall_ms,
            clock=self._clock,
            rng=self._clock.dice,
            drivers=self._make_drivers(settings),
        )
        # As the real session does, it reports after this turn of the loop.
        self._supervisor.subscribe(lambda: asyncio.get_running_loop().call_soon(self._report))
        await self._supervisor.start()
        self.is_on, self._boots = True, self._boots + 1
        self._dialling = asyncio.create_task(self._dial())

    def _make_drivers(self, settings: Settings) -> OwnDrivers:
        store, root = self.engine.store, volumes_root(settings.data_dir, settings.node.cluster_id)
        volumes = self.engine.volumes = Volumes(root, self._clock, lambda: store, lambda: self._shared)
        given = OwnDrivers({Kind.PROCESS: FakeDriver(), Kind.CONTAINER: self.engine})
        given.whole = Drivers(given, None, volumes)
        given.whole.fetcher = lambda: self.engine
        self._transfers = made = list[Transfers]()

        @cache
        def make_transfers(runs) -> Transfers:
            made.append(Transfers(settings, volumes, lambda: store, runs, lambda: 0))
            return made[-1]

        given.whole.transfers = make_transfers
        return given

    async def cut_power(self) -> None:
        self.is_on = False
        self._dialling.cancel()
        ending = [*self._tasks]
        if self._line is not None:
            self._line.close(self._conn)
        await self._supervisor.close()
        self.engine.cut_power()
        await asyncio.gather(*ending, return_exceptions=True)
        for ahead in (transfers._ahead for transfers in self._transfers):  # a real agent's locks end with it
            for name in [*ahead._writings]:
                await ahead.drop(name)

    def list_waiting(self) -> list[str]:
        """Return the reasons of the replicas that should run here, and do not."""
        states = {AssignmentState.ASSIGNED, AssignmentState.PREPARING}
        return [one.reason for one in self._supervisor.observations() if self.is_on and one.state in states]

    async def _open_secret(self, secret: Secret) -> str:
        return self._unseal(secret, await self._supervisor.contents.sealed.get(secret))

    def _unseal(self, secret: Secret, sealed: bytes) -> str:
        with tempfile.TemporaryDirectory(dir="/dev/shm") as memory:
            file = Path(memory, "value")
            self._supervisor.contents.sealed.key().open_into(secret.about(self.uid), sealed, str(file))
            return file.read_text()

    # ---- the connection

    @property
    def is_connected(self) -> bool:
        return self._line is not None

    @property
    def is_cut_off(self) -> bool:
        return self.is_unplugged or any(one.image.endswith("cut") for one in self.engine.list_running())

    def spawn(self, work: Coroutine) -> asyncio.Task:
        """Start a task that ends with the connection."""
        task = asyncio.create_task(work)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
        return task

    def open_target(self, target) -> contextlib.AbstractAsyncContextManager:
        is_port = isinstance(target, PortTarget)  # every program listens
        return memory_source(b"hello") if is_port else self._supervisor.join(target)

    def disconnect(self) -> None:
        self._line, self._is_welcomed, self.inbox = None, False, asyncio.Queue()
        for task in self._tasks:
            task.cancel()

    async def _dial(self) -> None:
        while True:
            if self._line is None and not self.is_cut_off and (line := self._find_line()) is not None:
                self._line, self._conn = line, line.connect(self)
                self.spawn(self._listen(self.inbox))
            self._report()
            await asyncio.sleep(_ROUND_S)

    async def _listen(self, inbox: asyncio.Queue) -> None:
        supervisor = self._supervisor
        while True:
            match message := await inbox.get():
                case m.Challenge():
                    self._say(self._greet())
                case m.Welcome():
                    self._is_welcomed, self._sent, self._wants = True, set(), ()
                    supervisor.lease(held=True)
                    self._report()
                case m.ObservedAck():
                    await supervisor.acknowledge(message.taken)
                case m.Desired() if not await asyncio.shield(supervisor.apply(message)):
                    self._say(m.Resync(supervisor.generation))
                case SecretSent():
                    supervisor.contents.answered(message)
                    if message.sealed:
                        self.secrets_seen.add(
                            self._unseal(Secret(message.name, message.version), message.sealed)
                        )
                case LogsOpen():
                    self._say(StreamClose(message.stream))

    def _greet(self) -> m.Hello:
        supervisor, self._volumes = self._supervisor, latest(self._supervisor.kept_volumes())
        self._fallbacks = supervisor.fallbacks
        devices = tuple(lent_folders(self._shared, str(self._folder / "agent"), remember=True))
        return m.Hello(
            protocol=PROTOCOL,
            version=__version__,
            boot_id=f"{self.name}-{self._boots}",
            name=self.name,
            profile=replace(self.profile, devices=devices),
            generation=supervisor.generation,
            observed=supervisor.observations(),
            volumes=self._volumes,
            fallbacks=self._fallbacks,
        )

    def _report(self) -> None:
        if self._line is not None and self.is_cut_off:
            self._line.close(self._conn)
        if not self._is_welcomed:
            return
        if (fallbacks := self._supervisor.fallbacks) != self._fallbacks:
            self._fallbacks = fallbacks
            self._say(m.Observed((), fallbacks=fallbacks))
        earlier, self._wants = self._wants, self._supervisor.contents.next_requests()
        for want in (one for one in self._wants if one not in earlier):
            self._say(want)
        if (volumes := latest(self._supervisor.kept_volumes())) != self._volumes:
            self._volumes = volumes
            self._say(m.Observed((), volumes=volumes))
        unsent = {(one.assignment_id, one.sequence): one for one in self._supervisor.unacknowledged()}
        if fresh := tuple(one for key, one in unsent.items() if key not in self._sent):
            self._sent.update(unsent)
            self._say(m.Observed(fresh))

    def _say(self, message: m.AnyMessage) -> None:
        if self._line is not None:
            self._line.say(self._conn, message)
