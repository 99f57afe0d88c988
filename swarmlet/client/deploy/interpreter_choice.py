"""Decides which interpreters may run a Python workload on a group of nodes. Pure."""

from __future__ import annotations

from collections.abc import Collection
from typing import NamedTuple

from swarmlet.manifests.deploy_file.requirements import Requirements
from swarmlet.manifests.deploy_file.script_metadata import allows
from swarmlet.model.interpreter import Interpreter, is_known, version
from swarmlet.model.uploads import InterpreterView


class Candidate(NamedTuple):
    """An interpreter: that of the nodes' agents, or a standalone build that has to be brought."""

    interpreter: Interpreter
    is_build: bool


def candidates(nodes: InterpreterView, wanted: Requirements, builds: Collection[str]) -> list[Candidate]:
    """Return the interpreters that nodes can use, in the order in which to search packages for them.

    An agent's own interpreter costs nothing, and comes first. One for musl is followed by a build for the
    machine's glibc, which has more wheels, and gives way to it where the workload names its version.

    Args:
        nodes: Nodes with the same interpreter and the same glibc.
        wanted: What the workload requires.
        builds: The versions of which there are builds for these nodes' processor, such as ``3.12``.
    """
    own = Interpreter(nodes.abi, nodes.platform)
    allowed = f"=={wanted.python_version}.*" if wanted.python_version else wanted.requires_python
    usable = [Candidate(own, is_build=False)] if allows(allowed, version(own), nodes.patch or None) else []
    versions = [one for one in builds if allows(allowed, one)]
    if not versions or (usable and own.platform.startswith("manylinux")):
        return usable
    nearest = min(versions, key=lambda one: (abs(_minor(one) - _minor(version(own))), -_minor(one)))
    build = Candidate(Interpreter(f"cp3{_minor(nearest)}", nodes.glibc), is_build=True)
    if not is_known(build.interpreter):
        return usable
    return [build] if wanted.python_version else [*usable, build]


def _minor(text: str) -> int:
    return int(text.partition(".")[2])
