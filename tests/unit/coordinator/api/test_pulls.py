"""Which image a version keeps, and the cluster's own pulls, with nodes and a registry that are made up."""

from __future__ import annotations

import asyncio
import contextlib
import dataclasses
import datetime as dt
from collections.abc import AsyncIterator
from typing import Any

import pytest

from swarmlet.clock import SystemClock
from swarmlet.coordinator.control.images import image_survey, pull_loop
from swarmlet.coordinator.control.images.image_survey import PullTask, asked_later, is_confirmed, outcome_of
from swarmlet.coordinator.control.images.pull_rules import is_stale
from swarmlet.coordinator.nodes.dispatcher import _assignment
from swarmlet.coordinator.nodes.image_requests import FetchedImage
from swarmlet.errors import error
from swarmlet.manifests.compose import to_deploy_file
from swarmlet.manifests.deploy_file.workloads import parse_workloads
from swarmlet.manifests.document import read
from swarmlet.model.pulls import Pulled
from swarmlet.model.records import WorkloadRecord
from swarmlet.model.states import AssignmentState
from swarmlet.model.workload import Kind, WorkloadSpec, pinned_image
from tests.fakes.records import AGENT, profile
from tests.unit.coordinator.api.test_api import Client, QuietMesh, api, services_of
from tests.unit.coordinator.control.deployments.test_deploy import deploy

ONE, TWO, THREE = ("1" * 64, "2" * 64, "3" * 64)
WEB = {"name": "web", "kind": "container", "image": "web:latest", "mode": "service"}
HOUR_MS = 3_600_000


class Later(SystemClock):
    ahead_ms = 0

    def wall_ms(self) -> int:
        return super().wall_ms() + self.ahead_ms


class Shop:
    """A cluster whose node has ``ONE`` under the tag, and a registry in which the tag means ``latest``."""

    def __init__(self, client: Client) -> None:
        self.client, self.cluster, self.clock = client, client.parts.cluster, Later()
        self.latest: str | FetchedImage = ONE
        self.questions = 0
        self.tidied: list[tuple[tuple[str, ...], str]] = []
        self.mesh = QuietMesh()
        self.restart()

    def restart(self) -> None:
        services = services_of(self.client.parts, self.client.nodes, self.mesh)
        self.loop = pull_loop.PullLoop(dataclasses.replace(services, clock=self.clock))

    async def fetch(
        self, _members: Any, _uid: str, spec: WorkloadSpec, *, anew: bool, **_: Any
    ) -> FetchedImage:
        self.questions += anew
        digest = self.latest if anew else (pinned_image(spec) or "").partition("@sha256:")[2] or ONE
        return FetchedImage(f"id-{digest}", (digest,)) if isinstance(digest, str) else digest

    async def tidy(self, _members: Any, _uid: str, _spec: Any, keep: tuple[str, ...], meant: str) -> None:
        self.tidied.append((keep, meant))

    @property
    def web(self) -> WorkloadRecord:
        return max(self.cluster.workloads.values(), key=lambda row: (not row.stopping, row.created_ms))

    @property
    def pulled(self) -> Pulled:
        return self.web.spec.pulled or Pulled()

    def sent(self) -> list[str | None]:
        """Return the images that the node is told to run."""
        records = (record for record in self.cluster.assignments.values() if not record.stop)
        return [_assignment(self.cluster, record, 0).spec.image for record in records]

    async def settle(self) -> None:
        """Let the node do as it is told until no update goes on."""
        async with asyncio.timeout(20):
            while self.web.changing or not self.sent() or self._next_states():
                for assignment_id, state in self._next_states():
                    await self.client.parts.observe(assignment_id, state)
                await asyncio.sleep(0.01)

    def _next_states(self) -> list[tuple[str, AssignmentState]]:
        records = self.cluster.assignments.values()
        wanted = [(one, AssignmentState.STOPPED if one.stop else AssignmentState.RUNNING) for one in records]
        return [(one.assignment_id, state) for one, state in wanted if one.state is not state]

    async def deploy(self, web: dict[str, Any] = WEB, **more: Any) -> str:
        changes = await deploy(self.client, {"update": {"healthy_for_s": 0}} | web, **more)
        await self.settle()
        return str(changes["web"]["change"])

    async def revert(self) -> None:
        assert (await self.client.ask("POST", "/v1/workloads/web/update", {"action": "revert"}))[0] == 200
        await self.settle()

    async def after(self, hours: float) -> None:
        self.clock.ahead_ms += int(hours * HOUR_MS)
        async with asyncio.TaskGroup() as tasks:
            self.loop.look(tasks)
        await self.settle()


