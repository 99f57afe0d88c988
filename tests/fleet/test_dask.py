"""``SwarmCluster`` between nodes that cannot reach each other."""

from __future__ import annotations

import contextlib
import os
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.fleet.fleet import NODES, Client, Fleet
from tests.fleet.pythons import ROOT
from tests.integration.harness import eventually
from tests.integration.home import socket_on
from tests.integration.namespaces import Host
from tests.integration.python.test_python import make_wheel


@pytest.fixture(autouse=True)
def nothing_is_left(fleet: Fleet) -> Iterator[None]:
    """A minute after each program, however it ended, the nodes run nothing."""
    yield
    eventually(lambda: not fleet.active_workloads() and not fleet.replica_processes(), "no worker left", 60)


def line_of(process: subprocess.Popen[str]) -> str:
    assert process.stdout is not None
    assert process.stderr is not None
    line = process.stdout.readline()
    assert line, process.stderr.read()
    return line.strip()


def refusal(client: Client, arguments: str) -> str:
    done = client.run(f"from swarmlet.dask import SwarmCluster\nSwarmCluster({arguments})", timeout_s=120)
    assert (done.returncode, done.stderr.count("\nnext: ")) == (1, 1), done.stderr
    print(done.stderr)
    return done.stderr


ARRAYS = """
import os, sys
import dask.array as da, dask.dataframe as dd, joblib, numpy, pandas
from prices import double
from swarmlet.dask import SwarmCluster

client = SwarmCluster(2).get_client()
print(*sorted(client.run(lambda: os.environ["SWARM_NODE_NAME"]).values()))
print(set(client.run(lambda: sys.version_info[:2]).values()) == {sys.version_info[:2]})

matrix = da.random.default_rng(1).random((2000, 2000), chunks=500).persist()
print(numpy.allclose((matrix @ matrix.T).compute(), matrix.compute() @ matrix.compute().T))
print(all(client.run(lambda dask_worker: dask_worker.transfer_outgoing_bytes_total > 2e6).values()))

frame = dd.from_pandas(pandas.DataFrame({"key": range(999, -1, -1), "value": 1}), npartitions=8)
print(frame.shuffle("key", shuffle_method="p2p").map_partitions(lambda part: part).key.sum().compute())

print(client.gather(client.map(double, range(3))))
with joblib.parallel_config(backend="dask"):
    print(*set(joblib.Parallel(-1)(joblib.delayed(os.getenv)("PYTHONHASHSEED") for _ in range(20))))
"""


def test_arrays_shuffles_own_modules_and_joblib_work_across_routers(each_client: Client) -> None:
    each_client.write("prices.py", "def double(price):\n    return 2 * price\n")
    done = each_client.run(ARRAYS)
    assert (done.returncode, done.stderr) == (0, "")
    assert done.stdout.splitlines() == [
        " ".join(NODES),
        "True",
        "True",
        "True",
        "499500",
        "[0, 2, 4]",
        "6640",
    ]


SCALING = """
import time
from swarmlet.dask import SwarmCluster

def until(count):
    while len(client.nthreads()) != count or len(cluster.workers) != count:
        time.sleep(0.1)

with SwarmCluster(memory="400m", dashboard=False) as cluster, cluster.get_client() as client:
    cluster.scale(3)
    client.wait_for_workers(3)
    data = client.scatter(list(range(9)))
    cluster.scale(1)
    until(1)
    print(client.gather(data))
    del data
    cluster.scale(0)
    until(0)

    cluster.adapt(maximum=2)
    futures = client.map(lambda n: time.sleep(1) or n, range(40))
    until(2)
    print(sum(client.gather(futures)))
    del futures
    until(0)
    print(client.submit(abs, -1).result())
"""


def test_it_scales_without_losing_data_and_adapts_from_and_to_no_worker(client: Client) -> None:
    assert client.output(SCALING).splitlines() == [str([*range(9)]), "780", "1"]


DASHBOARD = """
import asyncio, socket, sys, urllib.request
from bokeh.client import pull_session
from distributed import Client, Security
from swarmlet.dask import SwarmCluster

with SwarmCluster(1) as cluster, cluster.get_client() as client:
    print(b"Bokeh" in urllib.request.urlopen(client.dashboard_link).read())
    with pull_session(url=client.dashboard_link) as session:  # by its WebSocket
        print(session.document.title)
    try:
        Client(cluster.scheduler_address, security=Security.temporary(), timeout=3)
    except OSError:
        print("refused")
    print(cluster.security.tls_client_key.splitlines()[2])
    sys.stdin.read()
"""


def listening(host: Host | None) -> list[str]:
    assert host is not None
    told = subprocess.run(host.command(["ss", "-Hltn"]), capture_output=True, text=True, check=True)
    return [line.split()[3] for line in told.stdout.splitlines()]


