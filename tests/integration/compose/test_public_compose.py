"""``make proof ONLY=compose CASES=DIR``: published Compose files, each after a plain ``stratoswarm up``.

``DIR`` has a folder for each project, and ``needs.tsv`` with its name and its needs (``needs.py``). The
containers are compared with those of Docker Compose too.
``STRATOSWARM`` names another program than that of the checkout.
"""

from __future__ import annotations

import contextlib
import os
import re
import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path

import docker
import pytest

from swarmlet.manifests.compose.differences import Difference
from tests.fakes.images import build_program
from tests.integration import stand_ins
from tests.integration.harness import World, eventually
from tests.integration.internet import caddy
from tests.integration.needs import Application

CASES = os.environ.get("CASES", "")
_LINES = Path(CASES, "needs.tsv").read_text().splitlines() if CASES else []
NEEDS = {name: needs for name, *needs in (line.split() for line in _LINES if line[:1].isalnum())}
WORKS, STEP, STEPS, REFUSED, WARNED, BROKEN = VERDICTS = (
    "works", "with one printed step", "with several printed steps", "refused",
    "taken, and warned of what is broken", "taken and broken",
)  # fmt: skip
#: The warning that tells of a need which is not met.
WARNINGS = {"clientip": Difference.MAIL.text, "device": "not shared by any node"}
#: Warnings that name no key of a service, or that the cluster adds, each with the key that it tells of.
UNKEPT = {r"reservations\.memory .*ignored": "memreservation", r"\.sysctls .*ignored": "sysctls"}

pytestmark = [
    pytest.mark.proof("compose"),
    pytest.mark.timeout(600),
]


@pytest.fixture(scope="module")
def verdicts() -> Iterator[dict[str, str]]:
    """The verdict of each case; they are counted at the end."""
    found: dict[str, str] = {}
    yield found
    for verdict in VERDICTS:
        names = [name for name in found if found[name] == verdict]
        print(f"\n{len(names):3} {verdict}: {' '.join(names)}", end="")


@pytest.fixture
def world(tmp_path: Path, engine: docker.APIClient) -> Iterator[World]:
    """A world that keeps its logs to itself. Its agent stops before the engine is emptied."""
    made = World(tmp_path)
    if program := os.environ.get("STRATOSWARM"):
        made.of_cluster = made.of_cluster._replace(stratoswarm=(program,))
    yield made
    made.end()


@pytest.fixture
def engine() -> Iterator[docker.APIClient]:
    """The engine of ``scripts/engines.sh``, which is empty again after the case."""
    with contextlib.closing(docker.APIClient(version="auto")) as client:
        yield client
        for container in client.containers(all=True):
            with contextlib.suppress(docker.errors.NotFound):  # a helper removes itself
                client.remove_container(container, force=True, v=True)
        client.prune_networks()


