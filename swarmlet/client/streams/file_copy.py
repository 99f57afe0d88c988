"""Copies files and folders into a replica or out of it, as ``cp -r`` does."""

from __future__ import annotations

import os
import posixpath
import re
import shlex
import sys
from collections.abc import Callable, Iterable, Iterator, Sequence
from functools import partial
from pathlib import Path

from swarmlet.client.api import Api
from swarmlet.client.folder_archive import refuse_special, special
from swarmlet.client.inputs import descriptor_of
from swarmlet.client.streams import copy_in
from swarmlet.client.streams.copy_out import Remarks, fetch
from swarmlet.client.streams.exec_stream import PartSender, received
from swarmlet.errors import Code, SwarmletError, error, usage_error
from swarmlet.model import exec_frames
from swarmlet.model.causes import cause_of
from swarmlet.model.exec_frames import Part
from swarmlet.model.names import few
from swarmlet.model.outputs import is_output, lacks_output, undeclared
from swarmlet.model.requests import FilesRequest, OutputsRequest
from swarmlet.model.states import TERMINAL, AssignmentState
from swarmlet.model.views import AssignmentView, Goal, WorkloadView
from swarmlet.model.warning_classes import Harmless, WarningText
from swarmlet.model.workload import ends_by_itself
from swarmlet.system import portable
from swarmlet.workloads.file_copy import as_text, missing_folder

#: Bytes of a replica's errors that are kept.
_MOST_WORDS = 64 * 1024
#: Lines of tar that say nothing about a file, or only of its time.
_NO_FAULT = re.compile(
    "Exiting with failure|Error is not recov|error exit delayed|Removing leading|time stamp"
)
#: Refusals of a copy out of a replica that does not run.
_GONE = frozenset({Code.NONE_RUNS, Code.WORKLOAD_NOT_FOUND})
#: Refusals of a copy out of a running replica that do not hold for the outputs of an ended one.
_CLOSED = _GONE | {Code.EXEC_NOT_ALLOWED, Code.NOT_GRANTED}


