"""``Swarm.map``, ``executor`` and ``each`` on two real agents. ``tests/fleet`` has the one-file agents."""

# ruff: noqa: F811
from __future__ import annotations

import contextlib
import itertools
import operator
import os
import queue
import random
import shutil
import signal
import sqlite3
import subprocess
import sys
import threading
import time
import traceback
from collections.abc import Iterator
from concurrent import futures
from pathlib import Path

import pytest

from swarmlet.client import Code, RemoteTracebackError, Swarm, SwarmletError, UsageError, WorkError
from swarmlet.client.functions import connection, pieces
from tests.integration.harness import World, eventually
from tests.integration.python.test_python import index, make_wheel  # noqa: F401 - a fixture
from tests.integration.python.two_nodes import access, run, swarm, world  # noqa: F401 - fixtures

pytestmark = pytest.mark.timeout(240)

#: A lambda travels by value, so nodes need not import this module.
slowly = lambda n: (time.sleep(0.03), n, os.environ["SWARM_NODE_NAME"])[1:]  # noqa: E731


def failure_of(results: Iterator[object]) -> SwarmletError:
    with pytest.raises(SwarmletError) as raised:
        list(results)
    return raised.value


@pytest.mark.core
def test_results_come_in_order_from_a_worker_on_each_core_and_a_second_call_keeps_them(swarm: Swarm) -> None:
    results, nodes = swarm.map(slowly, range(5000)), set()
    assert len(results) == 5000
    for expected, (number, node) in enumerate(results):
        assert number == expected
        nodes.add(node)
        if len(nodes) == 2:
            break
    results.close()
    assert nodes == {"pi", "server"}
    (first,) = swarm.workloads()
    assert sum(swarm.map(lambda n: n + 1, range(25_000))) == sum(range(1, 25_001))
    assert sorted(swarm.map(abs, [-2, -1], ordered=False)) == [1, 2]
    assert list(itertools.islice(swarm.map(str, itertools.count()), 3)) == ["0", "1", "2"]
    assert list(swarm.map(str, swarm.map(abs, [-1, -2]))) == ["1", "2"]
    assert list(swarm.map(str, [])) == []
    assert [one.name for one in swarm.workloads()] == [first.name]
    swarm.close()
    first.wait(timeout=30)
    assert first.view.state == "stopped"


def test_output_and_exceptions_come_back_with_their_node(
    swarm: Swarm, capsys: pytest.CaptureFixture[str]
) -> None:
    class NoPriceError(Exception):
        pass

    def price(item: str) -> int:
        print("looking up", item)
        os.write(2, b"no end")
        if item == "tea":
            raise NoPriceError(item, 7)
        return 3

    results = swarm.map(price, ["cake", "tea", "jam"], constraints=["name==pi"])
    assert next(results) == 3
    with pytest.raises(NoPriceError) as raised:
        next(results)
    assert list(results) == []
    assert raised.value.args == ("tea", 7)
    shown = "".join(traceback.format_exception(raised.value))
    assert "in price\n    raise NoPriceError(item, 7)" in shown
    assert "raised by input 1 of price on node pi" in shown
    printed = capsys.readouterr()
    assert printed.out.startswith("[pi] looking up cake\n[pi] looking up tea\n")
    assert printed.err.startswith("[pi] no end")


def test_each_kind_of_failure_takes_the_place_of_its_result_on_request(swarm: Swarm) -> None:
    def act(what: object) -> object:
        ways = {
            "exit": lambda: sys.exit(0),
            "stop": lambda: next(iter(())),
            "lock": threading.Lock,
            "large": lambda: bytes(2 * 10**9),
            "crash": lambda: os.kill(os.getpid(), signal.SIGSEGV),
            "import": lambda: __import__("nowhere"),
        }
        return ways.get(what, lambda: what)()

    inputs = [1, "exit", "stop", "lock", "large", "crash", threading.Lock(), "import", 2]
    one, *failures, missing, two = swarm.map(act, inputs, return_exceptions=True)
    assert (one, two) == (1, 2)
    assert [failure.code for failure in failures] == [
        Code.FUNCTION_FAILED, Code.FUNCTION_FAILED, Code.RESULT_NOT_SENT, Code.RESULT_NOT_SENT,
        Code.WORKER_LOST, Code.NOT_SENT,
    ]  # fmt: skip
    assert "more than 1 GB" in failures[3].what
    assert "outputs=" in failures[3].next
    assert "input 5 of act was lost 3 times" in failures[4].what
    assert "SIGSEGV" in failures[4].what
    assert "requirements=" in missing.__notes__[-1]