@contextlib.asynccontextmanager
async def shop(tmp_path, monkeypatch) -> AsyncIterator[Shop]:
    async with api(tmp_path) as client:
        uid = await client.parts.join("pi", profile=profile("pi", engine="docker"), capabilities=("docker",))
        client.parts.cluster.put_agent(uid, AGENT)
        made = Shop(client)
        monkeypatch.setattr(image_survey, "fetch_image", made.fetch)
        monkeypatch.setattr(pull_loop, "tidy_images", made.tidy)
        yield made


async def test_what_runs_is_sent_as_it_was_and_a_revert_gets_its_digest(tmp_path, monkeypatch) -> None:
    async with shop(tmp_path, monkeypatch) as here:
        await here.deploy()
        assert await here.deploy(pull=True) == "unchanged"
        assert (here.pulled.digest, here.sent()) == (ONE, ["web:latest"])
        await here.after(0)
        assert here.tidied == [((ONE,), "")], "what runs by the tag keeps the tag"

        here.latest = TWO
        assert await here.deploy(pull=True) == "update"
        assert (await here.deploy(), here.sent()) == ("unchanged", [f"web@sha256:{TWO}"])
        await here.after(0)
        assert here.tidied[1:] == [((ONE, TWO), TWO)]
        await here.revert()
        assert (await here.deploy(), here.sent()) == ("unchanged", [f"web@sha256:{ONE}"])


async def test_a_digest_outlasts_changes_and_a_stop_but_not_another_name(tmp_path, monkeypatch) -> None:
    async with shop(tmp_path, monkeypatch) as here:
        here.latest = TWO
        await here.deploy(pull=True)
        assert await here.deploy(WEB | {"env": {"A": "1"}}) == "update"
        await here.client.ask("POST", "/v1/workloads/web/stop", {})
        assert (await here.deploy(), here.sent()) == ("update", [f"web@sha256:{TWO}"])
        assert (await here.deploy(WEB | {"image": "web:2"}), here.sent()) == ("update", ["web:2"])
        await here.deploy(WEB | {"image": "web:2", "pull": "never"}, pull=True, every="0 * * * *")
        assert (here.questions, here.pulled) == (1, Pulled(checked_ms=here.pulled.checked_ms))


@pytest.mark.parametrize("fixed", [{"pull": "never"}, {"image": f"web@sha256:{ONE}"}])
async def test_a_schedule_with_nothing_to_pull_gets_a_warning(tmp_path, monkeypatch, fixed) -> None:
    async with shop(tmp_path, monkeypatch) as here:

        async def warns(every: str, *workloads: dict[str, Any]) -> bool:
            request = {"app": "shop", "workloads": workloads, "every": every}
            status, answer = await here.client.ask("POST", "/v1/deployments", request)
            assert status == 200, answer
            return "no pull schedule was set" in str(answer.get("warnings"))

        assert await warns("0 * * * *", WEB | fixed)
        assert not await warns("", WEB | fixed)
        assert not await warns("0 * * * *", WEB | fixed, WEB | {"name": "other"})


async def test_the_cluster_pulls_at_its_times_and_tries_an_image_once(tmp_path, monkeypatch) -> None:
    async with shop(tmp_path, monkeypatch) as here:
        await here.deploy()
        here.latest = TWO
        await here.deploy(pull=True, every="0 * * * *")
        await here.revert()
        assert (await here.deploy(), here.pulled.every) == ("unchanged", "0 * * * *")
        here.restart()
        await here.after(1)
        await here.after(0)
        assert (here.questions, here.sent()) == (2, [f"web@sha256:{ONE}"])

        here.latest = FetchedImage(failure=error("SWL-502", image="web", detail="busy"), may_pass=True)
        await here.after(1)
        await here.after(0)
        assert (here.questions, here.pulled.trouble) == (3, "web:latest cannot be pulled: busy")
        await here.after(0.25)
        events = [(event.what, event.detail) for event in here.mesh.happenings.after(0, 10)]
        assert (here.questions, events) == (4, [("pull-failed", "web: web:latest cannot be pulled: busy")])
        here.latest = THREE
        await here.after(0.25)
        assert (here.sent(), here.pulled.trouble) == ([f"web@sha256:{THREE}"], "")

        assert await here.deploy(every="") == "adjust"
        await here.after(24)
        assert here.questions == 5


