"""Reads domains as people write them: ``shop.local``, ``https://Shop.example.com:9000/admin/``. Pure."""

from __future__ import annotations

import re
from typing import Final

from msgspec.structs import replace

from swarmlet.manifests import body
from swarmlet.model.address import is_ip
from swarmlet.model.network_spec import DOMAIN, Domain, is_private
from swarmlet.model.workload import Kind
from swarmlet.model.workload_requests import SubmitRequest

#: The names that Traefik's manual and most files give to its entry points at ports 80 and 443.
USUAL_ENTRY_POINTS: Final = frozenset({"web", "websecure", "web-secure", "http", "https"})
_MOST_NAME: Final = 254
#: The private endings that no public one resembles; ``lan`` is too near to ``land`` and ``loan``.
_DISTINCT_ENDINGS: Final = ("local", "localhost", "internal")
_HINT: Final = "write shop.example.com, or with the program's port and a path shop.example.com:9000/admin"


class WrongFormError(ValueError):
    """A name or a path that cannot be used; ``fault`` is the message without the example."""

    def __init__(self, fault: str, example: str) -> None:
        super().__init__(f"{fault}: write {example}")
        self.fault = fault


def domain_of(text: str, *, exact: bool = False) -> Domain:
    """Return the domain that ``NAME[:PORT][/PATH]`` stands for; the port is that of the program.

    Raises:
        ValueError: It stands for none, with the reason.
    """
    address, _, path = re.sub(r"(?i)\Ahttps?://", "", text.strip()).partition("/")
    host, colon, port = address.partition(":")
    if is_ip(host) or host.startswith("["):
        raise WrongFormError(f"{address[:45]!r} is an IP address, not a domain", "a name such as shop.local")
    name = normal_name(host)
    if colon and not (re.match(r"[0-9]{1,5}\Z", port) and 0 < int(port) < 65536):
        raise ValueError(f"{text[:60]!r} must have a port from 1 to 65535 after the colon: {_HINT}")
    return Domain(name, normal_path(path, exact=exact), exact, int(port) if colon else None)


def normal_name(text: str) -> str:
    """Return a name as DNS has it: in small letters and punycode, without a last dot.

    Raises:
        ValueError: It is no name.
    """
    name = text.lower()
    if not name.isascii() and len(name) <= _MOST_NAME:
        name = _in_punycode(name)
    name = name.removesuffix(".")
    if not re.match(DOMAIN, name):
        odd = re.search(r"[^a-z0-9.*-]", name)
        why = f", which cannot contain {odd[0]!r}" if odd else ""
        raise WrongFormError(f"{text[:60]!r} is not a domain{why}", "a name such as shop.example.com")
    return name


def meant_local_name(name: str) -> str:
    """Return the private name of which a public one is a misspelling, as ``shop.locl``; else nothing."""
    import difflib  # noqa: PLC0415 - few deployments have domains

    start, _, ending = name.rpartition(".")
    near = () if is_private(name) else difflib.get_close_matches(ending, _DISTINCT_ENDINGS, 1, 0.8)
    return f"{start}.{near[0]}" if near else ""


def _in_punycode(name: str) -> str:
    """Encode a name as browsers do; the codec ``idna`` would turn ``ß`` into the other name with ``ss``."""
    import unicodedata  # noqa: PLC0415 - few names need it

    composed = unicodedata.normalize("NFKC", name).lower().replace("\u3002", ".")
    if any(not letter.isascii() and unicodedata.category(letter)[0] not in "LMN" for letter in composed):
        return name
    labels = composed.split(".")
    return ".".join(
        label if label.isascii() else f"xn--{label.encode('punycode').decode()}" for label in labels
    )


def normal_path(text: str, *, exact: bool = False) -> str:
    """Return a path that begins with a slash, and ends with one only if it is exact.

    Raises:
        ValueError: It is no path.
    """
    path = "/" + (text if exact else text.rstrip("/")).removeprefix("/")
    if any(body.faults(Domain, {"name": "any", "path": path})):
        raise WrongFormError(
            f"{path[:60]!r} is not a plain path", "/admin, which includes all paths below it"
        )
    return path


def port_choices(request: SubmitRequest) -> list[int]:
    """Return the TCP ports in ``ports`` of a container that has no ``port``."""
    if request.kind is not Kind.CONTAINER or request.port:
        return []
    return sorted({entry.port for entry in request.ports if entry.port and not entry.is_udp})


def with_domain_ports(request: SubmitRequest) -> SubmitRequest:
    """Give the only port of a container to its domains that name none."""
    if not request.domains or len(ports := port_choices(request)) != 1:
        return request
    domains = (replace(domain, port=domain.port or ports[0]) for domain in request.domains)
    return replace(request, domains=tuple(domains))
