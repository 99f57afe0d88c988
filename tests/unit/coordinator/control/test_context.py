"""Operations recognise a repeated request as earlier releases do, and decide again only after a lost race."""

from __future__ import annotations

import hashlib

import pytest

from swarmlet.coordinator.control.access.roles import Role
from swarmlet.coordinator.control.context import Context
from swarmlet.coordinator.control.deployments.deploy import steer_of
from swarmlet.coordinator.control.workloads import scaling
from swarmlet.coordinator.store.results import LostRaceError
from swarmlet.coordinator.store.work_commands import SteerWorkload
from swarmlet.errors import SwarmletError
from tests.fakes.mesh import QuietMesh
from tests.unit.coordinator.api.test_api import WORK, api, services_of

SERVICE = WORK | {"mode": "service"}


@pytest.mark.parametrize(
    ("route", "sent", "recorded"),
    [
        ("/v1/workloads/{ref}/scale", {"replicas": 2}, b'{"replicas":2}'),
        (
            "/v1/workloads/{ref}/migrate",
            {"node": "pi"},
            b'{"node":"pi","replica":null,"leave_volumes":false}',
        ),
        ("/v1/cluster/key", None, b"{}"),
    ],
    ids=["scale", "migrate", "key"],
)
async def test_a_command_has_the_key_and_the_digest_of_its_request(tmp_path, route, sent, recorded) -> None:
    async with api(tmp_path) as client:
        await client.parts.join("first")
        await client.ask("POST", "/v1/workloads", SERVICE)
        await client.parts.until(lambda: client.parts.cluster.assignments)
        await client.parts.join("pi")
        commands = []
        client.parts.state_writer.on_changed(lambda command, _result: commands.append(command))
        status, answer = await client.ask("POST", route.format(ref="work"), sent, key="once")
        assert status == 200, answer
        (command,) = (one for one in commands if one.key)
        assert command.key == f"POST {route} {command.actor.removeprefix('uid:')} once"
        assert command.intent == hashlib.sha256(recorded).hexdigest()


class Overtaken:
    """A writer before whose first command another one changes the same workload."""

    def __init__(self, parts) -> None:
        self._parts = parts
        self.refusals: list[SwarmletError] = []

    async def apply(self, command):
        (row,) = self._parts.cluster.workloads.values()
        if not self.refusals:
            await self._parts.apply(SteerWorkload, steer=steer_of(row, row.rollout))
        try:
            return await self._parts.state_writer.apply(command)
        except SwarmletError as refusal:
            self.refusals.append(refusal)
            raise


async def test_an_operation_that_lost_a_race_decides_again(tmp_path) -> None:
    async with api(tmp_path, planning=False) as client:
        await client.ask("POST", "/v1/workloads", SERVICE)
        own = Context.of_coordinator(services_of(client.parts, client.nodes, QuietMesh()), Role.OPERATOR)
        writer = Overtaken(client.parts)
        await scaling.scale(Context(own.services, own.access, own.reader, writer), "work", 3)
        assert [row.wanted for row in client.parts.cluster.workloads.values()] == [3]
        assert [(type(one), one.code) for one in writer.refusals] == [(LostRaceError, "SWL-608")]