class Owner:
    """Starts a cluster, deploys a folder, and does what the answer says."""

    def __init__(self, world: World, folder: Path) -> None:
        self._world, self._folder = world, folder
        self.without: list[str] = []
        self.steps: list[str] = []
        self._options: list[str] = []
        self._up()

    def _up(self, **settings: str) -> None:
        world = self._world
        if world.coordinator is not None:
            world.coordinator.stop()
        words = [*world.of_cluster.stratoswarm, "up", "--data-dir", str(world.cluster_dir)]
        up = world.coordinator = world.start(words, f"up-{len(world.running)}.log", None, **settings)
        eventually(lambda: "the cluster is up" in up.output, "the cluster", 90)

    def deploy(self) -> subprocess.CompletedProcess[str]:
        options = ["--without", ",".join(self.without)] if self.without else []
        return self._world.stratoswarm(
            "deploy", str(self._folder), "--detach", *options, *self._options, timeout_s=300
        )

    def follow(self, answer: str, *, needs_device: bool) -> None:
        """Take the first way that an answer names, or else all of its steps."""
        if way := re.search(
            r"next: to give the app this access.* swarmlet privileged on .*?(  Or:|$)", answer
        ):
            self._on_node("privileged", "on")
            self._options = ["--privileged"]
            self.without = [key for keys in re.findall(r"--without (\S+)", way[0]) for key in keys.split(",")]
            self.steps.append(" ".join(["--privileged", *(f"without {key}" for key in self.without)]))
            return
        for command in sorted(set(re.findall(r"stratoswarm (nodes grant \S+ --allow [\w,-]+)", answer))):
            self._world.stratoswarm_ok(*command.split())
            self.steps.append(command)
        keys = re.findall(r"--without (\S+)  (?:deploys without the refused|once)", answer)
        if needs_device and (setting := re.search(r"add (\S+) to SWARM_DEVICES", answer)):
            self._up(SWARM_DEVICES=setting[1])
            self.steps.append(setting[0])
        elif "--without devices" in answer:
            keys.append("devices")
        if paths := sorted({*re.findall(r"Run  swarmlet share '?(?:[^=\s]+=)?([^\s:']+)", answer)}):
            self._on_node("share", *(str(self._made(path)) for path in paths))
            self.steps.append(f"share {', '.join(paths)}")
        if keys:
            self.without = ",".join(keys).split(",")
            self.steps.append(f"--without {','.join(keys)}")

    def turn_domains_on(self, answer: str) -> list[str]:
        """Take the step for the domains that an answer names, and return their addresses."""
        self._up(SWARM_READABLE_DIRS=str(Path(caddy()).parent))
        self._world.stratoswarm_ok("domains", "on", "--program", caddy())
        self.steps.append("domains on")
        return re.findall(r"(http://\S+) is not served", answer)

    def _on_node(self, *words: str) -> None:
        done = self._world.swarmlet(*words, "--data-dir", str(self._world.cluster_dir / "node"))
        assert done.returncode == 0, done.stderr

    def _made(self, path: str) -> Path:
        """Make a folder of the device among the test's own, and let the file name it there."""
        made = self._folder.with_name("device") / re.sub(r"\W", "-", path)
        made.mkdir(parents=True, exist_ok=True)
        for file in self._folder.glob("*.y*ml"):
            file.write_text(re.sub(rf"(?<=[ '\"]){re.escape(path)}(?![\w/-])", str(made), file.read_text()))
        return made


@pytest.mark.parametrize("case", NEEDS)
def test_a_published_file_is_not_broken_in_silence(
    case: str, engine: docker.APIClient, world: World, tmp_path: Path, verdicts: dict[str, str]
) -> None:
    verdicts[case], needs = BROKEN, NEEDS[case]
    folder = shutil.copytree(Path(CASES, case), tmp_path / "project" / case)
    services = stand_ins.prepare(folder, engine, build_program(tmp_path.parent))
    with stand_ins.devices(services if "device" in needs else {}):
        owner = Owner(world, folder)
        first = done = owner.deploy()
        unmet = []
        if first.returncode:
            owner.follow(first.stderr, needs_device="device" in needs)
            done = owner.deploy()
        if not done.returncode:
            replaced = re.findall(r"services\.(\S+) is not deployed, and its ports", done.stderr)
            services = {
                name: one for name, one in services.items() if name not in {*owner.without, *replaced}
            }
            application = Application(world, engine, folder, services, needs)
            told = [*owner.without, *(key for text, key in UNKEPT.items() if re.search(text, done.stderr))]
            unmet += [*application.unmet(owner.deploy), *application.differences(told)]
            if replaced:  # by the cluster's proxy
                unmet += application.domains(owner.turn_domains_on(done.stderr))
    if done.returncode:
        verdicts[case] = REFUSED
    elif not unmet:
        verdicts[case] = (WORKS, STEP, STEPS)[min(len(owner.steps), 2)]
    elif all(WARNINGS.get(need.split()[0], "\0") in first.stderr for need in unmet):
        verdicts[case] = WARNED
    print(f"\n{case}: {verdicts[case]}", *owner.steps, *unmet, sep="\n    ")
    if verdicts[case] != WORKS:
        print(*dict.fromkeys((first.stderr, done.stderr)), sep="then:\n")
    assert verdicts[case] != BROKEN
