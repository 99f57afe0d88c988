"""Any order of events, crashes included: the law holds (property test over whole lives)."""

from __future__ import annotations

from collections import Counter

from hypothesis import settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, initialize, invariant, precondition, rule

from swarmlet.model.spec import Overlap, Schedule, Step
from swarmlet.model.states import TERMINAL, AssignmentState
from swarmlet.model.workload import Observation, OnPartition, RestartPolicy, may_advance
from swarmlet.workloads.exit_reasons import Exit
from swarmlet.workloads.lifecycle import events as ev
from swarmlet.workloads.lifecycle.machine import recover, step
from swarmlet.workloads.lifecycle.replica import Now, Phase, Replica
from swarmlet.workloads.runner import _TIMER_EVENTS
from tests.unit.workloads.samples import NOW, replica

EXITS = st.sampled_from([Exit(code=0), Exit(code=7), Exit(signal=9), Exit(signal=15)])
STEPS = (Step("a", ("a",)), Step("b", ("b",)))


class Life(RuleBasedStateMachine):
    """One replica, a world that does what it is told whenever it likes, and a disk."""

    @initialize(
        restart=st.sampled_from(list(RestartPolicy)),
        partition=st.sampled_from(list(OnPartition)),
        image=st.sampled_from([None, "image"]),
        task=st.sampled_from(
            [
                {},
                {"retries": 2, "deadline_s": 20.0},
                {"before": STEPS},
                {"before": STEPS[:1], "retries": 1, "deadline_s": 20.0},
            ]
        ),
        schedule=st.sampled_from([None, Schedule("* * * * *"), Schedule("* * * * *", overlap=Overlap.WAIT)]),
    )
    def begin(
        self,
        restart: RestartPolicy,
        partition: OnPartition,
        image: str | None,
        task: dict[str, object],
        schedule: Schedule | None,
    ) -> None:
        restart = RestartPolicy.NEVER if schedule else restart
        self.one: Replica = replica(
            restart=restart, on_partition=partition, image=image, schedule=schedule, **task
        )
        self.begun: Counter[int] = Counter()
        self.disk = self.one
        self.preparing: list[int] = []
        self.starting: list[int] = []
        self.adopting: list[int] = []
        self.runs: list[int] = []
        self.timers: dict[ev.Timer, int] = {}
        self.told: list[Observation] = []
        self.boot = NOW.boot
        self.forgotten = False

    def feed(self, event: ev.Event) -> None:
        self.boot += 1.0
        self.one, actions = step(self.one, event, self.now())
        self.carry_out(actions)

    def now(self) -> Now:
        return Now(self.boot, NOW.ms + int((self.boot - NOW.boot) * 10_000))

    def carry_out(self, actions: tuple[ev.Action, ...]) -> None:
        for action in actions:
            match action:
                case ev.Journal():
                    self.disk = self.one
                case ev.Observe(observation=seen):
                    if seen.state in TERMINAL:
                        assert self.disk.state is seen.state, "an end was told before it was on disk"
                    assert seen.sequence <= self.disk.reserved or self.disk.ended
                    self.check_order(seen)
                    self.told.append(seen)
                case ev.Prepare(attempt=attempt):
                    assert self.disk.key == self.one.key
                    self.preparing.append(attempt)
                case ev.Start(attempt=attempt):
                    self.starting.append(attempt)
                    self.count()
                case ev.Adopt(attempt=attempt):
                    self.adopting.append(attempt)
                case ev.SetTimer(timer=timer, attempt=attempt):
                    self.timers[timer] = attempt
                case ev.Terminate() | ev.Kill():
                    assert self.runs
                case ev.Clean() | ev.Remove():
                    assert not self.runs
                case ev.Forget():
                    self.forgotten = True

    def count(self) -> None:
        """Each run of a schedule begins once, and once more for each try that it has."""
        spec = self.one.assignment.spec
        assert self.disk.step == self.one.step or not spec.before, "a step began before it was on disk"
        if spec.schedule is not None and self.one.step == int(bool(spec.before)):
            assert self.disk.rota == self.one.rota
            self.begun[self.one.rota.due] += 1
            assert self.begun[self.one.rota.due] <= 1 + spec.retries

    def check_order(self, seen: Observation) -> None:
        """What is told grows in number and never goes back in state, as the coordinator demands."""
        if not self.told:
            return
        before = self.told[-1]
        if seen.state in TERMINAL and seen == before:
            return  # the report of an end is repeated until it is acknowledged
        assert seen.sequence > before.sequence
        assert may_advance(before.state, seen.state, restarted=seen.restarts > before.restarts)

    @rule(steps=st.integers(1, 6))
    def all_goes_well(self, steps: int) -> None:
        """Go on towards running, so that most lives see more than their beginning."""
        for _ in range(steps):
            if self.one.phase is Phase.WAITING:
                self.gate(ev.Begin())
            elif self.preparing:
                self.prepared(how="ok")
            elif self.starting:
                self.started(works=True)
            elif self.adopting:
                self.adopted(asked=True)
            elif self.one.phase is Phase.BACKING_OFF:
                self.timer(ev.Timer.RESTART)
            elif self.one.phase is Phase.RESTING:
                self.timer(ev.Timer.RUN)

    @precondition(lambda self: self.preparing)
    @rule(how=st.sampled_from(["ok", "passing", "never"]))
    def prepared(self, how: str) -> None:
        attempt = self.preparing.pop()
        if how == "ok":
            self.feed(ev.Prepared(attempt))
        else:
            self.feed(ev.Failed(attempt, "not today", passing=how == "passing"))

    @precondition(lambda self: self.starting)
    @rule(works=st.booleans())
    def started(self, works: bool) -> None:
        attempt = self.starting.pop()
        if works:
            self.runs.append(attempt)
            assert len(self.runs) == 1, "two runs of one replica"
            self.feed(ev.Started(attempt))
        else:
            self.begun[self.one.rota.due] -= 1  # the program did not run
            self.feed(ev.Failed(attempt, "no", passing=True))

    @precondition(lambda self: self.adopting)
    @rule(asked=st.booleans())
    def adopted(self, asked: bool) -> None:
        attempt = self.adopting.pop()
        if not asked:
            self.feed(ev.AdoptFailed(attempt, "engine away"))
        elif self.runs:
            self.runs = [attempt]
            self.feed(ev.Adopted(attempt))
        else:
            self.feed(ev.NotFound(attempt))

    @precondition(lambda self: self.runs and self.one.phase not in {Phase.STARTING, Phase.ADOPTING})
    @rule(exit_=EXITS)
    def exited(self, exit_: Exit) -> None:
        self.feed(ev.Exited(self.runs.pop(), exit_))

    @precondition(lambda self: self.runs and self.one.phase not in {Phase.STARTING, Phase.ADOPTING})
    @rule(kind=st.sampled_from([ev.Healthy, ev.Unhealthy, ev.GivenUp]))
    def asked_for_its_health(self, kind: type[ev.Healthy | ev.Unhealthy | ev.GivenUp]) -> None:
        self.feed(kind(self.runs[0], "" if kind is ev.Healthy else "it does not answer"))

    @precondition(lambda self: self.timers)
    @rule(timer=st.sampled_from(list(ev.Timer)))
    def timer(self, timer: ev.Timer) -> None:
        attempt = self.timers.pop(timer, None)
        if attempt is not None:
            self.feed(_TIMER_EVENTS[timer](attempt))

    @precondition(lambda self: self.one.phase is Phase.WAITING)
    @rule(event=st.sampled_from([ev.Begin(), ev.Hold("no room"), ev.Refuse("never")]))
    def gate(self, event: ev.Event) -> None:
        is_due = self.one.assignment.spec.schedule is None or self.one.rota.due
        self.feed(event if is_due else ev.Rest())

    @rule()
    def lapsed(self) -> None:
        self.feed(ev.LeaseLapsed())

    @rule(event=st.sampled_from([ev.StopAsked("stop"), ev.Dropped("drop"), ev.Relisted()]), now=st.booleans())
    def asked(self, event: ev.Event, now: bool) -> None:
        # Half as often as the others: it ends a life.
        if now:
            self.feed(event)

    @rule(sequence=st.integers(0, 200))
    def acknowledged(self, sequence: int) -> None:
        self.feed(ev.Acknowledged(sequence))

    @rule()
    def crash(self) -> None:
        """The agent is killed: processes die with it, containers run on, only the disk remains."""
        self.preparing, self.starting, self.adopting, self.timers = [], [], [], {}
        if self.one.assignment.spec.image is None:
            self.runs = []
        was_over = self.disk.ended
        self.one, actions = recover(self.disk, self.now())
        assert self.one.ended or not was_over, "an ended replica came back to life"
        self.carry_out(actions)
        if not self.one.ended:
            self.feed(ev.LeaseLapsed())  # no agent holds a lease when it starts

    @invariant()
    def only_what_runs_is_well(self) -> None:
        if getattr(self, "told", None):
            assert self.told[-1].healthy_ms is None or self.told[-1].state is AssignmentState.RUNNING

    @invariant()
    def nothing_runs_unseen(self) -> None:
        if getattr(self, "runs", None):
            assert self.one.phase in {
                Phase.ADOPTING, Phase.STARTING, Phase.RUNNING, Phase.STOPPING, Phase.KILLING
            }  # fmt: skip

    def teardown(self) -> None:
        """Once it is asked to stop and the world delivers, it ends."""
        if not hasattr(self, "one"):
            return
        self.feed(ev.StopAsked("the end"))
        for _ in range(20):
            if self.one.ended:
                break
            if self.adopting:
                self.adopted(asked=True)
            elif self.starting:
                self.started(works=True)
            elif self.runs and self.one.phase is not Phase.ADOPTING:
                self.exited(Exit(signal=9))
            elif self.timers:
                self.timer(next(iter(self.timers)))
        assert self.one.ended
        assert not self.runs


TestLife = Life.TestCase
TestLife.settings = settings(max_examples=150, stateful_step_count=60, deadline=None)
