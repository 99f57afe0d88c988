"""Rehearses a release in a copy of the checkout: ``make proof ONLY=release``.

It runs the steps and checks of ``release.yml`` for this machine's architecture; ``PROCESSORS`` names others
for the programs and images. cibuildwheel and a registry need the internet, so zig builds the wheels here.
"""

from __future__ import annotations

import functools
import http.server
import os
import platform
import re
import shutil
import subprocess
import sys
import threading
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

import pytest
import yaml

from swarmlet import __version__
from tests.machines import roots
from tests.machines.machine import HOST, Machine
from tests.tiers.changes import copy_checkout

pytestmark = [pytest.mark.proof("release"), pytest.mark.timeout(4 * 3600)]

REPOSITORY = "registry.example/swarmlet"
TAG = "localhost/swarmlet-rehearsal"


class Release(NamedTuple):
    """The marked checkout, and the port at which its ``dist/programs`` is served."""

    root: Path
    port: int

    @property
    def downloads(self) -> str:
        return f"http://{HOST}:{self.port}"

    def run(self, *words: str | Path, **env: str) -> str:
        done = subprocess.run(
            words, cwd=self.root, env=os.environ | env, stdout=subprocess.PIPE, text=True, check=False
        )
        print(done.stdout)
        assert done.returncode == 0, words
        return done.stdout


@pytest.fixture(scope="module")
def release(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Release]:
    root = tmp_path_factory.mktemp("release")
    copy_checkout(root)
    files = functools.partial(http.server.SimpleHTTPRequestHandler, directory=root / "dist/programs")
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), files) as server:
        threading.Thread(target=server.serve_forever).start()
        try:
            made = Release(root, server.server_port)
            made.run(sys.executable, "scripts/release/stamp.py", made.downloads, REPOSITORY)
            yield made
        finally:
            server.shutdown()


def test_the_wheels_pass_their_checks_and_name_their_own_version(release: Release) -> None:
    release.run("scripts/wheel.sh", f"manylinux_2_28_{platform.machine()}", "sdist", LTO="fat")
    (wheel,) = release.root.glob("wheels/swarmlet-*.whl")
    release.run(sys.executable, "wheels/verify.py", "--python", sys.executable, wheel)
    release.run(sys.executable, "wheels/client.py", wheel, "--into", "wheels")
    assert len([*release.root.glob("wheels/swarmlet-*-py3-none-*.whl")]) == 3
    (source,) = release.root.glob("wheels/swarmlet-*.tar.gz")
    assert release.downloads in release.run("tar", "-xzOf", source, "--wildcards", "*/swarmlet/published.py")
    release.run(sys.executable, "-m", "venv", "fresh")
    release.run("fresh/bin/pip", "install", "--quiet", wheel)
    names = "from swarmlet import published; print(published.image(), published.requirement())"
    assert release.run("fresh/bin/python", "-I", "-c", names) == (
        f"{REPOSITORY}:{__version__} swarmlet=={__version__}\n"
    )


#: Makes a Python of Linux one of macOS: pip chooses other packages, and our programs lack what Linux has.
AS_MACOS = """
import sys
if "pip" in sys.orig_argv:
    import urllib.request  # it would load a module of macOS
    sys.platform = "darwin"
else:
    sys.path.append({folder!r})
    import other_system
    other_system.take_away("darwin")
"""


def test_the_client_passes_the_step_of_the_workflow_with_only_its_own_packages(release: Release) -> None:
    if not (built := [*release.root.glob("wheels/swarmlet-*-py3-none-macosx*.whl")]):
        pytest.fail("this test needs the wheels of the one before it")
    (release.root / "out").mkdir()
    shutil.copy(built[0], release.root / f"out/swarmlet-{__version__}-py3-none-any.whl")
    release.run(sys.executable, "-m", "venv", "client")
    (packages,) = release.root.glob("client/lib/*/site-packages")
    (packages / "as_macos.py").write_text(AS_MACOS.format(folder=str(release.root / "tests/integration")))
    (packages / "as_macos.pth").write_text("import as_macos\n")
    workflow = yaml.safe_load((release.root / ".github/workflows/wheels.yml").read_text())
    (script,) = (step["run"] for step in workflow["jobs"]["client-use"]["steps"] if "run" in step)
    path = f"{release.root}/client/bin:{os.environ['PATH']}"
    release.run("bash", "-eo", "pipefail", "-c", script, PLATFORM="any", PATH=path)


def test_the_images_keep_their_budgets_and_one_line_installs_the_programs(release: Release, tmp_path) -> None:
    architectures, key = os.environ.get("PROCESSORS") or "here", str(tmp_path / "key.pem")
    try:
        release.run(
            "make", "programs", f"PROCESSORS={architectures}", SWARMLET_SIGNING_KEY=key, IMAGE_TAG=TAG
        )
    finally:
        subprocess.run(["docker", "image", "rm", TAG], capture_output=True, check=False)
    release.run(
        sys.executable, "scripts/release/installer.py", "dist/programs", __version__, release.downloads
    )
    (archive,) = release.root.glob("dist/programs/stratoswarm-*-x86_64.tar.gz")
    whole, line = archive.read_bytes(), f"curl -fsSL {release.downloads}/install.sh | sh"
    with Machine(
        roots.debian(13), tmp_path / "machine", kernel=roots.kernel(13), reaches=[release.port]
    ) as machine:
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
        for form, name in (
            ("docker", f"{REPOSITORY}:{__version__} "),
            ("systemd", f"swarmlet=={__version__} "),
        ):
            assert (
                name in machine.run(f"stratoswarm cluster create-join-token -o {form}", user=roots.USER).text
            )
