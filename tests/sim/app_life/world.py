"""The product's own coordinator, command line and supervisors in one process, on virtual time.

Only the container engine (``engine.py``) and the native engine's connections (``line.py``) are replaced.
"""

from __future__ import annotations

import asyncio
import contextlib
import functools
import itertools
import logging
import tempfile
from collections.abc import Callable, Coroutine, Iterator, Sequence
from pathlib import Path
from typing import Any, NamedTuple

import pytest

from swarmlet import __version__
from swarmlet.cli import cluster as command_line
from swarmlet.coordinator import leader, startup
from swarmlet.coordinator import wiring as wiring_module
from swarmlet.coordinator.api.https_setup import ApiWish
from swarmlet.coordinator.apps.registry import Registry
from swarmlet.coordinator.apps.targets import list_needed
from swarmlet.coordinator.host.listeners import ListenOptions
from swarmlet.coordinator.mesh.hub import Hub
from swarmlet.coordinator.nodes.streams import Streams
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.instances import find_latest, list_members
from swarmlet.coordinator.state.names import is_over, is_replaced
from swarmlet.coordinator.state.rendering import find_definition, render
from swarmlet.coordinator.store import queries
from swarmlet.coordinator.store.commands import AdmitNode, AnyCommand
from swarmlet.coordinator.store.results import Snapshot
from swarmlet.coordinator.wiring import CoordinatorConfig, Wiring
from swarmlet.model.address import Address
from swarmlet.model.workload import WorkloadSpec
from swarmlet.workloads import reconciler
from tests.fakes.ports import free_port
from tests.sim.app_life.engine import Program
from tests.sim.app_life.line import Line
from tests.sim.app_life.node import Node
from tests.sim.app_life.virtual_time import Command, ThreadedLoop, Time, redirect_commands

#: Seconds after which a command hangs.
_LONGEST_S = 3600


class Result(NamedTuple):
    """The end of a command; ``code`` is ``None`` if it was killed."""

    code: int | None
    output: str


class _Faults(logging.Handler):
    """Keeps the tracebacks that the product logs."""

    def __init__(self) -> None:
        super().__init__(logging.ERROR)
        self.found: list[str] = []

    def emit(self, record: logging.LogRecord) -> None:
        if record.exc_info:
            self.found.append(self.format(record))


