"""Chooses what happens to a fleet next, and knows what has to follow from it."""

from __future__ import annotations

import random

from tests.sim.fleet_life.shops import FALLBACK_S, Promise, Shops

MOST_DEVICES = 6


class Operator:
    """Does random things to a fleet. Before each of them, all that can be has come to rest."""

    def __init__(self, shops: Shops, dice: random.Random) -> None:
        self._shops, self._dice = shops, dice

    def live(self, steps: int) -> None:
        rules = [getattr(self, name) for name in sorted(dir(self)) if name.startswith("do_")]
        for _ in range(steps):
            self._dice.choice(rules)()
            self._shops.check()
        self._mend_all()

    def _pick(self, names=None) -> str:
        return self._dice.choice(sorted(self._shops.members if names is None else names) or [""])

    def _mend_all(self) -> None:
        """End all trouble, and check that a good revision then reaches every device."""
        shops = self._shops
        for name in sorted(shops.members):
            shops.world.nodes[name].engine.broken.clear()
            shops.switch_on(name)
            shops.unplug(name, is_unplugged=False)
        shops.settle()
        shops.deploy()
        shops.check_updated()

    # ---- revisions

    def do_deploy(self) -> None:
        shops = self._shops
        if self._dice.random() < 0.3:
            shops.images["db"] = f"db:{self._dice.randrange(10**6)}"
        broken = [name for name in shops.list_reachable() if shops.world.nodes[name].engine.broken]
        code = shops.deploy().code
        if code and not broken:
            shops.fail(Promise.UNHINDERED, "a good revision has failed")
        if shops.list_working():
            shops.check_updated()

    def do_deploy_through_trouble(self) -> None:
        """Let a device or the coordinator fail at some moment of a rollout."""
        shops, name = self._shops, self._pick()
        shops.deploy("", "--detach")
        shops.world.sleep(self._dice.choice([0, 0.01, 1, 5, 12, 25]))
        trouble = self._dice.choice(["leader", "power", "reboot", "line"])
        shops.story.append(trouble)
        if trouble == "leader":
            shops.world.commands_left = self._dice.randint(1, 6)
            shops.world.sleep(60)
            shops.world.commands_left = None
        elif trouble == "line":
            shops.unplug(name)
            shops.world.sleep(FALLBACK_S)
            self._check_whole(name)
        else:
            shops.switch_off(name)
            if trouble == "reboot":
                shops.switch_on(name)

    def _check_whole(self, name: str) -> None:
        shops, node = self._shops, self._shops.world.nodes[name]
        has_run = any(one.node == name and one in node.engine.runs.values() for one in shops.programs)
        is_due = has_run and node.is_on and name not in shops.stopped and not node.engine.broken
        if is_due and shops.list_running(name).keys() not in ({"web", "db"}, set[str]()):
            shops.fail(Promise.WHOLE, name)

    def do_deploy_a_bad_revision(self) -> None:
        shops, kind = self._shops, self._dice.choice(["bad", "cut"])
        before = {name: shops.find_image(name) for name in shops.list_working()}
        if not before or not all(before.values()):
            return
        code, image = shops.deploy(kind).code, shops.images["web"]
        shops.world.sleep(FALLBACK_S)
        shops.settle()
        if not code or len(shops.list_reached(image).intersection(before)) > 2:
            shops.fail(Promise.CONTAINED, shops.list_reached(image))
        if not all(shops.find_image(name) and shops.find_image(name) != image for name in before):
            shops.fail(Promise.WHOLE, before)
        shops.deploy()

    def do_roll_back(self) -> None:
        self._shops.run("rollback", "kiosk")

    # ---- one device

    def do_set_a_value(self) -> None:
        with self._shops.alone(name := self._pick()):
            self._dice.choice([self._shops.set_store, self._shops.set_key])(name)

    def do_pin(self) -> None:
        shops = self._shops
        with shops.alone(name := self._pick()):
            if name in shops.pinned:
                shops.run("update", "unpin", "kiosk", "--node", name)
                shops.pinned.remove(name)
                return
            shops.run(*self._dice.choice([("update", "pin"), ("rollback",)]), "kiosk", "--node", name)
            shops.pinned.update([name] if shops.read_status()["devices"][name]["pin"] else [])

    def do_restart(self) -> None:
        if name := self._pick(one for one in self._shops.list_working() if self._shops.find_image(one)):
            before = self._shops.list_running(name)["web"]
            with self._shops.alone(name):
                self._shops.run_well("restart", "kiosk/web", "--node", name)
            assert self._shops.list_running(name)["web"] is not before

    def do_stop_or_start(self) -> None:
        shops = self._shops
        names = (one for one in shops.list_reachable() if one in shops.stopped or shops.find_image(one, "db"))
        if name := self._pick(names):
            with shops.alone(name):
                shops.run(
                    *("start",) if name in shops.stopped else ("stop", "--app"), "kiosk", "--node", name
                )
                shops.stopped ^= {name}

    # ---- members

    def do_join(self) -> None:
        if len(self._shops.world.nodes) <= MOST_DEVICES:
            with self._shops.alone(name := f"s{len(self._shops.world.nodes)}"):
                self._shops.join(name)

    def do_relabel(self) -> None:
        shops = self._shops
        name = self._pick(shops.world.nodes.keys() - {"nas"})
        if shops.members != {name}:
            with shops.alone(name):
                shops.relabel(name)
                shops.stopped.discard(name)

    def do_replace(self) -> None:
        shops = self._shops
        if name := self._pick(one for one in shops.list_working() if shops.find_image(one, "db")):
            with shops.alone(name):
                shops.replace(name)
                shops.settle()
                shops.run_well("volume", "rm", "kiosk/db/data", "--node", name, "--yes")

    def do_cut_power_or_boot(self) -> None:
        node = self._shops.world.nodes[name := self._pick()]
        (self._shops.switch_off if node.is_on else self._shops.switch_on)(name)
        self._shops.world.sleep(60)

    def do_unplug_or_plug_in(self) -> None:
        node = self._shops.world.nodes[name := self._pick()]
        self._shops.unplug(name, is_unplugged=not node.is_unplugged)
        self._shops.world.sleep(60)

    def do_break_a_sensor(self) -> None:
        nodes = self._shops.world.nodes
        if not any(node.engine.broken for node in nodes.values()):
            self._shops.story.append(f"{(name := self._pick())} breaks")
            nodes[name].engine.broken.add("web")
            if web := self._shops.list_running(name).get("web"):
                web.end(1)
            self._shops.world.sleep(1000)
