"""Finds out how a container ended, or why its program never ran, from the engine's answers. Pure."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from typing import Any, NamedTuple

from swarmlet.errors import Code, SwarmletError, error
from swarmlet.model.text import printable, program_name
from swarmlet.workloads.containers.identity import ENDED
from swarmlet.workloads.containers.privileges import Level
from swarmlet.workloads.exit_reasons import Exit, Hint, from_shell_code
from swarmlet.workloads.hints import what_lacks
from swarmlet.workloads.resources.grants import HostPath

#: The message about a program that the kernel cannot run.
UNKNOWN_FORM = "the file is neither a binary for this architecture nor a script that starts with #!"
_DENIED = "permission denied: the path is a directory, or needs  chmod +x"
#: Exit codes behind which a program may never have run: from inits (126, 127) and from runtimes (1).
UNSTARTED_CODES = frozenset({1, 126, 127})

#: Output of inits and runtimes when they cannot run a container's program.
_NEVER_RAN = (
    re.compile(r"\[FATAL tini \(\d+\)\] exec (?P<program>.+) failed: (?P<why>.+)"),
    re.compile(r"ERROR \(catatonit:\d+\): failed to exec pid1: (?P<why>.+)"),
    re.compile(r"exec (?P<program>/.+): (?P<why>exec format error|no such file or directory)"),  # runc
    re.compile(r".*exec container process `(?P<program>[^`]+)`: (?P<why>[^\"]+).*"),  # crun
)

#: Output of the shell to which an init gave a compiled program that the kernel cannot run.
_NO_SCRIPT = re.compile(rb"\x7fELF|(?i:syntax error)|cannot execute binary file")

#: Messages of engines whose own means fail, whatever the workload is.
_BROKEN = re.compile(
    r"rootless netns|slirp4netns|pasta failed|netavark|iptables failed|failed to create endpoint"
    r"|creating overlay mount|no space left on device|input/output error"
    r"|network \S+ not found|network not found"  # pruned just before the start; the next try creates it again
)

_READ_ONLY = (
    "with a read-only file system, a container can write only to /tmp, /run,"
    " the image's volumes and directories that are empty in the image"
)
#: Messages of programs that lack a right in a container. A path beside the message is shown too.
_UNWRITABLE = re.compile(r"read-only file system", re.IGNORECASE)
_FORBIDDEN = re.compile(r"permission denied|operation not permitted", re.IGNORECASE)
_OF_SNAP = (
    "Docker's snap cannot start a container with reduced privileges or no-new-privileges: install Docker from"
    " its packages instead"
)
#: Messages of programs that have to be root.
_NEEDS_ROOT = re.compile(
    r"permission denied|operation not permitted|\b(root|superuser|suid|setuid|setgroups)\b", re.IGNORECASE
)
_PATH = re.compile(r"(?<![\w./])/[^\s\"'`:,;()]+")
#: Lines at the end of a failed program's output that are searched for its reason.
LAST_LINES = 10
#: Characters shown of a path.
_SHOWN = 100
#: The 32-bit processor whose programs a 64-bit one runs.
_ELDER = {"amd64": "386", "arm64": "arm"}


class Program(NamedTuple):
    """The program to run, and its node; ``made_for`` is the image's processor, ``processor`` the node's.

    ``lacks_root`` says whether its image expects to begin as root, which the node does not allow.
    ``kernel`` is the processor of the node's kernel, and ``level`` the privileges of the container.
    """

    command: str
    node: str
    image: str = ""
    made_for: str = ""
    processor: str = ""
    lacks_root: bool = False
    kernel: str = ""
    level: Level = Level.REDUCED
    is_in_snap: bool = False

    @property
    def is_for_kernel_alone(self) -> bool:
        """Whether the image has 64 bits like the kernel, and the engine 32: that kills such containers."""
        return self.made_for == self.kernel and _ELDER.get(self.kernel, "none") == self.processor

    def fault(self, code: str, **fields: str) -> SwarmletError:
        """Return an error about the program, which lies in the image and not on the node."""
        return error(
            code, command=self.command, node=self.node, location=f"in the image {self.image}", **fields
        )


def has_ended(state: Mapping[str, Any]) -> bool:
    """Return whether a container's ``State`` is a final one."""
    return state.get("Status") in ENDED


def read_exit(state: Mapping[str, Any], *, podman: bool = False) -> Exit:
    """Return how a container ended, by its ``State``; Podman may fail to report that memory ran out."""
    if state.get("Error"):
        return Exit(code=int(state.get("ExitCode") or 0) or 255, detail=str(state["Error"]))
    out_of_memory = bool(state.get("OOMKilled"))
    outcome = from_shell_code(int(state.get("ExitCode") or 0), out_of_memory=out_of_memory)
    return outcome._replace(out_of_memory=None) if podman and not out_of_memory else outcome