def files_with(text: str, folder: Path) -> list[Path]:
    found = []
    for file in (Path(parent, name) for parent, _, names in os.walk(folder) for name in names):
        with contextlib.suppress(OSError):
            if (
                not {"packages", "venv"} & {*file.parts}
                and file.is_file()
                and text.encode() in file.read_bytes()
            ):
                found.append(file)
    return found


def test_the_dashboard_and_the_key_are_the_clients_alone(fleet: Fleet, client: Client) -> None:
    nodes = [fleet.hosts[name] for name in NODES]
    before = len(listening(fleet.desk)), sum(len(listening(node)) for node in nodes)
    with client.start(DASHBOARD) as process:
        assert [line_of(process) for _ in range(3)] == ["True", "Dask: Status", "refused"]
        key = line_of(process)
        assert listening(fleet.laptop) == ["127.0.0.1:8787"]
        now = len(listening(fleet.desk)), sum(len(listening(node)) for node in nodes)
        assert now == (before[0] + 2, before[1] + 2)  # TLS of the scheduler and of the worker
        assert files_with(key, fleet.directory) == []
        for name in fleet.active_workloads():
            assert key not in fleet.stratoswarm_ok("logs", name) + fleet.stratoswarm_ok("audit")
        process.communicate("", timeout=60)
    assert files_with(key, fleet.directory) == []


def test_a_killed_client_leaves_no_worker(fleet: Fleet, client: Client) -> None:
    program = """
        import time
        from swarmlet.dask import SwarmCluster
        client = SwarmCluster(2, dashboard=False).get_client()
        futures = client.map(time.sleep, [600, 601])
        print("working")
        client.gather(futures)
    """
    with client.start(program) as process:
        assert line_of(process) == "working"
        assert len(fleet.replica_processes()) >= 3
        process.kill()


OUT_OF_MEMORY = """
import subprocess, sys
from distributed import KilledWorker
from swarmlet.dask import SwarmCluster

def grow_in_children():  # each stays below a limit of processes, so the node has to kill the worker
    hold = [sys.executable, "-c", "import time; data = b'x' * 200_000_000; time.sleep(600)"]
    for child in [subprocess.Popen(hold) for _ in range(3)]:
        child.wait()

env = {"DASK_DISTRIBUTED__SCHEDULER__ALLOWED_FAILURES": "1"}
with SwarmCluster(2, memory="300m", dashboard=False, env=env) as cluster, cluster.get_client() as client:
    for function in (lambda: len(b"x" * 10**9), grow_in_children):
        try:
            client.submit(function).result()
        except (KilledWorker, MemoryError) as failure:  # by a control group, or by a limit of the process
            print(type(failure).__name__)
    print(client.submit(abs, -1).result())
"""


def test_a_task_that_needs_too_much_memory_fails_and_the_cluster_goes_on(client: Client) -> None:
    done = client.run(OUT_OF_MEMORY, timeout_s=150)
    advice = (
        'ran out of memory at its limit of 300 MB; next: give the workers more memory, as in memory="600m"'
    )
    assert (done.stdout.split()[1:], advice in done.stderr) == (["KilledWorker", "1"], True), done.stderr


LOSS = """
import os, sys
from swarmlet.dask import SwarmCluster

with SwarmCluster(2, dashboard=False) as cluster, cluster.get_client() as client:
    futures = client.map(abs, range(-100, 0))
    client.gather(futures)
    print(client.run_on_scheduler(lambda: os.environ["SWARM_NODE_NAME"]))
    sys.stdin.readline()
    print(sum(client.gather(client.map(abs, futures))))
"""


def test_the_data_of_a_lost_node_is_computed_again(fleet: Fleet, client: Client) -> None:
    with client.start(LOSS) as process:
        (lost,) = {*NODES} - {line_of(process)}
        fleet.routers[lost].unplug()
        try:
            stdout, stderr = process.communicate("\n", timeout=180)
        finally:
            fleet.routers[lost].plug()
    fleet.wait_state(lost, "ready", 120)
    assert stdout == "5050\n", stderr


def test_a_worker_whose_memory_stays_full_is_replaced(client: Client) -> None:
    program = """
        import sys, time, psutil
        from swarmlet.dask import SwarmCluster

        def leak():
            sys.leaked = b"x" * (340_000_000 - psutil.Process().memory_info().rss)

        with SwarmCluster(1, memory="400m", dashboard=False) as cluster, cluster.get_client() as client:
            client.submit(leak).result()
            while any(worker["status"] != "paused" for worker in client.scheduler_info()["workers"].values()):
                time.sleep(0.1)
            print(client.submit(abs, -1).result())
    """
    done = client.run(program, timeout_s=120)
    assert (done.stdout, "ran out of memory at its limit of 400 MB" in done.stderr) == ("1\n", True), (
        done.stderr
    )


