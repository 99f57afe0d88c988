"""A service with a user finds the links and the ``/run`` of its image as under Docker Compose."""

from __future__ import annotations

import contextlib
import io
import tarfile
import uuid
from collections.abc import Iterator
from pathlib import Path

import docker
import pytest

from tests.fakes.images import remove_image, shell_tar
from tests.integration.harness import eventually
from tests.integration.home import Home

pytestmark = [pytest.mark.docker, pytest.mark.timeout(180)]

FILE = """
services:
  db:
    image: {image}
    user: app
    init: true
    command: sh -c 'echo $$(stat -c %u:%a /run /run/sshd) $$(cat /etc/zone); echo >>/var/run/db/starts;
      echo >>/tmp/starts; echo starts $$(cat /run/db/starts /tmp/starts | wc -l); exec sleep 600'
    volumes: ["sockets:/var/run/db", "./zone:/etc/zone:ro"]
volumes:
  sockets:
"""


@pytest.fixture
def image() -> Iterator[str]:
    """An image with links like those of Debian, and a directory in ``/run`` that has to be root's."""
    data, name = io.BytesIO(shell_tar()), uuid.uuid4().hex[:12]
    links = {"var": "", "run/sshd": "", "var/run": "/run", "etc/zone": "/home/app/settings"}
    with tarfile.open(fileobj=data, mode="a") as archive:
        for path, link in links.items():
            entry = tarfile.TarInfo(path)
            entry.type, entry.linkname, entry.mode = tarfile.SYMTYPE if link else tarfile.DIRTYPE, link, 0o755
            archive.addfile(entry)
    with contextlib.closing(docker.APIClient(version="auto")) as client:
        client.import_image_from_data(data.getvalue(), "swarmlet-test-links", name, changes=["ENV PATH=/bin"])
        yield f"swarmlet-test-links:{name}"
        remove_image(client, f"swarmlet-test-links:{name}")


def test_mounts_lie_behind_links_and_run_stays_the_images(image: str, home: Home, tmp_path: Path) -> None:
    home.up()
    (tmp_path / "zone").write_text("Berlin\n")
    (tmp_path / "compose.yaml").write_text(FILE.format(image=image))
    home.stratoswarm_ok("deploy", str(tmp_path / "compose.yaml"), "--detach")
    eventually(lambda: "starts" in home.stratoswarm("logs", "db").stdout, "the first start")
    assert "0:755 0:755 Berlin\nstarts 2\n" in home.stratoswarm("logs", "db").stdout
    home.stratoswarm_ok("restart", "db")
    eventually(lambda: "starts 4" in home.stratoswarm("logs", "db").stdout, "both files of the first start")
    home.stratoswarm_ok("stop", "db")
