"""``stratoswarm up``: a coordinator and a local node as two processes, kept running by a third.

Each is the ordinary program with ordinary arguments. The third process starts them, waits, restarts them when
they die, and ends both. It does not restart a node whose exit code forbids that (wrong use, refused), and
prints why. When the third process is killed, the others end too; ``up_record.py`` finds those that do not.
"""

from __future__ import annotations

import contextlib
import os
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Iterator, Sequence
from types import FrameType
from typing import NamedTuple

from swarmlet.boot.service import KEPT
from swarmlet.cli.render import Renderer
from swarmlet.cli.server import up_log
from swarmlet.cli.server.up_record import STOP_TIMEOUT_S, Record, end_with_parent
from swarmlet.client.api import Api
from swarmlet.client.transport import ELECTING
from swarmlet.errors import Code, Exit, SwarmletError
from swarmlet.model import coordinator_paths
from swarmlet.model.views import ClusterView
from swarmlet.signals import MEANINGLESS, asking_to_end, go_on
from swarmlet.system import installation

START_TIMEOUT_S = 30.0
#: The same in a service: nobody waits there, and a small device may be slow while it boots.
_SERVICE_START_S = 300.0
#: Printed when a coordinator runs and has no leader, and the seconds that an election is given.
WAITS = "the cluster has no leader yet: this coordinator is running, and waits for more coordinators"
_ELECTED_S = 10.0
#: Printed when this machine has no coordinator any more, as far as ``up`` can see.
ALONE = "this machine continues as a node, without a coordinator"
_PAUSES_S = (0.2, 1.0, 2.0, 5.0, 10.0, 30.0)
#: A child that ran this long before it died starts again without a longer pause.
_STEADY_S = 60.0
#: Exit codes that a restart would only repeat.
FINAL = frozenset({Exit.USAGE, Exit.REFUSED})


class Plan(NamedTuple):
    """A process to start, with the arguments that a user would type.

    Only the first start gets ``once`` as further arguments, and ``secret`` on standard input.
    """

    name: str
    words: tuple[str, ...]
    secret: str | None = None
    once: tuple[str, ...] = ()


class Child:
    """A process that is restarted when it dies."""

    def __init__(self, plan: Plan) -> None:
        self.plan = plan
        self.deaths = 0
        self.due = 0.0
        #: Whether it must not restart; the user has seen the reason.
        self.given_up = False
        self._start()

    def _start(self) -> None:
        self.began = time.monotonic()
        secret = self.plan.secret
        self.process = subprocess.Popen(
            [*self.plan.words, *self.plan.once],
            stdin=subprocess.DEVNULL if secret is None else subprocess.PIPE,
            stdout=sys.stderr,
            env={**os.environ, KEPT: "1"},
            start_new_session=True,
            # This process has no threads, which would make work between fork and exec unsafe.
            preexec_fn=end_with_parent(),  # noqa: PLW1509
        )
        if secret is not None and self.process.stdin is not None:
            with contextlib.suppress(BrokenPipeError):
                self.process.stdin.write(secret.encode())
            with contextlib.suppress(BrokenPipeError):
                self.process.stdin.close()
        # Both are used up: with an identity on disk the next start needs no token.
        self.plan = self.plan._replace(secret=None, once=())

    def keep(self, render: Renderer) -> bool:
        """Restart the process when it died and its pause is over; return false when it must not restart."""
        code = self.process.poll()
        if code is None:
            return True
        if self.given_up:
            return False
        if code in FINAL:
            render.warn(f"the {self.plan.name} exited with code {code} and will not be restarted")
            return False
        if not self.due:
            steady = time.monotonic() - self.began > _STEADY_S
            self.deaths = 1 if steady else self.deaths + 1
            pause = _PAUSES_S[min(self.deaths, len(_PAUSES_S)) - 1]
            self.due = time.monotonic() + pause
            render.warn(f"the {self.plan.name} exited with code {code}; restarting it in {pause:g} s")
        elif time.monotonic() >= self.due:
            self.due = 0.0
            self._start()
        return True

    def end(self) -> None:
        """Terminate the process, and kill it when it does not end in time."""
        if self.process.poll() is None:
            self.process.send_signal(signal.SIGTERM)
            try:
                self.process.wait(STOP_TIMEOUT_S)
            except subprocess.TimeoutExpired:
                self.process.kill()
                self.process.wait()


class Meanwhile:
    """Prints that no coordinator leads yet, and runs this machine's node meanwhile.

    Args:
        node: The plan that starts the node, if it is a member already.
        children: The list that gets the node's process.
        record: The file in which  stratoswarm down  finds all processes.
        render: Prints the message.
    """

    def __init__(self, node: Plan | None, children: list[Child], record: Record, render: Renderer) -> None:
        self._node, self._children, self._record, self._render = node, children, record, render
        self._is_announced = False

    def __call__(self, coordinator: Child) -> None:
        """Print the message and start the node once; on each call restart the node if it died."""
        if not self._is_announced:
            self._is_announced = True
            if self._node is not None:
                self._children.append(Child(self._node))
            note([coordinator, *self._children], self._record)
            self._render.say(WAITS)
        for child in self._children:
            child.keep(self._render)


