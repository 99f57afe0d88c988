"""Refuses a restore while the coordinator of the backed up cluster still answers."""

from __future__ import annotations

import asyncio
from collections.abc import Iterable

from swarmlet._native import ClientTls
from swarmlet.clock import SystemClock
from swarmlet.coordinator.backups.archive_format import Manifest
from swarmlet.discovery.cluster_probe import Prover
from swarmlet.discovery.direct import Resolver
from swarmlet.errors import Code, error
from swarmlet.link.engine import Connection, Link


def refuse_living(manifest: Manifest, pin: bytes) -> None:
    """Raise ``SWL-625`` if the cluster with the root key ``pin`` answers at its addresses."""
    address = asyncio.run(_answering_address(manifest.endpoints or (), pin, manifest.cluster_id))
    if address is not None:
        raise error(Code.RESTORE_BESIDE_LIVING, address=address)


async def _answering_address(addresses: Iterable[str], pin: bytes, cluster_id: str) -> str | None:
    """Return the first address at which a coordinator proves the cluster's key; send only a handshake."""
    link = Link(lambda _event: None)

    def dial(address: str, pins: tuple[bytes, ...], timeout_s: float) -> Connection:
        return link.dial(address, ClientTls(pins, None, cluster_id, None), timeout_ms=int(timeout_s * 1000))

    try:
        prover = Prover((pin,), dial, Resolver().resolve, SystemClock())
        proofs = await asyncio.gather(*map(prover.prove, addresses))
    finally:
        await link.stop()
    return next((proof.address for proof in proofs if proof.trusted), None)
