"""A mesh that knows what it is told to know."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from swarmlet.coordinator.mesh.node_events import Happenings
from swarmlet.errors import error
from swarmlet.link.messages import MeshMeasured
from swarmlet.model.mesh import MeshView
from swarmlet.model.records import NodeRecord


class QuietMesh:
    """Stands for the coordinator's mesh (``mesh/hub.py``)."""

    def __init__(self) -> None:
        self.known: dict[str, MeshView] = {}
        self.happenings = Happenings(0)
        self.told: list[str] = []
        self.answer: MeshMeasured | None = None

    def members(self, nodes: Sequence[str] | None = None) -> Mapping[str, MeshView]:
        return {uid: one for uid, one in self.known.items() if nodes is None or uid in nodes}

    def image_event(self, what: str, detail: str) -> None:
        self.happenings.add(0, "images", what, "", detail)

    def broadcast(self, text: str, _key: str) -> None:
        if len(text.encode()) > 512:
            raise error("SWL-617", detail="it is too long")
        self.told.append(text)

    async def measure(self, node: NodeRecord, other: NodeRecord) -> MeshMeasured:
        if self.answer is None:
            raise error("SWL-616", node=node.name, detail=f"it does not know {other.name}")
        return self.answer
