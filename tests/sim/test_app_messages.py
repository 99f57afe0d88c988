"""What users are told about apps: one message for one failure, and ``app/service`` for a name."""

from __future__ import annotations

import contextlib
import json
import re
from collections.abc import AsyncIterator, Callable, Iterator
from types import SimpleNamespace

import pytest

from swarmlet.cli import cluster as command_line
from swarmlet.client import Swarm
from swarmlet.coordinator.control import notification_loop, notifications
from swarmlet.coordinator.nodes.streams import Streams
from swarmlet.coordinator.notifications.messages import Message
from swarmlet.errors import SwarmletError
from swarmlet.model.log_lines import Range
from swarmlet.model.notifications import ReceiverRequest
from tests.sim.app_life.engine import Program
from tests.sim.app_life.world import Result, World, open_world

TRACEBACK = [*(f"step {number}" for number in range(20)), "\x1b[31mno such table\x1b[0m {x} \x07"]


class Home:
    """A cluster whose programs have logs, and whose notifications are kept in ``messages``."""

    def __init__(self, world: World, patch: pytest.MonkeyPatch) -> None:
        self.world, self._patch = world, patch
        self.messages: list[Message] = []

    def write_file(self, app: str = "notes", **tags: object) -> None:
        """Write an app with a migration; ``tags`` gives services other images, or adds services."""
        tags = {"db": 1, "migrate": 1, "web": 1, "worker": 1} | tags
        services: dict[str, dict[str, object]] = {
            name: {"image": f"{name}:{tag}", "restart": "always"} for name, tag in tags.items()
        }
        services["db"]["volumes"] = ["data:/data"]
        services["migrate"] = {"image": f"migrate-job:{tags['migrate']}", "depends_on": ["db"]}
        services["web"]["depends_on"] = {"migrate": {"condition": "service_completed_successfully"}}
        services["worker"]["depends_on"] = ["web"]
        file = {"name": app, "services": services, "volumes": {"data": {}}}
        (self.world.folder / "compose.yaml").write_text(json.dumps(file))

    def deploy(self, app: str = "notes", **tags: object) -> Result:
        self.write_file(app, **tags)
        result = self.world.run("deploy", "--no-adopt")
        self.world.sleep(30)
        return result

    def list_problems(self) -> list[dict]:
        items = json.loads(self.world.run_well("problems", "-o", "json"))["items"]
        return [one for one in items if one["kind"] != "note"]

    def list_titles(self, seconds: float) -> list[str]:
        """Return the titles of the notifications about workloads, after some more seconds."""
        self.world.sleep(seconds)
        return [one.title for one in self.messages if "this machine" not in one.title]

    def call_library(self, call: Callable[[Swarm], object]) -> None:
        """Run a function of a ``Swarm`` in the place of a command, so that it has the virtual time."""

        def main(_words: object) -> int:
            call(Swarm())
            return 0

        with self._patch.context() as patch:
            patch.setattr(command_line, "main", main)
            self.world.run_well()


@contextlib.contextmanager
def open_home() -> Iterator[Home]:
    programs: dict[str, Program] = {}

    @contextlib.contextmanager
    def open_output(_self: Streams, _node: str, name: str, wanted: Range, *, lines: bool) -> Iterator[object]:
        async def read() -> AsyncIterator[bytes]:
            if name in programs and not lines:
                written = [*TRACEBACK, f"this is {programs[name].image}"]
                yield "".join(f"{line}\n" for line in written[-(wanted.tail or 0) :]).encode()

        yield SimpleNamespace(read=read)

    async def deliver(_url: str, messages: list[Message]) -> object:
        found.messages += messages
        return SimpleNamespace(sent=len(messages), is_refused=False, failure="", service="ntfy")

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(Streams, "output", open_output)
        patch.setattr(notifications, "deliver", deliver)
        patch.setattr(notification_loop, "send", lambda _services, _to, messages: deliver("", messages))
        with open_world(lambda one: programs.update({one.job.assignment.assignment_id: one})) as world:
            found = Home(world, patch)
            found.call_library(
                lambda swarm: swarm.api.receivers.put("phone", ReceiverRequest(url="ntfy://x/y"))
            )
            yield found


def find_error(result: Result) -> list[str]:
    """Return the lines of the one error with which a command has ended."""
    assert (result.code, result.output.count("error SWL-")) == (1, 1), result.output
    return result.output[result.output.index("error SWL-") :].splitlines()


