"""Docker Compose and a cluster get one file on one engine. Their containers differ as the table says."""

from __future__ import annotations

import contextlib
import os
import shutil
import uuid
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import docker
import pytest
import yaml

from swarmlet.manifests.compose import keys
from swarmlet.workloads.containers.identity import LABEL_APP, LABEL_NAMES
from tests.fakes.images import shell_image
from tests.fakes.waiting import MANY_CONTAINERS_S
from tests.integration import oracle
from tests.integration.harness import World, eventually
from tests.integration.oracle import compose, containers, converted, is_row, key_of, untold

FILES = Path(__file__).parents[2] / "fixtures/oracle"
IMAGE = ('ENTRYPOINT ["env"]', 'CMD ["sleep", "600"]', "ENV OF_IMAGE=1", "WORKDIR /home", "STOPSIGNAL KILL")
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
    applied = {"image", "build", "devices", "post_start", "pre_stop"}
    told = {key_of(notice) for notice in (*result.lost, *result.faults)}
    assert services_of("special.yaml")["special"].keys() - told == applied


@pytest.fixture
def project(tmp_path: Path) -> Iterator[Path]:
    """The folder of the file, which Compose has made containers of."""
    oracle.needs_compose()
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


@pytest.mark.docker
@pytest.mark.timeout(300)
def test_containers_are_those_of_compose_but_for_the_rows_of_the_table(project: Path, world: World) -> None:
    app, notices, found = project.name, converted(project / "compose.yaml").lost, list[str]()
    world.start_coordinator()
    world.device("pi-1", token=world.token("--allow", "docker"))
    world.wait_state("pi-1", "ready")
    done = world.stratoswarm(
        "deploy", str(project), "--detach", "--no-adopt", "--without", "extra_hosts,mac_address"
    )
    assert done.returncode == 0, done.stderr
    assert [notice for notice in notices if notice.text.partition("  ")[0] not in done.stderr] == []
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
