"""Use the installed package on macOS or Windows as far as that needs no cluster; end with 1 at a failure."""

from __future__ import annotations

import contextlib
import importlib
import importlib.util
import io
import os
import pkgutil
import socket
import sys
import tempfile
from collections.abc import Callable
from pathlib import Path

from swarmlet.cli import cluster, node
from swarmlet.client import uploads
from swarmlet.tokens.access import token_text
from swarmlet.tokens.seed import TokenSeed


def run(*words: str, code: int = 0, says: str = "", main: Callable[[list[str]], int] = cluster.main) -> str:
    """Return the output of a command, once it has ended with ``code`` and has written ``says``."""
    out, err = (io.TextIOWrapper(io.BytesIO(), "utf-8", write_through=True) for _ in range(2))
    with contextlib.redirect_stdout(out), contextlib.redirect_stderr(err):
        ended = main(list(words))
    data, messages = (stream.buffer.getvalue().decode().replace("\r\n", "\n") for stream in (out, err))
    if ended != code or says not in data + messages:
        sys.exit(f"{words} ended with {ended}, not with {code} and {says!r}:\n{data}{messages}")
    return data


def use(folder: Path) -> None:
    """Load every command, and try those that work alone; all files are below ``folder``."""
    os.environ["XDG_CONFIG_HOME"] = str(folder)
    has_extra = importlib.util.find_spec("cloudpickle") is not None
    for name in ("swarmlet.cli.admin", "swarmlet.manifests", *(["swarmlet.client"] if has_extra else [])):
        for module in pkgutil.walk_packages(importlib.import_module(name).__path__, f"{name}."):
            importlib.import_module(module.name)
    for words in (["up"], ["down"], ["cluster", "init"], ["cluster", "backup"]):
        run(*words, code=2, says="cannot be a node or a coordinator yet")
    run("join", code=2, says="cannot be a node or a coordinator yet", main=node.main)
    run("ps", code=1, says="stratoswarm login INVITATION, or set STRATOSWARM_ACCESS")
    run("pss", code=2, says="ps")
    run("context", "ls", says="GOOD FOR")
    run("completion", "zsh", says="compdef")
    run("template", "use", "camera-snapshot", str(folder / "template"))
    (folder / "start").write_bytes(b"#!/bin/sh\n")
    (folder / "start").chmod(0o755)
    program, template = (uploads.look(folder / name, ".").request for name in ("start", "template"))
    if not (program.executable and template.unpack and TokenSeed.generate().public_key):
        sys.exit(f"the uploads are wrong: {program}, {template}")
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        address = f"127.0.0.1:{closed.getsockname()[1]}"
    run("login", token_text(os.urandom(32)), "--server", address, code=3, says="SWL-700")


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as temporary:
        use(Path(temporary))