def test_workers_beyond_the_nodes_room_wait_and_the_others_work(fleet: Fleet, client: Client) -> None:
    memory = max(fleet.node(name)["memory_total"] for name in NODES) * 0.55
    program = f"""
        from swarmlet.dask import SwarmCluster
        client = SwarmCluster(3, memory="{memory // 10**6:.0f}m", dashboard=False).get_client()
        print(len(client.nthreads()), client.submit(abs, -1).result())
    """
    done = client.run(program)
    assert (done.stdout, "is waiting for a node" in done.stderr) == ("2 1\n", True), done.stderr


def test_what_cannot_start_says_why(fleet: Fleet, client: Client) -> None:
    assert "no node can run a worker with 1000 MB of memory and 8 GPUs" in refusal(
        client, "resources={'gpus': 8}"
    )
    assert "Dask itself needs 100 MB" in refusal(client, "1, memory='30m'")
    with socket_on(fleet.desk) as other_program:
        other_program.bind(("", 21000))
        other_program.listen()
        said = refusal(client, "1, ports=range(21000, 21002), dashboard=False")
    assert "has no free port from 21000 to 21001 for a worker" in said
    make_wheel(Path(client.env["HOME"]), "native", "py3-none-manylinux_2_17_aarch64")
    said = refusal(client, "1, requirements=['native']")
    assert ("there is no wheel of native" in said, "(left, right)" in said) == (True, True)


@contextlib.contextmanager
def firewall(fleet: Fleet, sender: str) -> Iterator[None]:
    """Drop what one machine sends to published ports."""
    host = fleet.hosts[sender]
    rules = (
        "add table ip wall; add chain ip wall out { type filter hook output priority 0; };"
        "add rule ip wall out ip daddr != 127.0.0.1 tcp dport 20000-29999 drop"
    )
    subprocess.run(host.command(["nft", rules]), check=True)
    try:
        yield
    finally:
        subprocess.run(host.command(["nft", "delete table ip wall"]), check=True)


@pytest.mark.parametrize(("sender", "words"), [("laptop", "this machine"), ("left", "on left")])
def test_a_firewall_before_published_ports_is_named(
    fleet: Fleet, client: Client, sender: str, words: str
) -> None:
    with firewall(fleet, sender):
        said = refusal(client, "1, constraints=['name==left'], dashboard=False")
    assert (f"{words} cannot reach" in said, "open TCP ports 20000 to 29999" in said) == (True, True)


STEPS = """
import sys, time
from swarmlet.dask import SwarmCluster

with SwarmCluster(1, dashboard=False) as cluster, cluster.get_client() as client:
    for _ in range(2):
        future = client.submit(time.sleep, 600, pure=False)
        print(cluster.name)
        try:
            future.result()
        except BaseException as failure:
            print(type(failure).__name__)
        while client.status == "connecting" or (client.status == "running" and not cluster.observed):
            time.sleep(0.1)
        if client.status == "running":
            print(client.submit(abs, -1).result())
"""


def test_a_restart_of_the_scheduler_cancels_futures_and_its_end_closes_the_cluster(
    fleet: Fleet, client: Client
) -> None:
    with client.start(STEPS) as process:
        scheduler = f"{line_of(process)}-scheduler-0"
        fleet.stratoswarm_ok("restart", scheduler)
        assert [line_of(process) for _ in range(3)][:2] == ["FutureCancelledError", "1"]
        fleet.stratoswarm_ok("stop", scheduler)
        stdout, stderr = process.communicate(timeout=90)
    assert (stdout, f"next: stratoswarm logs {scheduler}" in stderr) == ("FutureCancelledError\n", True), (
        stderr
    )


def test_a_restart_of_the_coordinator_cancels_futures_and_new_ones_run(fleet: Fleet, client: Client) -> None:
    with client.start(STEPS) as process:
        line_of(process)
        fleet.cut_power()
        fleet.up("--no-node", "--api", "0.0.0.0")  # noqa: S104 - in a namespace
        assert [line_of(process) for _ in range(2)] == ["FutureCancelledError", "1"]


def test_tasks_without_a_worker_fail_in_the_end(client: Client) -> None:
    program = """
        from swarmlet.dask import SwarmCluster
        env = {"DASK_DISTRIBUTED__SCHEDULER__NO_WORKERS_TIMEOUT": "2s"}
        with SwarmCluster(0, dashboard=False, env=env) as cluster, cluster.get_client() as client:
            print(type(client.submit(abs, -1).exception(60)).__name__)
    """
    assert client.output(program) == "NoWorkerError\n"


@pytest.mark.parametrize(
    ("name", "lines"),
    [
        ("dask_grid_search.py", ["best: {'C': 1, 'gamma': 0.001}, accuracy 0.97"]),
        ("dask_large_frame.py", ["50,000,000 rows, 1.6 GB", "{0: 10.0, 1: 15.0, 2: 20.0, 3: 25.0}"]),
    ],
)
def test_an_example_runs_as_it_stands(client: Client, name: str, lines: list[str]) -> None:
    assert client.output(ROOT / "examples/python" / name).splitlines() == lines
