"""Control messages about names and ports on nodes (ADR 43).

The coordinator keeps a table of rows on each node that needs one, and the node reports what listens there.
"""

import enum
from collections.abc import Collection, Mapping
from typing import Final

import msgspec

from swarmlet.link.stream_messages import Message
from swarmlet.model.spec import Port

#: The most replicas in a route, and in a report.
MOST_ENDPOINTS: Final = 16
#: The most workloads in a route.
MOST_BACKENDS: Final = 32
#: The application of the proxy, which no user can name.
PROXY_APP: Final = "~"
#: The ports that the node of the proxy opens.
HTTP_PORT, HTTPS_PORT = 80, 443
#: The most nodes to which one node connects directly, and the most addresses of each.
MOST_NEIGHBOURS: Final = 256
MOST_ADDRESSES: Final = 4
#: The most sentences in a report, and their characters.
MOST_PROBLEMS: Final = 8
MOST_TEXT: Final = 400


class _Row(msgspec.Struct, frozen=True, tag_field="k", omit_defaults=True):
    """Base of the rows of a node's table."""


class Member(_Row, frozen=True, tag="member"):
    """A workload on this node that has the routes of an application.

    Attributes:
        workload_id: The workload.
        app: The application.
        serves: Whether others have a route to it.
        barred: The services whose routes it may not use.
        unready: Whether a route leads to its replicas before they are ready.
        service_links: Whether it gets the variables of its routes.
    """

    workload_id: str
    app: str
    serves: bool = False
    barred: tuple[str, ...] = ()
    unready: bool = False
    service_links: bool = False


class Endpoint(msgspec.Struct, frozen=True):
    """A replica on another node, and the ports at which it is ready; ``None`` leaves them as they were."""

    assignment_id: str
    node_uid: str
    ports: tuple[int, ...] | None


class Backend(msgspec.Struct, frozen=True, omit_defaults=True):
    """A workload behind a route.

    Attributes:
        workload_id: The workload.
        endpoints: Some of its replicas on other nodes.
        ports: Ports of the route, each with that of the workload, or 0 for none; others stay as they are.
        replica: The only replica that counts.
        unready: Whether replicas count that are not ready.
    """

    workload_id: str
    endpoints: tuple[Endpoint, ...] = ()
    ports: tuple[tuple[int, int], ...] = ()
    replica: int | None = None
    unready: bool = False

    def target_of(self, port: int) -> int:
        """Return the port of the workload to which a port of the route leads."""
        for own, target in self.ports:
            if own == port:
                return target
        return port


def route_ports(listening: Collection[int], ports: Mapping[int, int]) -> set[int]:
    """Return the ports of a route that lead to a replica, whose backend has ``ports``."""
    return {*listening} - ports.keys() | {port for port, target in ports.items() if target in listening}


class Route(_Row, frozen=True, tag="route"):
    """What an application reaches by name: a workload, a Service of Kubernetes, one replica, or a domain.

    Attributes:
        app: The application of the callers.
        service: Its name in the cluster, to which its address belongs.
        backends: The workloads that get its connections.
        names: Its host names.
        of_engine: Those of them that containers which run together get from their engine.
        port: Its main port; 0 for the lowest at which it listens.
        declared: The ports that its specification names.
        is_declared_only: Whether all other ports refuse connections.
        cluster_ip: A further address, which is the same on all nodes.
        variables: Variables for containers; an empty value stands for its address.
        external: The host outside the cluster whose address its names have.
        spellings: Its names that the user wrote with capitals: musl compares those of a hosts file exactly.
    """

    app: str
    service: str
    backends: tuple[Backend, ...]
    names: tuple[str, ...]
    of_engine: tuple[str, ...] = ()
    port: int = 0
    declared: tuple[int, ...] = ()
    is_declared_only: bool = False
    cluster_ip: str = ""
    variables: dict[str, str] = {}
    external: str = ""
    spellings: tuple[str, ...] = ()

    @property
    def spelled_names(self) -> tuple[str, ...]:
        """Its names as a hosts file needs them."""
        return (*self.names, *self.spellings)


class NodePort(_Row, frozen=True, tag="port"):
    """A published port that the node opens for its replicas; no coordinator opens one that ``is_sole``."""

    workload_id: str
    port: Port
    is_sole: bool = False


class Neighbour(_Row, frozen=True, tag="neighbour"):
    """A node with which this one may connect directly; its key in the table is its uid.

    Attributes:
        node_uid: The node.
        serials: Those of its valid certificates, hex without leading zeros.
        addresses: Where it listens, as ``ip:port``.
        workloads: The ids of the workloads that it may reach on this node.
    """

    node_uid: str
    serials: tuple[str, ...]
    addresses: tuple[str, ...] = ()
    workloads: tuple[str, ...] = ()


Row = Member | Route | NodePort | Neighbour


class NetworkRows(Message, frozen=True, tag="network-rows"):
    """Coordinator to node: changes of its table by key, where ``None`` removes a row.

    They hold from the next message without ``more``. With ``anew`` the table keeps only its neighbours.
    """

    rows: dict[str, Row | None]
    anew: bool = False
    more: bool = False


class NetworkHello(Message, frozen=True, tag="network-hello"):
    """Node to coordinator: it has a table with these neighbours, and listens for such at ``port``."""

    neighbours: tuple[str, ...] = ()
    port: int = 0
    hosts: tuple[str, ...] = ()


class Names(enum.StrEnum):
    """Why a container finds no names."""

    EARLY = "early"  # it started before there were others, so it may well need none
    FAILED = "failed"


class NetworkReport(Message, frozen=True, tag="network-report"):
    """Node to coordinator: the state of one workload there.

    Attributes:
        workload_id: The workload.
        ready: The ports at which each ready replica listens, by its assignment's id.
        opened: Its published ports that are open on the node.
        problems: Sentences for people.
        unready: As ``ready`` for the others, where a route leads to them.
        subnet: The network from which its containers get connections by name.
        names: A value of :class:`Names`, if its containers there do not find other services by name.
        closed: Why each sole port is not open, in words that are the same on every node.
    """

    workload_id: str
    ready: dict[str, tuple[int, ...]] = msgspec.field(default_factory=dict)
    opened: tuple[int, ...] = ()
    problems: tuple[str, ...] = ()
    unready: dict[str, tuple[int, ...]] = msgspec.field(default_factory=dict)
    subnet: str = ""
    names: str = ""
    closed: dict[int, str] = msgspec.field(default_factory=dict)


class ConnectWant(Message, frozen=True, tag="connect-want"):
    """Node to coordinator: a workload of ``app`` connects to a replica on another node.

    The answer is a ``StreamOpen`` to a ``CallerTarget``, or :class:`ConnectRefused`. ``has_others`` says that
    the caller could use a replica on another node, if this one is silent. ``reusable`` asks for a stream
    that can carry further connections.
    """

    ticket: int
    app: str
    assignment_id: str
    port: int
    has_others: bool = False
    reusable: bool = False


class ConnectRefused(Message, frozen=True, tag="connect-refused"):
    """Coordinator to node: the replica does not get this connection; ``is_full`` if for lack of room."""

    ticket: int
    is_full: bool = False


ToNode = NetworkRows | ConnectRefused
ToCoordinator = NetworkHello | NetworkReport | ConnectWant
