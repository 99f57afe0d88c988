"""Takes the fleet ``kiosk`` through operations and failures, and checks what its devices run.

The fleet has the services ``web``, with a variable and a secret, and ``db``, with a volume. Each deployment
gives ``web`` a new tag, so that image tells which revision a device runs.
"""

from __future__ import annotations

import contextlib
import enum
import itertools
import json
from collections import defaultdict
from collections.abc import Iterator

from swarmlet.coordinator.store.work_commands import Deploy
from swarmlet.model.membership import NodeState
from tests.sim.app_life.engine import Program
from tests.sim.app_life.world import Result, World, open_world

DEADLINE_S = 120
#: Seconds after which a device without a connection has gone back by itself.
FALLBACK_S = DEADLINE_S + 130
SHARED_KEY = "key of all"
_CALM_S, _PATIENCE_S = 20, 4000


class Promise(enum.Enum):
    """What users can observe of a fleet."""

    MEMBERS = "each matching node runs the app once, and losing a label deletes no data"
    APART = "no variable, secret or volume of a device reaches another"
    READY = "nothing stops before its device has the new images, and an offline device's target stays"
    WHOLE = "a device that is cut off runs one whole revision after its deadline"
    ONCE = "no service runs twice on a device, and the records agree"
    CONTAINED = "a revision that fails everywhere reaches at most two working devices"
    UNHINDERED = "a broken, slow, pinned or offline device holds up and reverts no other"
    ALONE = "a request for one device restarts nothing elsewhere"
    SHOWN = "when calm, each device runs what it wants or shows why not, and the status shows what it runs"


class BrokenPromiseError(AssertionError):
    """The fleet does something else than it promises."""

    def __init__(self, promise: Promise, detail: object) -> None:
        super().__init__(f"{promise.name}: {detail}")
        self.promise = promise