def test_an_input_that_kills_its_worker_among_short_ones_fails_alone(swarm: Swarm) -> None:
    results = list(swarm.map(lambda n: os._exit(3) if n == 700 else n, range(1000), return_exceptions=True))
    assert "exited with code 3" in results.pop(700).what
    assert results == [n for n in range(1000) if n != 700]


def test_a_worker_out_of_memory_is_said_in_words(swarm: Swarm) -> None:
    def fill(_: int) -> None:
        _held = b"x" * 400_000_000
        time.sleep(60)

    with pytest.raises((WorkError, MemoryError)) as raised:
        list(swarm.map(fill, [0], resources={"memory": "100m"}, retries=0))
    shown = "".join(traceback.format_exception(raised.value))
    assert "out of memory" in shown
    assert 'resources={"memory"' in shown


def test_what_cannot_run_is_refused_with_its_next_step(swarm: Swarm) -> None:
    database = threading.Lock()
    with pytest.raises(UsageError, match="it uses database: cannot pickle") as raised:
        swarm.map(lambda _: database, [1])
    assert "initializer" in raised.value.next
    with pytest.raises(UsageError, match="no argument worker") as raised:
        swarm.map(abs, [1], worker=2)
    assert "workers" in raised.value.next
    with pytest.raises(UsageError, match="no node that can run this workload"):
        swarm.map(abs, [1], constraints=["name==nobody"])
    assert swarm.workloads() == []
    failure = failure_of(swarm.map(abs, [1], resources={"gpus": 1}))
    assert (failure.code, "no GPU" in failure.what) == (Code.NO_WORKER, True)
    eventually(lambda: not swarm.workloads(), "the workers that found no node to be gone")


def test_a_node_that_was_measured_as_slow_does_not_hold_up_the_end_on_request(swarm: Swarm) -> None:
    def work(_: int) -> int:
        (taken := vars(sys).setdefault("taken", [])).append(1)
        time.sleep((0.5 if len(taken) < 3 else 600) if os.environ["SWARM_NODE_NAME"] == "pi" else 0.1)
        return len(taken) if os.environ["SWARM_NODE_NAME"] == "pi" else 0

    while len({node for _, node in swarm.map(slowly, range(10))}) < 2:
        pass
    assert [count for count in swarm.map(work, range(30), timeout=100, repeat_slow=True) if count] == [1, 2]


def test_the_inputs_of_a_lost_node_run_again_and_each_result_comes_once(world: World, swarm: Swarm) -> None:
    agent = world.device("laptop", token=world.token(), SWARM_MAX_CPU_CORES="1")
    world.wait_state("laptop", "ready")
    results, seen = swarm.map(slowly, range(5000)), []
    while not seen or seen[-1][1] != "laptop":
        seen.append(next(results))
    agent.kill()
    seen += itertools.islice(results, 40)
    results.close()
    assert [number for number, _ in seen] == list(range(len(seen)))
    answers = swarm.each(lambda: 1)
    assert (answers["pi"], answers["laptop"].code) == (1, Code.NO_WORKER)
    world.stratoswarm_ok("nodes", "rm", "laptop")


