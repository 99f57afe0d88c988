"""Requests from a node its view of another node, with the round trip time."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Mapping

from swarmlet.coordinator.nodes.connections import Peer, node_bytes
from swarmlet.errors import Code, error
from swarmlet.link.messages import MeshMeasure, MeshMeasured

#: Seconds that a node has to answer.
PATIENCE_S = 5.0
#: Most open requests.
MOST_OPEN = 64


class Measuring:
    """Sends requests and returns their answers.

    Args:
        speaking: Returns the current connection of each member, by uid.
    """

    def __init__(self, speaking: Callable[[], Mapping[str, Peer]]) -> None:
        self._speaking = speaking
        self._requests: dict[int, tuple[str, asyncio.Future[MeshMeasured]]] = {}
        self._last_number = 0

    async def query(self, node_uid: str, other_uid: str, name: str) -> MeshMeasured:
        """Return the view that ``node_uid`` has of ``other_uid``.

        Args:
            node_uid: The node that answers.
            other_uid: The node that it reports about.
            name: The name of the answering node, for a refusal.

        Raises:
            SwarmletError: ``SWL-616`` if the node is not connected, or does not answer.
        """
        peer = self._speaking().get(node_uid)
        if peer is None or peer.mesh is None or len(self._requests) >= MOST_OPEN:
            raise error(
                Code.NODE_UNASKED,
                node=name,
                detail="the node is not connected, or does not take part in gossip",
            )
        self._last_number += 1
        number = self._last_number
        answer: asyncio.Future[MeshMeasured] = asyncio.get_running_loop().create_future()
        self._requests[number] = (node_uid, answer)
        try:
            peer.send(MeshMeasure(number, node_bytes(other_uid)))
            async with asyncio.timeout(PATIENCE_S):
                return await answer
        except TimeoutError:
            raise error(Code.NODE_UNASKED, node=name, detail="the node did not respond in time") from None
        finally:
            del self._requests[number]

    async def answered(self, peer: Peer, answer: MeshMeasured) -> None:
        """Pass an answer to its request; drop one without a request, or from another node."""
        expected_uid, future = self._requests.get(answer.number, ("", None))
        if future is not None and expected_uid == peer.node_uid and not future.done():
            future.set_result(answer)
