"""Installs the agent on a device and starts it. This is ``__main__.py`` of the archive behind ``start.sh``.

Each build gets a virtual environment of its own, so a running agent never sees its files change. That needs
neither pip nor a network. ``swarmlet/boot/python_agent.py`` links the command and removes old environments.
An update has its environment beside its file, in the node's data directory (``swarmlet/updates/store.py``).
"""

from __future__ import annotations

import compileall
import fcntl
import json
import os
import shlex
import shutil
import subprocess
import sys
import venv
import zipfile
from pathlib import Path

#: Marks an environment as complete; it is written after everything else is on the disk.
READY = "ready"
#: By these two names the agent knows how it was installed (``swarmlet/system/installation.py``).
FOLDER = "swarmlet-python"
IS_UPDATE = "SWARMLET_INSTALLED" in os.environ


def list_folders() -> list[Path]:
    """Return the folders that may take the environment, in the order of ``swarmlet/boot/program.py``."""
    if IS_UPDATE:
        return [Path(sys.argv[0]).absolute().with_name(FOLDER)]
    prefixes = [Path.home() / ".local"] if os.geteuid() else ["/usr/local", "/opt", "/var/local"]
    return [Path(prefix, "lib", FOLDER) for prefix in prefixes]


def install(archive: zipfile.ZipFile, environment: Path, minors: list[int]) -> None:
    """Create the environment and check that its compiled modules load."""
    shutil.rmtree(environment, ignore_errors=True)
    venv.EnvBuilder(symlinks=True).create(environment)
    own = f"python3.{sys.version_info.minor}"
    packages, python = environment / "lib" / own / "site-packages", environment / "bin/python3"
    archive.extractall(packages, (name for name in archive.namelist() if "/" in name))
    archive.extract("release.pub", environment / "lib/swarmlet")
    # The service still starts after an upgrade of the system has replaced its Python.
    for other in {f"python3.{minor}" for minor in minors} - {own}:
        (environment / "lib" / other).symlink_to(own)
    command = environment / "bin/swarmlet"
    command.write_text(f'#!/bin/sh\nexec {shlex.quote(str(python))} -I -m swarmlet.cli.node "$@"\n')
    command.chmod(0o755)
    compileall.compile_dir(packages / "swarmlet", quiet=2, workers=1)  # a service cannot write here
    check = (
        "import swarmlet._native, swarmlet.agent.app, msgspec, psutil, docker, zeroconf, prometheus_client"
    )
    subprocess.run([python, "-I", "-c", check], stdin=subprocess.DEVNULL, capture_output=True, check=True)
    os.sync()
    (environment / READY).touch()
    os.sync()


def installed(archive: zipfile.ZipFile, folder: Path, name: str, minors: list[int]) -> Path:
    """Return the environment ``name`` in a folder, after creating it if necessary."""
    environment = folder / name
    folder.mkdir(parents=True, exist_ok=True)
    lock = os.open(folder, os.O_RDONLY)
    try:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not ((environment / READY).exists() and (environment / "bin/python3").exists()):
            print(f"installing the agent in {environment}", file=sys.stderr)
            install(archive, environment, minors)
    except BaseException:
        shutil.rmtree(environment, ignore_errors=True)
        raise
    finally:
        os.close(lock)
    return environment


def main() -> None:
    """Start the installed agent with this program's arguments."""
    failures = []
    mask = os.umask(0o022)  # the service has another user
    with zipfile.ZipFile(sys.argv[0]) as archive:
        build = json.loads(archive.read("build.json"))
        for folder in list_folders():
            try:
                python = installed(archive, folder, build["name"], build["minors"]) / "bin/python3"
            except OSError as failure:
                failures.append(f"{folder}: {failure.strerror or failure}")
            except subprocess.CalledProcessError as failure:
                last_line = failure.stderr.decode(errors="replace").strip().rpartition("\n")[2]
                failures.append(f"{folder}: {last_line}")
            else:
                os.umask(mask)
                os.execv(python, [str(python), "-I", "-m", "swarmlet.cli.node", *sys.argv[1:]])  # noqa: S606 - no shell
    if IS_UPDATE:  # the installed agent reports the last line to the coordinator
        sys.exit("; ".join(failures))
    sys.exit(
        f"error: the agent cannot be installed: {'; '.join(failures)}\n"
        "  nothing was installed, and the token is not used up\n"
        "  next: make one of these folders writable, with 60 MB free and without noexec, and try again"
    )


if __name__ == "__main__":
    try:
        main()
    except KeyboardInterrupt:
        sys.exit(130)
