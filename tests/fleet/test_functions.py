"""``Swarm.map``, ``executor`` and ``each`` from a laptop, on one-file agents behind routers."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.fleet import pythons
from tests.fleet.fleet import NODES, Client, Fleet
from tests.integration.harness import Programs, eventually

CORPUS = pythons.ROOT / "tests/fixtures/like_here"
FUNCTION = """
import sys
import numpy, prices
from swarmlet.client import Swarm

def total(counts):
    print("adding", len(counts))
    return sys.version_info[:2], numpy.__version__, prices.TEA * counts.sum()

with Swarm() as swarm:
    results = list(swarm.map(total, [numpy.arange(4)] * 8))
    print(set(results) == {(sys.version_info[:2], numpy.__version__, 18)})
    print(sorted(swarm.each(lambda: sys.version_info[1]).items()) == [(node, sys.version_info[1]) for node in {nodes}])
""".replace("{nodes}", repr(NODES))  # noqa: E501

#: Gives a command the files of NVIDIA's driver for two cards, in mounts of its own.
WITH_GPUS = """
set -e
dev=$(mktemp -d "$0/dev.XXXX"); mount -t tmpfs -o mode=755 none "$dev"
cp -a /dev/null /dev/zero /dev/random /dev/urandom /dev/tty /dev/ptmx /dev/fd /dev/std* "$dev"
for folder in pts shm; do mkdir "$dev/$folder"; mount --rbind "/dev/$folder" "$dev/$folder"; done
for file in nvidia0 nvidia1 nvidiactl nvidia-uvm; do cp -a /dev/null "$dev/$file"; done
mount --move "$dev" /dev; mount -t tmpfs none /proc/driver
for n in 0 1; do
  mkdir -p /proc/driver/nvidia/gpus/0000:0$n:00.0
  printf 'Device Minor: %s\\nGPU UUID: GPU-0000000%s-0000-0000-0000-000000000000\\n' $n $n \\
    >/proc/driver/nvidia/gpus/0000:0$n:00.0/information
