"""Packs the agent of ``make install`` from this environment, without a compiler or a network."""

from __future__ import annotations

import importlib.metadata
import os
import runpy
import subprocess
from pathlib import Path

from swarmlet import __version__
from swarmlet.system.installation import processor
from tests.fakes.ports import free_port
from tests.integration.harness import Running, World
from tests.readme import ROOT

_PACKING = runpy.run_path(str(ROOT / "wheels/agent/pack.py"))
_NEEDED = (
    "msgspec", "h11", "prometheus-client", "psutil", "docker", "requests", "urllib3", "certifi", "idna",
    "charset-normalizer", "zeroconf", "ifaddr", "dnspython",
)  # fmt: skip
#: Root would install into /usr/local, so it becomes a user who still owns root's files.
_AS_USER = ("unshare", "--map-user=1000", "--map-group=1000") if os.geteuid() == 0 else ()


def pack_agent(folder: Path, key: Path, version: str = __version__, *, prelude: str = "") -> Path:
    """Write a signed agent into a folder, and return its file.

    Args:
        folder: The folder of agents; it is created if necessary.
        key: The file of the signing key; it is created if necessary.
        version: The version that the agent reports.
        prelude: Python code that runs when the agent imports its package.
    """
    paths = {str(path.relative_to(ROOT)): path for path in ROOT.glob("swarmlet/**/*") if path.is_file()}
    paths |= {str(file): file.locate() for name in _NEEDED for file in importlib.metadata.files(name)}
    wanted = (name for name in paths if _PACKING["is_needed"](name) and not name.endswith(".pyc"))
    files = {name: paths[name].read_bytes() for name in wanted if "/" in name and not name.startswith("..")}
    files["swarmlet/__init__.py"] += f"__version__ = {version!r}\n{prelude}\n".encode()
    folder.mkdir(exist_ok=True)
    file, sign = folder / f"swarmlet-{processor()}", ROOT / "image/sign.sh"
    public = subprocess.check_output([sign, key], text=True).strip()
    _PACKING["pack"](files, version, os.uname().machine, file, public)
    subprocess.run([sign, key, file, "swarmlet", version, processor()], check=True)
    return file


def start_agent(world: World, program: Path, home: Path, name: str) -> Running:
    """Start an agent in the foreground as a user with this home, and wait until its node is ready."""
    (token := home / "token").touch(mode=0o600)
    token.write_text(world.token())
    words = [*_AS_USER, str(program), "join", "--token-file", str(token), "--data-dir", str(home / name)]
    running = world.start(
        words, f"{name}.log", HOME=str(home), SWARM_NODE_NAME=name, SWARM_API_PORT=str(free_port())
    )
    world.wait_state(name, "ready", 120)
    return running
