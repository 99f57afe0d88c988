"""Rehearses a release with the workflow's own steps: ``make proof ONLY=release``.

The jobs run in order, for x86_64 and for the processors in ``PROCESSORS``. The last tests use the files that
the release would have published.
"""

from __future__ import annotations

import functools
import http.server
import os
import re
import subprocess
import sys
import tarfile
import threading
import zipfile
from collections.abc import Iterator
from pathlib import Path

import pytest

from swarmlet import __version__
from tests.machines import roots
from tests.machines.machine import HOST, Machine
from tests.rehearsal import workflow
from tests.rehearsal.runner import Run

pytestmark = [pytest.mark.proof("release"), pytest.mark.timeout(4 * 3600)]

PROCESSORS = sorted({"x86_64", *os.environ.get("PROCESSORS", "").split()} - {"here"})
JOBS = [
    job
    for job in workflow.list_jobs()
    if job.name not in workflow.LEFT_OUT and workflow.fits_processors(str(job.row), PROCESSORS)
]
#: Where the server has the files of the release, and the image that a release without Docker Hub names.
DOWNLOADS, IMAGE = f"Owner/swarmlet/releases/download/v{__version__}", f"ghcr.io/owner/swarmlet:{__version__}"
#: The tag that the action ``build-image`` uses. ``make programs`` gets it too, and leaves other tags alone.
TAG = "localhost/swarmlet-built"


@pytest.fixture(scope="module")
def served(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return tmp_path_factory.mktemp("served")


@pytest.fixture(scope="module")
def port(served: Path) -> Iterator[int]:
    """The port of the server that stands in for GitHub."""
    files = functools.partial(http.server.SimpleHTTPRequestHandler, directory=served)
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), files) as server:
        threading.Thread(target=server.serve_forever).start()
        yield server.server_port
        server.shutdown()


@pytest.fixture(scope="module")
def run(tmp_path_factory: pytest.TempPathFactory, port: int) -> Iterator[Run]:
    platforms = subprocess.check_output([workflow.ROOT / "wheels/build.sh", "--list"], text=True).split()
    key = subprocess.check_output(["openssl", "genpkey", "-algorithm", "ed25519"], text=True)
    context = {
        "github.event.repository.private": "false",
        "github.sha": "0" * 40,
        "vars.ENTERPRISE_CLOUD": "",
        "secrets.DOCKERHUB_TOKEN": "",
        "secrets.SWARMLET_SIGNING_KEY": key,
    }
    env = {
        "GITHUB_REF_NAME": f"v{__version__}",
        "GITHUB_REPOSITORY": "Owner/swarmlet",
        "GITHUB_REPOSITORY_OWNER": "Owner",
        "GITHUB_SERVER_URL": f"http://{HOST}:{port}",
        # These are for  make programs  and  make wheels.
        "PROCESSORS": " ".join(PROCESSORS),
        "PLATFORM": " ".join(one for one in platforms if workflow.fits_processors(one, PROCESSORS)),
        "IMAGE_TAG": TAG,
    }
    yield Run(tmp_path_factory.mktemp("release"), context, env)
    subprocess.run(["docker", "image", "rm", TAG], capture_output=True, check=False)


@pytest.fixture(scope="module")
def files(run: Run, served: Path) -> Path:
    """The folder with the files of the release, which the server then has."""
    assert "release/github" in run.workspaces, "this test needs the jobs before it"
    (served / DOWNLOADS).parent.mkdir(parents=True)
    (served / DOWNLOADS).symlink_to(run.workspaces["release/github"] / "dist")
    return served / DOWNLOADS


@pytest.mark.parametrize("job", JOBS, ids=lambda job: "-".join([job.name, *job.row.values()]))
def test_the_job_passes(run: Run, job: workflow.Job) -> None:
    run.run_job(job)


def test_the_packages_name_their_own_release(files: Path, port: int, tmp_path: Path) -> None:
    subprocess.run(["sha256sum", "--check", "--quiet", "SHA256SUMS"], cwd=files, check=True)
    with tarfile.open(files / f"swarmlet-{__version__}.tar.gz") as source:
        member = source.extractfile(f"swarmlet-{__version__}/swarmlet/published.py")
        assert member
        module = member.read()
    assert f'DOWNLOADS = "http://{HOST}:{port}/{DOWNLOADS}"' in module.decode()
    assert len([*files.glob("swarmlet-*-py3-none-*.whl")]) == 3
    for wheel in files.glob("*.whl"):
        with zipfile.ZipFile(wheel) as archive:
            assert archive.read("swarmlet/published.py") == module, wheel.name
    subprocess.run([sys.executable, "-m", "venv", tmp_path], check=True)
    (wheel,) = files.glob("swarmlet-*-manylinux_*_x86_64.whl")
    subprocess.run([tmp_path / "bin/pip", "install", "--quiet", wheel], check=True)
    names = "from swarmlet import published; print(published.image(), published.requirement())"
    said = subprocess.check_output([tmp_path / "bin/python", "-I", "-c", names], text=True)
    assert said == f"{IMAGE} swarmlet=={__version__}\n"


def test_one_line_installs_the_programs(files: Path, port: int, tmp_path: Path) -> None:
    archive = files / f"stratoswarm-{__version__}-x86_64.tar.gz"
    whole, line = archive.read_bytes(), f"curl -fsSL http://{HOST}:{port}/{DOWNLOADS}/install.sh | sh"
    with Machine(roots.debian(13), tmp_path / "machine", kernel=roots.kernel(13), reaches=[port]) as machine:
        for damaged in (whole[:1000], whole[:1000][::-1]):
            archive.write_bytes(damaged)
            refused = machine.run(line, user=roots.USER, check=False)
            assert (refused.code, "cut off or altered" in refused.text) == (1, True), refused.text
        assert machine.run("find /usr/local -name '*swarm*'").text == ""
        archive.write_bytes(whole)
        said = machine.run(line, user=roots.USER, terminal=True).text
        assert re.search(r"(?m)^\(curl .*\| sh\r*$", said), said
        machine.power_cycle()
        machine.until("stratoswarm run --attach -- echo it works | grep 'it works'", user=roots.USER)
        for form, name in (("docker", f"{IMAGE} "), ("systemd", f"swarmlet=={__version__} ")):
            assert (
                name in machine.run(f"stratoswarm cluster create-join-token -o {form}", user=roots.USER).text
            )