done
exec "$@"
"""
#: Makes a machine lose all packets without a word, and ends that.
RULES = {
    "down": "table ip cut { chain o { type filter hook output priority 0; oifname eth0 drop; }; }\n",
    "up": "delete table ip cut\n",
}


def stored_bytes(fleet: Fleet) -> int:
    return sum(file.stat().st_size for file in (fleet.cluster_dir / "content").rglob("*") if file.is_file())


def pip(client: Client, *words: str | Path) -> None:
    """Run the pip of a client on this machine, which reaches an index."""
    env = {name: value for name, value in os.environ.items() if name != "PYTHONPATH"}
    python = shutil.which("python", path=client.env["PATH"])
    subprocess.run([python, "-m", "pip", "--quiet", *words], check=True, env=env)


def add_packages(client: Client, *names: str) -> None:
    """Install packages for the programs of a client, and let its pip find their wheels."""
    home, target = client.env["HOME"], client.folder / "site-packages"
    pip(client, "download", "--only-binary=:all:", "--dest", home, *names)
    pip(client, "install", "--no-index", "--find-links", home, "--target", target, *names)
    client.env["PYTHONPATH"] = str(target)


def test_a_function_runs_with_the_clients_python_packages_and_modules_and_a_second_run_sends_nothing(
    fleet: Fleet, each_client: Client
) -> None:
    each_client.write("prices.py", "TEA = 3")
    *printed, is_right, is_everywhere = each_client.output(FUNCTION).splitlines()
    assert (is_right, is_everywhere) == ("True", "True")
    assert {*printed} <= {f"[{node}] adding 4" for node in NODES}
    assert len(printed) >= 8
    before = stored_bytes(fleet)
    assert each_client.output(FUNCTION, PIP_FIND_LINKS="").endswith("True\nTrue\n")
    assert stored_bytes(fleet) == before > 0


@pytest.mark.parametrize("name", sorted(path.parent.name for path in CORPUS.glob("*/main.py")))
def test_a_program_prints_the_same_as_with_local_processes(each_client: Client, name: str) -> None:
    shutil.copytree(CORPUS / name, each_client.folder, dirs_exist_ok=True)
    program = (CORPUS / name / "main.py").read_text()
    here, there = (each_client.output(program, WAY=way, PYTHONPATH=str(CORPUS)) for way in ("here", "nodes"))
    assert there == here != ""


CELLS = [
    "import random, pandas\nfrom swarmlet.client import Swarm\nswarm, RATE = Swarm(), 1",
    "class Order:\n    def total(self):\n        return int(pandas.Series([10 * RATE]).sum())",
    "(order,) = swarm.map(lambda _: Order(), [1])",
    "RATE = 5",
    "assert (order.total(), *swarm.map(Order.total, [order])) == (50, 50)",
    "def draw(_):\n    return rng.randint(0, 999)",
    *["rng = random.Random(42)\nassert [*swarm.map(draw, [0, 0], workers=1)] == [654, 654]"] * 2,
    "pool = swarm.executor(1)\nassert pool.submit(order.total).result() == 50",
    "RATE = 7\nassert pool.submit(order.total).result() == 70",
    "assert [*swarm.map(abs, (n for n in (-1, -2)))] == [1, 2]\nswarm.close()",
    "import joblib\nfrom sklearn import linear_model, model_selection",
    "from swarmlet.dask import SwarmCluster",
    "search = model_selection.GridSearchCV(linear_model.Ridge(), {'alpha': [1, 2]}, n_jobs=-1)",
    "cluster = SwarmCluster(2)\nclient = cluster.get_client()",
    "with joblib.parallel_config(backend='dask'):\n    search.fit([[n] for n in range(20)], range(20))",
    "import os\nos.environ['SCALE'] = '2'",
    "assert 'SCALE' in str(client.submit(lambda: os.getenv('SCALE')).exception())",
    "client.close()\ncluster.close()",
]  # fmt: skip


def test_the_cells_of_a_notebook_see_their_changes(client: Client) -> None:
    add_packages(client, "ipykernel")
    program = f"""
        from jupyter_client.manager import run_kernel
        with run_kernel() as kernel:
            print([kernel.execute_interactive(cell)["content"]["status"] for cell in {CELLS!r}])
    """
    done = client.run(program)
    assert done.returncode == 0, done.stderr
    assert done.stdout.splitlines()[-1:] == [repr(["ok"] * len(CELLS))], done.stderr


def test_libraries_with_their_own_logger_or_precision_work(client: Client) -> None:
    add_packages(client, "astropy", "mpmath")
    program = """
        import mpmath
        from astropy import units
        from swarmlet.client import Swarm
        mpmath.mp.dps = 20
        print(*Swarm().map(lambda n: f"{(n * units.km).to(units.m)} {mpmath.mpf(n) / 3}", [1]))
    """
    assert client.output(program) == f"1000.0 m 0.{'3' * 20}\n"


def test_the_example_embeds_texts_with_a_runtime_that_needs_glibc(fleet: Fleet, tmp_path: Path) -> None:
    client, hub = fleet.client("3.13", tmp_path), str(pythons.CACHE / "hub")
    add_packages(client, "huggingface_hub", "onnxruntime", "tokenizers")
    fetch = (
        "import huggingface_hub as h; h.snapshot_download('Xenova/all-MiniLM-L6-v2', allow_patterns=ALLOWED)"
    )
    fetch = fetch.replace("ALLOWED", repr(["onnx/model.onnx", "tokenizer.json"]))
    env = os.environ | {"HF_HOME": hub, "PYTHONPATH": client.env["PYTHONPATH"]}
    subprocess.run([shutil.which("python", path=client.env["PATH"]), "-c", fetch], check=True, env=env)
    example = pythons.ROOT / "examples/python/embed_texts.py"
    assert client.output(example, HF_HOME=hub, HF_HUB_OFFLINE="1").startswith("Knead the dough")


def set_link(fleet: Fleet, host: str, state: str) -> None:
    subprocess.run(fleet.hosts[host].command(["nft", "-f", "-"]), input=RULES[state], text=True, check=True)


def test_a_map_outlasts_five_minutes_without_a_network(fleet: Fleet, client: Client) -> None:
    program = """
        import time
        from swarmlet.client import Swarm
        for number in Swarm().map(lambda n: time.sleep(0.2) or n, range(200)):
            print(number, flush=True)
    """
    with client.start(program) as process:
        lines = [process.stdout.readline()]
        set_link(fleet, "laptop", "down")
        try:
            time.sleep(310)
        finally:
            set_link(fleet, "laptop", "up")
        lines += process.stdout.readlines()
        assert process.wait() == 0, process.stderr.read()
    assert [*map(int, lines)] == list(range(200))


@pytest.mark.parametrize("fault", ["killed", "unplugged", "coordinator"])
def test_every_result_comes_once_whatever_is_lost(fleet: Fleet, client: Client, fault: str) -> None:
    program = """
        import os, time
        from swarmlet.client import Swarm
        work = lambda n: (time.sleep(0.2), n, os.environ["SWARM_NODE_NAME"])[1:]
        for number, node in Swarm().map(work, range(200)):
            print(number, node)
    """
    with client.start(program) as process:
        lines = [process.stdout.readline()]
        while lines[-1] and "right" not in lines[-1]:
            lines.append(process.stdout.readline())
        if fault == "killed":
            fleet.agents["right"].kill()
        elif fault == "unplugged":
            set_link(fleet, "right", "down")
        else:
            fleet.cut_power()
            fleet.up("--no-node", "--api", "0.0.0.0")  # noqa: S104 - in a namespace
        lines += process.stdout.readlines()
        assert process.wait() == 0, process.stderr.read()
    if fault == "killed":
        fleet.start_agent("right")
    if fault == "unplugged":
        set_link(fleet, "right", "up")
    fleet.wait_state("right", "ready", 120)
    assert [int(line.split()[0]) for line in lines] == list(range(200))
    eventually(lambda: not fleet.replica_processes(), "the end of all workers", 120)


def test_large_values_pass_and_what_is_too_large_is_said(client: Client) -> None:
    program = """
        import time
        from swarmlet.client import Swarm
        swarm = Swarm()
        print(len(next(swarm.map(lambda data: data * 2, [bytes(200_000_000)]))))
        print(next(swarm.map(bytes, [2 * 10**9], return_exceptions=True)).code)
        fill = lambda _: len(b"x" * 10**9) + (time.sleep(60) or 0)
        print(repr(next(swarm.map(fill, [0], resources={"memory": "200m"}, return_exceptions=True))))
    """
    size, code, failure = client.output(program).splitlines()
    assert (size, code) == ("400000000", "SWL-597")
    assert "out of memory" in failure or "MemoryError" in failure


@pytest.fixture
def gpu_node(fleet: Fleet, tmp_path: Path) -> Iterator[str]:
    """A third node, with stand-ins for two GPUs."""
    usual, name = fleet.of_devices, f"gpu{len(fleet.agents)}"
    wrapped = ("unshare", "--mount", "sh", "-c", WITH_GPUS, str(tmp_path), *usual.swarmlet)
    fleet.of_devices, fleet.hosts[name] = Programs(usual.stratoswarm, wrapped), fleet.host(name)
    fleet.start_agent(name, fleet.token("--allow", "gpu"))
    fleet.of_devices = usual
    fleet.wait_state(name, "ready")
    yield name
    fleet.agents[name].stop()
    fleet.stratoswarm_ok("nodes", "rm", name)


def test_workers_get_a_gpu_each_and_those_of_a_killed_client_are_gone_within_a_minute(
    fleet: Fleet, client: Client, gpu_node: str
) -> None:
    program = """
        import os, time
        from swarmlet.client import Swarm
        def work(_):
            print(os.environ["CUDA_VISIBLE_DEVICES"][:12])
            time.sleep(600)
        list(Swarm().map(work, range(10), resources={"gpus": 1}))
    """
    with client.start(program) as process:
        lines = sorted(process.stdout.readline() for _ in range(2))
        assert lines == [f"[{gpu_node}] GPU-0000000{number}\n" for number in (0, 1)], process.stderr.read()
    killed = time.monotonic()
    eventually(lambda: not fleet.active_workloads(), "the end of the workers", 60)
    print(f"the workers were gone after {time.monotonic() - killed:.0f} s", file=sys.stderr)


def test_the_template_for_gpus_deploys_with_a_package_that_needs_glibc(
    fleet: Fleet, tmp_path: Path, gpu_node: str
) -> None:
    """``GPU_PACKAGE=torch`` takes the real one, with several GB."""
    client, package = fleet.client("3.13", tmp_path), os.environ.get("GPU_PACKAGE", "onnxruntime")
    pip(client, "download", "--only-binary=:all:", "--dest", client.env["HOME"], package)
    fleet.stratoswarm("template", "use", "gpu-batch", str(tmp_path / "batch"), admin=False).check_returncode()
    file, main = tmp_path / "batch/deploy.yaml", tmp_path / "batch/work/__main__.py"
    file.write_text(file.read_text().replace("# requirements: [torch==2.9.1]", f"requirements: [{package}]"))
    main.write_text(main.read_text() + f"import {package}\nprint('has', {package}.__name__)\n")
    program = """
        from swarmlet.client import Swarm
        Swarm().deploy("batch/deploy.yaml", wait=False)
        job = Swarm().workload("gpu-batch")
        print(job.wait(), {task.node for task in job.view.assignments}, *job.logs(follow=False), sep="\\n")
    """
    code, nodes, *lines = client.output(program, timeout_s=1500).splitlines()
    assert (code, nodes) == ("0", repr({gpu_node}))
    assert lines.count(f"has {package}") == 4


def test_an_expression_of_pandas_never_sees_an_old_value_of_a_global(client: Client) -> None:
    program = """
        import pandas
        from swarmlet.client import Swarm
        frame, limit, QUERIES, swarm = pandas.DataFrame({"a": range(100)}), 5, {"low": "a < @limit"}, Swarm()
        print(*swarm.map(lambda name: len(frame.query(QUERIES[name])), ["low"]))
        with swarm.executor(1) as pool:
            pool.submit(lambda: frame.size + limit).result()
            limit = 50
            print(type(pool.submit(lambda text: len(frame.query(text)), "a < @limit").exception()).__name__)
            print(pool.submit(lambda text: limit and len(frame.query(text)), "a < @limit").result())
    """
    assert client.output(program) == "5\nUndefinedVariableError\n50\n"
