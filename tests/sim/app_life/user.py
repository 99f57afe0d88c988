"""Draws what a user does with an app, and what goes wrong meanwhile.

It throws plain dice. Hypothesis expects the same choices to lead to the same state, which an interrupted
operation does not promise, and it would spend most of these slow examples on repeated beginnings.
"""

from __future__ import annotations

import random
from collections.abc import Callable, Iterable, Iterator

from tests.sim.app_life.life import Life, Mishap
from tests.sim.app_life.model import JOBS

NAMES, VOLUMES = ("web", "db", "cache", "store", "search"), ("data", "files")
#: The share of the operations that a mishap strikes.
_UNLUCKY = 0.3


class User:
    """Takes random steps in the life of an app."""

    def __init__(self, life: Life, dice: random.Random) -> None:
        self._life, self._dice = life, dice

    def live(self, steps: int) -> None:
        """Deploy the app, and take some steps.

        Raises:
            BrokenPromiseError: The cluster differs from the model.
        """
        for name in (name for name in JOBS if self._toss()):
            self._life.change_image(name)
        self._life.deploy()
        for _ in range(steps):
            mishap = Mishap(self._dice.choice(["client", "overlap", "leader"]), self._dice.randint(1, 6))
            self._life.mishap = mishap if self._dice.random() < _UNLUCKY else None
            self._dice.choice([*self._list_steps()])()
        self._life.check()

    def _list_steps(self) -> Iterator[Callable[[], None]]:
        """Yield the steps that make sense now; a step that is yielded twice is twice as likely."""
        life = self._life
        yield from (self._deploy, self._deploy, self._use_a_name)
        if life.backups or life.in_folder:
            yield from (self._restore, self._restore)
        if not life.is_surely(lambda app: app.current):
            return
        yield from (self._deploy_bad, lambda: life.remove(with_volumes=self._toss()))
        if any(app.stopped for app in life.states):
            yield from (life.start, life.start)
        if life.is_surely(lambda app: app.running):
            yield self._stop
        if life.is_surely(lambda app: app.is_whole):
            yield from self._list_steps_of_whole_app()

    def _list_steps_of_whole_app(self) -> Iterator[Callable[[], None]]:
        life = self._life
        yield from (life.restart, life.move)
        if life.is_surely(lambda app: app.previous):
            yield life.roll_back
        if has_volumes := life.is_surely(lambda app: app.volumes):
            yield from [lambda: life.back_up(to_folder=self._toss())] * 2
        if life.is_calm:
            yield life.cut_power if self._toss() else life.let_days_pass
        if life.is_calm and life.in_folder and has_volumes:
            yield life.recover

    def _choose(self, names: Iterable[str]) -> str:
        return self._dice.choice(sorted(names))

    def _toss(self) -> bool:
        return self._dice.random() < 0.5

    def _edit(self) -> None:
        life = self._life
        services = life.file.keys() - JOBS
        unused = set(NAMES).difference(life.file, *(app.current for app in life.states))
        match self._dice.choice(["image", "job", "port", "add", "drop", "rename"]):
            case "image":
                life.change_image(self._choose(services))
            case "job":
                life.change_image(self._choose(JOBS))
            case "port":
                life.change_port(self._choose(services))
            case "add" if unused:
                free = set(VOLUMES) - {life.file[name].volume for name in services}
                life.add_service(self._choose(unused), self._choose({"", *free}))
            case "drop" if droppable := life.file.keys() - (services if len(services) == 1 else ()):
                del life.file[self._choose(droppable)]
            case "rename" if unused:
                life.rename(name := self._choose(services), self._choose(unused))
                if life.is_surely(lambda app: name in app.running) and self._toss():  # careful users do
                    life.stop_service(name)

    def _deploy(self) -> None:
        for _ in range(self._dice.randint(1, 2)):
            self._edit()
        self._life.deploy(**self._draw_options())

    def _deploy_bad(self) -> None:
        if self._toss():
            self._edit()
        self._life.deploy_bad(self._choose(self._life.file.keys() - {"seed"}), **self._draw_options())

    def _draw_options(self) -> dict:
        return {"prune": self._toss(), "pulls": self._dice.choice([None, None, None, True, False])}

    def _stop(self) -> None:
        names = set.intersection(*({*app.running} for app in self._life.states))
        if names and self._toss():
            self._life.stop_service(self._choose(names))
        else:
            self._life.stop()

    def _restore(self) -> None:
        life = self._life
        backup = self._dice.choice([*life.backups, *filter(None, [life.in_folder])])
        has_data = all(app.is_whole and "data" in app.volumes for app in (*life.states, *backup.states))
        if has_data and self._dice.random() < 0.3:
            life.restore_data(backup)
        else:
            life.restore(backup, elsewhere=self._toss())

    def _use_a_name(self) -> None:
        if self._life.strangers:
            self._life.remove_stranger()
        else:
            self._life.run_stranger(self._choose(NAMES[:3]))
