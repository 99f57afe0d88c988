"""The table of ailments that a node can report to the coordinator. Pure.

Health is only a grade: ``stratoswarm nodes ls`` shows the names of the ailments, ``nodes inspect`` their
meaning. A released name keeps its meaning; names of newer agents are shown as they are.
"""

from __future__ import annotations

import enum
import re
from collections.abc import Collection, Iterable
from typing import NamedTuple

from swarmlet.errors import Code
from swarmlet.model.health import DISK_FULL_BYTES, Health


class Ailment(enum.StrEnum):
    """One problem of a device, the worst first."""

    READ_ONLY = "disk-read-only"
    UNWRITABLE = "disk-unwritable"
    FULL = "disk-full"
    ENGINE_FULL = "engine-disk-full"
    ENGINE_DOWN = "engine-down"
    CANNOT_START = "cannot-start"
    NOEXEC = "disk-noexec"
    BATTERY = "battery-low"
    VOLTAGE = "low-voltage"
    HOT = "hot"
    NEARLY_FULL = "disk-nearly-full"
    ENGINE_NEARLY_FULL = "engine-disk-nearly-full"
    NO_METADATA = "no-metadata"
    METERED = "metered"


class Meaning(NamedTuple):
    """The consequences of an ailment for a node, and the remedy.

    Attributes:
        words: The description of the ailment.
        help: The remedy for a user.
        idle: Whether the node gets no new workloads.
        leaves_s: Seconds of the ailment after which a service moves to another node; each such period moves
            one more.
        healthy: Whether nothing is wrong, and the cluster only spares the node.
        reaction: The cluster's reaction, where the other attributes do not say it.
    """

    words: str
    help: str
    idle: bool = False
    leaves_s: int | None = None
    healthy: bool = False
    reaction: str = ""

    @property
    def rule(self) -> str:
        """The cluster's reaction to the ailment."""
        if self.healthy:
            return (
                "other nodes are preferred for new workloads, and no workload moves to this node"
                " automatically"
            )
        if self.leaves_s is None:
            return "it gets no new workloads" if self.idle else self.reaction
        first = "it gets no new workloads"
        if not self.idle:
            first = "other nodes are preferred for new workloads, this node gets fewer batch tasks"
        return f"{first}, and every {self.leaves_s // 60} min one service is moved to another node"


_FREE_ENGINE_DISK = (
    "on the node,  swarmlet doctor  names the disk, and  docker system df  shows what fills it"
)

MEANINGS = {
    Ailment.READ_ONLY: Meaning(
        "the node's disk is read-only",
        "check the node's system log and its disk, and remount the disk as writable",
        idle=True,
    ),
    Ailment.UNWRITABLE: Meaning(
        "the node cannot write to its disk", "check the node's system log", idle=True
    ),
    Ailment.FULL: Meaning(
        "the node's disk is full",
        "stratoswarm volume ls  shows the sizes of volumes; on the node,  swarmlet doctor  names the disk",
        idle=True,
    ),
    Ailment.ENGINE_FULL: Meaning(
        "the disk with the node's images and volumes is full", _FREE_ENGINE_DISK, idle=True
    ),
    Ailment.ENGINE_DOWN: Meaning(
        "the node's container engine is not responding",
        "restart the engine on the node, for example with  sudo systemctl restart docker",
        reaction="services whose containers have exited move to other nodes if they can",
    ),
    Ailment.CANNOT_START: Meaning(
        "a problem on the node kept a workload from starting",
        "run  swarmlet doctor  on the node",
        reaction="other nodes are preferred for new workloads, and waiting replicas move to those nodes",
    ),
    Ailment.NOEXEC: Meaning(
        "the node's data directory is mounted noexec",
        "mount the directory without noexec, or set SWARM_DATA_DIR; in a systemd unit, list the directory in"
        " ExecPaths=",
        reaction="the node gets no workloads that upload their own executable",
    ),
    Ailment.BATTERY: Meaning(
        "the node's battery is nearly empty", "connect the node to power", idle=True, leaves_s=60
    ),
    Ailment.VOLTAGE: Meaning(
        "the node's supply voltage is too low",
        "use the board's official power supply and a short cable",
        leaves_s=600,
    ),
    Ailment.HOT: Meaning(
        "the node's CPU is throttled because it is too hot",
        "improve the node's cooling, or run fewer workloads on it",
        leaves_s=600,
    ),
    Ailment.NEARLY_FULL: Meaning("the node's disk is nearly full", "free some disk space on the node"),
    Ailment.ENGINE_NEARLY_FULL: Meaning(
        "the disk with the node's images and volumes is nearly full", _FREE_ENGINE_DISK
    ),
    Ailment.NO_METADATA: Meaning(
        "the cloud metadata service is failing, and the node would miss an interruption notice",
        "let the agent reach the metadata service; if the machine is not in a cloud, set SWARM_CLOUD=off",
    ),
    Ailment.METERED: Meaning(
        "the node's connection is metered",
        "if the connection is not metered, set SWARM_METERED=no on the node",
        healthy=True,
    ),
}
#: The ailments that reduce the workloads of a node while they last.
STRAINS = frozenset(ailment for ailment, meaning in MEANINGS.items() if meaning.leaves_s is not None)