class Remote:
    """One end of a copy, inside a replica. It can be read as a file.

    Attributes:
        is_folder: Whether the path is a folder that is there.
        faults: What the replica could not copy, once it has finished.
    """

    def __init__(  # noqa: PLR0913 - as the request
        self,
        api: Api,
        name: str,
        path: str,
        replica: int | None,
        *,
        into: bool,
        ref: str = "",
        kept: bool = False,
    ) -> None:
        """Open ``path`` in the workload ``name``, or in the one of that name with the id ``ref``.

        With ``kept`` the path is among the outputs of an ended task.

        Raises:
            SwarmletError: It cannot be opened, or there is no such path.
        """
        self.path = path
        self.name = name
        self.faults: list[str] = []
        self._into = into
        self._is_kept = kept
        if kept:
            joined = api.workloads.outputs(ref or name, OutputsRequest(path=as_text(path), replica=replica))
        else:
            joined = api.workloads.files(
                ref or name, FilesRequest(path=as_text(path), into=into, replica=replica)
            )
        self.far, buffered = joined
        self._output = self._bytes(received(self.far, buffered, name, api))
        self._buffer = b""
        try:
            while b"\n" not in self._buffer:
                self._buffer += next(self._output, b"\n")
            first, _, self._buffer = self._buffer.partition(b"\n")
            if not first and self.faults:
                folder = missing_folder(self.faults[0])
                raise self.refused(self.faults[0]) if folder is None else self.lacks_folder(folder)
        except SwarmletError:
            self.far.close()
            raise
        self.is_folder = first == b"folder"

    def _bytes(self, messages: Iterator[tuple[Part, bytes]]) -> Iterator[bytes]:
        errors = b""
        for kind, data in messages:
            if kind is Part.OUTPUT:
                yield data
            elif kind is Part.ERRORS:
                errors = (errors + data)[:_MOST_WORDS]
            elif kind is Part.EXIT:
                self._ended(exec_frames.read_exit(data), errors)

    def _ended(self, code: int, errors: bytes) -> None:
        """Note what the replica left out. tar names a socket, and exits with 0 all the same."""
        if code in {126, 127}:
            why = "the image has no sh or no tar, and copying needs both"
            hint = (
                "add them to the image, or upload files when the workload starts:  stratoswarm run --file "
                "FILE IMAGE"
            )
            raise error(Code.COPY_FAILED, workload=self.name, path=self.path, detail=why, hint=hint)
        lines = [
            line.removeprefix("tar: ")
            for line in errors.decode(sys.getfilesystemencoding(), "surrogateescape").split("\n")
            if line
        ]
        self.faults = [line for line in lines if (code and not _NO_FAULT.search(line)) or " ignored" in line]
        if len(errors) == _MOST_WORDS:
            self.faults[-1:] = ["more files, which are not listed here"]
        elif code and not self.faults:
            self.faults = [f"exit code {code}"]

    def refused(self, why: str, *, here: bool = False) -> SwarmletError:
        """Return the error of a failed copy, with advice; ``here`` says that the fault is on this machine."""
        if here:
            hint = "if you need those files, fix the problem on this machine and run the same command again"
        elif self._is_kept:
            hint = f"stratoswarm logs {self.name}"
        elif self._into and re.search("(?i)permission denied|read-only", why):
            place = f"{self.name}:{'/tmp' if self.path == '.' else ''}"  # noqa: S108 - inside the replica
            hint = (
                "choose a path that the workload can write to, such as a volume, or  stratoswarm cp FILE "
                f"{place}"
            )
        else:
            place = posixpath.dirname(self.path.rstrip("/")) or ("/" if self.path == "/" else ".")
            hint = (
                f"stratoswarm exec {self.name} -- ls -la {shlex.quote(place)}  lists the files at that path"
            )
        return error(Code.COPY_FAILED, workload=self.name, path=self.path, detail=why, hint=hint)

    def lacks_folder(self, folder: str) -> SwarmletError:
        """Return the error of a copy into a folder that the replica does not have."""
        why = f"there is no folder {folder}"
        if self._is_kept:
            return self.refused(why)
        why += f" in {self.name}"
        hint = f"stratoswarm exec {self.name} -- mkdir -p -- {shlex.quote(folder)}"
        return error(Code.COPY_FAILED, workload=self.name, path=self.path, detail=why, hint=hint)

    def refuse_incomplete(self, left_out: Sequence[str]) -> None:
        """Raise ``SWL-527`` if anything was not copied; ``left_out`` names what failed on this machine."""
        if faults := [*left_out, *self.faults]:
            raise self.refused(few(faults, 3), here=not self.faults)

    def read(self, size: int = exec_frames.MOST) -> bytes:
        """Return at most ``size`` bytes; nothing at the end."""
        if not self._buffer:
            self._buffer = next(self._output, b"")
        data, self._buffer = self._buffer[:size], self._buffer[size:]
        return data

    def unpack(self, archive: Iterable[bytes]) -> None:
        """Send the pieces of a tar archive, and wait until the replica has unpacked them."""
        PartSender(self.far).send_all(archive)
        self.finish()

    def finish(self) -> None:
        """Wait for the end of the copy.

        Raises:
            SwarmletError: It did not reach its end.
        """
        for _ in self._output:
            pass


def newest_tasks(view: WorkloadView, replica: int | None = None) -> list[AssignmentView]:
    """Return the newest assignment of each replica that has one, or only that of ``replica``."""
    newest = {task.replica: task for task in sorted(view.assignments, key=lambda task: task.epoch)}
    return [task for number, task in newest.items() if replica in {None, number}]


def open_source(
    api: Api, view: WorkloadView, path: str, replica: int | None, warn: Callable[[WarningText], None]
) -> Remote:
    """Open a path to copy from: among the outputs of an ended task, else inside a running replica.

    ``warn`` gets a sentence for an output of a task that has not succeeded.

    Raises:
        SwarmletError: As :class:`Remote`; ``SWL-562`` for a path that an ended task does not keep.
    """
    open_remote = partial(Remote, api, view.name, path, replica, into=False, ref=view.workload_id)
    has_ended = _has_ended(view, replica)
    if not is_output(view.spec, path):
        try:
            if not has_ended:
                return open_remote()
        except SwarmletError as failure:
            # A short task ends between the view and the copy.
            may_have_ended = failure.code in _GONE and ends_by_itself(view.spec)
            if not (
                may_have_ended and _has_ended(api.workloads.get(view.workload_id, wait=Goal.ENDED), replica)
            ):
                raise
        if any(lacks_output(cause_of(task)) for task in newest_tasks(view, replica)):
            return open_remote(kept=True)
        raise undeclared(view.name, view.spec, path)
    try:
        # The coordinator refuses a request that names none of several tasks.
        remote = open_remote(kept=has_ended or (replica is None and view.wanted > 1))
    except SwarmletError as failure:
        if has_ended or failure.code not in _CLOSED:
            raise
        return open_remote(kept=True)  # says that the task has not ended, unless it has by now
    if {task.state for task in newest_tasks(view, replica)} != {AssignmentState.SUCCEEDED}:
        warn(
            Harmless.STATE.note(
                f"{path} may be incomplete: the task {'did not succeed' if has_ended else 'is still running'}"
            )
        )
    return remote


