"""Takes the app ``shop`` through operations, and compares what runs with the model.

An operation that is interrupted may end whole or be cancelled, so several states can be possible. When the
cluster is calm, what runs has to be one of them. Each running service then writes to its volume.
"""

from __future__ import annotations

import contextlib
import enum
import itertools
import json
from collections.abc import Callable, Iterable, Iterator
from typing import NamedTuple

from tests.sim.app_life.engine import Program
from tests.sim.app_life.model import JOBS, App, File, Part
from tests.sim.app_life.world import World, open_world

FIRST_FILE = {"web": Part("web:0", port=8000), "db": Part("db:0", "data")}
#: Seconds without a start or an end after which a cluster is calm, and the most seconds until then.
_CALM_S, _PATIENCE_S = 15, 1500


class Promise(enum.Enum):
    """What users can observe."""

    SERVICES = "exactly the services of the app's revision run, on one node"
    DATA = "each service has all that was written to its volume, or was restored there"
    JOBS = "a job runs only from the revision of an operation, and not again on the same data"
    SETTINGS = "ports and pulls change only on request, or with their deployment"
    RESULT = "a valid request succeeds, and a bad deployment fails"
    END = "every operation ends, the records agree, and the product logs no traceback"


class BrokenPromiseError(AssertionError):
    """The cluster differs from the model."""

    def __init__(self, promise: Promise, detail: str) -> None:
        super().__init__(f"{promise.name}: {detail}")
        self.promise = promise


class Mishap(NamedTuple):
    """The death of the ``client`` after some seconds, or of the ``leader`` after some commands of its store.

    With ``overlap`` the client dies too, and the next operation begins at once.
    """

    kind: str
    after: int


class Operation(NamedTuple):
    """A command line, and what may follow from it.

    Attributes:
        name: What the user does.
        words: The command line.
        whole: Returns the states that its end may leave.
        jobs: The images of the jobs that it may run.
        may_migrate: Whether it may run a job on data that has had another version of that job.
        succeeds: Whether it exits with 0 on a calm cluster; ``None`` if it may be refused.
        unfinished: Returns the states from which others go on if they end it early.
    """

    name: str
    words: tuple[str, ...]
    whole: Callable[[App], Iterable[App]] = lambda app: [app]
    jobs: Iterable[str] = ()
    may_migrate: bool = False
    succeeds: bool | None = True
    unfinished: Callable[[App], Iterable[App]] = lambda _app: []


class Backup(NamedTuple):
    """The words by which ``restore`` finds a backup, and the states that it may have."""

    words: tuple[str, ...]
    states: list[App]