#: Codes of failed starts that lie with the node alone: its disk, its engine, its kernel.
NODE_FAULTS = (
    Code.DATA_DIR_UNWRITABLE,
    Code.DISK_FULL,
    Code.ENGINE_MISSING,
    Code.SPAWN_FAILED,
    Code.DISK_NOEXEC,
)

#: The most names that a node can report, and their form: no name can disturb a table.
_MOST = 8
_WORD = r"[a-z][a-z-]{0,31}\Z"


def plain(names: Iterable[str]) -> tuple[str, ...]:
    """Return the valid names of a node's ailments."""
    return tuple(name for name in names if re.match(_WORD, name))[:_MOST]


def current(reported: tuple[str, ...], health: int, disk_free: int | None) -> tuple[str, ...]:
    """Return the ailments of a node by its last report and heartbeat, which may be the newer one.

    Args:
        reported: The ailments in its last report.
        health: The health in its last heartbeat.
        disk_free: Free bytes in the file system of its data directory, by the heartbeat.
    """
    if health == Health.OK:
        return tuple(name for name in reported if name in MEANINGS and MEANINGS[Ailment(name)].healthy)
    if health != Health.FAILING or any(MEANINGS[name].idle for name in Ailment if name in reported):
        return reported
    # A node reports free space again at twice the bound, so that its state does not flap.
    is_full = disk_free is not None and disk_free < 2 * DISK_FULL_BYTES
    return (str(Ailment.FULL if is_full else Ailment.UNWRITABLE), *reported)


def explain(names: Collection[str]) -> str:
    """Return the ailments of a node as a sentence; empty when there are none."""
    meanings = [MEANINGS[ailment] for ailment in Ailment if ailment in names]
    explained = [
        f"{meaning.words}, so {meaning.rule}" if meaning.rule else meaning.words for meaning in meanings
    ]
    unknown = [f"the node reports {name}" for name in names if name not in MEANINGS]
    return "; ".join(explained + unknown)


def idle_for(names: Collection[str]) -> str:
    """Return the worst ailment that keeps new workloads off a node; empty when there is none."""
    if not names:  # as for most nodes, at each of their changes
        return ""
    return next(
        (MEANINGS[ailment].words for ailment in Ailment if ailment in names and MEANINGS[ailment].idle), ""
    )


def advice(names: Collection[str]) -> str:
    """Return the remedy for the worst known ailment; empty when there is none."""
    meanings = (MEANINGS[ailment] for ailment in Ailment if ailment in names)
    return next((meaning.help for meaning in meanings if not meaning.healthy), "")


def is_ill(names: Collection[str]) -> bool:
    """Return whether something is wrong with a node, even if only a newer version knows its meaning."""
    return any(ailment not in MEANINGS or not MEANINGS[Ailment(ailment)].healthy for ailment in names)


def strain_of(names: Collection[str]) -> str:
    """Return the worst ailment that reduces the workloads of a node; empty when there is none."""
    if not names:
        return ""
    return next(
        (MEANINGS[ailment].words for ailment in Ailment if ailment in names and ailment in STRAINS), ""
    )
