"""Pythons of conda-forge for clients and nodes, with their packages; they are fetched once, into a cache."""

from __future__ import annotations

import contextlib
import fcntl
import hashlib
import os
import shutil
import subprocess
import tarfile
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

from swarmlet import __version__

ROOT = Path(__file__).parents[2]
CACHE = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache", "swarmlet", "pythons")
VERSIONS = ("3.11", "3.12", "3.13", "3.15")
#: The packages of every client: those of Swarmlet's extras, and others. Nodes can get these and no more.
PACKAGES = (
    "msgspec", "cloudpickle", "packaging", "pip", "pyyaml", "dask", "distributed", "bokeh", "cryptography",
    "numpy", "pandas", "pyarrow", "scikit-learn", "joblib",
)  # fmt: skip
#: Parts of a conda environment that no program needs to run.
_UNUSED = frozenset({"__pycache__", "site-packages", "test", "idlelib", "pkgconfig", "terminfo"})


class Python(NamedTuple):
    """One version: its packed build for nodes, a client's environment without Swarmlet, and its wheels."""

    archive: Path
    environment: Path
    wheels: Path


def fetch_prefix(version: str) -> Path:
    """Return the folder of a Python in the cache; install it there if it is missing."""
    prefix = CACHE / version
    with _locked(version):
        if not (prefix / "bin/python3").exists():
            _run("micromamba", "create", "-qy", "-p", prefix, "-c", "conda-forge", f"python={version}")
    return prefix


def fetch(version: str) -> Python:
    """Return a Python from the cache; create the parts that are missing there."""
    prefix = fetch_prefix(version)
    key = hashlib.sha256(" ".join(PACKAGES).encode()).hexdigest()[:12]
    python = Python(*(CACHE / f"{version}{end}" for end in (".tar.gz", f"-{key}-venv", f"-{key}-wheels")))
    with _locked(version):
        if not python.archive.exists():
            _pack(prefix, version, python.archive)
        if not (python.environment / "complete").exists():
            _run(prefix / "bin/python3", "-m", "venv", "--clear", python.environment)
            pip = (python.environment / "bin/python", "-m", "pip", "--quiet")
            _run(*pip, "download", "--only-binary=:all:", "--dest", python.wheels, *PACKAGES)
            _run(*pip, "install", "--no-index", "--find-links", python.wheels, *PACKAGES)
            (python.environment / "complete").touch()
    return python


def install_client(python: Python, target: Path) -> Path:
    """Make an environment with this checkout's client, without the native part; return its interpreter."""
    shutil.copytree(python.environment, target, symlinks=True, copy_function=_link)
    (site,) = target.glob("lib/python3.??/site-packages")
    shutil.copytree(ROOT / "swarmlet", site / "swarmlet", ignore=shutil.ignore_patterns("*.so", "*.pyc"))
    info = site / f"swarmlet-{__version__}.dist-info"
    info.mkdir()
    (info / "METADATA").write_text(f"Metadata-Version: 2.1\nName: swarmlet\nVersion: {__version__}\n")
    files = (path.relative_to(site) for path in (site / "swarmlet").rglob("*.py"))
    (info / "RECORD").write_text("".join(f"{path},,\n" for path in files))
    return target / "bin/python"


def _pack(prefix: Path, version: str, archive: Path) -> None:
    """Pack a conda environment as python-build-standalone packs its builds."""

    def needed(member: tarfile.TarInfo) -> tarfile.TarInfo | None:
        name = Path(member.name).name
        is_dangling = member.issym() and not (prefix / member.name.removeprefix("python/")).is_file()
        return None if name in _UNUSED or name.endswith(".a") or is_dangling else member

    partial = archive.with_suffix(".partial")
    with tarfile.open(partial, "w:gz", compresslevel=1) as tar:
        for name in (f"bin/python{version}", "bin/python3", f"include/python{version}/patchlevel.h", "lib"):
            tar.add(prefix / name, f"python/{name}", filter=needed)
    partial.replace(archive)


def _link(source: str, target: str) -> None:
    try:
        os.link(source, target)
    except OSError:  # another file system
        shutil.copy2(source, target)


@contextlib.contextmanager
def _locked(version: str) -> Iterator[None]:
    CACHE.mkdir(parents=True, exist_ok=True)
    with (CACHE / f"{version}.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        yield


def _run(*words: str | Path) -> None:
    environment = {
        name: value
        for name, value in os.environ.items()
        if name not in {"PYTHONPATH", "PYTHONDONTWRITEBYTECODE"}
    }
    done = subprocess.run(words, capture_output=True, text=True, check=False, timeout=1200, env=environment)
    assert done.returncode == 0, f"{words} gave {done.returncode}:\n{done.stdout}\n{done.stderr}"