def test_a_timeout_raises_and_workers_that_somebody_stops_end_the_map(world: World, swarm: Swarm) -> None:
    late = failure_of(swarm.map(time.sleep, [600], timeout=0.3))
    assert (late.code, "0 of 1 done" in late.what) == (Code.WAIT_OVER, True)
    results = swarm.map(time.sleep, [600], return_exceptions=True)
    world.stratoswarm_ok("stop", swarm.workloads()[0].name)
    assert "was stopped" in failure_of(results).what


def test_an_executor_is_one_of_concurrent_futures(swarm: Swarm) -> None:
    with swarm.executor(1) as pool:
        slow = pool.submit(time.sleep, 0.5)
        never, power = pool.submit(print, "never"), pool.submit(pow, 2, exp=10)
        assert never.cancel()
        assert futures.wait([slow, never, power], timeout=60).not_done == set()
        assert power.result() == 1024
        assert list(pool.map(divmod, [7, 9], [2, 4])) == [(3, 1), (2, 1)]
        assert isinstance(pool.submit(int, "x").exception(), ValueError)
        last = pool.submit(time.sleep, 0.2)
    assert last.done()
    with pytest.raises(RuntimeError):
        pool.submit(abs, 1)
    eventually(lambda: not swarm.workloads(), "the workers to stop")


def test_ctrl_c_ends_the_calls_of_an_executor(swarm: Swarm) -> None:
    with contextlib.suppress(KeyboardInterrupt), swarm.executor(1) as pool:
        running, waiting = pool.submit(time.sleep, 600), pool.submit(time.sleep, 600)
        eventually(running.running, "the start of the call")
        raise KeyboardInterrupt
    assert (type(running.exception()), waiting.cancelled()) == (futures.CancelledError, True)


def test_random_numbers_do_not_repeat_in_functions_or_inputs(swarm: Swarm) -> None:
    assert len({*swarm.map(lambda draw: draw(), [random.random] * 20)}) == 20


def test_a_download_without_the_right_to_exec_advises_outputs(swarm: Swarm) -> None:
    job = swarm.run(["sleep", "600"])
    with pytest.raises(SwarmletError) as raised:
        job.download("model.pt")
    job.stop()
    assert "outputs=['model.pt']" in raised.value.next


def test_an_initializer_that_fails_ends_the_calls_with_its_own_exception(swarm: Swarm) -> None:
    with pytest.raises(ZeroDivisionError):
        list(swarm.map(abs, range(5), initializer=lambda: 1 / 0, return_exceptions=True))
    assert (
        "the worker that ran the initializer was lost"
        in failure_of(swarm.map(abs, [1], initializer=os.abort)).what
    )


def test_each_asks_every_node_and_unpickles_nothing(swarm: Swarm, tmp_path: Path) -> None:
    mark = tmp_path / "unpickled"

    class TrapError(Exception):
        def __reduce__(self) -> object:
            return os.mkdir, (str(mark),)

    def answer() -> object:
        if os.environ["SWARM_NODE_NAME"] == "pi":
            raise TrapError("cold")
        return {"celsius": (21, 22)}

    answers = swarm.each(answer)
    assert answers["server"] == {"celsius": [21, 22]}
    assert "TrapError on pi: cold" in answers["pi"].what
    assert not mark.exists()
    assert isinstance(swarm.each(lambda: 1 / 0, constraints=["name==pi"])["pi"], ZeroDivisionError)
    assert swarm.each(lambda: {1}, constraints=["name==pi"], results="pickle") == {"pi": {1}}
    late = swarm.each(lambda: time.sleep(600), constraints=["name==pi"], timeout=1)
    assert late["pi"].code == Code.FUNCTION_LATE


PROGRAM = """
import apples, shop.prices
from swarmlet.client import Swarm

model = None

def load():
    global model
    model, Item.tax = "loaded", "!"

class Item:
    tax = None
    def name(self):
        return "tea" if model else None

def work(item):
    import late
    return model + Item.tax, apples.WORDS, shop.prices.of(item.name()), late.WORDS

print(*Swarm().map(work, [Item()], initializer=load, progress=True))
"""