class World:
    """A coordinator and its nodes; one that is called ``nas`` has no engine, and shares ``backups``."""

    def __init__(self, folder: Path, on_program: Callable[[Program], None]) -> None:
        self.folder, self._on_program = folder, on_program
        self.clock = Time()
        self.loop = ThreadedLoop(self.clock)
        self.nodes: dict[str, Node] = {}
        self.faults = _Faults()
        self._wiring: Wiring | None = None
        self._line: Line | None = None
        self._leader: asyncio.Task | None = None
        self._commands: list[Command] = []
        self._numbers = itertools.count(1)
        self._api: ApiWish | None = None
        #: Called after each command of the store.
        self.on_command: Callable[[AnyCommand], None] = lambda _command: None
        #: How many more commands the store takes before its coordinator dies; ``None`` for all.
        self.commands_left: int | None = None
        self.leader_away_s = 3
        #: How often a coordinator was killed.
        self.deaths = 0

    def wait_for(self, work: Coroutine | asyncio.Future) -> Any:
        return self.loop.run_until_complete(work)

    def sleep(self, seconds: float) -> None:
        self.wait_for(asyncio.sleep(seconds))

    def list_running(self) -> list[Program]:
        return [program for node in self.nodes.values() for program in node.engine.list_running()]

    @property
    def cluster(self) -> ClusterState:
        return self._wiring.cluster

    @property
    def is_busy(self) -> bool:
        """Whether the coordinator is away, or replaces, moves or copies something."""
        wiring = self._wiring
        if self._line is None or wiring.cluster.rolling or wiring.cluster.holds:
            return True
        if any(map(wiring.cluster.standings.is_busy, wiring.cluster.apps.fleets)):
            return True
        return any(not job.ended for job in wiring.transfers.jobs.views())

    def find_spec(self, app: str, service: str) -> WorkloadSpec:
        cluster = self._wiring.cluster
        return cluster.whole_spec(find_latest(cluster, cluster.apps.find_instance(app), service).workload_id)

    def read_store(self) -> Snapshot:
        return self.wait_for(self._wiring.store.read(queries.snapshot))

    def apply(self, command: AnyCommand) -> None:
        self.wait_for(self._wiring.state_writer.apply(command))

    def compare_records(self) -> str:
        """Return how the records in memory differ from the stored ones, or from the workloads."""
        stored, cluster = self.read_store(), self._wiring.cluster
        found = Registry(stored.apps, stored.instances, stored.definitions)
        for kind in ("apps", "instances", "definitions"):
            if getattr(found, kind) != getattr(cluster.apps, kind):
                return f"stored {getattr(found, kind)}, known {getattr(cluster.apps, kind)}"
        for key, instance in cluster.apps.instances.items():
            specs, members = render(cluster, instance, instance.target), list_members(cluster, key)
            if specs.keys() != {row.spec.own_name for row in members}:
                return f"{instance} has other members than its target"
            for row in (row for row in members if not is_over(cluster, row)):
                number = instance.target.services[row.spec.own_name]
                defined = cluster.unseal(find_definition(cluster, instance, row.spec.own_name, number).record)
                if defined.image != row.spec.image or defined.ports != row.spec.ports:
                    return f"{row.spec.name} does not run its definition in {instance}"
        return ""

    def _check_records(self, command: object, _result: object) -> None:
        """Note a missing definition, and a running workload that its instance does not know."""
        cluster = self._wiring.cluster
        self.on_command(command)
        apps = cluster.apps.apps.values()
        needed = set().union(*(list_needed(app, cluster.apps.list_instances(app.app_id)) for app in apps))
        if needed - cluster.apps.definitions.keys():
            self.faults.found.append(f"{needed - cluster.apps.definitions.keys()} is gone after {command}")
        for row in cluster.listed.values():
            holder = cluster.apps.find_holder(row.spec.name)
            is_known = holder == (row.spec.app, row.spec.own_name) and not is_replaced(cluster, row)
            if row.instance and not is_known and not is_over(cluster, row):
                self.faults.found.append(f"{row.spec.name} runs with the holder {holder} after {command}")

    # ---- the command line

    def begin(self, *words: str) -> Command:
        """Start ``stratoswarm`` with these words."""
        return self._start(functools.partial(command_line.main, words))

    def call(self, program: Callable[[], object]) -> None:
        """Run a user's Python program to its end."""
        assert self.finish(self._start(program)) is not None, "the program hangs"

    def _start(self, work: Callable[[], Any]) -> Command:
        command = Command(self.loop, self.clock, work)
        self._commands.append(command)
        command.start()
        return command

    def finish(self, command: Command, seconds: float = _LONGEST_S) -> Result | None:
        """Return the end of a command; ``None`` if it still runs after some seconds."""
        self.wait_for(asyncio.wait([asyncio.wrap_future(command.ended, loop=self.loop)], timeout=seconds))
        if not command.ended.done():
            return None
        command.join()
        return Result(command.ended.result(), "".join(command.output))

    def run(self, *words: str) -> Result:
        """Run ``stratoswarm`` to its end."""
        result = self.finish(command := self.begin(*words))
        assert result is not None, f"{words} hangs: {''.join(command.output)}"
        return result

    def run_well(self, *words: str) -> str:
        """Run a command that has to succeed, and return its output."""
        code, output = self.run(*words)
        assert code == 0, (words, output, self.faults.found)
        return output

    # ---- machines

    def found(self, names: Sequence[str]) -> None:
        self.run_well("cluster", "init")
        self._leader = self.loop.create_task(self._lead())
        self.sleep(1)
        self.join(names)

    def join(self, names: Sequence[str], *options: str) -> None:
        """Let nodes join with one token, which has some options. One takes the place of any of its name."""
        known = {one.jti for one in self.wait_for(self._wiring.store.read(queries.tokens))}
        uses = ("--uses", str(len(names)))
        self.run_well("cluster", "create-join-token", "--allow", "docker,root,ports", *uses, *options)
        (token,) = (
            one for one in self.wait_for(self._wiring.store.read(queries.tokens)) if one.jti not in known
        )
        for name in names:
            self.wait_for(self._admit(name, token.jti))
        self.sleep(1)

    async def _admit(self, name: str, jti: str) -> None:
        number = next(self._numbers)
        folder = self.folder / f"{number}/{name}" if name in self.nodes else self.folder / name
        node = self.nodes[name] = Node(number, folder, self.clock, lambda: self._line, self._on_program)
        if name == "nas":
            node.share("backups")
        admit = AdmitNode(
            at_ms=self.clock.wall_ms(), actor="sim", jti=jti, csr_key=f"{number:064x}", node_uid=node.uid,
            name=name, asked_name=name, chain=(b"leaf", b"root"), serial=node.serial, not_after_ms=2**50,
            profile=node.profile, capabilities=("docker", "root", "ports") * (name != "nas"), clamped=(),
            version=__version__, seen=f"192.0.2.{number % 250}",
        )  # fmt: skip
        await self._wiring.state_writer.apply(admit)
        await self.switch_on(node)

    async def switch_on(self, node: Node) -> None:
        await node.switch_on(self._wiring.cluster.cluster.cluster_id)

    async def _lead(self) -> None:
        """Run a coordinator, and the next one a few seconds after each death."""
        options = ListenOptions("127.0.0.1", 0, asked=False, second=None, advertise=())
        while True:
            config = CoordinatorConfig(self.folder / "cluster", options, api=self._api)
            self._serving = asyncio.create_task(startup.serve(config, self.clock, asyncio.Event()))
            try:
                await asyncio.wait([self._serving])
            finally:
                self.kill_leader()
                await asyncio.wait([self._serving])
            if not self._serving.cancelled():
                self.faults.found.append(f"the coordinator ended: {self._serving.exception()!r}")
            await asyncio.sleep(self.leader_away_s)

    def open_api(self) -> None:
        """Start the coordinator again with a port for users who have tokens."""
        self._api = ApiWish(Address("127.0.0.1", free_port()))
        self.kill_leader()
        self.sleep(self.leader_away_s + 10)

    def wire(self, *parts: Any) -> Wiring:
        wiring = self._wiring = Wiring(*parts)
        wiring.publishing.is_off = True  # it would open ports of this machine
        wiring.state_writer.on_changed(self._check_records)
        wiring.state_writer.on_changed(self._count_command)
        self.loop.call_later(0.5, setattr, self, "_line", wiring.link)
        return wiring

    def _count_command(self, *_change: object) -> None:
        if self.commands_left is not None:
            self.commands_left -= 1
            if self.commands_left <= 0:
                self.commands_left = None
                self.kill_leader()

    def kill_leader(self) -> None:
        """End the coordinator so that it stores and sends nothing more."""

        async def refuse(*_command: object, **_how: object) -> None:
            raise asyncio.CancelledError

        self._line = None
        if self._wiring is not None and not self._serving.done():
            self.deaths += 1
            self._wiring.link.cut()
            self._wiring.state_writer.apply = refuse
            self._serving.cancel()

    def close(self) -> None:
        for command in self._commands:
            command.is_killed = True
        for node in self.nodes.values():
            if node.is_on:
                self.wait_for(node.cut_power())
        if self._leader is not None:
            self._leader.cancel()
            self.wait_for(asyncio.wait([self._leader]))
        for command in self._commands:
            self.finish(command)
        if rest := asyncio.all_tasks(self.loop):
            for task in rest:
                task.cancel()
            self.wait_for(asyncio.wait(rest))
        self.wait_for(self.loop.shutdown_asyncgens())
        self.loop.close()


