"""Sends nodes the secrets that their replicas need, sealed for the key that the node sent."""

from __future__ import annotations

from collections.abc import Callable, Mapping

from swarmlet.coordinator.nodes.connections import Handler, Peer
from swarmlet.coordinator.sealing.nodes import sealed_for
from swarmlet.coordinator.sealing.values import DataKeys
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.store import queries
from swarmlet.coordinator.store.sqlite import Store
from swarmlet.errors import SwarmletError
from swarmlet.link.stream_messages import SecretSent, SecretWant
from swarmlet.model.spec import Secret


class Secrets:
    """Answers the nodes' requests for secrets."""

    def __init__(
        self, store: Store, cluster: ClusterState, keys: DataKeys, is_lent: Callable[[str, Secret], bool]
    ) -> None:
        """Send what replicas need, and what ``is_lent`` allows a node beside that."""
        self._is_lent = is_lent
        self._store = store
        self._cluster = cluster
        self._keys = keys

    @property
    def handlers(self) -> Mapping[type, Handler]:
        """Return the handler of the request."""
        return {SecretWant: self._send_secret}

    async def _send_secret(self, peer: Peer, request: SecretWant) -> None:
        secret = Secret(request.name, request.version)
        try:
            peer.send(
                SecretSent(
                    *_label(secret), sealed=await self._seal_for_node(peer.node_uid, secret, request.key)
                )
            )
        except (SwarmletError, LookupError, ValueError) as failure:
            reason = failure.what if isinstance(failure, SwarmletError) else str(failure.args[0])
            peer.send(SecretSent(*_label(secret), why=reason))

    async def _seal_for_node(self, node_uid: str, secret: Secret, key: bytes) -> bytes:
        """Return a secret sealed for a node, if a replica there needs the secret."""
        specs = map(self._cluster.sent_spec, self._cluster.live_on(node_uid))
        if not self._is_lent(node_uid, secret) and not any(secret in spec.secrets for spec in specs):
            raise LookupError("no workload assigned to this node needs the secret")
        stored = await self._store.read(queries.secret, secret.name, secret.version or None)
        if stored is None:
            raise LookupError("the secret was removed")
        value = self._keys.unseal(stored.value, "secret", secret.name)
        return sealed_for(key, secret.about(node_uid), value)


def _label(secret: Secret) -> tuple[str, int]:
    return secret.name[:63], secret.version
