"""Takes one journey: deploys the app, lets the event happen, takes the action, and applies the rules."""

from __future__ import annotations

import json
import re
import time
from collections.abc import Callable
from pathlib import Path

from swarmlet.errors import Exit
from tests.integration.counting import processes
from tests.integration.journeys import app, rules, steps
from tests.integration.journeys.cluster import Cluster, Done, cluster_for
from tests.integration.journeys.compose_file import compose_file
from tests.integration.journeys.manifests import manifests
from tests.integration.journeys.observer import Observer, Visit
from tests.integration.journeys.plan import BAD_UPDATES, RESTORES, Journey
from tests.integration.journeys.rules import Finding

#: Seconds for the result of a command that has waited, of one that has not, of a schedule, and of a rollback.
_WAITED_S, _UNWAITED_S, _SCHEDULE_S, _ROLLBACK_S = 20, 60, 150, 170


def travel(journey: Journey, directory: Path) -> list[Finding]:
    """Return where a journey breaks the rules. Its logs and ``story.txt`` stay in ``directory``."""
    with cluster_for(journey, directory) as cluster:
        trip = _Trip(journey, cluster)
        try:
            trip.go()
        finally:
            trip.end()
        return trip.findings + trip.judge()


class _Trip:
    def __init__(self, journey: Journey, cluster: Cluster) -> None:
        self._journey, self._cluster, self._home = journey, cluster, cluster.home
        self._observer = Observer(cluster.connect, self._home.ask, cluster.received, journey)
        self._timeline, self._began = self._observer.timeline, time.monotonic()
        self._subject = f"{app.NAME}/{app.subject_of(journey)}"
        self._lost, self._story = (0.0, 0.0), list[tuple[float, str]]()
        self.findings: list[Finding] = []

    def go(self) -> None:
        journey, cluster = self._journey, self._cluster
        cluster.add_node("right")
        if journey.action == "fix-first-deploy":
            cluster.command("deploy", self._file(1, "misspelt", is_whole=False), is_admin=True)
        if journey.layout in {"spread", "two-replicas"}:
            cluster.admin("deploy", self._file(is_whole=False))
            cluster.add_node("left")
        if not (journey.action == "deploy" and self._deploy_as_user()):
            cluster.admin("deploy", self._file())
        if "left" not in cluster.agents:
            cluster.add_node("left")
        self._observer.start()
        if not self._expect_version(1, "the first deployment", _UNWAITED_S):
            return
        self._prepare()
        self._note(journey.event)
        cluster.suffer(journey.event)
        if journey.event != "no-event":
            self._until(lambda visit: not visit.works, 5)
            self._until(lambda visit: visit.works, rules.STATUS_S + 15)
        self._act()
        self._look_around()

    def end(self) -> None:
        self._observer.over.set()
        if self._observer.is_alive():
            self._observer.join()
        timeline, story = self._timeline, self._story
        seen = [
            (one.at, f"visitor: {one.works} {one.answer and one.answer.version}") for one in timeline.visits
        ]
        claimed = [
            (one.at, re.sub(r"\d+ s", "N s", f"problems: {one.problems}; ps: {one.marked}"))
            for one in timeline.claims
        ]
        for series in (seen, claimed):
            story += (
                now for before, now in zip([(0, ""), *series], series, strict=False) if now[1] != before[1]
            )
        story += ((one.at, f"message: {one.title}") for one in timeline.messages)
        lines = (f"{at - self._began:4.0f} s  {text}\n" for at, text in sorted(story))
        (self._home.directory / "story.txt").write_text(f"{self._journey}\n{''.join(lines)}")

    def judge(self) -> list[Finding]:
        home, timeline = self._home, self._timeline
        logs = {one.log.name: one.output for one in home.running}
        stored = {
            path.name: path.read_text(errors="replace") for path in home.cluster_dir.glob("cluster.db*")
        }
        shown = {"a message": str(timeline.messages), "the status": str(timeline.claims)}
        # After a refusal kubectl quotes the user's own file.
        ours = {name: text for name, text in logs.items() if "error when applying patch" not in text}
        found = [*rules.errors(logs), *rules.secrets(ours | stored | shown)]
        found += (*rules.status(timeline), *rules.messages(timeline)) if timeline.visits else ()
        if self._journey.keeps_records:
            found += rules.data(timeline.visits, self._lost)
        settings = {visit.answer.setting for visit in timeline.visits if visit.answer}
        if self._journey.data == "file" and settings - {app.SETTING}:
            found.append(Finding("data", f"the mounted file had {settings}"))
        return found

    # ---- actions

    def _deploy_as_user(self) -> bool:
        step = "deploy", self._file()
        if self._journey.event == "upgrade":  # the last release answers, whose advice stays as it is
            return self._step(*step).code == 0
        return self._try(*step)

    def _prepare(self) -> None:
        """Do what the action needs from the time before the event."""
        if self._journey.action == "roll-back":
            self._cluster.admin("deploy", self._file(2))
            self._expect_version(2, "the update before the rollback")
        if self._journey.action in RESTORES:
            time.sleep(3)  # for some records
            self._lost = (time.monotonic() - 1, float("inf"))
            self._try("backup", app.NAME)
        if self._journey.action == "restore-offsite":
            self._cluster.copy_offsite()

    def _act(self) -> None:
        action, store = self._journey.action, f"{app.NAME}/store"
        if action == "update":
            self._update()
        elif action in BAD_UPDATES:
            began = time.monotonic()
            self._update_badly(action)
            if action == "setup-fails":  # the failed task must not keep the old version from starting
                self._stop("stop-start")
            self._timeline.bad_updates.append((began, time.monotonic()))
        elif action == "roll-back" and self._try("revert", self._subject) and self._can_run():
            self._expect_version(1, "a rollback", _UNWAITED_S)
        elif action == "scale" and self._try("scale", store, "3") and self._timeline.visits[-1].works:
            self._expect(lambda _: self._home.workload("store")["running"] == 3, "scaling")
        elif action == "migrate":
            self._migrate("migrate", store, "left")
        elif action == "use-shared":
            self._use_shared()
        elif action in {"stop-start", "remove"}:
            self._stop(action)
        elif action in RESTORES:
            self._restore(action)

    def _update(self) -> None:
        can_run = self._can_run()
        if not self._try("deploy", self._file(2)):
            return
        if can_run:
            self._expect_version(2, "an update")
        else:  # the dashboard does not wait for the result, so the status has to name the lost node
            self._expect(lambda _: self._update_waits_for_lost_node(), "an update that needs the lost node")

    def _update_waits_for_lost_node(self) -> bool:
        update = self._home.workload(app.subject_of(self._journey)).get("update") or {}
        return update.get("obstacle") == "away" and "on right, which is down" in update["why"]

    def _update_badly(self, mode: str) -> None:
        journey, step = self._journey, ("deploy", self._file(2, mode))
        done, as_admin = self._step(*step), False
        if not self._has_update():
            done, as_admin = self._as_admin_if_needed(done, *step)
        if not self._has_update():
            self._follow_advice(done, *step)
        elif journey.work == "schedule":
            self._until(lambda visit: not visit.works, _SCHEDULE_S)
            self._until(lambda visit: visit.works, rules.STATUS_S + 10)
        elif self._can_run():
            # A version that works at first cannot be told from a good one, and the command has to say so.
            front = "cli" if as_admin else journey.front
            is_late = mode in {"exits-later", "turns-unhealthy"}
            is_excused = is_late and (front != "cli" or "can still fail" in done.output)
            if done.code == 0 and front != "dashboard" and not is_excused:
                self.findings.append(Finding("status", f"a bad update was called a success: {done.output}"))
            self._expect_rollback()

    def _migrate(self, *step: str) -> None:
        done = self._step(*step)
        if done.code and "left" in self._nodes_of_store():
            return  # a replica is there already: the second one, or one whose node was lost
        if done.code == 0 or (done.code and self._follow_advice(done, *step)):
            self._expect(
                lambda visit: visit.works and self._nodes_of_store() == {"left"}, "a move", _UNWAITED_S
            )

    def _use_shared(self) -> None:
        """Share the path for which the app has a volume, deploy as before, and then switch to the folder."""
        folder = self._cluster.share_later("right")
        if self._try("deploy", self._file()) and (found := [*folder.iterdir()]):
            self.findings.append(Finding("data", f"a plain deployment wrote {found}"))
        since = time.monotonic()
        self._timeline.pauses.append((since, float("inf")))
        if self._try("use-shared", self._file()):
            records = folder / "records"
            self._expect(
                lambda visit: (
                    visit.works and records.exists() and visit.record in records.read_text().split()
                ),
                "the switch to a host folder",
            )
        self._timeline.pauses[-1] = since, time.monotonic()

    def _can_run(self) -> bool:
        """Return false for an app that needs the lost node: the rule on status asks for its problem."""
        return self._journey.event != "node-lost" or self._timeline.visits[-1].works

    def _has_update(self) -> bool:
        return self._home.workload(app.subject_of(self._journey)).get("update") is not None

    def _expect_rollback(self) -> None:
        if self._journey.front != "kubectl":
            self._expect(
                lambda visit: visit.works and visit.answer.version == 1 and self._is_rolled_back(),
                "a bad update",
                _ROLLBACK_S,
            )
        else:  # as in Kubernetes, that is left to the user, who has to be told
            self._expect(lambda _: self._timeline.claims[-1].problems, "a bad update", _ROLLBACK_S)
            if self._try("revert", self._subject):
                self._expect_version(1, "a rollback", _UNWAITED_S)

    def _is_rolled_back(self) -> bool:
        update = self._home.workload("store").get("update") or {}
        # The replica of a lost node follows when that is back.
        is_through = update.get("phase") == "settled" or update.get("obstacle") == "away"
        return update.get("failed") == 2 and is_through

    def _stop(self, action: str) -> None:
        since = time.monotonic()
        self._timeline.pauses.append((since, float("inf")))
        if action == "remove":
            self._remove()
            return
        can_run = self._can_run()
        if self._try("stop", app.NAME):
            self._expect(lambda visit: visit.answer is None, "stopping")
            again = ("deploy", self._file()) if self._journey.front == "kubectl" else ("start", app.NAME)
            if not self._try(*again):
                return
            if can_run:
                self._expect_version(1, "a new start")
        self._timeline.pauses[-1] = since, time.monotonic()

    def _remove(self) -> None:
        if not self._try("remove", app.NAME):
            return
        self._expect(lambda visit: visit.answer is None, "removing")

        def left() -> list[str]:
            found = [str(place) for place, _ in processes(self._home.directory, "ZX") if place.node != "gate"]
            for name in self._cluster.cells:
                with self._cluster.engine(name) as engine:
                    found += [
                        str(one["Names"])
                        for one in engine.containers(all=True)
                        if "store" in str(one["Names"])
                    ]
                    found += [one["Name"] for one in engine.volumes()["Volumes"] or ()]
            return found

        if not self._until(lambda _: not left(), _WAITED_S):
            self.findings.append(Finding("removal", f"these are left: {left()}"))

    def _restore(self, action: str) -> None:
        node = ["left"] if action == "restore-elsewhere" or self._journey.event == "node-lost" else []
        if action == "recover":
            self._home.wait_state("right", "down", 90)
        elif action == "restore-offsite":
            self._fetch_offsite()
        elif action == "restore-after-failure":
            began = time.monotonic()
            self._update_badly("setup-fails" if self._journey.work == "setup" else "exits-at-once")
            self._timeline.bad_updates.append((began, time.monotonic()))
        is_done = self._try(*(("recover", "right") if action == "recover" else ("restore", app.NAME)), *node)
        self._lost = (self._lost[0], time.monotonic()) if is_done and action != "restore-as" else (0, 0)
        if is_done and action == "restore-as":
            self._expect(lambda _: self._home.workload("copy%2Fstore").get("running"), "a restore as a copy")
        elif is_done:
            self._expect(
                lambda visit: visit.answer and (not node or self._nodes_of_store() == {"left"}),
                "a restore",
                _UNWAITED_S,
            )

    def _fetch_offsite(self) -> None:
        for backup in self._home.directory.glob(f"backups/{app.NAME}-*.tar"):
            backup.unlink()
        self._try("fetch", app.NAME)

    def _nodes_of_store(self) -> set[str]:
        replicas = self._home.workload("store").get("assignments", ())
        return {one["node"] for one in replicas if one["state"] == "running" and not one["stop"]}

    def _look_around(self) -> None:
        failed = (done for done in steps.look_around(self._cluster) if done.code != 0)
        self.findings += (Finding("users", f"a look around failed: {done}") for done in failed)

    # ---- steps

    def _file(self, *version, **options) -> str:
        file = self._home.directory / "app.yaml"
        document = app.document(self._journey, *version, **options)
        if self._journey.action == "use-shared":
            document = compose_file(document, str(self._cluster.later))
        file.write_text(json.dumps(manifests(document) if self._journey.front == "kubectl" else document))
        return str(file)

    def _step(self, *step: str, as_admin: bool = False) -> Done:
        self._note(f"> {'as an administrator: ' * as_admin}{' '.join(step)}")
        done = steps.take(self._cluster, *step, as_admin=as_admin)
        self._note(f"exit code {done.code}: {done.output}")
        if done.code is None:
            self.findings.append(Finding("errors", f"{step[0]} hangs: {done.output}"))
        return done

    def _try(self, *step: str) -> bool:
        """Take a step, and after a refusal its advice; return whether that has worked."""
        done = self._step(*step)
        return done.code == 0 or (done.code is not None and self._follow_advice(done, *step))

    def _as_admin_if_needed(self, done: Done, *step: str) -> tuple[Done, bool]:
        """Let an administrator take a step that was refused to the user, so that it is still tried."""
        is_refused = done.code not in {0, None, Exit.NO_NODE_FITS}  # with that code it was taken, and waits
        is_needed = is_refused and "admin" not in self._journey.user and rules.says_who(done.output)
        return (self._step(*step, as_admin=True) if is_needed else done), is_needed

    def _follow_advice(self, done: Done, *step: str) -> bool:
        if self._journey.front == "kubectl" and "timed out waiting" in done.output and not self._can_run():
            self._expect_lost_node_in_conditions()
            return False
        done, as_admin = self._as_admin_if_needed(done, *step)
        for _ in range(2):
            if done.code == 0 or rules.says_who(done.output):
                return done.code == 0
            words = rules.next_command(done.output)
            advised = self._cluster.command(*words, is_admin=as_admin) if words else None
            self._note(f"advice {words}: {advised}")
            if advised is None or advised.code != 0:
                break
            done = self._step(*step, as_admin=as_admin)
        if done.code != 0:
            self.findings.append(Finding("advice", f"{step[0]} is refused with no way out: {done.output}"))
        return done.code == 0

    def _expect_lost_node_in_conditions(self) -> None:
        """Check that the Deployment names the lost node, since kubectl's own timeout error cannot."""
        shown = self._cluster.kubectl("get", "deployment/store", "-ojsonpath={.status.conditions[*].message}")
        self._note(f"conditions: {shown.output}")
        if not re.search(r"\bright\b.* is down", shown.output):
            self.findings.append(Finding("status", f"the conditions hide the lost node: {shown.output}"))

    # ---- waiting

    def _note(self, text: str) -> None:
        self._story.append((time.monotonic(), text.strip()))

    def _until(self, holds: Callable[[Visit], object], seconds: float) -> bool:
        """Return whether something holds at one of the next visits."""
        visits, began = self._timeline.visits, time.monotonic()
        while time.monotonic() - began < seconds:
            time.sleep(0.5)
            if visits and visits[-1].at > began and holds(visits[-1]):
                return True
        return False

    def _expect(self, holds: Callable[[Visit], object], after: str, seconds: float = 0) -> bool:
        seconds = seconds or (_UNWAITED_S if self._journey.front == "dashboard" else _WAITED_S)
        if not (is_so := self._until(holds, seconds)):
            self.findings.append(Finding("status", f"{seconds} s after {after} its result is not there"))
        return is_so

    def _expect_version(self, version: int, after: str, seconds: float = 0) -> bool:
        seconds = _SCHEDULE_S if self._journey.work == "schedule" else seconds
        return self._expect(lambda visit: visit.works and visit.answer.version == version, after, seconds)