def why_unstarted(words: str, program: Program) -> SwarmletError | None:
    """Return the error for ``words`` about a failed start, if they are about the program itself.

    Args:
        words: The message of the engine, which is that of the OCI runtime, or of an init.
        program: The program that did not start.
    """
    lower = words.lower()
    if "exec" not in lower:
        return None
    missing = "no such file" in lower or "not found" in lower
    unknown = "exec format error" in lower
    # Without a shell in the image, some C libraries report a foreign program as missing.
    if (missing or unknown) and not may_run(program):
        return other_processor(program)
    if missing:
        return program.fault(Code.COMMAND_NOT_FOUND)
    if unknown:
        return program.fault(Code.COMMAND_FORBIDDEN, detail=f"{program.command}: {UNKNOWN_FORM}")
    if "permission denied" in lower:
        return program.fault(Code.COMMAND_FORBIDDEN, detail=f"{program.command}: {_DENIED}")
    return None


def why_broken(words: str, node: str) -> SwarmletError | None:
    """Return the error for an engine that fails by its own network or disk, so that another node may do."""
    return (
        error(Code.SPAWN_FAILED, node=node, detail=f"the container engine reported: {words}")
        if _BROKEN.search(words)
        else None
    )


def why_unseen(words: str, places: Iterable[HostPath], node: str) -> SwarmletError | None:
    """Return the error for an engine that does not find one of the ``places`` of this agent."""
    if re.search(r"not exist|no such file", words, re.IGNORECASE):
        for place in places:
            if place.source in words:
                return error(
                    Code.PLACE_UNSEEN,
                    node=node,
                    path=place.source,
                    place="/".join(place.source.split("/")[:3]),
                )
    return None


def other_processor(program: Program) -> SwarmletError:
    """Return the error for an image that the node's processor cannot run."""
    return error(
        Code.OTHER_PROCESSOR,
        image=program.image,
        made_for=program.made_for,
        node=program.node + (", a 32-bit system on a 64-bit kernel," if program.is_for_kernel_alone else ""),
        processor=program.processor,
    )


def may_run(program: Program) -> bool:
    """Return whether the processor may run the image; some processors also run programs of older ones."""
    elder = _ELDER.get(program.processor)
    return program.made_for in {"", program.processor, elder} or not program.processor


def unstarted(output: bytes, program: Program) -> SwarmletError | None:
    """Return why the program never ran, if ``output`` is just the message of an init or a runtime.

    With an init, the runtime sees only the start of the init, and cannot report the program's failure.
    """
    text = output.decode(errors="replace").removesuffix("\n")
    for pattern in _NEVER_RAN:
        if match := pattern.fullmatch(text):
            command = program_name(match.groupdict().get("program") or "") or program.command
            return why_unstarted(f"exec: {match['why']}", program._replace(command=command))
    return None


def was_taken_for_script(output: bytes) -> bool:
    """Return whether a shell may have read a compiled program, by the output of a failed container."""
    return _NO_SCRIPT.search(output) is not None


def needs_root(output: bytes) -> bool:
    """Return whether a failed program lacked the rights of root, by its last lines of output."""
    lines = output.decode(errors="replace").splitlines()[-LAST_LINES:]
    return any(_NEEDS_ROOT.search(line) for line in lines)


def hint(output: bytes, program: Program | None = None) -> Hint:
    """Return which right or library a failed program lacked in its container, by its last lines of output."""
    if (lacks := what_lacks(output, "the image")).text:
        return lacks
    if program is not None and program.lacks_root and needs_root(output):
        command = f"stratoswarm nodes grant {program.node} --allow root"
        return Hint(
            f"the image expects to start as root, which this node does not allow; to allow it: {command}"
        )
    level = program.level if program else Level.REDUCED
    for line in reversed(output.decode(errors="replace").splitlines()[-LAST_LINES:]):
        if program and program.is_in_snap and re.match(r"exec \S+: operation not permitted", line):
            return Hint(_OF_SNAP)
        for pattern, why in ((_UNWRITABLE, _READ_ONLY), (_FORBIDDEN, level.value)):
            if match := pattern.search(line):
                paths = (*reversed(_PATH.findall(line[: match.start()])), *_PATH.findall(line[match.end() :]))
                path = printable(paths[0], _SHOWN) if paths else ""
                return Hint(f"{path}: {why}" if path else why, path)
    return Hint()
