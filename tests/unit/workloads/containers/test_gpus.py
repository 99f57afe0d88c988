"""How engines are asked for graphics processors, by what they say of themselves."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

from swarmlet.errors import SwarmletError
from swarmlet.model.gpus import NVIDIA, Card
from swarmlet.model.workload import Resources
from swarmlet.workloads.containers.gpus import read_ways, request
from swarmlet.workloads.resources.gpus import Gpus
from swarmlet.workloads.resources.grants import ResourceProviders
from tests.fakes.engines import refusal
from tests.unit.workloads.containers.test_driver import Bench, play

UUID = "GPU-6b0d7c1e-2f43-9a58-1c7d-0e5f4a3b2c1d"
CARD = Card(UUID, NVIDIA, 1, ("/dev/nvidia1",), UUID)
ONE = Resources(gpus=1)

#: Parts of ``/info``: without the toolkit, with its runtime, with descriptions alone.
BARE = {"ServerVersion": "20.10.24+dfsg1", "Runtimes": {"runc": {"path": "runc"}}, "CDISpecDirs": None}
RUNTIME = {"ServerVersion": "27.5.1", "Runtimes": {"nvidia": {}, "runc": {}}, "CDISpecDirs": []}
CDI_25 = {"ServerVersion": "25.0.3", "Runtimes": {"runc": {}}, "CDISpecDirs": ["/etc/cdi", "/var/run/cdi"]}
CDI_29: dict[str, Any] = {
    **CDI_25,
    "ServerVersion": "29.1.2",
    "DiscoveredDevices": [{"Source": "cdi", "ID": f"nvidia.com/gpu={name}"} for name in ("0", "1", "all")],
}
UUIDS_29 = {**CDI_29, "DiscoveredDevices": [{"Source": "cdi", "ID": f"nvidia.com/gpu={UUID}"}]}
EMPTY_29 = {**CDI_29, "DiscoveredDevices": None}
PODMAN = {"ServerVersion": "5.4.2", "Runtimes": {"crun": {}}}

BY_TOOLKIT = {"Driver": "nvidia", "DeviceIDs": [UUID], "Capabilities": [["gpu"]]}


def described(name: str) -> dict[str, Any]:
    return {"Driver": "cdi", "DeviceIDs": [f"nvidia.com/gpu={name}"]}


@pytest.mark.parametrize(
    ("info", "podman", "asked"),
    [
        (BARE, False, BY_TOOLKIT),
        (RUNTIME, False, BY_TOOLKIT),
        (EMPTY_29, False, BY_TOOLKIT),
        (CDI_25, False, described("1")),
        (CDI_29, False, described("1")),
        (UUIDS_29, False, described(UUID)),
        (PODMAN, True, described("1")),
    ],
)
def test_an_engine_is_asked_in_the_way_that_it_has(info: Any, podman: bool, asked: Any) -> None:
    assert request([CARD], read_ways(info, podman=podman), "node-1") == asked


@pytest.mark.parametrize("version", ["4.3.1", "5.3.2", ""])
def test_a_podman_that_would_leave_the_card_out_is_not_asked(version: str) -> None:
    with pytest.raises(SwarmletError, match=r"SWL-560: the node node-1 .*Podman"):
        request([CARD], read_ways({"ServerVersion": version}, podman=True), "node-1")


def with_card(one: Bench) -> None:
    async def ask(cards: Any) -> Any:
        return request(cards, read_ways(one.engine.info), "node-1")

    one.driver._providers = ResourceProviders([Gpus(lambda: (CARD,), "node-1", ask)])


def test_a_container_has_its_card_and_the_next_agent_knows_it(tmp_path: Path) -> None:
    async def act(one: Bench) -> None:
        with_card(one)
        await one.driver.start(one.job(resources=ONE), one.buffer)
        body = one.engine.only().body
        assert body["HostConfig"]["DeviceRequests"] == [BY_TOOLKIT]
        assert body["Labels"]["stratoswarm.gpus"] == UUID
        one.driver._ends.runs.clear()
        with_card(one)
        assert await one.driver.adopt(one.job(resources=ONE), one.buffer) is not None
        with pytest.raises(Exception, match="0 of 1 are free"):
            await one.driver._providers.grant(one.job(name="other", resources=ONE))

    play(tmp_path, act)


@pytest.mark.parametrize(
    "words",
    [
        # Docker 20.10.24 without the toolkit.
        'could not select device driver "nvidia" with capabilities: [[gpu]]',
        "CDI device injection failed: unresolvable CDI devices nvidia.com/gpu=1",
    ],
)
def test_an_engine_without_the_toolkit_is_told_with_how_to_install_it(words: str, tmp_path: Path) -> None:
    async def act(one: Bench) -> None:
        async def meddle(_method: str, path: str) -> None:
            if path.endswith("/start"):
                raise refusal(500, words)

        with_card(one)
        one.engine.meddle = meddle
        with pytest.raises(SwarmletError, match="SWL-561") as failure:
            await one.driver.start(one.job(resources=ONE), one.buffer)
        assert "install the NVIDIA Container Toolkit" in failure.value.next

    play(tmp_path, act)
