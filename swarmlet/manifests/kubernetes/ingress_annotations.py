"""Reads the annotations that an Ingress has for controllers such as ingress-nginx and Traefik. Pure."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Final, NamedTuple

from swarmlet.manifests.domains import USUAL_ENTRY_POINTS
from swarmlet.manifests.kubernetes.object_reader import Part
from swarmlet.model.admission import is_network
from swarmlet.model.network_spec import Upstream
from swarmlet.model.warning_classes import Harmless

#: The protocols that annotations and ``appProtocol`` name, in small letters.
UPSTREAMS: Final[Mapping[str, Upstream]] = {
    **dict.fromkeys(("http", "auto_http", "h1", "kubernetes.io/ws"), Upstream.HTTP),
    **dict.fromkeys(("https", "grpcs", "h1-ssl", "h2-ssl", "kubernetes.io/wss"), Upstream.HTTPS),
    **dict.fromkeys(("grpc", "h2c", "h2", "kubernetes.io/h2c"), Upstream.H2C),
}
#: The annotation of a Service by which Traefik learns the protocol of its pods.
SERVERS_SCHEME: Final = "traefik.ingress.kubernetes.io/service.serversscheme"

_MOST_VISITORS: Final = 64
_CONTROLLER: Final = re.compile(
    r"ingress|nginx|traefik|haproxy|konghq|apisix|contour|zalando|pomerium|higress|gke\.io|cloud\.google"
)
_CERTIFICATES: Final = re.compile(r"cert-?manager\.(k8s\.)?io\Z")
_PROTOCOL: Final = frozenset({"backend-protocol", "service.serversscheme"})
_VISITORS: Final = frozenset({"whitelist-source-range", "allowlist-source-range"})
#: Names that ask for what happens anyway.
_SILENT: Final = frozenset(
    [
        "ingress.allow-http",
        "ssl-redirect",
        "force-ssl-redirect",
        "redirect-to-https",
        "router.tls",
        "router.tls.certresolver",
        "websocket-services",
    ]
)
#: The words in the names of the classes that controllers install for requests from anywhere.
_PUBLIC_CLASS: Final = frozenset({
    "apisix", "caddy", "cilium", "contour", "default", "external", "gce", "haproxy", "ingress", "istio",
    "kong", "nginx", "public", "swarmlet", "traefik",
})  # fmt: skip
_NOT_PUBLIC: Final = (
    "{} may admit only some clients, but the cluster's proxy would serve this Ingress to all: remove it, and"
    " to keep the Ingress private, add the annotation  nginx.ingress.kubernetes.io/allowlist-source-range"
)
_ONLY_GUARD: Final = (
    "and this annotation may be the app's only protection: add authentication to the app itself, and remove "
    "the annotation"
)
#: Patterns of names that are refused, each with its reason; the first holds for any prefix.
_REFUSED: Final = (
    (
        r"(\A|[-._])(o?auth[nz2]?|jwt|oidc)([-._]|\Z)",
        f"the cluster's proxy does not support sign-in or client certificates, {_ONLY_GUARD}",
    ),
    (
        r"tls\.options|mtls|authentication|client-(ca|cert)",
        f"the cluster's proxy does not support client certificates, {_ONLY_GUARD}",
    ),
    (
        r"snippet|middleware|plugin|filter|predicate|polic(y|ies)|config-(backend|frontend)|\Aallow(ed)?_",
        f"the cluster's proxy cannot run the rules of another proxy, {_ONLY_GUARD}",
    ),
    (
        r"\A(?!limit-).*(deny|block|black|allow|white)[-_]?list|inbound-cidrs|security-groups",
        (
            "the cluster's proxy supports only one kind of address list: put the allowed addresses in  "
            "allowlist-source-range"
        ),
    ),
    (
        r"rewrite|regex|strip-path",
        (
            "the cluster's proxy does not rewrite paths or match patterns: remove this annotation, and give "
            "the app its own host name or configure its base path"
        ),
    ),
)


class Settings(NamedTuple):
    """The settings for all paths of an Ingress; a canary gets no requests."""

    upstream: Upstream | None = None
    visitors: tuple[str, ...] = ()
    is_canary: bool = False


def settings_of(annotations: Part) -> Settings:
    """Return the settings in annotations; refuse those that guard or rewrite, and warn of the others."""
    settings = Settings()
    for whole, entry in annotations.entries().items():
        prefix, _, name = whole.lower()[:320].rpartition("/")
        if not entry or name in _SILENT or _CERTIFICATES.search(prefix):
            continue
        is_of_controller = _CONTROLLER.search(prefix or name) is not None
        if name in _VISITORS:
            settings = settings._replace(visitors=_visitors(entry, settings.visitors))
        elif name == "ingress.class":
            check_class(entry)
        elif name == "router.entrypoints":
            _check_entry_points(entry)
        elif name in _PROTOCOL:
            settings = settings._replace(upstream=_upstream(entry))
        elif reason := _why_refused(name, entry.text(), is_of_controller=is_of_controller):
            entry.refuse(reason)
        elif is_of_controller and name == "canary" and entry.flag():
            entry.warn(
                Harmless.FAILS_OPENLY,
                "canary Ingresses are not supported, so this Ingress is ignored: let one Service select "
                "both the old and the new pods",
            )
            settings = settings._replace(is_canary=True)
        elif is_of_controller:
            entry.warn(Harmless.DETAIL, "is ignored: the cluster's proxy does not support this setting")
    return settings


def check_class(name: Part) -> None:
    """Refuse the class of an Ingress unless it is known to be that of a public controller."""
    if name and not {*name.text().lower().split("-")} <= _PUBLIC_CLASS:
        name.refuse(_NOT_PUBLIC.format(f"the class {name.text()[:63]}"))


def _check_entry_points(names: Part) -> None:
    if USUAL_ENTRY_POINTS.isdisjoint(names.text().lower().replace(",", " ").split()):
        names.refuse(_NOT_PUBLIC.format(f"the entry point {names.text()[:63]}"))


def read_networks(entry: Part) -> tuple[str, ...]:
    """Return the addresses and networks in a list, or in a text with commas; refuse any other value."""
    text = " ".join(entry.texts()) if isinstance(entry.value, list) else entry.text()
    networks = tuple(dict.fromkeys(text.replace(",", " ").split()))
    if not 0 < len(networks) <= _MOST_VISITORS:
        entry.refuse(f"the value must be 1 to {_MOST_VISITORS} addresses or networks, separated by commas")
    elif wrong := next((text for text in networks if not is_network(text)), ""):
        entry.refuse(f"{wrong[:45]!r} is not an IP address or network: write 192.168.0.0/16")
    return networks


def _why_refused(name: str, value: str, *, is_of_controller: bool) -> str:
    if value.lower() == "false":
        return ""
    subject = value.lower() if name == "router.pathmatcher" else name
    rows = _REFUSED if is_of_controller else _REFUSED[:1]
    return next((reason for pattern, reason in rows if re.search(pattern, subject[:320])), "")


def _upstream(entry: Part) -> Upstream | None:
    upstream = UPSTREAMS.get(entry.text().strip().lower())
    if upstream is None:
        entry.refuse(
            f"the cluster's proxy does not support the protocol {entry.text()[:40]!r}: use HTTP, HTTPS, "
            "GRPC or GRPCS"
        )
    return upstream


def _visitors(entry: Part, earlier: tuple[str, ...]) -> tuple[str, ...]:
    visitors = read_networks(entry)
    if earlier and set(earlier) != set(visitors):
        entry.refuse("another annotation lists different client addresses: keep one of them")
    return visitors
