"""A node whose container engine has 32 bits, on a 64-bit kernel."""

from __future__ import annotations

import asyncio
from pathlib import Path

import pytest
from msgspec.structs import replace

from swarmlet.coordinator.feasibility.facts import Usage, demand_of, facts_of
from swarmlet.coordinator.feasibility.filters import refuse
from swarmlet.coordinator.nodes.volume_records import engine_command, greeted
from swarmlet.link.messages import Hello
from swarmlet.model.engines import EngineReport
from swarmlet.model.records import NodeRecord
from swarmlet.model.spec import Pushed
from swarmlet.model.states import AssignmentState as State
from tests.fakes.engines import fake_engine
from tests.fakes.records import node, profile
from tests.integration.workload_node import workload_node
from tests.unit.workloads.samples import assignment


def pi() -> NodeRecord:
    """Return a Raspberry Pi with the 64-bit agent, whose 32-bit engine has come late."""
    plain = profile()
    own = replace(plain, hardware=replace(plain.hardware, architecture="arm64"))
    record = node(profile=own, capabilities=("docker",))
    return replace(
        record, profile=engine_command(record, EngineReport("docker 26", architecture="armv7"), 0).profile
    )


def made_for(*platforms: str) -> dict[str, object]:
    return {"image": "x", "pushed": Pushed("0" * 64, 1, platforms=platforms)}


@pytest.mark.parametrize(
    ("fields", "reason"),
    [
        (made_for("linux/arm64"), "a 32-bit system needs an image for linux/arm/v7"),
        (made_for("linux/arm64", "linux/arm/v7"), None),
        ({"image": "x", "constraints": ("arch==arm64",)}, "the node's arch is armv7) for containers"),
        ({"image": "x", "constraints": ("arch==arm",)}, None),
        ({"constraints": ("arch==arm64",)}, None),
        ({"constraints": ("arch==arm",)}, "the node's arch is arm64)"),
    ],
)
def test_containers_are_placed_by_the_engine_and_processes_by_the_agent(
    fields: dict[str, object], reason: str | None
) -> None:
    refusal = refuse(demand_of(assignment(**fields).spec), pi(), facts_of(pi()), Usage())
    assert refusal is None if reason is None else refusal is not None and refusal.reason.endswith(reason)


def test_the_architecture_of_containers_stays_while_no_engine_answers() -> None:
    bare = replace(
        pi().profile, container_engine=None, container_architecture=profile().container_architecture
    )
    hello = Hello(
        protocol=1, version="", boot_id="", name="", profile=bare, generation=0, limits={}, observed=()
    )
    assert greeted(pi(), bare, hello, 0).container_architecture == "armv7"
    assert engine_command(pi(), EngineReport(), 0).profile.container_architecture == "armv7"
    assert not engine_command(
        pi(), EngineReport("docker 29", architecture="arm64"), 0
    ).profile.container_architecture


def test_no_container_is_made_of_an_image_for_the_kernel_alone(tmp_path: Path) -> None:
    async def run() -> None:
        async with fake_engine(tmp_path / "s") as engine:
            engine.version["Arch"] = "386"
            engine.images["narrow"] = {"Architecture": "386", "Config": {}}
            async with workload_node(tmp_path / "data", engine=engine.path) as device:
                await device.run(assignment(image="img"))
                reason = (await device.until_state(State.FAILED)).reason
                assert reason.startswith("SWL-514")
                assert "a 32-bit system on a 64-bit kernel" in reason
                assert not [request for request in engine.requests if request.endswith("/start")]
                await device.run(assignment("v.0.1", workload="v", image="narrow"))
                await device.until_state(State.RUNNING, "v.0.1")

    asyncio.run(run())