class Interrupted:
    """Records a signal that ends the program, for a check between two steps: no starting child is lost."""

    def __init__(self) -> None:
        self.asked = False

    def __call__(self, _number: int, _frame: FrameType | None) -> None:
        """Record the signal."""
        self.asked = True

    def check(self) -> None:
        """Stop the start of further processes after a signal.

        Raises:
            KeyboardInterrupt: A signal arrived.
        """
        if self.asked:
            raise KeyboardInterrupt


@contextlib.contextmanager
def interruptible() -> Iterator[Interrupted]:
    """Record signals that would end the program, and do not end it, during the block."""
    flag = Interrupted()
    previous = {number: signal.signal(number, flag) for number in asking_to_end()}
    previous |= {number: signal.signal(number, go_on) for number in MEANINGLESS}
    try:
        yield flag
    finally:
        for number, handler in previous.items():
            signal.signal(number, handler)


def program(name: str, *words: str) -> tuple[str, ...]:
    """Return the command that runs ``swarmlet`` or ``stratoswarm`` of this installation."""
    return (*installation.command(name), *words)


def start_coordinator(
    plan: Plan, directory: str, api: Api, interrupted: Interrupted, meanwhile: Callable[[Child], None]
) -> tuple[Child, ClusterView]:
    """Start the coordinator of a directory and wait until this process answers, not an earlier one.

    One of several coordinators answers only when they have a leader, however long that takes. Until then
    ``meanwhile`` is called again and again with its process.

    Raises:
        EndedError: The coordinator ended, and has printed the reason.
        SwarmletError: ``SWL-700`` when it never answers.
    """
    child = Child(plan)
    try:
        return child, _await_answer(child, directory, api, interrupted, meanwhile)
    except BaseException:
        child.end()
        raise


def start_once(plan: Plan, directory: str, api: Api) -> None:
    """Start a coordinator and end it again, for what only its first start does; it prints its own failure."""

    def give_up(_child: Child) -> None:
        raise EndedError(Exit.DONE)

    with contextlib.suppress(EndedError):
        start_coordinator(plan, directory, api, Interrupted(), give_up)[0].end()


def _await_answer(
    child: Child,
    directory: str,
    api: Api,
    interrupted: Interrupted,
    meanwhile: Callable[[Child], None],
) -> ClusterView:
    start_s = _SERVICE_START_S if KEPT in os.environ else START_TIMEOUT_S
    until, waits_from = time.monotonic() + start_s, time.monotonic() + _ELECTED_S
    while True:
        interrupted.check()
        code = child.process.poll()
        if code is not None:
            raise EndedError(code)
        try:
            cluster = _answer(api, final=time.monotonic() > until)
        except SwarmletError as failure:
            if failure.code not in ELECTING:
                raise
            cluster = None
            until = time.monotonic() + START_TIMEOUT_S  # the coordinator runs
            if time.monotonic() > waits_from:
                meanwhile(child)
        if cluster is not None and child.process.pid in _holders(f"{directory}/{coordinator_paths.LOCK}"):
            return cluster
        time.sleep(0.03)


def _answer(api: Api, *, final: bool) -> ClusterView | None:
    """Return the coordinator's view of the cluster, or ``None`` while none answers and there is time."""
    try:
        return api.cluster.get()
    except SwarmletError as failure:
        if failure.code != Code.COORDINATOR_NOT_RUNNING or final:
            raise
        return None


def _holders(path: str) -> tuple[int, ...]:
    """Return the process that a lock file names, and its parent: a version on trial runs as a child."""
    holders: tuple[int, ...] = ()
    with contextlib.suppress(OSError, ValueError, IndexError):
        with open(path) as file:  # noqa: PTH123
            holders = (int(file.read(32)),)
        with open(f"/proc/{holders[0]}/stat", "rb") as status:  # noqa: PTH123
            holders += (int(status.read().rpartition(b")")[2].split()[1]),)
    return holders


class EndedError(Exception):
    """The coordinator ended at start and has printed the reason, so only its exit code is passed on."""

    def __init__(self, code: int) -> None:
        self.code = code
        super().__init__(f"the coordinator exited with code {code}")


def note(children: Sequence[Child], record: Record) -> list[tuple[str, int]]:
    """Record the processes that are kept running, and return them."""
    processes = [(child.plan.name, child.process.pid) for child in children]
    record.write(processes)
    return processes


def keep_running(
    children: Sequence[Child], record: Record, render: Renderer, interrupted: Interrupted
) -> Exit:
    """Keep children running until a signal arrives, then end them, last started first."""
    living = list(children)
    recorded = note(children, record)
    while not interrupted.asked and living:
        living = [child for child in living if child.keep(render)]
        if [(child.plan.name, child.process.pid) for child in children] != recorded:
            with contextlib.suppress(SwarmletError):  # a full disk must not end the cluster
                recorded = note(children, record)
        up_log.shorten(record.directory)
        time.sleep(0.2)
    render.say("stopping")
    end(children)
    return Exit.DONE


def end(children: Sequence[Child]) -> None:
    """End processes, last started first."""
    for child in reversed(children):
        child.end()
