"""Defines fleets for the client and the coordinator: their settings, requests and views. Values only."""

# Annotations stay values here, as in ``spec.py``.
import enum
from typing import Annotated, Final

import msgspec

from swarmlet.model.responses import View
from swarmlet.model.spec import DAY_S, LogsPolicy, limits
from swarmlet.model.update_policy import OnFailure

#: The most replicas of one fleet on a device: their ids have to fit into one message.
MOST_REPLICAS: Final = 100
#: The most variables of one node, and the most secrets.
MOST_VALUES: Final = 100
#: The share of devices that may fail before a rollout does, unless the file says otherwise.
USUAL_FAILURES: Final = "10%"
#: Separates the name of an app or a service from that of a node, as in ``kiosk/collector@shop1``.
AT_NODE: Final = "@"
#: How long the output of a task on each device stays; one that is away runs it days later.
KEPT_OF_EACH: Final = LogsPolicy(keep_s=7 * DAY_S)

DeviceVariable = Annotated[
    str,
    limits(max_length=128, pattern=r"\A[A-Za-z_][A-Za-z0-9_]*\Z", takes="a name such as STORE or store_id"),
]
Selector = Annotated[tuple[Annotated[str, limits(max_length=320)], ...], limits(max_length=32)]


def at_node(name: str, node: str | None) -> str:
    """Return the name of an app or a workload on one node; without a node, the name itself."""
    return f"{name}{AT_NODE}{node}" if node else name


class FleetUpdate(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """How the devices of a fleet get a change.

    Attributes:
        max_failures: How many of the judged devices may fail, as a number or a percentage.
        window: The hours in which a device may switch, in its own time zone.
        healthy_for_s: Seconds for which all services of a device have to be healthy.
        deadline_s: Seconds that a device has for that. Without an answer of the cluster it then goes back.
        on_failure: What happens when too many devices have failed.
    """

    max_failures: Annotated[
        str, limits(pattern=r"\A(\d{1,6}|\d\d?%|100%)?\Z", takes="a number such as 3, or a share such as 10%")
    ] = ""
    window: Annotated[str, limits(max_length=256)] = ""
    healthy_for_s: Annotated[float, limits(ge=0, le=DAY_S)] = 10.0
    deadline_s: Annotated[float, limits(ge=1, le=7 * DAY_S)] = 600.0
    on_failure: OnFailure = OnFailure.REVERT

    def allows(self, failed: int, judged: int) -> bool:
        """Return whether so many failures among so many devices are within ``max_failures``."""
        most = self.max_failures or USUAL_FAILURES
        return failed * 100 <= int(most[:-1]) * judged if most.endswith("%") else failed <= int(most)


class FleetSettings(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """What makes an app a fleet.

    Attributes:
        where: The conditions that a node has to meet to be one of its devices; without any, all nodes are.
        variables: The names of the variables that each device fills into ``env``.
        update: How its devices get a change.
    """

    where: Selector = ()
    variables: Annotated[tuple[DeviceVariable, ...], limits(max_length=MOST_VALUES)] = ()
    update: FleetUpdate = FleetUpdate()


class DeviceState(enum.StrEnum):
    """Where a device of a fleet stands. Lists have them in this order."""

    FAILED = "failed"  # its last change has failed
    BLOCKED = "blocked"  # it cannot get a change until somebody helps
    UNHEALTHY = "unhealthy"
    OFFLINE = "offline"
    SWITCHING = "switching"
    FETCHING = "fetching"
    QUEUED = "queued"  # it has its images, and waits for its turn
    WAITING = "waiting"  # for its window, or for the rollout to go on
    STOPPED = "stopped"
    PINNED = "pinned"
    RUNNING = "running"


#: The states that a device leaves by itself soon.
UNDER_WAY: Final = frozenset({DeviceState.SWITCHING, DeviceState.FETCHING, DeviceState.QUEUED})
#: The states in which a device needs help.
TROUBLED: Final = frozenset({DeviceState.FAILED, DeviceState.BLOCKED, DeviceState.UNHEALTHY})


class RolloutState(enum.StrEnum):
    """How far the newest revision of a fleet has got."""

    ROLLING = "rolling"
    TESTING = "testing"  # only the test devices get it
    PAUSED = "paused"
    FAILED = "failed"  # too many devices have failed, and no other one gets it
    DONE = "done"  # devices that were away get it when they return
    STOPPED = "stopped"  # the whole fleet is


class DeviceRow(msgspec.Struct, frozen=True, gc=False, kw_only=True):
    """One device of a fleet.

    ``revision`` is the one that it has reported last, and 0 before the first. ``offline_ms`` is the Unix
    millisecond since which it is offline.
    """

    node: str
    node_uid: str
    revision: int
    state: DeviceState
    detail: str = ""
    pin: int = 0
    offline_ms: int = 0


class FleetView(View, frozen=True, kw_only=True):
    """A fleet, with the progress of its newest revision.

    Attributes:
        app: Its name.
        settings: What its file says.
        revision: The newest revision.
        current: The last revision whose rollout has succeeded; 0 before the first.
        state: The state of the rollout.
        canary: The conditions for its test devices.
        failure: Why it has failed, or why the revision ``reverted`` has.
        reverted: The revision that this rollout takes back.
        is_busy: Whether any device is about to change.
        total: The number of devices.
        updated: How many of them run ``revision`` and work, or did so when they went offline.
        failed: How many have failed in this rollout.
        is_tolerated: Whether the file's own ``max_failures`` allows that.
        states: The number of devices in each state.
        revisions: The number of devices with each revision.
        devices: The devices that were asked for, those in trouble first.
        omitted: How many more would match.
    """

    app: str
    settings: FleetSettings
    revision: int
    current: int
    state: RolloutState
    canary: tuple[str, ...] = ()
    failure: str = ""
    reverted: int = 0
    is_busy: bool = False
    total: int = 0
    updated: int = 0
    failed: int = 0
    is_tolerated: bool = False
    states: dict[DeviceState, int] = msgspec.field(default_factory=dict)
    revisions: dict[int, int] = msgspec.field(default_factory=dict)
    devices: tuple[DeviceRow, ...] = ()
    omitted: int = 0


class PinRequest(msgspec.Struct, frozen=True, kw_only=True):
    """``PUT /v1/fleets/{name}/pins/{ref}``: the revision that a device keeps.

    By default that is the one that it has, and with ``is_previous`` the one that it had before.
    """

    revision: Annotated[int, limits(ge=0, le=2**31, flag="--to")] = 0
    is_previous: bool = False


class VariablesRequest(msgspec.Struct, frozen=True, kw_only=True):
    """``PATCH /v1/nodes/{ref}/variables``: new values of a node's variables; ``null`` removes one."""

    variables: Annotated[
        dict[DeviceVariable, Annotated[str, limits(max_length=4096, pattern=r"\A[^\x00]*\Z")] | None],
        limits(max_length=MOST_VALUES),
    ]


class NodeValuesView(View, frozen=True, kw_only=True):
    """The variables of a node, the names of its own secrets, and where it stands in each of its fleets.

    ``is_busy`` says that one of those is about to change there.
    """

    node: str
    is_busy: bool = False
    variables: dict[str, str] = msgspec.field(default_factory=dict)
    secrets: tuple[str, ...] = ()
    fleets: dict[str, DeviceRow] = msgspec.field(default_factory=dict)
