"""The update of nodes by a whole coordinator and the real command, with nodes that are driven by hand."""

from __future__ import annotations

import asyncio
import contextlib
import io
import json
import time
from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from swarmlet.cli.cluster import main
from swarmlet.coordinator.store.backup_copy import needed_content
from swarmlet.coordinator.updating import node_updates
from swarmlet.errors import SwarmletError, error
from swarmlet.link.engine import WINDOW, Connection
from swarmlet.link.stream_messages import StreamClose, StreamOpen, StreamOpened
from swarmlet.link.stream_targets import UpdateTarget
from swarmlet.model.updates import FailedUpdate, UpdateStatus
from tests.fakes.joiner import WAIT_S, Joiner
from tests.fakes.releases import Signer
from tests.unit.coordinator.test_service import Cluster, cluster

OLD, NEW = "0.2.0", "9.0.0"
PATH = "/v1/agents/update"
ABLE = UpdateStatus("x86_64")


@pytest.fixture(autouse=True)
def _quick(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(node_updates, "_LEAST_S", 0.005)


class Agent:
    """A node that answers requests to update as it is told."""

    connection: Connection

    def __init__(self, device: Joiner) -> None:
        self.device = device

    async def greet(self, version: str = OLD, status: UpdateStatus | None = ABLE) -> Agent:
        self.connection = await self.device.greet(version=version, updates=status)
        return self

    async def answer(self, refusal: SwarmletError | None = None) -> UpdateTarget:
        """Answer the next request, and return it."""
        while not isinstance(request := await self.connection.receive(WAIT_S), StreamOpen):
            pass
        if refusal is None:
            await self.connection.send(StreamOpened(request.stream, WINDOW))
            await self.connection.send(StreamClose(request.stream))
        else:
            await self.connection.send(StreamClose(request.stream, refusal.code, refusal.fields))
        assert isinstance(request.end, UpdateTarget)
        return request.end

    async def switch(self) -> str:
        """Download, agree to switch and hang up; return the id of the attempt."""
        assert not (await self.answer()).attempt
        attempt = (await self.answer()).attempt
        assert attempt
        self.connection.close()
        return attempt


@contextlib.asynccontextmanager
async def with_agents(directory: Path) -> AsyncIterator[Cluster]:
    if not (directory / "agents").exists():
        Signer().agent(directory / "agents", b"the new agent", NEW)
    async with cluster(directory / "cluster", agents_dir=directory / "agents") as running:
        yield running


async def agent(running: Cluster, name: str, status: UpdateStatus | None = ABLE) -> Agent:
    made = await Agent(await running.member(name)).greet(status=status)
    await running.admin.until(f"/v1/nodes/{name}", lambda node: node["state"] == "ready")
    return made


async def command(running: Cluster, *words: str) -> tuple[int, str, str]:
    """Run ``stratoswarm``; return its exit code, its data and its messages."""
    with contextlib.redirect_stdout(io.StringIO()) as out, contextlib.redirect_stderr(io.StringIO()) as err:
        code = await asyncio.to_thread(main, [*words, "--data-dir", str(running.directory)])
    return code, out.getvalue(), err.getvalue()


async def reached(running: Cluster, state: str) -> dict[str, tuple[str, str]]:
    view = await running.admin.until(PATH, lambda view: view["state"] == state)
    return {node["name"]: (node["progress"], node["reason"]) for node in view["nodes"]}


async def test_all_commands_name_the_join_command_for_an_outdated_agent_that_takes_no_updates(
    tmp_path: Path,
) -> None:
    async with with_agents(tmp_path) as running:
        status = UpdateStatus("x86_64", "it runs on the node's own Python")
        await (await running.member("pi")).greet(version="0.4.0", protocol=1, updates=status)
        await running.admin.until("/v1/nodes/pi", lambda node: node["state"] == "ready")
        await command(
            running, "run", "-d", "--name", "job", "--data-dir", str(running.directory), "--", "true"
        )
        for words in (("nodes", "update"), ("problems", "-o", "wide"), ("why", "job")):
            said = " ".join("".join((await command(running, *words))[1:]).split())
            assert "own Python; stratoswarm cluster create-join-token" in said, words


async def test_the_command_updates_who_can_and_says_why_the_others_cannot(tmp_path: Path) -> None:
    async with with_agents(tmp_path) as running:
        good, wary = await agent(running, "good"), await agent(running, "wary")
        await agent(running, "pip", UpdateStatus("x86_64", "pip installed it; use pip"))
        await agent(running, "pi", UpdateStatus("armv7"))
        off = Agent(await running.member("off"))
        assert (await command(running, "nodes", "ls"))[1].split("\n")[0].split()[-2:] == ["VERSION", "BEHIND"]
        assert "stratoswarm_nodes_behind 5.0" in (await running.admin.get("/v1/metrics")).decode()

        updating = asyncio.create_task(command(running, "nodes", "update"))
        await wary.answer(
            error("SWL-321", program="swarmlet", version=NEW, detail="unknown key", hint="trust it")
        )
        await good.switch()
        await good.greet(NEW)
        code, _, said = await updating

        assert code == 0, said
        assert "good: updated in wave 1" in said
        assert "wary cannot be updated: swarmlet refused version 9.0.0: unknown key; trust it" in said
        assert "pip cannot be updated: pip installed it; use pip" in said
        assert "pi cannot be updated: the cluster has no swarmlet-armv7" in said
        assert (
            "is done (1 updated, 1 away, 3 cannot); nodes that are offline are updated when they return"
            in said
        )
        assert (await running.admin.get("/v1/nodes/good"))["behind"] is None
        (digest,) = needed_content(running.directory / "cluster.db")
        assert (running.directory / "content" / digest).read_bytes() == b"the new agent"

        await off.greet()
        await off.switch()
        await off.greet(NEW)
        assert (await reached(running, "done"))["off"] == ("updated", "")
        events = (await running.admin.get("/v1/events"))["items"]
        of_good = [
            event["what"] for event in events if (event["source"], event["node"]) == ("updates", "good")
        ]
        assert of_good == ["update-begun", "updated"]
        assert "start-node-update" in (await command(running, "audit"))[1]


async def test_a_canary_that_goes_back_halts_the_update_also_over_a_restart_until_a_retry(
    tmp_path: Path,
) -> None:
    async with with_agents(tmp_path) as running:
        canary, other = await agent(running, "canary"), await agent(running, "other")
        await running.admin.do("POST", PATH)
        attempt = await canary.switch()

    async with with_agents(tmp_path) as running:
        for each in (canary, other):
            each.device.link, each.device.address = running.link, running.overview["endpoints"][0]
        await other.greet()
        assert attempt.startswith((await running.admin.do("POST", PATH))["update_id"])  # the same one
        status, refusal = await running.admin.ask("POST", PATH, {"wave": 5})
        assert (status, refusal["error"]["code"]) == (409, "SWL-740")
        await other.answer()
        await running.admin.until(PATH, lambda view: view["counts"]["ready"])
        await canary.greet(OLD, UpdateStatus("x86_64", failed=FailedUpdate(NEW, attempt, "it crashed")))
        await reached(running, "halted")
        assert "is halted by canary" in str((await running.admin.get("/v1/cluster"))["notes"])
        assert "may be faulty" in (await command(running, "cluster", "create-join-token"))[2]

        following = asyncio.create_task(command(running, "nodes", "update", "--retry"))
        attempt = await canary.switch()
        await canary.greet(OLD, UpdateStatus("x86_64", failed=FailedUpdate(NEW, attempt, "it crashed")))
        code, _, said = await following
        assert (code, "is halted by canary: the node rolled back to 0.2.0: it crashed" in said) == (
            1,
            True,
        ), said
        await other.greet()  # its request was left unanswered

        assert (await command(running, "nodes", "update", "--retry", "--detach"))[0] == 0
        for each in (canary, other):
            assert await each.switch() != attempt
            await each.greet(NEW)
        assert set((await reached(running, "done")).values()) == {("updated", "")}


async def test_outside_the_window_nodes_download_and_a_stop_ends_the_update(tmp_path: Path) -> None:
    hour = (time.gmtime().tm_hour + 12) % 24
    async with with_agents(tmp_path) as running:
        shop = await agent(running, "shop")
        await agent(running, "lab")
        words = ("nodes", "update", "--where", "name==sh*", "--window", f"{hour}:00-{hour}:30")
        planned = json.loads((await command(running, *words, "--dry-run", "-o", "json"))[1])
        assert (planned["state"], [node["name"] for node in planned["nodes"]]) == ("planned", ["shop"])
        assert await reached(running, "none") == {}

        code, _, said = await command(running, *words)
        assert (code, "waiting for the update window" in said) == (0, True), said
        await shop.answer()
        await running.admin.until(PATH, lambda view: view["counts"]["ready"])
        assert await reached(running, "waiting") == {"shop": ("ready", "")}
        assert "is stopped" in (await command(running, "nodes", "update", "--stop"))[2]


@pytest.mark.parametrize(
    ("words", "sentence"),
    [
        (["--window", "night"], "window (--window) has 'night'"),
        (["--window", "02:00-03:00", "--timezone", "Berlin"], "--timezone Europe/Berlin"),
        (["--where", "room"], "is not KEY==VALUE"),
        (["--where", "room==none"], "SWL-744"),
        (["--wave", "0"], "wave"),
        (["nobody"], "SWL-605"),
        (["--stop"], "SWL-742"),
        (["--status", "--wave", "2"], "so it cannot be combined with node names or other update options"),
    ],
)
async def test_a_wrong_request_gets_a_sentence(tmp_path: Path, words: list[str], sentence: str) -> None:
    async with with_agents(tmp_path) as running:
        code, _, said = await command(running, "nodes", "update", *words)
        assert (bool(code), sentence in said) == (True, True), said


async def test_an_agent_that_was_altered_or_is_missing_begins_no_update(tmp_path: Path) -> None:
    async with with_agents(tmp_path) as running:
        await agent(running, "shop")
        (tmp_path / "agents/swarmlet-x86_64").write_bytes(b"the bad agent")
        assert "SWL-320" in (await command(running, "nodes", "update"))[2]
        (tmp_path / "agents/swarmlet-x86_64").unlink()
        assert "SWL-743" in (await command(running, "nodes", "update"))[2]
        assert await reached(running, "none") == {}
