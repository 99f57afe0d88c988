"""The named volumes of a Compose file keep their data when its services are added, removed and renamed."""

from __future__ import annotations

import contextlib
import tarfile
from pathlib import Path

import docker
import pytest

from swarmlet.workloads.containers.identity import LABEL_NODE
from tests.fakes.images import shell_image
from tests.fakes.ports import free_port
from tests.integration.harness import eventually
from tests.integration.home import Home

pytestmark = [pytest.mark.docker, pytest.mark.timeout(240)]

SERVICE = """
  {name}:
    image: {image}
    command: [sh, -c, "echo {name} >> /d/list; echo $$(sort -u /d/list); exec sleep 600"]
    volumes: [{mounts}]
    stop_grace_period: 0s
    deploy: {{update_config: {{monitor: 1s}}}}
"""


def test_a_named_volume_outlives_the_service_that_first_had_it(home: Home, tmp_path: Path) -> None:
    file = tmp_path / "compose.yaml"
    home.up()

    def write(**mounts: str) -> None:
        services = (SERVICE.format(name=name, image=image, mounts=text) for name, text in mounts.items())
        file.write_text(f"name: shop\nvolumes: {{data: , own: }}\nservices:{''.join(services)}")

    with shell_image() as image:
        try:
            write(app="data:/d", worker="data:/d")
            home.stratoswarm_ok("deploy", str(file))

            write(worker="data:/d")
            home.stratoswarm_ok("deploy", str(file), "--prune")
            home.stratoswarm_ok("restart", "worker")
            assert home.stratoswarm_ok("logs", "worker").splitlines()[-1] == "app worker"

            write(renamed="data:/d")
            assert "renamed from worker" in home.stratoswarm_ok("deploy", str(file))
            write(app="data:/d, own:/own", renamed="data:/d")
            home.stratoswarm_ok("deploy", str(file))
            assert home.stratoswarm_ok("logs", "app").splitlines()[-1] == "app renamed worker"
            assert home.stratoswarm_ok("deploy", str(file)).count("unchanged") == 2

            backup = home.stratoswarm_ok("volume", "backup", "shop", str(tmp_path)).strip()
            with tarfile.open(backup) as archive:
                [name] = (name for name in archive.getnames() if name.endswith("/data/list"))
                assert b"worker" in archive.extractfile(name).read()
        finally:
            home.stratoswarm("stop", "--app", "shop")
            for volume in home.ask("/v1/volumes")["items"]:
                home.stratoswarm_ok("volume", "rm", volume["name"], "--yes")


NEEDING = """
name: shop
volumes: {{data: }}
services:
  db: {{image: "{image}", volumes: ["data:/d"], <<: &idle {{command: sleep 600, stop_grace_period: 0s}}}}
  {web}: {{image: "{image}", depends_on: [db], ports: ["127.0.0.1:{port}:80"], <<: *idle}}
"""


def test_a_port_follows_a_renamed_service_and_a_lost_volume_is_told(home: Home, tmp_path: Path) -> None:
    file, port = tmp_path / "compose.yaml", free_port()
    home.up()
    with shell_image() as image, contextlib.closing(docker.APIClient(version="auto")) as engine:
        try:
            file.write_text(NEEDING.format(image=image, web="web", port=port))
            home.stratoswarm_ok("deploy", str(file), "--detach")
            file.write_text(NEEDING.format(image=image, web="site", port=port))
            assert "SWL-530" in home.stratoswarm("deploy", str(file), "--detach").stderr
            home.stratoswarm_ok("deploy", str(file), "--detach", "--prune")
            eventually(lambda: home.workload("site")["running"], "the renamed service running")

            home.stratoswarm_ok("stop", "--app", "shop")
            label = {"label": f"{LABEL_NODE}={home.node(home.own_node)['node_uid']}"}
            [volume] = engine.volumes(filters=label)["Volumes"]
            eventually(lambda: not engine.containers(all=True, filters={"volume": volume["Name"]}), "no user")
            engine.remove_volume(volume["Name"])
            failed = home.stratoswarm("deploy", str(file))
            assert (bool(failed.returncode), "SWL-589" in failed.stderr) == (True, True), failed.stderr
            assert "SWL-589" in home.stratoswarm("cluster", "status").stderr
        finally:
            home.stratoswarm("stop", "--app", "shop")
            home.stratoswarm("volume", "rm", "data", "--yes")