class Shops:
    """The fleet, its file, and all that a user or the weather can do to it."""

    def __init__(self) -> None:
        self.world: World
        self.images = {"web": "", "db": "db:0"}
        self.update: dict[str, object] = {"deadline": f"{DEADLINE_S}s"}
        #: Further keys at the top of the file, of ``web``, and of each job.
        self.top, self.web, self.job = dict[str, object](), dict[str, object](), dict[str, object]()
        #: The revision that each image of ``web`` came with.
        self.revisions: dict[str, int] = {}
        self.members, self.pinned, self.stopped = set[str](), set[str](), set[str]()
        self.stores, self.keys = dict[str, str](), dict[str, str]()
        self.programs: list[Program] = []
        self.story: list[str] = []
        self._written = defaultdict[str, list[str]](list)
        self._numbers = itertools.count(1)
        self._broken: list[tuple[Promise, object]] = []
        self._targets: dict[str, object] = {}

    # ---- what is seen

    def list_running(self, name: str) -> dict[str, Program]:
        return {one.service: one for one in self.world.nodes[name].engine.list_running() if one.service}

    def find_image(self, name: str, service: str = "web") -> str:
        return program.image if (program := self.list_running(name).get(service)) else ""

    def list_reachable(self) -> list[str]:
        nodes = self.world.nodes
        return sorted(name for name in self.members if nodes[name].is_on and not nodes[name].is_cut_off)

    def list_working(self) -> list[str]:
        """Return the devices that should follow the fleet without delay."""
        reachable = (name for name in self.list_reachable() if name not in self.pinned | self.stopped)
        return [name for name in reachable if not self.world.nodes[name].engine.broken]

    def read_status(self) -> dict:
        status = json.loads(self.world.run_well("update", "status", "kiosk", "--all", "-o", "json"))
        return status | {"devices": {row["node"]: row for row in status["devices"]}}

    def on_program(self, program: Program) -> None:
        node = self.world.nodes[program.node]
        self.programs.append(program)
        if not program.service:
            return
        if [one for one in node.engine.list_running() if one.service == program.service][1:]:
            self._broken.append((Promise.ONCE, f"{program.service} on {program.node}"))
        is_update = any(
            one.service == program.service and one is not program for one in node.engine.runs.values()
        )
        if is_update and program.image not in node.engine.images:
            self._broken.append((Promise.READY, f"{program.image} starts on {program.node} unfetched"))
        node.engine.images.add(program.image)  # a first start pulls it
        values = (*program.secrets.values(), *filter(None, [program.env.get("STORE_ID")]))
        if foreign := [one for one in values if one != SHARED_KEY and f"of {program.node} " not in one]:
            self._broken.append((Promise.APART, f"{program.node} has {foreign}"))

    def on_command(self, command: object) -> None:
        cluster = self.world.cluster
        if not (isinstance(command, Deploy) and (instance := cluster.apps.instances.get(command.instance))):
            return
        before, self._targets[command.instance] = self._targets.get(command.instance), instance.target
        node = cluster.nodes[instance.device.node_uid]
        if (
            before != instance.target
            and node.state is NodeState.DOWN
            and not self.world.nodes[node.name].is_connected
        ):
            self._broken.append((Promise.READY, f"{node.name} is down, and got {instance.target}"))

    # ---- the user

    def run(self, *words: str) -> Result:
        self.story.append(" ".join(words))
        result = self.world.run(*words)
        self.story.append(f"  -> {result.code}: {result.output}")
        return result

    def run_well(self, *words: str) -> str:
        code, output = self.run(*words)
        assert code == 0, (words, output, self.world.faults.found)
        return output

    def write_file(self) -> None:
        services = {
            name: {"image": image, "environment": {"SERVICE": name}} for name, image in self.images.items()
        }
        services["web"] |= {"secrets": ["key"], "depends_on": {"db": {"condition": "service_started"}}}
        services["web"] |= self.web
        services["web"]["environment"]["STORE_ID"] = "${STORE}"
        for name in services.keys() - {"web"}:
            services[name]["volumes"] = ["data:/data"]
        for name in services.keys() - {"web", "db"}:
            services[name] |= self.job
            services["web"]["depends_on"][name] = {"condition": "service_completed_successfully"}
        fleet = {"where": "role==shop", "variables": ["STORE"], "update": self.update}
        top = {
            "name": "kiosk",
            "x-fleet": fleet,
            "volumes": {"data": {}},
            "secrets": {"key": {"external": True}},
        }
        (self.world.folder / "compose.yaml").write_text(json.dumps({**top, **self.top, "services": services}))

    def prepare(self, kind: str = "") -> str:
        """Write a file whose ``web`` has a new image of some kind, and return that."""
        image = self.images["web"] = f"web:{next(self._numbers)}{kind}"
        self.write_file()
        return image

    def deploy(self, kind: str = "", *options: str) -> Result:
        image = self.prepare(kind)
        result = self.run("deploy", "--prune", *options)
        self.revisions[image] = self.world.cluster.apps.find("kiosk").revisions[-1].target.revision
        return result

    def join(self, *names: str) -> None:
        self.story.append(f"{names} join")
        self.world.join(names, "--label", "role=shop")
        self.members.update(names)
        for name in names:
            self.set_store(name)

    def set_store(self, name: str) -> None:
        self.stores[name] = f"store of {name} ${next(self._numbers)}"
        self.run_well("nodes", "set", name, f"STORE={self.stores[name]}")

    def set_key(self, name: str) -> None:
        self.keys[name] = f"key of {name} {next(self._numbers)}"
        (self.world.folder / "key").write_text(self.keys[name])
        self.run_well("secret", "set", "key", "--node", name, "--file", "key")

    def relabel(self, name: str) -> None:
        self.run_well("nodes", "label", name, "role-" if name in self.members else "role=shop", "--yes")
        self.members ^= {name}

    def replace(self, name: str) -> None:
        """Let a new device take the place of a dead one, and begin without its data."""
        self.switch_off(name)
        self.world.sleep(60)
        self.story.append(f"{name} is replaced")
        self.world.join([name], "--replace", name)
        self._written.pop(name, None)

    @contextlib.contextmanager
    def alone(self, name: str) -> Iterator[None]:
        """Check that what is asked in the block starts and ends nothing on other devices."""
        others = [other for other in self.list_working() if other != name]
        before = [self.list_running(other) for other in others]
        yield
        self.settle()
        if before != [self.list_running(other) for other in others]:
            self.fail(Promise.ALONE, name)

    # ---- the weather

    def switch_off(self, name: str) -> None:
        if (node := self.world.nodes[name]).is_on:
            self.story.append(f"{name} loses its power")
            self.world.wait_for(node.cut_power())

    def switch_on(self, name: str) -> None:
        if not (node := self.world.nodes[name]).is_on:
            self.story.append(f"{name} boots")
            self.world.wait_for(self.world.switch_on(node))

    def unplug(self, name: str, *, is_unplugged: bool = True) -> None:
        self.story.append(f"{name} is {'unplugged' if is_unplugged else 'plugged in'}")
        self.world.nodes[name].is_unplugged = is_unplugged

    # ---- checks

    def fail(self, promise: Promise, detail: object) -> None:
        running = {
            name: sorted(one.image for one in self.list_running(name).values()) for name in self.world.nodes
        }
        status = self.world.run("update", "status", "kiosk", "--all").output
        raise BrokenPromiseError(promise, "\n".join(map(str, (detail, *self.story, running, status))))

    def settle(self) -> None:
        """Wait until no device is about to change, and no working one has for a while."""
        quiet_s, seen = 0, None
        for _ in range(0, _PATIENCE_S, 5):
            self.world.sleep(5)
            state = [self.list_running(name) for name in self.list_working()]
            is_cut = any(one.image.endswith("cut") for one in self.world.list_running())
            quiet_s, seen = 0 if self.world.is_busy or is_cut or state != seen else quiet_s + 5, state
            if quiet_s >= _CALM_S:
                return
        self.fail(Promise.UNHINDERED, "the fleet does not come to rest")

    def check(self) -> None:
        """Wait for calm, check all promises that hold then, and let each device write to its volume."""
        self.settle()
        for promise, detail in self._broken:
            self.fail(promise, detail)
        if trouble := self.world.compare_records() or self.world.faults.found:
            self.fail(Promise.ONCE, trouble)
        for name, node in self.world.nodes.items():
            if foreign := [
                one for one in node.secrets_seen if one != SHARED_KEY and f"of {name} " not in one
            ]:
                self.fail(Promise.APART, f"{name} was sent {foreign}")
            if name not in self.members and node.is_on and not node.is_cut_off and self.list_running(name):
                self.fail(Promise.MEMBERS, f"{name} does not match, and runs the app")
        rows = self.read_status()["devices"]
        if rows.keys() != self.members:
            self.fail(Promise.MEMBERS, f"{sorted(rows)} are listed")
        for name in self.list_reachable():
            self._check_device(name, rows[name])

    def _check_device(self, name: str, row: dict) -> None:
        running = self.list_running(name)
        if row["state"] in {"running", "pinned", "waiting"} and row["revision"]:
            web = running.get("web")
            if running.keys() != {"web", "db"} or self.revisions[web.image] != row["revision"]:
                self.fail(Promise.SHOWN, row)
            if (web.env["STORE_ID"], web.secrets["key"]) != (
                self.stores[name],
                self.keys.get(name, SHARED_KEY),
            ):
                self.fail(Promise.SHOWN, f"{name} has {web.env} and {web.secrets}")
        is_moving = row["state"] in {"offline", "queued", "switching", "fetching"}
        is_stopped = row["state"] == "stopped" and not running
        if is_moving or is_stopped != (name in self.stopped):
            self.fail(Promise.SHOWN, row)
        if database := running.get("db"):
            if (found := [*database.read("data", "sale")]) != self._written[name]:
                self.fail(Promise.MEMBERS, f"{name} has {found}, and wrote {self._written[name]}")
            self._written[name].append(f"{name}-{next(self._numbers)}")
            database.append("data", f"sale {self._written[name][-1]}")

    def check_updated(self) -> None:
        """Check that each device that can runs the file."""
        self.check()
        if behind := [name for name in self.list_working() if self.find_image(name) != self.images["web"]]:
            self.fail(Promise.UNHINDERED, f"{behind} lack {self.images['web']}")

    def list_reached(self, image: str) -> set[str]:
        return {one.node for one in self.programs if one.image == image}


@contextlib.contextmanager
def open_shops(count: int, *, is_deployed: bool = True) -> Iterator[Shops]:
    """Yield a fleet of the devices ``s1`` and so on, beside the node ``nas``."""
    shops = Shops()
    with open_world(shops.on_program, ["nas"]) as shops.world:
        shops.world.on_command = shops.on_command
        (shops.world.folder / "key").write_text(SHARED_KEY)
        shops.run_well("secret", "set", "key", "--file", "key")
        shops.join(*(f"s{number}" for number in range(1, count + 1)))
        if is_deployed:
            assert shops.deploy().code == 0, (shops.story, shops.world.faults.found)
            shops.check_updated()
        yield shops
