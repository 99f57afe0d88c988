"""Interface between the supervisor and the drivers that run workloads, and the values that they share."""

from __future__ import annotations

import re
from asyncio import Future
from collections.abc import Awaitable, Callable, Collection, Hashable, Mapping, Sequence
from types import MappingProxyType
from typing import TYPE_CHECKING, NamedTuple, Protocol

import msgspec

from swarmlet.config.sharing import Sharing
from swarmlet.errors import Code, SwarmletError
from swarmlet.model.devices import Listed
from swarmlet.model.gpus import Card
from swarmlet.model.node_conditions import NODE_FAULTS
from swarmlet.model.spec import HealthCheck
from swarmlet.model.workload import Assignment, Resources
from swarmlet.workloads.lifecycle.replica import Sight
from swarmlet.workloads.limits import Limits
from swarmlet.workloads.logs.output import LogBuffer

if TYPE_CHECKING:
    from swarmlet.model.exec_frames import Size
    from swarmlet.workloads.exit_reasons import Exit

#: Failures that may pass by themselves: an engine that starts late, a full disk, a used port, no process, an
#: unplugged device, a permission that the owner may give again.
PASSING: frozenset[str] = frozenset(
    {*NODE_FAULTS, Code.PORT_IN_USE, Code.DEVICE_MISSING, Code.PRIVILEGED_NOT_ALLOWED, Code.NOT_ISOLATED}
)

#: Failures of :meth:`Driver.prepare` that are no fault of the workload: all that this node lends is in use.
WAITING: frozenset[str] = frozenset({Code.OVER_LIMIT})


class NotYetError(Exception):
    """Something that a job needs cannot be fetched now: the network or the registry is at fault, not the job.

    ``why`` is the failure to report. The fetch is retried for as long as the job is wanted.
    """

    def __init__(self, why: SwarmletError) -> None:
        super().__init__(str(why))
        self.why = why


_NAME = re.compile(r"[A-Za-z0-9][A-Za-z0-9._-]{0,127}\Z")


class Node(msgspec.Struct):
    """The node that owns workloads; several agents may share one machine and one engine.

    Its name changes when the cluster renames it.
    """

    cluster_id: str
    node_uid: str
    name: str


class GiveUpPorts(Protocol):
    """Frees ports that the agent holds and can do without."""

    def __call__(self, needed: Collection[int], *, is_sole: bool = False) -> object:
        """Free the ``needed`` ports; ``is_sole`` says that their workload has no other."""


class Settings(NamedTuple):
    """Settings of a supervisor, which owns ``journal/`` and ``work/`` in ``data_dir``.

    ``engine`` is the unix socket of the container engine, ``auto`` or ``off``. ``hidden`` are files elsewhere
    that only the agent may read, such as its join token. ``readable`` are directories that the owner lends,
    and ``host_ports`` the ranges of ports that containers may open on this device.
    """

    data_dir: str
    node: Node
    limits: Limits = Limits()
    engine: str = "auto"
    hidden: tuple[str, ...] = ()
    readable: tuple[str, ...] = ()
    host_ports: tuple[tuple[int, int], ...] = ()
    #: Whether the cluster's users may run commands inside workloads of this node.
    allow_exec: bool = False
    #: Devices that the owner lends.
    devices: tuple[Listed, ...] = ()
    #: Returns the shared folders, and whether privileged containers are allowed. Blocks on the disk.
    sharing: Callable[[], Sharing] = Sharing
    #: Returns the graphics processors that workloads can use.
    gpus: Callable[[], tuple[Card, ...]] = tuple
    #: Returns whether the owner lets containers begin as root.
    allows_root: Callable[[], bool] = lambda: False
    give_up_ports: GiveUpPorts = lambda *_, **__: None
    #: Whether the node opens published ports too, not only the proxy's; a coordinator beside it has them.
    opens_ports: bool = True
    #: The port at which other nodes may connect.
    direct_port: int | None = None
    #: Whether processes could read all that the agent can, and the owner has not accepted that.
    is_unisolated: bool = False
    #: Whether the agent blocks containers from the cloud's metadata service.
    blocks_metadata: bool = False
    is_in_cloud: bool = False


class Job(NamedTuple):
    """One attempt to run an assignment.

    Attributes:
        assignment: The assignment to run.
        bounds: The job's limits, within what the node lends.
        uid: The user, and group, that a process runs as; ``None`` for the agent's own.
        declared: The paths of volumes that the image of a container declares, and the node keeps.
        step: The number of the step whose specification ``assignment`` has; 0 for the workload's program.
        earlier: The labels of the ended container that starts again; empty for a new container.
    """

    assignment: Assignment
    bounds: Resources
    uid: int | None = None
    declared: tuple[str, ...] = ()
    step: int = 0
    earlier: Mapping[str, str] = MappingProxyType({})


class Measure(NamedTuple):
    """Usage of a run: seconds of processor time, megabytes of memory now, number of processes."""

    cpu_s: float
    memory_mb: float
    processes: int


class ExecSession(Protocol):
    """An interactive command inside a running replica."""

    async def stream_output(self, on_output: Callable[[int, bytes], Awaitable[None]]) -> Exit:
        """Pass all output of the command to ``on_output``, by stream, and return how the command ended.

        Raises:
            SwarmletError: The end of the command is unknown.
        """
        ...

    async def write(self, data: bytes) -> None:
        """Send input to the command; empty ``data`` closes its input."""
        ...

    async def resize(self, size: Size) -> None:
        """Change the size of the command's terminal."""
        ...

    def kill(self) -> None:
        """Kill the command; never raises, it may be gone."""
        ...

    async def close(self) -> None:
        """Kill the command if it still runs, and free its resources."""
        ...


