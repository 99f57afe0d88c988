"""The replicas of a workload, and the progress of an update to a new version. Values only.

Replicas have numbers. A new copy that begins before the old one ends takes the lowest free number, and the
old one's number is free again afterwards: so no number ever has two copies, even during an update.
"""

from __future__ import annotations

import enum
import functools
from collections import Counter, defaultdict
from collections.abc import Collection, Iterable, Sequence
from typing import Final, NamedTuple

import msgspec
from msgspec import UNSET, UnsetType

from swarmlet.model.causes import Cause
from swarmlet.model.names import few

#: Milliseconds after a deployment in which a version that is through can still fail.
PROBATION_MS: Final = 15 * 60_000
#: Most services that a sentence names.
_NAMED: Final = 5


class Phase(enum.StrEnum):
    """The state of an update."""

    SETTLED = "settled"
    CANARY = "canary"  # a few replicas have the new version and are watched
    ROLLING = "rolling"
    REVERTING = "reverting"  # the new version failed, and the last good one comes back
    PAUSED = "paused"  # until somebody resumes or reverts the update


#: Phases in which replicas get the workload's version.
EXCHANGING: Final = frozenset({Phase.CANARY, Phase.ROLLING, Phase.REVERTING})


class Obstacle(enum.StrEnum):
    """What an update waits for; of several the first one is shown."""

    IMAGE = "image"  # a node fetches the new image, while the old copy runs
    TROUBLE = "trouble"  # a node cannot start the new copy: its engine, its disk, a registry
    NO_FIT = "no-fit"  # no node would take the new copy
    AWAY = "away"  # the remaining replicas are on nodes that are down


class Dropped(enum.StrEnum):
    """Why a stopped workload is no part of its application any more, and does not start with it."""

    PRUNED = "pruned"  # a deployment went on without it
    REMOVED = "removed"  # the whole application was removed


class Moved(msgspec.Struct, frozen=True, gc=False):
    """The node to which the volumes of a replica were copied, and the replica's last epoch before that."""

    node_uid: str
    epoch: int


class Probation(msgspec.Struct, frozen=True, gc=False):
    """A version that was replaced while it could still fail, the version before it, and its deployment."""

    version: int
    previous: int
    deployed_ms: int


class Restored(msgspec.Struct, frozen=True, gc=False):
    """The number of a restore of the cluster, and the newest version that a workload had in its backup."""

    restore: int
    version: int


