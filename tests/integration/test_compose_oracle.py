"""Docker Compose and a cluster get one file on one engine. Their containers differ as the table says."""

from __future__ import annotations

import contextlib
import os
import shutil
import subprocess
import uuid
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import docker
import pytest
import yaml

from swarmlet.client.deploy.local_folder import LocalFolder
from swarmlet.manifests.budget import Budget
from swarmlet.manifests.compose import keys
from swarmlet.manifests.compose.differences import Difference
from swarmlet.manifests.compose.project import Project, read_first
from swarmlet.manifests.compose.to_deploy_file import Converted
from swarmlet.manifests.document import Fault
from swarmlet.manifests.files import Files
from swarmlet.workloads.containers.identity import LABEL_APP, LABEL_NAMES
from tests.fakes.images import shell_image
from tests.fakes.waiting import MANY_CONTAINERS_S
from tests.integration import oracle
from tests.integration.harness import World, eventually
from tests.unit.manifests.test_loader import EmptyCluster

FILES = Path(__file__).parents[1] / "fixtures/oracle"
IMAGE = ('ENTRYPOINT ["env"]', 'CMD ["sleep", "600"]', "ENV OF_IMAGE=1", "WORKDIR /home", "STOPSIGNAL KILL")
#: Traits that may differ in the named services (or in all) without a warning, and the row that says so.
TOLD_BY_MANUAL = {
    "SecurityOpt": (Difference.SETUID, ""),
    "OomScoreAdj": (Difference.MEMORY, ""),
    "MemorySwap": (Difference.MEMORY, ""),
    "LogConfig": (Difference.OUTPUT, ""),
    "AttachStdin": (Difference.OUTPUT, ""),
    "AttachStdout": (Difference.OUTPUT, ""),
    "AttachStderr": (Difference.OUTPUT, ""),
    "Labels": (Difference.NOTES, "texts lists maps"),
    "Annotations": (Difference.NOTES, "lists"),
    "Env.OF_IMAGE": (Difference.VARIABLES, "unkept"),
    "Tmpfs": (Difference.SCRATCH, "texts numbers extended"),
    "Env.DOUBLE": (Difference.VARIABLES, "lists"),
    "Env.DOLLAR": (Difference.DOLLAR, "texts lists"),
}
#: The key whose warning tells that a trait differs, unless both have one name.
KEY_OF = {
    "Capabilities": "cap_add", "CgroupnsMode": "cgroup", "CpusetCpus": "cpuset", "DnsOptions": "dns_opt",
    "IpcMode": "ipc", "MemoryReservation": "mem_reservation", "MemorySwappiness": "mem_swappiness",
    "OpenStdin": "tty", "RestartPolicy": "restart",
}  # fmt: skip
_MOUNTS = """for path in $(find /mnt -mindepth 1 | sort); do
  [ -f $path ] && { cat $path; probe=$path; } || probe=$path/probe
  echo $(stat -Lc '%n %F %u:%g %a' $path) $( (: >>$probe) 2>/dev/null && echo writable)
done"""
#: What runs inside both containers of a service, and has to print the same.
INSIDE = {
    "mounts": f"chmod u+w /mnt/config; {_MOUNTS}",  # Difference.SECRETS
    "mounts-without-rights": _MOUNTS,
    "maps": "grep ^Cap /proc/1/status; grep files /proc/1/limits; cat /proc/sys/net/ipv4/ping_group_range",
    "lists": """for name in plain linked alias oracle-named mail $APP-plain-1 nobody; do
      nslookup -type=a $name. >/dev/null && echo $name; done""",
}


def converted(file: Path) -> Converted:
    """Return what becomes of a file, with a notice for each place."""
    files = Files([str(file)], {str(file): file.read_bytes()}, LocalFolder(str(file.parent)))
    first = read_first(file.read_bytes(), file.name, Budget())
    return Project(files, first, Budget(), {}, EmptyCluster()).converted()


def is_row(notice: Fault) -> bool:
    return any(notice.text.startswith(row.text.partition("{}")[0]) for row in Difference)


def services_of(name: str) -> dict[str, Any]:
    return next(yaml.safe_load_all((FILES / name).read_text()))["services"]


def test_the_files_have_every_key_of_a_service() -> None:
    services = [*services_of("compose.yaml").values(), *services_of("special.yaml").values()]
    of_other_versions = {
        "driver_opts",
        "log_driver",
        "log_opt",
        "net",
        "pre_start",
        "version",
        "volume_driver",
    }
    assert {key for service in services for key in service} == {*keys._SERVICE.split()} - of_other_versions
    for place, names in keys._INSIDE.items():
        inner = services
        for name in place.split("."):
            inner = [part.get(name) or {} for part in inner]
        assert {key for part in inner for key in part} == {*names.split()}


def test_each_key_that_needs_a_special_machine_is_refused_or_a_row() -> None:
    result = converted(FILES / "special.yaml")
    assert [notice for notice in result.lost if not is_row(notice)] == []
    told = {_key(notice) for notice in (*result.lost, *result.faults)}
    assert services_of("special.yaml")["special"].keys() - told == {"image"}