class Run(Protocol):
    """A running replica."""

    #: What the node sees of it.
    sight: Sight
    #: Called at each look without its engine, and when that is back.
    on_sight: Callable[[], None]

    @property
    def note(self) -> str:
        """A sentence about a setting that could not be applied; empty when all were."""
        ...

    @property
    def is_warning(self) -> bool:
        """Whether the note warns of a risk to the replica's data."""
        ...

    @property
    def port(self) -> int | None:
        """The port that the program was told to listen on, if any."""
        ...

    @property
    def paused_until(self) -> float:
        """The end of its last pause, by the event loop's clock; infinite during a pause."""
        ...

    @property
    def image_check(self) -> HealthCheck | None:
        """The health check of its image, if that counts."""
        ...

    @property
    def ended(self) -> Future[Exit]:
        """Its end, which :meth:`wait` returns once the output is read."""
        ...

    async def watch_dns(self, seen: Callable[[tuple[str, ...]], None]) -> None:
        """If the replica keeps its first DNS servers, pass those of its node to ``seen`` until cancelled."""
        ...

    async def pause(self) -> None:
        """Freeze all processes of the replica, until it is resumed or asked to end.

        Raises:
            SwarmletError: It cannot be paused.
        """
        ...

    async def resume(self) -> None:
        """Let the replica go on if it is paused; never raises."""
        ...

    async def address(self, port: int, *, udp: bool = False) -> tuple[str, int] | None:
        """Return the host and port at which this node reaches a replica's port; ``None`` without a network.

        Raises:
            SwarmletError: The address cannot be found now.
        """
        ...

    async def try_inside(self, command: tuple[str, ...], buffer: LogBuffer) -> Exit:
        """Run a command within the replica's limits, with its output going to ``buffer``; return its end.

        Cancelling ends the command, or leaves it to end with the workload.

        Raises:
            SwarmletError: The command cannot be run.
        """
        ...

    async def used(self, measure: Callable[[int], Measure | None]) -> Measure | None:
        """Return the usage of the replica; ``measure`` returns that of a process with all that belongs to it.

        Raises:
            SwarmletError: The usage cannot be read now.
        """
        ...

    async def exec_session(self, command: tuple[str, ...], terminal: Size | None) -> ExecSession:
        """Run a command within the replica's limits, with a terminal or with pipes.

        Raises:
            SwarmletError: The command cannot be run.
        """
        ...

    async def wait(self) -> Exit:
        """Return how the replica ended, once its output was read."""
        ...

    async def terminate(self) -> None:
        """Ask all processes of the replica to end; never raises, they may be gone."""
        ...

    async def kill(self) -> None:
        """Kill all processes of the replica; never raises, they may be gone."""
        ...


class Replicas(Hashable, Protocol):
    """The replicas of this node, for code that runs commands in them or pauses them."""

    def runs(self) -> Mapping[str, Run]:
        """Return the running replicas by their assignments' ids."""

    async def without_secrets(self, assignment_id: str, printed: str, command: Sequence[str]) -> str:
        """Return what a command has printed in a replica, without the secrets of either."""


class Driver(Protocol):
    """Runs one kind of workload."""

    async def prepare(self, job: Job) -> None:
        """Prepare everything that the job needs; may be cancelled.

        Raises:
            SwarmletError: The job cannot be prepared.
            NotYetError: The job may be prepared later; something outside this node is missing.
        """
        ...

    async def start(self, job: Job, buffer: LogBuffer) -> Run:
        """Start the job, with its output going to ``buffer``.

        Raises:
            SwarmletError: The job cannot be started; nothing of it runs.
            NotYetError: The job has to be prepared again.
        """
        ...

    async def adopt(self, job: Job, buffer: LogBuffer) -> Run | None:
        """Return the job's run that an earlier agent started, even if it just ended; ``None`` without one.

        Raises:
            SwarmletError: The engine cannot be asked now.
        """
        ...

    async def clean(self, assignment: Assignment) -> None:
        """Free resources of an ended assignment that are no longer needed; never raises."""
        ...

    async def remove(self, assignment: Assignment) -> None:
        """Remove everything of the assignment; never raises."""
        ...

    async def sweep(self, keep: Callable[[], Collection[Assignment]]) -> None:
        """Remove all that this node has of assignments not in ``keep()``; never raises."""
        ...

    def trouble(self) -> str | None:
        """Return a sentence about a problem that needs attention, or ``None``."""
        ...

    async def close(self) -> None:
        """Free all resources; workloads that run on without this agent are left running."""
        ...


def is_safe_name(assignment_id: str) -> bool:
    """Return whether an assignment's id can be a directory's name and a label's value."""
    return _NAME.match(assignment_id) is not None and ".." not in assignment_id


def variables(assignment: Assignment, node: Node) -> dict[str, str]:
    """Return the variables that every workload gets besides its own."""
    return {
        "SWARM_ASSIGNMENT_ID": assignment.assignment_id,
        "SWARM_EPOCH": str(assignment.epoch),
        "SWARM_NODE_NAME": node.name,
    }


def offered(assignment: Assignment, port: int | None) -> dict[str, str]:
    """Return the variables that a workload gets unless its own have the same names.

    Args:
        assignment: The assignment that runs: which replica of how many.
        port: The port to listen on.
    """
    env = {"SWARM_INDEX": str(assignment.replica), "SWARM_COUNT": str(assignment.spec.replicas)}
    return env if port is None else {**env, "SWARM_PORT": str(port)}


def bad_environment(env: dict[str, str]) -> str | None:
    """Return why ``env`` is no valid environment, or ``None``."""
    for name, value in env.items():
        if not name or "=" in name or "\0" in name:
            return f"{name!r} is not a valid environment variable name"
        if "\0" in value:
            return f"the value of the environment variable {name} contains a NUL character"
    return None
