"""Packs small packages for a running worker, and adds them to its path there."""

from __future__ import annotations

import importlib
import os
import site
import sys
from collections.abc import Iterable

from . import wire

_NAME_BYTES = 16


def packed(files: Iterable[tuple[str, bytes, bool]]) -> bytes:
    """Return the body of a frame of ``PACKAGES``: a new name, and a frame for each file."""
    bodies = (b"%d%s\0%s" % (is_program, os.fsencode(path), data) for path, data, is_program in files)
    frames = (part for body in bodies for part in wire.frame(wire.Kind.VALUE, body))
    return b"".join([os.urandom(_NAME_BYTES), *frames])


def add(body: bytes) -> None:
    """Write packages unless an earlier connection has, and put them where those of the node are."""
    folder = os.path.abspath(f".packages/{body[:_NAME_BYTES].hex()}")
    if not os.path.exists(folder):
        for _, file in wire.split(memoryview(body)[_NAME_BYTES:]):
            name, _, data = bytes(file[1:]).partition(b"\0")
            path = f"{folder}.new/{os.fsdecode(name)}"
            os.makedirs(os.path.dirname(path), exist_ok=True)
            with open(path, "wb") as written:
                written.write(data)
            os.chmod(path, 0o755 if file[0] == ord("1") else 0o644)
        os.rename(f"{folder}.new", folder)
    sites = [*site.getsitepackages(), site.getusersitepackages()]
    at = next((at for at, path in enumerate(sys.path) if path in sites), len(sys.path))
    behind = sys.path[at:]
    del sys.path[at:]
    site.addsitedir(folder)
    sys.path += behind
    os.environ["PYTHONPATH"] = ":".join(filter(None, (os.environ.get("PYTHONPATH"), folder)))  # for children
    importlib.invalidate_caches()
