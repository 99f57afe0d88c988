"""Parts of a workload that say how it is reached: Services of Kubernetes, and domains. Values only."""

# Annotations stay values here, as in ``spec.py``.
import enum
from typing import Annotated, Final

import msgspec

from swarmlet.model.spec import HOSTNAME, Called, Client, PortNumber, limits

#: The most Services of a pod, ports of a Service, and domains of a workload.
MOST_SERVICES: Final = 32
MOST_SERVICE_PORTS: Final = 100
MOST_DOMAINS: Final = 64
#: The most external names of a namespace.
MOST_EXTERNAL: Final = 64
#: The addresses that Services get: reserved ones (RFC 1112), so that they hide no network from a pod.
CLUSTER_IPS: Final = "240.0.0.0/5"
#: The ranges of kubeadm and k3s, from which a manifest may choose an address itself.
CHOSEN_CLUSTER_IPS: Final = ("10.96.0.0/12", "10.43.0.0/16")

#: The folder of the proxy's sockets, from the one in which it begins, and the file with ``authority_root``.
PROXY_FOLDER: Final = "swarmlet-proxy"
PROXY_ROOT: Final = "authority.pem"
#: The port of the proxy's configuration, which no node opens.
ADMIN_PORT: Final = 2019
#: The endings of names for which no public authority issues certificates.
_PRIVATE: Final = (".local", ".home.arpa", ".internal", ".localhost", ".lan")

#: A name of DNS in small letters, which may begin with ``*.``.
DOMAIN: Final = (
    r"\A(?=.{1,253}\Z)(\*\.)?([a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?\.)*[a-z]([a-z0-9-]{0,61}[a-z0-9])?\Z"
)

_Host = Annotated[str, limits(pattern=HOSTNAME, takes="a host name")]
_Networks = Annotated[
    tuple[Annotated[str, limits(max_length=64, takes="an IP address or a network")], ...],
    limits(max_length=64),
]


class ServicePort(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """A TCP port of a Service, and the port of this pod to which it leads; without one the pod lacks it."""

    port: PortNumber
    target: PortNumber | None = None
    name: Annotated[str, limits(max_length=63, pattern=r"\A[a-z0-9-]*\Z", takes="a name such as http")] = ""


class Service(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """A Service that selects a pod.

    Attributes:
        name: Its name in the namespace.
        ports: Its TCP ports.
        cluster_ip: The address that its manifest has chosen; ``None`` as a text if it is headless.
        unready: Whether replicas that are not ready get connections too.
        udp: Whether it has ports of UDP, which only the names of an engine lead to.
        replica: The one replica that it selects, by the name or the index of a StatefulSet's pod.
    """

    name: Called
    ports: Annotated[tuple[ServicePort, ...], limits(max_length=MOST_SERVICE_PORTS)] = ()
    cluster_ip: Annotated[str, limits(max_length=15, takes="an IPv4 address, or None")] = ""
    unready: bool = False
    udp: bool = False
    replica: Annotated[int, limits(ge=0, le=999_999)] | None = None

    @property
    def is_headless(self) -> bool:
        """Whether it has no address, and gives each replica a name."""
        return self.cluster_ip == "None"


class PodNetwork(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """What a pod of Kubernetes has of its network. It finds the Services of all namespaces.

    Attributes:
        services: The Services that select it.
        external_names: The host to which each ``ExternalName`` of its namespace leads.
        service_links: Whether it gets the variables of its namespace's Services.
        as_before: Whether it keeps the names and variables that it had without service addresses.
    """

    services: Annotated[tuple[Service, ...], limits(max_length=MOST_SERVICES)] = ()
    external_names: Annotated[dict[Called, _Host], limits(max_length=MOST_EXTERNAL)] = {}
    service_links: bool = True
    as_before: bool = False


class Upstream(enum.StrEnum):
    """The protocol that a program speaks behind its domain."""

    HTTP = "http"
    HTTPS = "https"  # its certificate is not checked
    H2C = "h2c"  # HTTP/2 without TLS, as gRPC


class Domain(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """A name under which the proxy of the cluster passes requests to a workload.

    Attributes:
        name: The name, such as ``shop.example.com``.
        path: The path that requests have, or lie below; the program gets it unchanged.
        exact: Whether paths below ``path`` are left to others.
        port: The port of the program; by default its ``port``, else the lowest at which it listens.
        visitors: The addresses and networks that are let in; ``model/admission.py`` has the default.
        certificate: The secret with its certificates and its key, as PEM; by default an authority issues one.
        key: The secret with the key, if that is another one.
        upstream: The protocol of the program.
        implied: Whether labels for another proxy ask for it; a name that is taken then only gets a warning.
    """

    name: Annotated[str, limits(pattern=DOMAIN, takes="a lowercase domain, such as shop.example.com")]
    path: Annotated[
        str, limits(max_length=512, pattern=r"\A/[\w.~!$&'()+,;=:@/-]*\Z", takes="a path such as /admin")
    ] = "/"
    exact: bool = False
    port: PortNumber | None = None
    visitors: Annotated[tuple[Client, ...], limits(max_length=64)] = msgspec.field(default=(), name="from")
    certificate: Called | None = None
    key: Called | None = None
    upstream: Upstream = Upstream.HTTP
    implied: bool = False


def is_private(name: str) -> bool:
    """Return whether a domain is served by plain HTTP too, and gets its certificate from the proxy itself."""
    return name.endswith(_PRIVATE) or "." not in name


class Proxy(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """Makes a workload that runs Caddy the proxy for the domains of the cluster.

    Attributes:
        authority: The address of an ACME directory; by default Caddy chooses.
        authority_root: The certificate by which that server is trusted, as PEM.
        email: The address that the authority gets.
        behind: The addresses of proxies in front of it, such as a tunnel or a CDN, whose headers it trusts.
        private: Further domains that count as private, with all names below them.
    """

    authority: Annotated[
        str,
        limits(max_length=512, pattern=r"\A(https://[^\s{}]+)?\Z", takes="a URL that starts with https://"),
    ] = ""
    authority_root: Annotated[str, limits(max_length=16_384)] = ""
    email: Annotated[
        str, limits(max_length=254, pattern=r"\A([^\s@{}]+@[^\s@{}]+)?\Z", takes="an email address")
    ] = ""
    behind: _Networks = ()
    private: Annotated[
        tuple[Annotated[str, limits(pattern=DOMAIN, takes="a lowercase domain, such as fritz.box")], ...],
        limits(max_length=MOST_DOMAINS),
    ] = ()

    def is_private(self, name: str) -> bool:
        """Return whether a domain is private by its ending, or by this proxy's setting."""
        return is_private(name) or any(f".{name}".endswith(f".{ending}") for ending in self.private)