@contextlib.contextmanager
def open_world(
    on_program: Callable[[Program], None] = lambda _program: None, names: Sequence[str] = ("a", "b", "nas")
) -> Iterator[World]:
    """Yield a cluster in which nothing runs yet; ``on_program`` is told of each start of a container."""
    with contextlib.ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory())).resolve()
        patch = stack.enter_context(pytest.MonkeyPatch.context())
        world = World(folder, on_program)
        patch.chdir(folder)
        for name, value in {
            "STRATOSWARM_DATA_DIR": folder / "cluster",
            "HOME": folder,
            "XDG_CONFIG_HOME": folder / "config",
            "DOCKER_HOST": f"unix://{folder}/no-engine",
            "PATH": folder / "no-programs",
        }.items():
            patch.setenv(name, str(value))
        patch.setattr(command_line, "build", functools.cache(command_line.build))  # a tenth of the time
        patch.setattr(wiring_module, "Link", Line)
        patch.setattr(wiring_module, "Hub", lambda line, *parts: Hub(line.native, *parts))
        patch.setattr(leader, "Wiring", world.wire)
        patch.setattr(Streams, "open_stream", lambda _, uid, end: world._wiring.link.open_stream(uid, end))
        patch.setattr(reconciler, "Drivers", lambda given, _make: given.whole)
        logging.getLogger().addHandler(world.faults)
        stack.callback(logging.getLogger().removeHandler, world.faults)
        stack.enter_context(redirect_commands(patch))
        stack.callback(world.close)
        world.found(names)
        yield world
