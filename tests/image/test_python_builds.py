"""The one-file agent, whose Python is for musl, runs workloads on a standalone Python for glibc.

The system's Python, packed as python-build-standalone packs its builds, stands in for one of those.
"""

from __future__ import annotations

import os
import tarfile
from collections.abc import Iterator
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest

from swarmlet.system import glibc
from tests.image import programs
from tests.integration.conftest import world  # noqa: F401 - a fixture
from tests.integration.harness import Programs, World
from tests.integration.python.test_python import make_wheel

pytestmark = [pytest.mark.docker, pytest.mark.image, pytest.mark.timeout(300)]

SCRIPT = """\
# /// script
# requires-python = "==%s.*"
# dependencies = ["native"]
# ///
import json, os, shutil, sys, native
print(native.WORDS, "%%d.%%d" %% sys.version_info[:2], os.confstr("CS_GNU_LIBC_VERSION")[:5])
print(all(os.path.isfile(one.__cached__) for one in (json, native)), os.access(sys.prefix, os.W_OK))
print(os.path.samefile(shutil.which("python3"), sys.executable))
"""


@pytest.fixture(scope="module")
def unpack_dir() -> Iterator[str]:
    """Yield a directory that workloads may read, as the program's usual one; pytest's are private."""
    with TemporaryDirectory(prefix="swarmlet-unpacked-") as directory:
        Path(directory).chmod(0o755)
        yield directory


def pack_system_python(archive: Path) -> str:
    """Pack the system's Python, and return its version."""
    program = Path("/usr/bin/python3").resolve()
    library = Path("/usr/lib", program.name)
    if not library.is_dir():
        pytest.skip("the system has no Python in /usr/lib")

    def plain(member: tarfile.TarInfo) -> tarfile.TarInfo | None:
        name = Path(member.name).name
        return (
            None
            if member.issym() or name in {"__pycache__", "test"} or name.startswith("config-")
            else member
        )

    link = tarfile.TarInfo("python/bin/python3")
    link.type, link.linkname = tarfile.SYMTYPE, program.name
    with tarfile.open(archive, "w:gz", compresslevel=1) as tar:
        tar.add(program, f"python/bin/{program.name}")
        tar.addfile(link)
        tar.add(library, f"python/lib/{program.name}", filter=plain)
    return program.name.removeprefix("python")


def test_a_script_gets_its_python_and_a_package_without_a_wheel_for_musl(
    world: World,  # noqa: F811 - the fixture
    tmp_path: Path,
    unpack_dir: str,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    for name, value in (("CONFIG_FILE", os.devnull), ("NO_INDEX", "1"), ("FIND_LINKS", str(tmp_path))):
        monkeypatch.setenv(f"PIP_{name}", value)
    monkeypatch.setenv("XDG_DATA_HOME", str(tmp_path / "data"))
    version = pack_system_python(tmp_path / "build.tar.gz")
    make_wheel(tmp_path, "native", f"py3-none-{glibc.platform(os.uname().machine)}")
    world.stratoswarm_ok("python", "add", str(tmp_path / "build.tar.gz"), admin=False)
    world.of_devices = Programs(world.of_cluster.stratoswarm, (str(programs.write(tmp_path / "swarmlet")),))
    world.start_coordinator()
    world.device("pi", token=world.token(), SWARMLET_UNPACK_DIR=unpack_dir)
    world.wait_state("pi", "ready")
    assert "with musl; the machine has glibc 2." in world.stratoswarm_ok("nodes", "inspect", "pi")

    script = tmp_path / "train.py"
    script.write_text(SCRIPT % version)
    world.stratoswarm_ok("run", "--name", "train", "--wait", "--python", str(script))
    assert world.stratoswarm_ok("logs", "train") == f"native 1.0 {version} glibc\nTrue False\nTrue\n"

    (build,) = (world.directory / "pi/packages").glob("python-*")
    unpacked = (build / "python").stat().st_ctime_ns  # the time of the folder above is that of its last use
    script.write_text("import sys; print(sys.prefix)")
    world.stratoswarm_ok(
        "run", "--name", "again", "--wait", "--python", str(script), "--python-version", version
    )
    assert (world.stratoswarm_ok("logs", "again"), (build / "python").stat().st_ctime_ns) == (
        f"{build}/python\n",
        unpacked,
    )

    refused = world.stratoswarm("run", "--python", str(script), "--python-version", "3.7")
    assert (refused.returncode, "there is no build of Python 3.7 for pi" in refused.stderr) == (2, True)