def test_a_failed_migration_is_one_error_one_problem_and_one_notification() -> None:
    with open_home() as home:
        home.deploy()
        home.deploy(web=2)
        error = find_error(home.deploy(migrate="2bad", web=3, worker=2))
        why = (
            "migrate failed: exit code 1; version 2 of notes/web is still running;"
            " version 1 of notes/worker is still running"
        )
        assert error == [
            f"error SWL-515: the deployment of notes failed: {why}",
            "  last log lines of notes/migrate:",
            *(f"  | step {number}" for number in range(12, 20)),
            "  | no such table {x} ?",
            "  | this is migrate-job:2bad",
            "  next: stratoswarm logs notes/migrate;  fix the error and deploy again",
        ]
        (problem,) = home.list_problems()
        assert (problem["summary"], problem["detail"]) == ("The update of notes failed", why)
        assert problem["next_step"] == "see its logs:  stratoswarm logs notes/migrate"
        assert [one["name"] for one in problem["workloads"]] == ["notes/migrate", "notes/web", "notes/worker"]
        assert home.list_titles(600) == ["The update of notes failed"]
        assert not any("no such table" in one.body for one in home.messages)
        assert home.deploy(migrate=3, web=3, worker=2).code == 0
        assert home.list_titles(120)[1:] == ["Resolved: The update of notes failed"]


def test_a_failed_new_service_is_a_problem_until_the_next_deployment() -> None:
    with open_home() as home:
        home.deploy()
        assert home.deploy(search="1bad").code == 1
        (problem,) = home.list_problems()
        assert problem["detail"].startswith("search failed: ")
        assert problem["next_step"] == "see its logs:  stratoswarm logs notes/search"
        assert home.list_titles(600) == ["The update of notes/search failed"]
        assert home.deploy().code == 0
        assert home.list_problems() == []


def test_the_library_raises_the_error_that_the_command_prints() -> None:
    with open_home() as home:
        home.deploy()
        printed = find_error(home.deploy(migrate="2bad", web=2))
        raised: list[SwarmletError] = []

        def deploy(swarm: Swarm) -> None:
            with pytest.raises(SwarmletError) as caught:
                swarm.deploy("compose.yaml", no_adopt=True)
            raised.append(caught.value)

        home.call_library(deploy)
        (failure,) = raised
        assert [
            f"error {failure}; {failure.unchanged}",
            *(f"  {one}" for one in failure.__notes__),
        ] == printed


def test_the_services_that_wait_for_a_failed_job_are_part_of_its_failure() -> None:
    with open_home() as home:
        error = find_error(home.deploy(migrate="bad"))
        assert error[0] == (
            "error SWL-515: notes/migrate failed: exit code 1; the task is not retried;"
            " notes/web, notes/worker cannot start"
        )
        assert home.list_titles(900) == ["notes/migrate has failed"]
        (problem,) = home.list_problems()
        assert [one["name"] for one in problem["workloads"]] == ["notes/migrate", "notes/web", "notes/worker"]


def test_a_later_run_of_the_job_is_a_problem_of_its_own() -> None:
    with open_home() as home:
        home.deploy()
        home.deploy(migrate="2bad", web=2)
        home.world.run_well("trigger", "notes/migrate")
        assert home.list_titles(30) == ["The update of notes failed", "notes/migrate has failed"]


def test_a_failed_service_shows_the_logs_of_the_version_that_was_rolled_back() -> None:
    with open_home() as home:
        home.deploy()
        error = find_error(home.deploy(web=2, worker="2bad"))
        assert error[0].startswith("error SWL-515: version 2 of notes/worker failed: ")
        assert error[0].endswith("; version 1 of notes/web is still running")
        assert error[-2] == "  | this is worker:2bad"
        assert home.list_titles(600) == ["The update of notes/worker failed"]


@pytest.mark.parametrize("web", [1, 2])
def test_a_new_service_that_fails_is_one_error_with_its_logs(web: int) -> None:
    with open_home() as home:
        home.deploy()
        error = find_error(home.deploy(web=web, cache=1, search="bad"))
        assert error[0].startswith("error SWL-515: the deployment of notes failed: search failed: ")
        assert error[0].count("cache") == 1
        assert error[-2] == "  | this is search:bad"
        assert error[-1].startswith("  next: stratoswarm logs notes/search;")


def test_failures_that_have_nothing_to_do_with_each_other_are_all_in_the_one_error() -> None:
    with open_home() as home:
        error = "\n".join(find_error(home.deploy(cache="bad", search="bad")))
        assert sorted(
            re.findall(r"(error|also:) SWL-515: version 1 of notes/(?:cache|search) failed", error)
        ) == [
            "also:",
            "error",
        ]


