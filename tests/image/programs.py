"""One-file programs made of this machine's image, also as other versions and with faults."""

from __future__ import annotations

import io
import platform
import zipfile
from functools import cache
from pathlib import Path
from typing import Any

import pytest

from swarmlet import __version__
from swarmlet.system import installation
from tests.fakes.releases import Signer
from tests.image import rootfs

PLATFORM = {"x86_64": "linux/amd64", "aarch64": "linux/arm64"}.get(platform.machine(), "linux/arm/v7")
PROCESSOR = installation.processor()
_APP = "lib/swarmlet/app.zip"

#: Code that a version runs at each start but that for ``--version``, by what is wrong with it then.
FAULTS = {
    "crashes": "import os; os._exit(3)",
    "hangs": "import signal; signal.pause()",
    "cannot connect": "import swarmlet.model.compatibility as c; c.PROTOCOL = 99",
    "crashes later": (
        "import os, threading, swarmlet.updates.parent as p; tell = p.Parent.connected;"
        " p.Parent.connected = lambda self: (tell(self), threading.Timer(1, os.abort).start())"
    ),
}


@cache
def _parts(tag: str) -> dict[str, Any]:
    program = rootfs.load("program")
    kinds = {}
    for path, (member, content) in rootfs.files_of(tag).items():
        if member.issym():
            kinds[path] = program.Entry("l", member.linkname.encode())
        else:
            kinds[path] = program.Entry(
                "d" if member.isdir() else "x" if member.mode & 0o100 else "f", content
            )
    return kinds


def _as_version(app: bytes, version: str, fault: str) -> bytes:
    """Return the application's zip with another version, which runs ``fault`` first."""
    changed = io.BytesIO()
    with zipfile.ZipFile(io.BytesIO(app)) as old, zipfile.ZipFile(changed, "w") as new:
        for member in old.infolist():
            if member.filename != "swarmlet/__init__.pyc":
                new.writestr(member, old.read(member), compresslevel=1)
        code = (
            f"import sys\n__version__ = {version!r}\nif '--version' not in sys.argv:\n    {fault or 'pass'}\n"
        )
        new.writestr("swarmlet/__init__.py", code)
    return changed.getvalue()


@cache
def content(version: str = __version__, fault: str = "", tag: str | None = None) -> bytes:
    """Return the program of an image, by default the agent's for this machine."""
    tag = tag or rootfs.tag_of(PLATFORM)
    if tag is None:
        pytest.skip("no image of this machine is here; make image builds it")
    program, image = rootfs.load("program"), _parts(tag)
    name = next(name for name in program.BUDGETS if name in image)
    payload = program.payload_of(image)
    if fault or version != __version__:
        payload[_APP] = program.Entry(
            "f", _as_version(payload[_APP].content, version, FAULTS.get(fault, fault))
        )
    return bytes(program.program(image[name].content, payload, f"{name}-{version}", level=1))


def write(path: Path, version: str = __version__, fault: str = "", tag: str | None = None) -> Path:
    """Write a program as ``path``."""
    path.parent.mkdir(parents=True, exist_ok=True)
    path.unlink(missing_ok=True)
    path.write_bytes(content(version, fault, tag))
    path.chmod(0o755)
    return path


def offer(directory: Path, signer: Signer, version: str, fault: str = "") -> None:
    """Make a version the agent that a coordinator with this ``STRATOSWARM_AGENTS_DIR`` hands out."""
    signer.agent(directory, content(version, fault), version, PROCESSOR)
