"""Readmits nodes that joined or renewed after the backup from which the cluster was restored.

``session.py`` judges what a certificate proves, and the store judges it again inside the transaction. The
node is recorded at its first message, which also has its name.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
from typing import Final

from swarmlet.clock import Clock
from swarmlet.coordinator.nodes.session import Certificate, confirms_next, is_news
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.store.commands import ConfirmCertificate, RecoverNode
from swarmlet.coordinator.store.results import Apply
from swarmlet.errors import Code, SwarmletError
from swarmlet.link import messages as m
from swarmlet.model.names import to_node_name
from swarmlet.model.records import NodeRecord
from swarmlet.tokens.check import portless

logger = logging.getLogger("swarmlet.coordinator.returning")

#: Seconds that an unknown node waits: members that return meanwhile report removed nodes.
WAIT_S: Final = 5.0

#: ``id-at-commonName`` (2.5.4.3) in DER, and the text types that may follow it.
_COMMON_NAME: Final = b"\x06\x03\x55\x04\x03"
_TEXTS: Final = (0x0C, 0x13)


class Returning:
    """Records nodes and certificates that the database lacks.

    Args:
        apply: Applies a command.
        cluster: The cluster state with the members.
        clock: The coordinator's clock.
    """

    def __init__(self, apply: Apply, cluster: ClusterState, clock: Clock) -> None:
        self._apply = apply
        self._cluster = cluster
        self._clock = clock

    async def settle(self, certificate: Certificate, message: m.AnyMessage, seen: str) -> str | None:
        """Record what a certificate proves, before ``message`` is handled.

        Returns:
            Why the node is refused, as :func:`~swarmlet.coordinator.nodes.session.objection` returns it.
        """
        node = self._cluster.nodes.get(certificate.node_uid)
        if is_news(certificate, node):
            if node is None:
                await asyncio.sleep(WAIT_S)
            refusal = await self._recover(certificate, message, seen)
            if refusal is not None:
                return refusal
            node = self._cluster.nodes.get(certificate.node_uid)
        if certificate.expired and node is not None and confirms_next(certificate, node):
            await self._confirm(node)
        return None

    async def _recover(self, certificate: Certificate, message: m.AnyMessage, seen: str) -> str | None:
        command = RecoverNode(
            at_ms=self._clock.wall_ms(),
            actor=f"node:{certificate.node_uid}",
            node_uid=certificate.node_uid,
            serial=certificate.serial.zfill(32),
            not_after_ms=certificate.not_after_ms,
            name=name_in(message) or f"node-{certificate.node_uid[:8]}",
            seen=portless(seen),
        )
        try:
            await self._apply(command)
        except SwarmletError as refusal:
            return (
                "revoked" if refusal.code == Code.NODE_REVOKED else refusal.fields.get("detail", refusal.what)
            )
        logger.warning(
            "a node reconnected with a newer certificate than the one in the database: was a backup"
            " restored?",
            extra={"node": command.name, "uid": command.node_uid},
        )
        return None

    async def _confirm(self, node: NodeRecord) -> None:
        """Confirm an expired certificate, so that its node can renew again if the answer is lost."""
        command = ConfirmCertificate(
            at_ms=self._clock.wall_ms(),
            actor=f"node:{node.node_uid}",
            node_uid=node.node_uid,
            serial=node.next_serial or "",
        )
        with contextlib.suppress(SwarmletError):
            await self._apply(command)


def name_in(message: m.AnyMessage) -> str | None:
    """Return the name in a node's first message, as a valid node name."""
    if isinstance(message, m.Hello):
        return to_node_name(message.name)
    return to_node_name(common_name(message.csr)) if isinstance(message, m.RenewRequest) else None


def common_name(csr: bytes) -> str:
    """Return the common name in a certificate request, which is the member's name in the cluster."""
    _, _, rest = csr.partition(_COMMON_NAME)
    if len(rest) < 2 or rest[0] not in _TEXTS:
        return ""
    return rest[2 : 2 + rest[1]].decode(errors="replace")