class Rollout(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """The wanted replicas, and the state of their update.

    Attributes:
        revision: Grows with each change of this value; a decision about an earlier one is refused.
        count: How many replicas are wanted; ``None`` for as many as the specification says.
        numbers: The numbers of the replicas (``0-2,5``); ``None`` for the first ones.
        phase: The state of the update to the workload's version.
        newest: The highest version so far.
        good: The version to revert to.
        previous: The previous version, for a manual revert.
        since_ms: The time of the last step, as Unix milliseconds.
        failed: The version that failed last.
        reason: Why that version failed.
        leaving: Numbers of replicas that should move to other nodes.
        pins: Target nodes of moving replicas, by the replicas' numbers.
        kept: Numbers of replicas that stay on a drained node, since no copy on another node became healthy.
        stuck: Why the last move failed.
        left: Replicas whose volumes may stay behind, each with its last epoch before the move: later epochs
            have other volumes.
        asked: The Unix second of the last run of its schedule that a user requested.
        next: The version that waits for its window; until then the workload keeps the version before, and
            ``reason`` names the window.
        opens_ms: The opening time of that window, as Unix milliseconds.
        at_once: Whether the update ignores the window.
        moved: Replicas whose volumes were copied to a node: their next epoch begins there.
        reserved: Replicas whose old copies were stopped, each with the node that keeps room for the new copy
            until that is healthy.
        obstacle: What the update waits for, while none of its replicas is under way.
        why: That obstacle in words.
        proven_ms: Copies placed until then were healthy when the update began to wait, and cannot fail it.
        through: Whether all replicas had the version once, but for those on nodes that were down.
        deployed_ms: The time of the deployment with which the newest version goes back if a part of it fails;
            0 for a version that stands alone.
        image_check: Whether new copies have to pass the health check of their image.
        port_check: Whether new copies have to listen on their ports.
        cause: The cause of the failure in ``reason``.
        dropped: Why the workload has left its application.
        probation: Goes on if the newest version is rolled back.
        ipv4_version: The version that was deployed before 0.3.0, whose published ports stay closed to IPv6.
        restored: Set if a restore of the cluster brought the workload back: nodes may have later versions.
        witnesses: The numbers of a daemon's replicas that worked until the running update replaced them.
        latecomers: Those that worked too, and were replaced after an outage or a long wait.
        inherited: Whether it is a job that had already succeeded on its data, and so gets no replica.
        stopped_on: The uids of the nodes on which a user has stopped a daemon.
    """

    revision: int = 0
    count: int | None = None
    numbers: str | None = None
    phase: Phase = Phase.SETTLED
    newest: int = 1
    good: int | None = None
    previous: int | None = None
    since_ms: int = 0
    failed: int | None = None
    reason: str = ""
    leaving: tuple[int, ...] = ()
    pins: dict[int, str] = {}
    left: dict[int, int] = {}
    asked: int = 0
    kept: tuple[int, ...] = ()
    stuck: str = ""
    next: int | None = None
    opens_ms: int = 0
    at_once: bool = False
    moved: dict[int, Moved] = {}
    reserved: dict[int, str] = {}
    obstacle: Obstacle | None = None
    why: str = ""
    proven_ms: int = 0
    through: bool = False
    deployed_ms: int = 0
    image_check: bool = False
    port_check: bool = False
    cause: Cause | UnsetType = UNSET
    dropped: Dropped | None = None
    probation: Probation | None = None
    ipv4_version: int | None = None
    restored: Restored | None = None
    witnesses: str = ""
    latecomers: str = ""
    inherited: bool = False
    stopped_on: tuple[str, ...] = ()

    @property
    def active(self) -> bool:
        """Whether replicas have to be replaced or moved."""
        return self.phase not in {Phase.SETTLED, Phase.PAUSED} or bool(self.leaving)

    @property
    def other_versions(self) -> set[int]:
        """The versions that the workload can get without another deployment."""
        earlier = self.probation.previous if self.probation else None
        return {number for number in (self.next, self.good, self.previous, earlier) if number}

    @property
    def waits(self) -> bool:
        """Whether a version waits for its window, and no update runs."""
        return self.next is not None and self.phase is Phase.SETTLED


class UpdateView(msgspec.Struct, frozen=True, gc=False):
    """The progress of an update to ``version``.

    ``updated`` counts the replicas that have the version and run, or ran when their nodes went offline.
    ``good`` is the version that a failure reverts to, ``failed`` the version that failed last, and ``reason``
    and ``cause`` say why. While the version waits for its window the update is paused: ``opens_ms`` is the
    end of the wait, and ``reason`` describes it. ``obstacle`` is what keeps an update from going on, and
    ``why`` describes that. ``late`` has the replicas of a daemon that worked until they got the version,
    and got it too late to fail it.
    """

    phase: Phase
    version: int
    updated: int
    wanted: int
    since_ms: int
    good: int | None = None
    failed: int | None = None
    reason: str = ""
    opens_ms: int | None = None
    obstacle: Obstacle | None = None
    why: str = ""
    cause: Cause | UnsetType = UNSET
    late: tuple[int, ...] | UnsetType = UNSET


class Running(NamedTuple):
    """What a service runs while it goes back to an earlier version.

    Attributes:
        name: The service's name for messages.
        versions: The version of each replica that works.
        restored: The version that it goes back to.
        wanted: The number of replicas that it should have.
    """

    name: str
    versions: tuple[int, ...]
    restored: int
    wanted: int


def describe_running(services: Collection[Running], subject: str = "") -> str:
    """Return which versions really run.

    Each service has its own version numbers. So the text names them, unless ``subject`` is the only one.
    """
    names = defaultdict[str, list[str]](list)
    for one in sorted(services):
        names[_make_sentence(one)].append(one.name)
    is_named = [one.name for one in services] != [subject]
    return "; ".join(
        sentence.format(of=f" of {few(alike, _NAMED)}" if is_named else "")
        for sentence, alike in names.items()
    )


def _make_sentence(service: Running) -> str:
    """Return what a service runs, with the field ``of`` for its name."""
    counts, restored = Counter(service.versions), service.restored
    if counts.keys() <= {restored} or counts[restored] >= service.wanted:
        return f"version {restored}{{of}} {'is still running' if counts else 'is not running either'}"
    return ", ".join(
        f"version {version}{{of}} runs on {count} replica{'s' * (count > 1)}"
        for version, count in sorted(counts.items())
    )


def format_numbers(numbers: Iterable[int]) -> str:
    """Return numbers as text, with ranges: ``0-2,5``."""
    ranges: list[list[int]] = []
    for number in sorted(numbers):
        if ranges and number == ranges[-1][1] + 1:
            ranges[-1][1] = number
        else:
            ranges.append([number, number])
    return ",".join(str(first) if first == last else f"{first}-{last}" for first, last in ranges)


@functools.lru_cache(maxsize=4096)
def read(text: str) -> tuple[int, ...]:
    """Return the numbers that :func:`spelt` wrote, in order."""
    numbers: list[int] = []
    for span in filter(None, text.split(",")):
        first, _, last = span.partition("-")
        numbers.extend(range(int(first), int(last or first) + 1))
    return tuple(numbers)


@functools.lru_cache(maxsize=256)
def read_set(text: str) -> frozenset[int]:
    """Return the numbers that :func:`format_numbers` wrote, for many tests of membership."""
    return frozenset(read(text))


def numbers_of(rollout: Rollout, replicas: int) -> Sequence[int]:
    """Return the numbers of the wanted replicas; the specification asks for ``replicas``."""
    if rollout.numbers is not None:
        return read(rollout.numbers)
    return range(replicas if rollout.count is None else rollout.count)


def free(numbers: Collection[int], used: Collection[int], count: int) -> tuple[int, ...]:
    """Return the lowest ``count`` numbers that are not in ``numbers`` and not in ``used``."""
    unused: list[int] = []
    number = 0
    while len(unused) < count:
        if number not in numbers and number not in used:
            unused.append(number)
        number += 1
    return tuple(unused)


def sized(rollout: Rollout, numbers: Sequence[int], count: int) -> Rollout:
    """Return a rollout of ``count`` replicas: the lowest free numbers are added, the highest are removed.

    Args:
        rollout: The current rollout.
        numbers: The current numbers of its replicas.
        count: The wanted number of replicas.
    """
    kept = tuple(sorted(numbers)[:count])
    wanted = (*kept, *free(kept, (), count - len(kept)))
    is_default = len(wanted) == count and wanted == tuple(range(count))
    return msgspec.structs.replace(
        rollout, count=count, numbers=None if is_default else format_numbers(wanted)
    )


def untried(rollout: Rollout) -> Rollout:
    """Return a rollout without what was learnt about its version."""
    return msgspec.structs.replace(rollout, obstacle=None, why="", proven_ms=0, through=False)


def keep_histories(rollout: Rollout, numbers: Collection[int]) -> Rollout:
    """Return a rollout that knows only of some replicas whether they worked before their version."""
    return msgspec.structs.replace(
        rollout,
        witnesses=format_numbers(read_set(rollout.witnesses).intersection(numbers)),
        latecomers=format_numbers(read_set(rollout.latecomers).intersection(numbers)),
    )


def begun(rollout: Rollout, before: int, now_ms: int, *, canary: bool) -> Rollout:
    """Return the rollout of a new version, which replaces version ``before``."""
    # After a restore or a rollback there is no earlier version, so this one is the one to return to.
    is_good = (rollout.through or rollout.good is None) and rollout.failed != before
    settled = is_good or rollout.phase in {Phase.SETTLED, Phase.REVERTING}
    return msgspec.structs.replace(
        untried(keep_histories(rollout, ()) if settled else rollout),
        phase=Phase.CANARY if canary else Phase.ROLLING,
        newest=rollout.newest + 1,
        # A version whose update never finished is no version to revert to.
        good=before if settled else rollout.good,
        previous=before if settled else rollout.good or rollout.previous,
        since_ms=now_ms,
        failed=None,
        reason="",
        cause=UNSET,
        kept=(),
        stuck="",
        next=None,
        opens_ms=0,
        at_once=False,
        inherited=False,
        probation=_probation(rollout, before if settled else rollout.good, now_ms),
    )


def _probation(rollout: Rollout, good: int | None, now_ms: int) -> Probation | None:
    """Return the probation of the version to which a new one would be rolled back, unless it is over."""
    found, previous = rollout.probation, rollout.good or rollout.previous
    if good == rollout.newest and previous:
        found = Probation(good, previous, rollout.deployed_ms)
    return found if found and found.version == good and now_ms - found.deployed_ms < PROBATION_MS else None


def waiting_rollout(rollout: Rollout, version: int, opens_ms: int, reason: str) -> Rollout:
    """Return the rollout of a workload that keeps its version while ``version`` waits for its window."""
    return msgspec.structs.replace(
        rollout,
        phase=Phase.SETTLED,
        good=None,
        failed=None,
        reason=reason,
        next=version,
        opens_ms=opens_ms,
        reserved={},
        obstacle=None,
        why="",
        at_once=False,
    )