class Life:
    """The app, the user's file and backups, and the operations. ``mishap`` strikes the next of them."""

    def __init__(self) -> None:
        self.world: World
        self.file: dict[str, Part] = dict(FIRST_FILE)
        #: The host folder in the file's ``x-backup``, if it has one.
        self.backup_folder = ""
        self.states = [App()]
        #: What else a stop, a backup or a deployment may go on from, while a deployment is unfinished.
        self._unfinished: list[App] = []
        self.backups: list[Backup] = []
        self.in_folder: Backup | None = None
        self.strangers: list[str] = []
        self.mishap: Mishap | None = None
        self.last_code: int | None = None
        self._numbers = itertools.count(1)
        self._pending: list[Operation] = []
        self._programs: list[Program] = []
        self._left_jobs: set[str] = set()
        self._wrong_jobs: list[str] = []
        self.story: list[str] = []

    def is_surely(self, holds: Callable[[App], object]) -> bool:
        return all(map(holds, self.states))

    @property
    def is_calm(self) -> bool:
        return not self._pending

    def find_node(self) -> str:
        """Return the node on which the app ran last."""
        return next((one.node for one in reversed(self._programs) if one.service), "a")

    # ---- the file

    def change_image(self, name: str) -> None:
        """Give a part a new image; a job that the file lacks is added."""
        image = f"{name}{'-job' * (name in JOBS)}:{next(self._numbers)}"
        self.file[name] = self.file.get(name, Part(image, "data"))._replace(image=image)

    def change_port(self, name: str) -> None:
        self.file[name] = self.file[name]._replace(port=8000 + next(self._numbers))

    def add_service(self, name: str, volume: str) -> None:
        self.file[name] = Part(f"{name}:{next(self._numbers)}", volume)

    def rename(self, name: str, new_name: str) -> None:
        self.file[new_name] = self.file.pop(name)._replace(port=0)

    def write_file(self, file: File) -> None:
        services = {name: _describe(name, part, waits="migrate" in file) for name, part in file.items()}
        volumes = {part.volume: {} for part in file.values() if part.volume}
        backup = (
            {"x-backup": {"folder": self.backup_folder, "schedule": "0 4 1 7 *"}}
            if self.backup_folder
            else {}
        )
        text = json.dumps({"name": "shop", "services": services, "volumes": volumes, **backup})
        (self.world.folder / "compose.yaml").write_text(text)
        self.story.append(f"# {' '.join(f'{name}={tuple(part)}' for name, part in file.items())}")

    # ---- operations

    def deploy(self, *, prune: bool = False, pulls: bool | None = None) -> None:
        file, overlaps = dict(self.file), not self.is_calm

        def whole(app: App) -> list[App]:
            app = app.set_pulls(pulls)
            # It may fail with a bad deployment that it overlaps, and the schedule then stays.
            return [app.deploy(file, prune=prune), *[app] * overlaps]

        def unfinished(app: App) -> Iterator[App]:
            for opened in _list_subsets([*file]):
                back = app.fail_to_deploy(file, opened).set_pulls(pulls)
                yield from (back, back.keep_renames(file, opened))

        self._deploy("deploy", file, _list_options(prune, pulls), whole, unfinished)

    def deploy_bad(self, name: str, *, prune: bool = False, pulls: bool | None = None) -> None:
        """Deploy the file with an image for one part that exits with 1."""
        image = f"{self.file[name].image.partition(':')[0]}:{next(self._numbers)}bad"
        file, began = {**self.file, name: self.file[name]._replace(image=image)}, len(self._programs)
        others, is_sure = [other for other in file if other != name], self.is_calm and not self.mishap

        def whole(app: App) -> list[App]:
            app = app.set_pulls(pulls).undo_bad()  # no rollback takes the pulls back
            started = {one.service for one in self._programs[began:] if one.image in _list_images(file)}
            choices = [started - {name}] if is_sure else _list_subsets(others)
            # Nobody can tell whether the pulled image of a stopped service is the one that it had.
            pulls_of = {frozenset(), app.stopped if app.pulls else frozenset()}
            back = [(app.fail_to_deploy(file, opened, new), opened) for opened in choices for new in pulls_of]
            ends = [after for one, opened in back for after in (one, one.keep_renames(file, opened))]
            # What an unfinished deployment had pruned before a stop returns as it was.
            return [*ends, *(one.start() for one in ends if len(self.states) > 1)]

        def unfinished(app: App) -> list[App]:  # the next one may replace its bad image in time
            return [app.set_pulls(pulls).deploy(file, prune=prune)]

        self._deploy("bad deploy", file, _list_options(prune, pulls), whole, unfinished)

    def _deploy(self, name: str, file: File, options: tuple[str, ...], whole, unfinished) -> None:
        self.write_file(file)
        self._forget_distant_volumes(file)
        self._end_deployments()
        words, jobs = ("deploy", "--no-adopt", *options), _list_images(file)
        operation = Operation(name, words, whole, jobs, may_migrate=True, succeeds=name == "deploy")
        self._perform(operation._replace(unfinished=unfinished))

    def _end_deployments(self) -> None:
        self.states = _drop_repeats([*self.states, *self._unfinished])

    def _forget_distant_volumes(self, file: File) -> None:
        """Delete what a recovery or a restore has left on the other node, if the file needs it again."""
        if not (self.is_calm and self.is_surely(lambda app: app.current or any(app.data.values()))):
            return
        volumes, node = self._list_volumes(), self.find_node()
        # A service is tied to all volumes under its name.
        needed = {one["name"] for one in volumes if one["workload"].rpartition("/")[2] in file}
        needed |= {part.volume for part in file.values()}
        unused = needed.difference(*(app.volumes for app in self.states))
        for name in unused - {one["name"] for one in volumes if one["node"] == node}:
            if any(one["name"] == name for one in volumes):
                self.world.run_well("volume", "rm", name, "--app", "shop", "--yes")
                self.states = [app._replace(data={**app.data, name: ()}) for app in self.states]

    def roll_back(self) -> None:
        # A stranger may have the name of a pruned volume, and an app without data may have left its node.
        changing = [app for app in self.states if app.volumes != app.roll_back().volumes]
        succeeds = None if any(self.strangers or not app.volumes for app in changing) else True
        overlaps, words = not self.is_calm, ("rollback", "shop")
        self._perform(Operation("rollback", words, lambda app: [app.roll_back()], succeeds=succeeds))
        if overlaps:  # a second rollback may return to a bad deployment that this one has ended
            self.states = _drop_repeats([app._replace(previous={}) for app in self.states])

    def restart(self) -> None:
        if not self.is_calm:  # as in Compose, a job that nothing waits for is a service while it runs
            self._left_jobs.add("seed-job")
        self._perform(Operation("restart", ("restart", "--app", "shop")))

    def stop(self) -> None:
        self._end_deployments()
        self._perform(Operation("stop", ("stop", "--app", "shop"), lambda app: [app.stop()]))

    def stop_service(self, name: str) -> None:
        self._end_deployments()
        is_last = any(app.running.keys() == {name} for app in self.states)  # of an app that has lost others
        whole = lambda app: [app.stop([name]), *[app.stop()] * is_last]  # noqa: E731
        self._perform(Operation("stop", ("stop", f"shop/{name}"), whole))

    def start(self) -> None:
        # While others run, a service goes on with the update during which it was stopped.
        is_good = self.is_surely(lambda app: not app.is_bad)
        start = Operation("start", ("start", "shop"), lambda app: [app.start().undo_bad()], self._list_jobs())
        self._perform(start._replace(succeeds=is_good or None))

    def remove(self, *, with_volumes: bool) -> None:
        words = ("rm", "shop", "--yes", *["--volumes"] * with_volumes)
        self._perform(Operation("rm", words, lambda app: [app.remove(with_volumes=with_volumes)]))

    def move(self) -> None:
        """Move the app; what a recovery or a restore has left on the other node is deleted first."""
        node = _find_other(self.find_node())
        for one in self._list_volumes() if self.is_calm else ():
            if one["leftover"] and one["node"] == node:
                self.world.run_well(
                    "volume", "rm", f"{one['workload']}/{one['name']}", "--node", node, "--yes"
                )
        self._perform(Operation("migrate", ("migrate", "shop", "--to", node), jobs=self._list_jobs()))

    def _list_volumes(self) -> list[dict]:
        return json.loads(self.world.run_well("volume", "ls", "--app", "shop", "-q", "-o", "json"))["items"]

    def back_up(self, *, to_folder: bool = False) -> None:
        place = ("--folder", "backups") if to_folder else (f"{next(self._numbers)}.tar",)
        backup = Backup(("shop", *place) if to_folder else place, [*self.states, *self._unfinished])
        is_made = self._perform(Operation("backup", ("backup", "shop", *place))) == 0
        # It has a bad image that has not failed yet, if that is of a new service or has opened its data.
        bad = [app for app in backup.states if app.is_bad]
        is_made &= not any(
            app.services.keys() - app.previous or "not finished" in self.story[-1] for app in bad
        )
        if to_folder:
            self.in_folder = backup if is_made else None
        elif is_made:
            self.backups.append(backup)

    def restore(self, backup: Backup, *, elsewhere: bool = False) -> None:
        to = ("--to", _find_other(self.find_node())) if elsewhere else ()
        self._restore("restore", ("restore", *backup.words, "--replace", *to), backup)

    def _restore(self, name: str, words: tuple[str, ...], backup: Backup) -> None:
        jobs = self._list_jobs(backup.states)
        self._perform(Operation(name, words, lambda app: map(app.restore, backup.states), jobs))

    def restore_data(self, backup: Backup) -> None:
        def whole(app: App) -> list[App]:
            return [app.restore_volumes(saved, ["data"]) for saved in backup.states]

        self._left_jobs |= self._list_absent_jobs(backup.states)
        words = ("restore", *backup.words, "--replace", "--only", "data")
        jobs = self._list_jobs() | _list_images(self.file)  # a failed deployment may have added one
        self._perform(Operation("restore --only", words, whole, jobs, may_migrate=True))

    def recover(self) -> None:
        """Lose the app's node, recover from the folder, and let the node return."""
        with self._without_node() as name:
            only = ("--app", "shop") * bool(self.strangers)  # these have no backups
            words = ("nodes", "recover", name, "--folder", "backups", "--yes", *only)
            self._restore("recover", words, self.in_folder)
        self._pending.append(Operation("return", ()))
        self.check()

    def cut_power(self) -> None:
        with self._without_node():
            self._pending.append(Operation("power cut", ()))
        self.check()

    @contextlib.contextmanager
    def _without_node(self) -> Iterator[str]:
        node, self.mishap = self.world.nodes[self.find_node()], None
        self.story.append(f"# {node.name} loses power")
        self.world.wait_for(node.cut_power())
        self.world.sleep(120)
        yield node.name
        self.story.append(f"# {node.name} returns")
        self.world.wait_for(self.world.switch_on(node))

    def let_days_pass(self) -> None:
        self.story.append("# eight days pass")
        self._pending.append(Operation("days", ()))
        self.world.clock.now += 8 * 86_400
        self.check()

    def run_stranger(self, name: str) -> None:
        """Run a workload outside the app, under the name of one of its services."""
        self.mishap = None  # the user has to know whether it runs
        options = ("--name", name, "--volume", "scratch:/scratch", "--restart", "always")
        if self._perform(Operation("run", ("run", *options, "stranger:0"), succeeds=None)) == 0:
            self.strangers.append(name)

    def remove_stranger(self) -> None:
        words = ("rm", self.strangers.pop(), "--volumes", "--yes")
        self._perform(Operation("rm of another", words, succeeds=None))

    def _list_jobs(self, states: Iterable[App] | None = None) -> set[str]:
        return {image for app in states or self.states for image in _list_images(app.current)}

    def _perform(self, operation: Operation) -> int | None:
        """Run an operation, check what follows unless the next one overlaps it, and return its exit code."""
        mishap, self.mishap = self.mishap, None
        is_undisturbed = self.is_calm and mishap is None
        self._pending.append(operation)
        code = self.last_code = self._run(operation.words, mishap)
        is_overlapped = mishap is not None and mishap.kind == "overlap"
        if not is_overlapped:
            self._wait_until_calm()
        whole = [after for app in self.states for after in operation.whole(app)]
        if is_undisturbed and operation.succeeds not in {None, code == 0}:
            raise self._break(Promise.RESULT, f"{operation.name} exited with {code}")
        is_sure = is_undisturbed and operation.succeeds is not None
        is_whole = is_sure or (code == 0 and len(self._pending) == 1)
        earlier = [*self._unfinished, *(after for app in self._unfinished for after in operation.whole(app))]
        begun = (after for app in self.states for after in operation.unfinished(app))
        self._unfinished = _drop_repeats([*earlier, *begun]) if is_overlapped else []
        self.states = _drop_repeats(whole if is_whole else [*whole, *self.states])
        if is_overlapped:
            self._left_jobs |= self._list_absent_jobs()
        else:
            self._compare()
        return code

    def _run(self, words: tuple[str, ...], mishap: Mishap | None) -> int | None:
        world = self.world
        world.commands_left = mishap.after if mishap and mishap.kind == "leader" else None
        command = world.begin(*words)
        if mishap and mishap.kind != "leader":
            command.is_killed = world.finish(command, mishap.after) is None
        result = world.finish(command)
        world.commands_left = None
        said = "".join(f"\n    {line}" for line in "".join(command.output).splitlines()[-6:])
        self.story.append(
            f"$ stratoswarm {' '.join(words)}  -> {result and result.code} {mishap or ''}{said}"
        )
        if result is None:
            raise self._break(Promise.END, "the command hangs")
        return result.code

    # ---- the checks

    def on_program(self, program: Program) -> None:
        self._programs.append(program)
        if not program.is_job:
            return
        name = program.image.partition(":")[0]
        done = [image for image in program.read("data", "done") if image.startswith(f"{name}:")]
        asking = [operation for operation in self._pending if program.image in operation.jobs]
        # A job that has left the app is a new one when it returns.
        is_new = name in self._left_jobs or name in self._list_absent_jobs()
        self._left_jobs.discard(name)
        if not asking:
            self._wrong_jobs.append(f"{program.image} ran, but belongs to no revision of an operation")
        elif (
            done and not is_new and (done[-1] == program.image or not any(one.may_migrate for one in asking))
        ):
            self._wrong_jobs.append(f"{program.image} ran on data that had {done[-1]}")

    def _list_absent_jobs(self, states: Iterable[App] | None = None) -> set[str]:
        files = [app.current for app in states or self.states if app.current]
        return {f"{job}-job" for file in files for job in JOBS if job not in file}

    def check(self) -> None:
        """Wait until the cluster is calm, and compare it with the model."""
        self._wait_until_calm()
        self._compare()

    def _wait_until_calm(self) -> None:
        for _ in range(_PATIENCE_S // _CALM_S):
            before = len(self._programs), self.world.list_running(), self.world.is_busy
            self.world.sleep(_CALM_S)
            if before == (len(self._programs), self.world.list_running(), False) and not self.world.is_busy:
                return
        raise self._break(Promise.END, "the cluster does not come to rest")

    def _compare(self) -> None:
        if fault := next(iter(self.world.faults.found), "") or self.world.compare_records():
            raise self._break(Promise.END, fault)
        running = [program for program in self.world.list_running() if program.service]
        if len({program.node for program in running}) > 1:
            raise self._break(
                Promise.SERVICES, f"the app is split: {[(one.service, one.node) for one in running]}"
            )
        if waiting := [reason for node in self.world.nodes.values() for reason in node.list_waiting()]:
            raise self._break(Promise.SERVICES, f"a replica waits or keeps restarting: {waiting[0]}")
        services = sorted((one.service, one.image, *one.folders) for one in running)
        self._keep_states(Promise.SERVICES, services, _expect_services)
        data = {volume: one.read(volume, "wrote") for one in running for volume in one.folders}
        self._keep_states(Promise.DATA, data, lambda app: {name: app.data.get(name, ()) for name in data})
        if not running:
            journals = (path for path in self.world.folder.glob("*/**/journal") if path.is_file())
            has_data = any("wrote" in path.read_text() for path in journals)
            self._keep_states(
                Promise.DATA, has_data, lambda app: has_data if app.current else any(app.data.values())
            )
        stores = (node.engine.store.folder for node in self.world.nodes.values())
        foreign = [path.name.partition(".")[0] for store in stores for path in store.glob("*.scratch*")]
        if len(foreign) != len({*foreign}):
            raise self._break(Promise.DATA, f"the volume of another workload was copied: {foreign}")
        if self._wrong_jobs:
            raise self._break(Promise.JOBS, self._wrong_jobs[0])
        self._compare_settings(running)
        self._pending.clear()
        self._unfinished.clear()
        self._left_jobs |= self._list_absent_jobs()
        for program, volume in ((one, volume) for one in running for volume in one.folders):
            program.append(volume, f"wrote {(value := str(next(self._numbers)))}")
            self.states = [app.write(volume, value) for app in self.states]

    def _compare_settings(self, running: list[Program]) -> None:
        for name in {program.service for program in running}:
            spec = self.world.find_spec("shop", name)
            port = next((one.publish for one in spec.ports), 0)
            self._keep_states(Promise.SETTINGS, port, lambda app: _or_else(app.current[name].port, port))  # noqa: B023
            self._keep_states(
                Promise.SETTINGS, bool(spec.pulled and spec.pulled.every), lambda app: app.pulls
            )

    def _keep_states(self, promise: Promise, seen: object, expect: Callable[[App], object]) -> None:
        """Keep the states that agree with an observation."""
        if not (agreeing := [app for app in self.states if expect(app) == seen]):
            expected = " or ".join(dict.fromkeys(str(expect(app)) for app in self.states))
            raise self._break(promise, f"found {seen}, and expected {expected}")
        self.states = agreeing

    def _break(self, promise: Promise, detail: str) -> BrokenPromiseError:
        return BrokenPromiseError(promise, "\n".join((detail, *self.story)))


@contextlib.contextmanager
def begin_life() -> Iterator[Life]:
    """Yield the life of an app that is not deployed yet."""
    life = Life()
    with open_world(life.on_program) as life.world:
        yield life


def _describe(name: str, part: Part, *, waits: bool) -> dict:
    """Return a part as Compose has it."""
    service = {
        "image": part.image,
        "environment": {"SERVICE": name},
        "restart": "no" if name in JOBS else "always",
    }
    service["volumes"] = [f"{part.volume}:/{part.volume}"] if part.volume else []
    service["ports"] = [f"{part.port}:80"] if part.port else []
    if waits and name not in JOBS:
        service["depends_on"] = {"migrate": {"condition": "service_completed_successfully"}}
    return service


def _expect_services(app: App) -> list[tuple[str, ...]]:
    return sorted((name, part.image, *filter(None, [part.volume])) for name, part in app.running.items())


def _list_options(prune: bool, pulls: bool | None) -> tuple[str, ...]:
    every = () if pulls is None else ("--every", "night" if pulls else "off")
    return (*["--prune"] * prune, *every)


def _list_images(file: File) -> set[str]:
    return {part.image for part in file.values()}


def _list_subsets(names: list[str]) -> list[tuple[str, ...]]:
    return [subset for size in range(len(names) + 1) for subset in itertools.combinations(names, size)]


def _drop_repeats(states: list[App]) -> list[App]:
    return [*{app.make_key(): app for app in states}.values()]


def _find_other(node: str) -> str:
    return "b" if node == "a" else "a"


def _or_else(port: int | None, other: int) -> int:
    return other if port is None else port
