"""Nothing is stored that an older coordinator would drop."""

from __future__ import annotations

import asyncio
from types import SimpleNamespace
from unittest.mock import AsyncMock

import pytest

from swarmlet.coordinator.control.deployments.stored_specs import for_coordinators, sealer_for
from swarmlet.model.spec import ContainerOptions, ImageHealth, Together
from tests.fakes.records import spec


@pytest.mark.parametrize("older", ["", "attic"])
def test_newer_fields_are_left_out_or_need_all_coordinators(older: str) -> None:
    services = SimpleNamespace(group=AsyncMock(older_than=AsyncMock(return_value=older)), keys=None)
    together = Together(("web",), restart_with=("db",), image_health=ImageHealth())
    asked = spec(together=together, container=ContainerOptions(cap_drop=("ALL",)))
    (stored,) = asyncio.run(for_coordinators(services, [asked]))
    assert stored.together == (Together(("web",)) if older else together)
    asyncio.run(sealer_for(services, [stored]))
    assert services.group.prepare.called is bool(older)
