"""What a leader decides from the memory of one term is not accepted in a later term."""

from __future__ import annotations

from pathlib import Path

import pytest

from swarmlet.clock import SystemClock
from swarmlet.coordinator.authority.bootstrap import init_cluster
from swarmlet.coordinator.authority.keys import Keys
from swarmlet.coordinator.group.group_store import found_group, open_group
from swarmlet.coordinator.group.leadership import Leadership
from swarmlet.coordinator.store import queries
from swarmlet.coordinator.store.commands import SetDashboardDomain
from swarmlet.errors import SwarmletError


@pytest.fixture
def directory(tmp_path: Path) -> Path:
    init_cluster(tmp_path, "test", SystemClock())
    found_group(tmp_path, "one")
    return tmp_path


async def test_commands_and_confirmations_of_an_earlier_term_are_refused(directory: Path) -> None:
    leadership = Leadership()
    opened = await open_group(directory, SystemClock(), Keys.open(directory).data, leadership.listener())
    async with opened.store as store:

        async def set_domain(name: str) -> None:
            await store.apply(SetDashboardDomain(at_ms=1, actor="test", name=name))

        async def domain() -> str:
            return (await store.read(queries.snapshot)).cluster.dashboard

        term = (await leadership.until(lambda role: role.serves)).term
        with store.only_in(term):
            await store.confirm()
            await set_domain("current.example")
        with store.only_in(term - 1):
            with pytest.raises(SwarmletError, match="SWL-721"):
                await store.confirm()
            with pytest.raises(SwarmletError, match="SWL-721"):
                await set_domain("outdated.example")
        assert await domain() == "current.example"
        await set_domain("later.example")
        assert await domain() == "later.example"