def install(folder: Path, wheels: Path, *names: str) -> None:
    for name in names:
        shutil.unpack_archive(next(wheels.glob(f"{name}-1.0-*")), folder / "site-packages", "zip")
        (folder / f"site-packages/{name}-1.0.dist-info/RECORD").write_text(f"{name}.py,,\n")


def test_a_script_brings_its_installed_versions_and_its_own_modules_and_then_needs_no_index(
    swarm: Swarm,
    tmp_path: Path,
    index: Path,
) -> None:
    for name, needs in (("apples", "pears"), ("pears", ""), ("private", "")):
        make_wheel(index, name, "py3-none-any", needs)
    install(tmp_path, index, "apples", "pears", "private")
    next(index.glob("private-*")).unlink()
    make_wheel(index, "pears", "py3-none-any", version="2.0")
    (tmp_path / "late.py").write_text("import pears, private\nWORDS = pears.WORDS + ', ' + private.WORDS")
    (tmp_path / "shop").mkdir()
    (tmp_path / "shop/tea.txt").write_text("3")
    (tmp_path / "shop/prices.py").write_text(
        "import pathlib\ndef of(item): return pathlib.Path(__file__).with_name(item + '.txt').read_text()"
    )
    for _ in range(2):
        done = run(tmp_path, PROGRAM)
        assert done.stdout == "('loaded!', 'apples 1.0', '3', 'pears 1.0, private 1.0')\n", done.stderr
        assert "work: 0 of 1 done, " in done.stderr
        shutil.rmtree(index, ignore_errors=True)
    eventually(lambda: not swarm.workloads(), "the workers of ended programs to stop")


DISPATCHING_PROGRAM = """
import functools
from swarmlet.client import Swarm

@functools.singledispatch
def kind(value):
    return "other"

kind.register(int, lambda value: "number")

print(list(Swarm().map(lambda value: kind(value), [1, "a"])))
"""


def test_results_come_while_the_inputs_wait(swarm: Swarm) -> None:
    (waiting := queue.SimpleQueue()).put(0)
    for result in swarm.map(lambda n: n + 1, iter(waiting.get, None), timeout=100):
        waiting.put(result if result < 5 else None)
    assert result == 5
    late = swarm.map(abs, iter(waiting.get, None), timeout=0.2)
    with pytest.raises(TimeoutError, match="waiting for an input"):
        next(late)
    waiting.put(None)

    with contextlib.closing(sqlite3.connect(":memory:")) as database:
        rows = (row for query in ("select 7, 2", "select 9, 4") for row in database.execute(query))
        assert list(swarm.starmap(divmod, rows)) == [(3, 1), (2, 1)]


def test_a_large_value_is_held_once_and_travels_once(swarm: Swarm, monkeypatch: pytest.MonkeyPatch) -> None:
    sent, write = [0], connection._Socket.write

    def counted(self, data):
        sent[0] += (count := write(self, data))
        return count

    monkeypatch.setattr(connection._Socket, "write", counted)
    data, numbers = bytearray(os.urandom(5_000_000)), [random.random() for _ in range(200_000)]
    functions = (lambda *_: data[0], lambda *_: data[1])
    with swarm.executor(1) as pool:
        pool.submit(time.sleep, 1)
        calls = [pool.submit(functions[n % 2], "x" * n, numbers, data) for n in range(20)]
        assert sum(len(piece.data) for piece in pieces._PIECES.values()) < 7_000_000
        assert [call.result() for call in calls] == [*data[:2]] * 10
        assert sent[0] < 8_000_000
        data[0] ^= 1
        assert pool.submit(operator.getitem, data, 0).result() == data[0]
    sent[0] = 0
    assert [[*swarm.map(functions[0], [0], workers=1)] for _ in range(3)] == [[data[0]]] * 3
    assert sent[0] < 6_000_000


