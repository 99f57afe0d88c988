"""A backup into a host folder gives way to a recovery if it cannot finish."""

from __future__ import annotations

import contextlib
from types import SimpleNamespace

from swarmlet.coordinator.apps.runner import Job
from swarmlet.coordinator.transfers.backups import copy_to_lender
from swarmlet.link.stream_targets import ArchiveTarget
from swarmlet.model.backup_layout import COORDINATOR
from swarmlet.model.membership import NodeState


async def test_a_backup_is_stalled_while_any_node_that_it_still_needs_is_down(monkeypatch) -> None:
    job, stalled = Job("1", "the backup of shop"), []
    states = {"pi": NodeState.READY, "nas": NodeState.DOWN, "mini": NodeState.READY}
    nodes = {name: SimpleNamespace(name=name, node_uid=name, state=state) for name, state in states.items()}

    async def copy(*_, **__) -> None:
        stalled.append(job.is_stalled())

    async def reserve(*_) -> None:
        pass

    monkeypatch.setattr("swarmlet.coordinator.transfers.backups.reserve_folder", reserve)
    steps = SimpleNamespace(
        cluster=SimpleNamespace(nodes=nodes), copy=copy, watching=lambda *_: contextlib.nullcontext()
    )
    sources = dict.fromkeys((COORDINATOR, *nodes))
    await copy_to_lender(
        steps, sources, nodes["mini"], ArchiveTarget("shop", "shelf", (*sources,), 0, 0), job
    )
    assert stalled == [True, True, True, False]