def _key(notice: Fault) -> str:
    return notice.path.split(".")[2].partition("[")[0]


@pytest.fixture
def project(tmp_path: Path) -> Iterator[Path]:
    """The folder of the file, which Compose has made containers of."""
    version = subprocess.run("docker-compose version --short", shell=True, capture_output=True, check=False)  # noqa: S602
    if version.returncode or version.stdout.startswith(b"1.") or os.geteuid():
        pytest.skip("needs root and Docker Compose 2 or newer: use scripts/engines.sh")
    folder = shutil.copytree(FILES, tmp_path / f"oracle{uuid.uuid4().hex[:8]}")
    for name in ("file", "file-ro", "folder/file", "folder-ro/file"):
        (folder / name).parent.mkdir(exist_ok=True)
        (folder / name).write_text(f"{name}\n")
        (folder / name).chmod(0o640)
        os.chown(folder / name, 1200, 1300)
    (folder / "labels.env").chmod(0o444)  # Difference.SECRETS
    with shell_image(*IMAGE) as image:
        (folder / ".env").write_text(f"IMAGE={image}\n")
        try:
            compose(folder, "create")
            yield folder
        finally:
            compose(folder, "down", "--volumes", "--timeout", "0")


def compose(folder: Path, *words: str) -> None:
    done = subprocess.run(["docker-compose", *words], cwd=folder, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr


def containers(engine: docker.APIClient, label: str, name: str, **filters: str) -> dict[str, str]:
    """Return the ids of the containers with a label, by the first word of the label ``name``."""
    listed = engine.containers(all=True, filters={"label": label, **filters})
    return {container["Labels"][name].split()[0]: container["Id"] for container in listed}


def untold(service: str, theirs: oracle.Traits, ours: oracle.Traits, notices: list[Fault]) -> Iterator[str]:
    """Yield the differences of a service that neither a warning nor the manual tells."""
    own = (notice for notice in notices if notice.path.startswith(f"services.{service}.") and is_row(notice))
    warned = {_key(notice).replace("_", "") for notice in own}
    told = {trait for trait, (_, only) in TOLD_BY_MANUAL.items() if not only or service in only.split()}
    if theirs.get("PidsLimit", 0) <= 0:
        told.add("PidsLimit")  # Difference.PROCESSES
    for trait in sorted((theirs.keys() | ours.keys()) - told):
        key = KEY_OF.get(trait, trait).lower().replace("_", "")
        if theirs.get(trait) != ours.get(trait) and key not in warned:
            yield f"{service} {trait}: {theirs.get(trait)} under Compose, {ours.get(trait)} here"


@pytest.mark.docker
@pytest.mark.timeout(300)
def test_containers_are_those_of_compose_but_for_the_rows_of_the_table(project: Path, world: World) -> None:
    app, notices, found = project.name, converted(project / "compose.yaml").lost, list[str]()
    world.start_coordinator()
    world.device("pi-1", token=world.token("--allow", "docker"))
    world.wait_state("pi-1", "ready")
    done = world.stratoswarm("deploy", str(project), "--detach")
    assert done.returncode == 0, done.stderr
    assert [notice for notice in notices if notice.text.partition("  ")[0] not in done.stderr] == []
    assert Difference.DOLLAR.text in done.stderr
    unset = ("services.empty", "services.nulls", "services.falses", "services.zeros", "services.inner-zeros")
    found += [str(notice) for notice in notices if notice.path.startswith(unset)]

    with contextlib.closing(docker.APIClient(version="auto")) as engine:
        theirs = containers(engine, f"com.docker.compose.project={app}", "com.docker.compose.service")

        def running() -> dict[str, str]:
            return containers(engine, f"{LABEL_APP}={app}", LABEL_NAMES, status="running")

        with contextlib.suppress(AssertionError):
            eventually(lambda: running().keys() == theirs.keys(), deadline_s=MANY_CONTAINERS_S)
        ours = running()
        assert ours.keys() == theirs.keys(), world.stratoswarm("ps", "-a").stdout
        for service in theirs:
            expected = oracle.of_compose(engine.inspect_container(theirs[service]))
            actual = oracle.of_ours(engine.inspect_container(ours[service]), world.workload(service)["spec"])
            found += untold(service, expected, actual, notices)
        compose(project, "start", "plain", "texts", *INSIDE)
        for service, script in INSIDE.items():
            command = ["sh", "-c", f"APP={app}; {script}"]
            there, here = (
                set(engine.exec_start(engine.exec_create(side[service], command)).decode().splitlines())
                for side in (theirs, ours)
            )
            assert there
            found += [f"{service} under Compose: {line}" for line in sorted(there - here)]
            found += [f"{service} here: {line}" for line in sorted(here - there)]
    world.stratoswarm_ok("stop", "--app", app)
    assert not found, "\n".join(found)