def _has_ended(view: WorkloadView, replica: int | None) -> bool:
    states = {task.state for task in newest_tasks(view, replica)}
    return bool(states) and states <= TERMINAL and ends_by_itself(view.spec)


def download(remote: Remote, target: str, remarks: Remarks) -> None:
    """Copy a file or a folder out of a replica to ``target``, or into it if that is a folder.

    Raises:
        SwarmletError: ``SWL-527``: it cannot be copied; ``SWL-400``: the target's folder is missing.
    """
    local = Path(target)
    with remote.far:
        if not remote.is_folder and remote.path.endswith("/"):
            raise remote.refused("it is not a folder")
        if not remote.is_folder and target.endswith(("/", os.sep)) and not local.is_dir():
            raise _no_folder(local)
        fetch(local / _own_name(remote.path) if local.is_dir() else local, remote, remarks)


def upload(sources: Sequence[str], remote: Remote, left_out: list[str], *, several: bool) -> None:
    """Copy files and folders into a replica; ``left_out`` gets a line for each that cannot be read."""
    with remote.far:
        remote.unpack(copy_in.archive(_named(sources, remote, several=several), left_out))


def refuse_target(target: str, sources: int) -> None:
    """Refuse a ``target`` to which so many sources cannot be copied."""
    path = Path(target)
    needed = path if sources > 1 or not _own_name(portable.with_slashes(target)) else path.parent
    try:
        if not needed.is_dir():
            raise _no_folder(needed)
        if path.exists() and (kind := special(path.stat().st_mode)):
            hint = f"write  /dev/stdout > {shlex.quote(target)}  instead"
            raise usage_error(f"{target} is {kind}, not a file or a folder", hint)
    except OSError as failure:
        detail = f"{target} cannot be written: {(failure.strerror or '').lower()}"
        raise usage_error(detail, "choose another folder") from None


def _no_folder(folder: Path) -> SwarmletError:
    return usage_error(f"there is no folder {folder} on this machine", f"mkdir -p {shlex.quote(str(folder))}")


def usable_sources(sources: Iterable[str]) -> tuple[list[str], list[SwarmletError]]:
    """Return the sources that are files or folders, and the refusals of the others."""
    usable, refusals = [], []
    for source in sources:
        try:
            if source == "-":
                raise usage_error(
                    "- (a tar archive on standard input) cannot be combined with other sources",
                    "copy the other files separately",
                )
            if descriptor_of(source) is None:
                os.stat(source)  # noqa: PTH116 - Path drops the slash of "file/"
                refuse_special(Path(source))
            usable.append(source)
        except (FileNotFoundError, NotADirectoryError):
            refusals.append(usage_error(f"there is no file {source} on this machine", "check the path"))
        except OSError as failure:
            detail = f"{source} cannot be read: {(failure.strerror or '').lower()}"
            refusals.append(usage_error(detail, "check the path"))
        except SwarmletError as refusal:
            refusals.append(refusal)
    return usable, refusals


def _named(sources: Sequence[str], remote: Remote, *, several: bool) -> list[tuple[str, str]]:
    """Return each source with its name in the replica.

    Raises:
        SwarmletError: The target has to be a folder, and is none.
    """
    if remote.is_folder:
        return [(source, _own_name(portable.with_slashes(source))) for source in sources]
    if several:
        detail = f"{remote.path} is not a folder in the workload, and there are several files to copy"
        raise usage_error(detail, "specify a folder that exists")
    name = _own_name(remote.path)
    if not name or (remote.path.endswith("/") and not Path(sources[0]).is_dir()):
        raise remote.lacks_folder(remote.path.rstrip("/"))
    return [(sources[0], name)]


def _own_name(path: str) -> str:
    """Return the name that a path gets in a folder; none for ``FOLDER/.``, which stands for the content."""
    name = posixpath.basename(path.rstrip("/"))
    return "" if name in {".", ".."} else name