def test_a_service_that_was_rolled_back_by_hand_is_no_longer_said_to_have_kept_its_version() -> None:
    with open_home() as home:
        home.deploy()
        home.deploy(db=2, web=2, worker="2bad")

        def read_reasons() -> list[str]:
            (problem,) = home.list_problems()
            asked = (("ps",), ("update", "status", "notes/web"), ("update", "status", "notes/worker"))
            return [problem["detail"], *(home.world.run_well(*words) for words in asked)]

        assert all("db kept the new version" in one for one in read_reasons())
        home.world.run_well("rollback", "notes/db", "--to", "1")
        assert all("exit code 1" in one and "kept the new" not in one for one in read_reasons())


def test_a_power_cut_during_a_migration_is_not_called_an_error_to_fix() -> None:
    with open_home() as home:
        world = home.world
        home.deploy()
        home.write_file(migrate=2, web=2)
        command = world.begin("deploy", "--no-adopt")
        while not (jobs := [one for one in world.list_running() if one.is_job]):
            world.sleep(0.2)
        world.wait_for((node := world.nodes[jobs[0].node]).cut_power())
        world.wait_for(world.switch_on(node))
        error = find_error(world.finish(command))
        assert "exit code 255 (interrupted, as by a power cut" in error[0]
        assert error[-1].endswith("if the logs show no error, deploy again")


#: Commands for a service of the second app, whose names on nodes begin with ``rss-``; many are refused.
ASKED = [
    "ps", "ps --all -o wide", "apps", "problems -o wide", "events", "audit", "top", "cluster status",
    "nodes inspect a", "why rss", "why rss/web", "inspect rss/db -o wide", "update status rss/web",
    "update history rss/web", "logs rss/db", "logs --app rss", "logs --previous rss/db", "logs db",
    "scale rss/migrate=2", "restart rss/migrate", "trigger rss/db", "trigger --failed rss/db",
    "update pause rss/db", "update resume rss/db", "rollback rss/db", "rollback rss/db --to 7",
    "migrate rss/db --to b --leave-volumes", "exec rss/migrate -- true", "exec rss/db --replica 3 -- true",
    "restart rss/db", "stop rss/worker", "restart rss/worker", "scale rss/worker=2", "audit", "events",
]  # fmt: skip


def test_no_command_prints_the_name_that_a_service_has_on_nodes() -> None:
    with open_home() as home:
        world = home.world
        home.deploy()
        home.deploy("rss")
        names = {program.job.assignment.spec.name for program in world.list_running()}
        assert {"rss-db", "rss-web"} <= names
        said = {"deploy": home.deploy("rss", migrate="2bad", web=2).output}
        for number, words in enumerate(ASKED):
            result = world.run(*words.split())
            assert "SWL-799" not in result.output, result.output
            assert "usage:" not in result.output, result.output
            said[f"{number} {words}"] = result.output
        said["notifications"] = str(home.messages)
        assert {words: text for words, text in said.items() if "rss-" in text} == {}


@pytest.mark.parametrize("refused", ["trigger rss/db", "update pause rss/db", "logs --previous rss/db"])
def test_the_command_that_an_error_suggests_works_beside_an_app_with_the_same_names(refused: str) -> None:
    with open_home() as home:
        home.deploy()
        home.deploy("rss")
        suggested = home.world.run(*refused.split()).output.partition("next: stratoswarm ")[2]
        assert suggested.split()[-1] == "rss/db"
        home.world.run_well(*suggested.split())


@pytest.mark.parametrize("others", [[], ["rss"]])
def test_an_app_in_the_place_of_a_workload_gets_a_hint(others: list[str]) -> None:
    with open_home() as home:
        for app in ("notes", *others):
            home.deploy(app)
        for command in ("stop", "restart", "logs"):
            code, output = home.world.run(command, "notes")
            assert (code, output.endswith(f"stratoswarm {command} --app notes\n")) == (5, True), output
        assert "name one of its services: notes/db, " in home.world.run("inspect", "notes").output


def test_inspect_lists_old_replicas_only_on_request() -> None:
    with open_home() as home:
        home.deploy()
        for _ in range(8):
            home.world.run_well("restart", "notes/worker")
        short, wide = (
            home.world.run_well("inspect", "notes/worker", "-o", form) for form in ("table", "wide")
        )
        assert [len(re.findall(r"^0 +\w+ +stopped", text, re.MULTILINE)) for text in (short, wide)] == [5, 8]
        assert "to see older replicas (3 more)" in short
