"""Reads the labels and ports of a service, and recognizes the proxies that read labels. Pure."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from typing import Final

from swarmlet.manifests.budget import Budget
from swarmlet.manifests.compose.domains.routes import Container
from swarmlet.manifests.compose.interpolation import Missing, fill
from swarmlet.manifests.compose.ports import in_short
from swarmlet.manifests.compose.storage.mounts import mount_of
from swarmlet.manifests.document import Value
from swarmlet.manifests.values import items_of, pairs_of, parts_of, text_of
from swarmlet.model.address import is_ip
from swarmlet.model.admission import PRIVATE, is_among

TRAEFIK: Final = "Traefik"
NGINX_PROXY: Final = "nginx-proxy"
_COMPANION: Final = "acme-companion"
#: Proxies by the last part of the name of their image.
_PROXIES: Final = {
    "traefik": TRAEFIK,
    "nginx-proxy": NGINX_PROXY,
    "acme-companion": _COMPANION,
    "letsencrypt-nginx-proxy-companion": _COMPANION,
    "caddy-docker-proxy": "caddy-docker-proxy",
}
#: The paths at which a proxy reads passwords, or settings that may ask for them.
_CONFIGURATIONS: Final = {
    TRAEFIK: r"\A/etc/traefik/?\Z|\.(ya?ml|toml)\Z|/(dynamic|rules|conf|config)[^/]*/?\Z",
    NGINX_PROXY: r"/htpasswd|/vhost\.d|/conf\.d/.|/nginx\.conf\Z",
}
_KEYS: Final = ("deploy", "expose", "image", "label_file", "labels", "ports", "x-domain", "x-domains")
_KEYS_OF_PROXY: Final = ("command", "entrypoint", "environment", "volumes")
_KEYS_OF_USER: Final = ("container_name", "network_mode", "volumes_from")
_SOCKETS: Final = ("/docker.sock", "/podman.sock")


def containers_of(services: Mapping[str, Value], variables: Mapping[str, str]) -> dict[str, Container]:
    """Return the services as proxies see them; only proxies have their ``env`` yet."""
    missing, budget = Missing([], []), Budget()  # the reader of each service reports what is missing

    def filled(service: Value, names: tuple[str, ...]) -> dict[str, Value]:
        keys = parts_of(service)
        return {name: fill(keys[name], variables, missing, budget) for name in names if name in keys}

    containers = {}
    for name, service in services.items():
        keys = filled(service, (*_KEYS, *_KEYS_OF_USER))
        program = text_of(keys.get("image")).partition("@")[0].rpartition("/")[2].partition(":")[0]
        if proxy := _PROXIES.get(program, ""):
            keys |= filled(service, _KEYS_OF_PROXY)
        pairs = (*pairs_of(keys.get("labels")), *pairs_of(parts_of(keys.get("deploy")).get("labels")))
        labels = {label.strip().lower(): value for label, value in pairs}
        env = dict(pairs_of(keys.get("environment")))
        containers[name] = Container(keys, labels, env, tuple(sorted({*_tcp_ports(keys)})), proxy)
    return containers


def _tcp_ports(keys: Mapping[str, Value]) -> Iterator[int]:
    for entry in (*items_of(keys.get("expose")), *map(in_short, items_of(keys.get("ports")))):
        target = text_of(entry).rpartition(":")[2]
        if match := re.match(r"(?i)([0-9]{1,5})(?:-([0-9]{1,5}))?(?:/tcp)?\Z", target):
            yield from (int(port) for port in match.groups() if port)


def find_unread_guard(containers: Mapping[str, Container]) -> str:
    """Return what may keep clients from all routes of a file's proxy, although no label shows it."""
    for name, container in containers.items():
        if not container.proxy:
            continue
        for mount in map(mount_of, items_of(container.keys.get("volumes"))):
            if re.search(_CONFIGURATIONS.get(container.proxy, "(?!)"), mount.target) and (
                mount.is_path or "htpasswd" in mount.target
            ):
                return f"{mount.target[:80]} of {name}"
        addresses = [_address_of(entry) for entry in items_of(container.keys.get("ports"))]
        if addresses and all(is_ip(address) and is_among(address, PRIVATE) for address in addresses):
            return f"the address {addresses[0]} of {name}"
    return ""


def _address_of(entry: Value) -> str:
    """Return the address at which an entry of ``ports`` is published, if it names one."""
    return text_of(in_short(entry)).rsplit(":", 2)[0].strip("[]")


def replaceable(containers: Mapping[str, Container]) -> set[str]:
    """Return the proxies that mount the engine's socket, unless another service needs one to start."""
    proxies = {name for name, container in containers.items() if container.proxy and _has_socket(container)}
    proxies |= {
        name
        for name, container in containers.items()
        if container.proxy == _COMPANION and proxies & {*_borrowed_from(container)}
    }
    needed = {
        other for name in containers.keys() - proxies for other in _borrowed_from(containers[name]) if other
    }
    names = proxies | {text_of(containers[name].keys.get("container_name")) for name in proxies}
    return set() if names & needed else proxies


def _has_socket(container: Container) -> bool:
    mounts = map(mount_of, items_of(container.keys.get("volumes")))
    return any(mount.source.endswith(_SOCKETS) or mount.target.endswith(_SOCKETS) for mount in mounts)


def _borrowed_from(container: Container) -> Iterator[str]:
    """Yield the services whose network or volumes a service has."""
    yield text_of(container.keys.get("network_mode")).partition(":")[2]
    for entry in items_of(container.keys.get("volumes_from")):
        yield text_of(entry).removeprefix("container:").partition(":")[0]
