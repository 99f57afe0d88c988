"""What people install: the one-file programs, and wheels by pip."""

from __future__ import annotations

import shutil
import subprocess
import sys
import venv
from pathlib import Path

from tests.integration.harness import Programs
from tests.integration.released import KEPT, LAST_RELEASE

ROOT = Path(__file__).parents[2]


def one_file() -> Programs | None:
    """Return the programs that ``make programs`` has built for this machine."""
    files = [ROOT / "dist/programs" / name for name in Programs._fields]
    return Programs(*((str(file),) for file in files)) if all(map(Path.exists, files)) else None


def by_pip(directory: Path) -> Programs:
    """Build the wheel of this checkout, and install it in a new environment."""
    build = [sys.executable, "-m", "maturin", "build", "--quiet", "--release", "--out", str(directory)]
    subprocess.run(build, cwd=ROOT, check=True, capture_output=True, timeout=1200)
    return _installed(next(directory.glob("*.whl")), directory / "venv")


def released(directory: Path) -> Programs:
    """Install the wheel of the last release in a new environment, once."""
    return _installed(next((KEPT / LAST_RELEASE).glob("*.whl")), directory)


def dask_python(directory: Path) -> str:
    """Install Dask in a new environment, once; return its Python."""
    python = directory / "bin/python"
    if not python.exists():
        venv.create(directory, with_pip=True)
        install = [python, "-m", "pip", "install", "--quiet", "--disable-pip-version-check"]
        subprocess.run([*install, "dask", "distributed"], check=True, capture_output=True, timeout=120)
    return str(python)


def _installed(wheel: Path, directory: Path) -> Programs:
    """Install a wheel for the system's Python, which workloads may run too."""
    if not (directory / "bin/swarmlet").exists():
        python = shutil.which("python3", path="/usr/bin") or sys.executable
        subprocess.run([python, "-m", "venv", "--without-pip", directory], check=True, timeout=60)
        pip = [sys.executable, "-m", "pip", "--python", directory / "bin/python", "install", "--quiet"]
        subprocess.run([*pip, f"{wheel}[coordinator]"], check=True, capture_output=True, timeout=300)
    return Programs(*((str(directory / "bin" / name),) for name in Programs._fields))