def test_an_executor_takes_changed_variables_and_reloaded_modules(swarm: Swarm, tmp_path: Path) -> None:
    program = """
import importlib, pathlib, prices
from swarmlet.client import Swarm
def total():
    return RATE * prices.TEA
with Swarm().executor(1) as pool:
    for RATE, tea in ((1, 3), (2, 3), (2, 40)):
        pathlib.Path("prices.py").write_text(f"TEA = {tea}")
        if tea != prices.TEA:
            importlib.reload(prices)
        print(pool.submit(total).result())
"""
    (tmp_path / "prices.py").write_text("TEA = 3")
    assert (done := run(tmp_path, program)).stdout.split() == ["3", "6", "80"], done.stderr


def test_failures_that_come_of_the_node_name_their_cause(swarm: Swarm) -> None:
    async def fetch(_: object) -> None:
        pass

    assert "asyncio.run" in failure_of(swarm.map(fetch, [1])).next
    with pytest.raises(KeyError) as raised:
        list(swarm.map(lambda name: os.environ[name], ["SCALE"]))
    assert 'env={"SCALE": ...}' in raised.value.__notes__[-1]
    assert isinstance(raised.value.__cause__, RemoteTracebackError)
    Path("job.py").write_text("raise ValueError('no tea')")
    with pytest.raises(subprocess.CalledProcessError) as failed:
        swarm.run(python="job.py").output()
    assert failed.value.__notes__[0].endswith("ValueError: no tea")


def test_a_generic_function_of_a_script_dispatches_on_the_node(swarm: Swarm, tmp_path: Path) -> None:
    done = run(tmp_path, DISPATCHING_PROGRAM)
    assert done.stdout == "['number', 'other']\n", done.stderr


def test_a_package_without_a_wheel_names_the_nodes(swarm: Swarm, index: Path) -> None:
    make_wheel(index, "cocoa", "cp311-abi3-macosx_11_0_arm64")
    with pytest.raises(UsageError, match=r"no wheel of cocoa for .*\(pi, server\)"):
        swarm.map(abs, [1], requirements=["cocoa"])


def test_the_workers_of_a_killed_client_stop_also_those_that_wait(swarm: Swarm, tmp_path: Path) -> None:
    program = """
import os, time
from swarmlet.client import Swarm
from swarmlet.client.functions import lease
lease.LEASE_S = 5
results = Swarm().map(lambda n: time.sleep(n), [0, 600, 600, 600], workers=4, resources={"cpu": 1})
next(results)
os.kill(os.getpid(), 9)
"""
    assert run(tmp_path, program).returncode == -signal.SIGKILL
    (left,) = swarm.workloads()
    left.wait(timeout=60)
    assert left.view.state == "stopped"


def test_a_script_of_run_brings_the_modules_beside_it_and_what_is_locked_or_installed(
    world: World,
    swarm: Swarm,
    tmp_path: Path,
    index: Path,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    for version in ("1.0", "2.0", "3.0"):
        make_wheel(index, "apples", "py3-none-any", version=version)
    install(tmp_path, index, "apples")
    (tmp_path / "fruit.py").write_text("from apples import WORDS")
    (tmp_path / "report.py").write_text("import fruit\nprint(fruit.WORDS)")
    program = "from swarmlet.client import Swarm\nprint(Swarm().run(python='report.py').output(), end='')"
    assert (done := run(tmp_path, program)).stdout == "apples 1.0\n", done.stderr

    project = (
        '[project]\nname = "shop"\nversion = "1"\nrequires-python = ">=3.11"\ndependencies = ["apples<3"]\n'
    )
    (tmp_path / "pyproject.toml").write_text(project)
    monkeypatch.setenv("UV", uv := str(Path(sys.executable).with_name("uv")))
    subprocess.run([uv, "lock", "--no-index", "-f", index, "--python", sys.executable], check=True)
    assert world.stratoswarm_ok("run", "--attach", "--python", str(tmp_path / "report.py")) == "apples 2.0\n"
    assert list(swarm.map(lambda name: __import__(name).WORDS, ["apples"])) == ["apples 2.0"]
