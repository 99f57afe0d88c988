"""Rows of listings with ``view=brief``: the columns of a table, without whole profiles, scores or histories.

Every row has a part of the fields of the whole row in ``views.py``, by the same names. So a reader of brief
rows can also read whole rows, which a coordinator without support for ``view`` sends.
"""

from typing import TYPE_CHECKING, Generic, TypeVar

import msgspec
from msgspec import UNSET, UnsetType

from swarmlet.model.membership import Availability, NodeState
from swarmlet.model.responses import View
from swarmlet.model.states import AssignmentState, TokenState, WorkloadState

if TYPE_CHECKING:
    from swarmlet.model.views import WorkloadView

Row = TypeVar("Row")


class Page(View, Generic[Row], frozen=True, kw_only=True):
    """Some rows of a listing; ``next`` and ``notes`` as in the listings of ``views.py``."""

    items: tuple[Row, ...]
    notes: tuple[str, ...] | UnsetType = UNSET
    next: str | UnsetType | None = UNSET


class MeshNodeView(msgspec.Struct, frozen=True, gc=False, kw_only=True):
    """The state of a node in the coordinator's mesh; only advice, since the lease decides.

    ``state`` is alive, suspect, unreachable or left, since ``age_ms``; ``why`` names the source: itself,
    members or coordinator. ``udp`` tells whether UDP reaches the node, ``rtt_ms`` is the smoothed round trip
    from the coordinator. ``note`` explains in words what the mesh adds to the node's state.
    """

    state: str
    why: str
    age_ms: int
    address: str
    udp: bool
    rtt_ms: float | None
    note: str


class NodeRow(msgspec.Struct, frozen=True, gc=False, kw_only=True):
    """A part of :class:`~swarmlet.model.views.NodeView`."""

    node_uid: str
    name: str
    state: NodeState
    reason: str
    availability: Availability
    health: str | None
    node_class: str
    arch: str | None
    cpu_cores: float | None
    cpu_permille: int | None
    memory_used: int | None
    memory_total: int | None
    temperature_c: float | None
    disk_free: int | None
    workloads: int
    heartbeat_age_ms: int | None
    version: str
    labels: dict[str, str]
    seen: str
    mesh: MeshNodeView | None
    ailments: tuple[str, ...] = ()
    since_ms: int = 0
    next_step: str = ""
    behind: str | None = None


class TokenRow(msgspec.Struct, frozen=True, gc=False, kw_only=True):
    """A part of :class:`~swarmlet.model.views.TokenView`: all but the nodes that joined with it."""

    jti: str
    state: TokenState
    expires_ms: int
    max_uses: int
    uses: int
    node_classes: tuple[str, ...]
    allow: tuple[str, ...]
    ephemeral: bool = False


class RunRow(msgspec.Struct, frozen=True, gc=False):
    """What a workload runs, and for whom: a part of :class:`~swarmlet.model.workload.WorkloadSpec`."""

    command: tuple[str, ...] = ()
    image: str | None = None
    app: str = ""
    mode: str | None = None
    restart: str | None = None


class UpdateRow(msgspec.Struct, frozen=True, gc=False):
    """The phase of an update: a part of :class:`~swarmlet.model.views.UpdateView`."""

    phase: str


class PlaceRow(msgspec.Struct, frozen=True, gc=False):
    """The node of a replica: a part of :class:`~swarmlet.model.views.AssignmentView`."""

    node: str
    state: AssignmentState
    node_state: NodeState | None = None
    restarts: int = 0


class Link(msgspec.Struct, frozen=True, gc=False):
    """An address of a workload; ``tcp://`` is none for a browser.

    With ``any_host``, every other name of the coordinator leads there too.
    """

    url: str
    any_host: bool = False


class WorkloadRow(msgspec.Struct, frozen=True, gc=False, kw_only=True):
    """A part of :class:`~swarmlet.model.views.WorkloadView`."""

    workload_id: str
    name: str
    state: WorkloadState
    since_ms: int
    reason: str
    wanted: int
    running: int
    spec: RunRow
    assignments: tuple[PlaceRow, ...]
    succeeded: int = 0
    down: bool = False
    condition: str = ""
    #: Set while replicas may run another version than ``spec``.
    update: UpdateRow | UnsetType | None = UNSET
    links: tuple[Link, ...] = ()
    unplaced: int = 0
    taken_back: bool | UnsetType = UNSET
    is_fleet: bool | UnsetType = UNSET


def shown_wanted(item: "WorkloadRow | WorkloadView") -> int:
    """Return how many replicas people expect: a daemon also needs one on each node that cannot start it."""
    return item.wanted + item.unplaced


def shown_state(item: "WorkloadRow | WorkloadView") -> str:
    """Return the state of a workload for people."""
    return "down" if item.down else item.condition or item.state
