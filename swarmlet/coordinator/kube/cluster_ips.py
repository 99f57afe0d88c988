"""Gives each Service an address that stays as long as the Service. Pure.

The address follows from the name and the time of creation, so records of all releases have one, and all
coordinators agree on it.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from ipaddress import IPv4Network
from typing import Final

from msgspec.structs import replace

from swarmlet.coordinator.kube.records import Record
from swarmlet.coordinator.kube.views.values import dig
from swarmlet.manifests.kubernetes.names import Key
from swarmlet.model.digest import sha256_hex

#: The usual range of Kubernetes; its first addresses are left to those who choose one.
RANGE: Final = IPv4Network("10.96.0.0/12")
_RESERVED: Final = 256


def cluster_ip(key: Key, record: Record) -> str:
    """Return the ``clusterIP`` of a Service: its own if it names one, such as ``None``."""
    return str(dig(record.manifest, "spec", "clusterIP") or _derived(key, record.created_ms))


def with_free_ips(
    staged: Mapping[Key, Record | None], stored: Mapping[Key, Record]
) -> Iterator[tuple[Key, Record]]:
    """Yield the new Services of a change, each created at the first millisecond whose address is free."""
    new = {key: item for key, item in staged.items() if item and key.kind == "Service" and key not in stored}
    if not new:
        return
    taken = {cluster_ip(key, record) for key, record in stored.items() if key.kind == "Service"}
    for key, record in new.items():
        created_ms = record.created_ms
        while (address := _derived(key, created_ms)) in taken:
            created_ms += 1
        taken.add(address)
        yield key, replace(record, created_ms=created_ms)


def _derived(key: Key, created_ms: int) -> str:
    number = int(sha256_hex(f"{key.namespace}/{key.name}/{created_ms}".encode()), 16)
    return str(RANGE[_RESERVED + number % (RANGE.num_addresses - _RESERVED - 1)])