async def test_a_new_image_waits_for_the_window_of_updates(tmp_path, monkeypatch) -> None:
    opens = dt.datetime.now(dt.UTC) + dt.timedelta(hours=6)
    web = WEB | {"update": {"window": f"{opens:%H:%M}-{opens + dt.timedelta(hours=1):%H:%M}"}}
    async with shop(tmp_path, monkeypatch) as here:
        await here.deploy(web, pull=True, every="0 * * * *")
        for latest, waiting in ((TWO, 2), (TWO, 2), (THREE, 3)):
            here.latest = latest
            await here.after(1)
            assert (here.sent(), here.web.rollout.next) == ([f"web@sha256:{ONE}"], waiting)


def test_an_image_is_new_by_what_engines_have_and_its_digest_is_the_one_for_all_processors() -> None:
    errand = PullTask(WorkloadSpec(name="web", kind=Kind.CONTAINER, image="web"), {}, anew=True)
    old = FetchedImage(failure=error("SWL-518", node="old", detail="its agent is too old"), may_pass=True)
    answers = {"pi": FetchedImage("arm", (ONE, THREE)), "pc": FetchedImage("amd", (TWO, THREE)), "old": old}
    earlier = {"pi": FetchedImage("arm", (ONE,)), "pc": FetchedImage("amd", (TWO,))}
    same, new = (outcome_of(errand, had, answers).finding for had in (earlier, {"pi": earlier["pi"]}))
    assert same is not None
    assert new is not None
    assert (same.digest, same.is_new, new.is_new) == (THREE, False, True)
    assert outcome_of(errand, {}, {"old": old}).is_unasked
    assert outcome_of(errand, {"pi": old}, {"pi": answers["pi"]}).is_unasked


@pytest.mark.parametrize(
    ("policy", "fresh_h", "stale_h"),
    [("always", None, 0), ("daily", 23, 24), ("weekly", 167, 168), ("every_1d12h", 35, 36),
     ("never", 999, None), ("missing", 999, None), ("if_not_present", 999, None)],
)  # fmt: skip
def test_pull_policy_says_how_old_the_last_question_may_be(policy, fresh_h, stale_h) -> None:
    root, _ = read(f"services: {{web: {{image: web, pull_policy: {policy}}}}}".encode())
    converted = to_deploy_file.convert(root, {}, lambda _: {}, "shop")
    (request,) = parse_workloads(converted.root)[0].workloads
    assert converted.lost == []
    assert fresh_h is None or not is_stale(request.spec("web"), fresh_h * HOUR_MS)
    assert stale_h is None or is_stale(request.spec("web"), stale_h * HOUR_MS)


def test_pull_policy_build_builds_a_service_that_names_an_image() -> None:
    root, _ = read(b"services: {web: {image: web, build: ., pull_policy: build}}")
    converted = to_deploy_file.convert(root, {}, lambda _: {}, "shop")
    assert (list(converted.builds), converted.lost) == (["web"], [])


def test_nodes_with_podman_ask_after_those_with_docker_or_after_one_of_their_processor() -> None:
    amd, arm = FetchedImage("a", (ONE, TWO), "linux/amd64"), FetchedImage("b", (ONE, THREE), "linux/arm64")
    earlier = {"a": amd, "b": amd, "c": arm, "new": FetchedImage()}
    podmans = dict.fromkeys(earlier, "podman 5")
    assert asked_later(podmans, earlier) == ["b"]
    assert asked_later(podmans | {"b": "docker 28"}, earlier) == ["a", "c"]
    assert asked_later(dict.fromkeys(earlier, "docker 28"), earlier) == []
    assert is_confirmed(arm, [FetchedImage("a", (ONE,))])
    assert not is_confirmed(arm, [amd])  # either digest may be that of a new index
    assert not is_confirmed(arm, [FetchedImage(failure=error("SWL-502", image="x", detail="busy"))])
