"""``stratoswarm cp``: copies files and folders into a replica or out of it, on any node."""

from __future__ import annotations

import argparse
import contextlib
import os
import posixpath
import re
import shlex
import shutil
import threading
from collections.abc import Callable, Iterable, Iterator, Sequence
from functools import partial
from pathlib import Path

from swarmlet.cli.admin.workloads.exec_command import PartSender, received
from swarmlet.cli.output import replicas
from swarmlet.cli.parser import Parser, add_common
from swarmlet.cli.render import ReaderGoneError, Renderer
from swarmlet.cli.words import whole
from swarmlet.client import copy_in
from swarmlet.client.api import Api
from swarmlet.client.copy_out import Remarks, fetch, fetch_content
from swarmlet.client.folder_archive import refuse_special, special
from swarmlet.client.inputs import descriptor_of, open_input, output_descriptor_of
from swarmlet.errors import Code, Exit, SwarmletError, error, usage_error
from swarmlet.model import parts
from swarmlet.model.parts import Part
from swarmlet.model.requests import FilesRequest
from swarmlet.workloads.file_copy import as_text

#: Bytes of a replica's errors that are kept.
_MOST_WORDS = 64 * 1024
#: Links that get a line each.
_MOST_LINKS = 5
#: Lines of tar that say nothing about a file, or only of its time.
_NO_FAULT = re.compile(
    "Exiting with failure|Error is not recov|error exit delayed|Removing leading|time stamp"
)
#: A workload within its application, as ``blog/db``.
_IN_APP = r"[a-z0-9-]+/[a-z0-9-]+"


def add_cp(parser: Parser) -> None:
    """Add the arguments of ``cp``."""
    add_common(parser)
    parser.add_argument(
        "paths",
        nargs="+",
        metavar="PATH",
        help="what to copy, and where to; NAME:PATH is inside a workload, - is a tar archive in a pipe",
    )
    parser.add_argument("--replica", type=whole, metavar="N", help="which replica (the first that runs)")
    parser.add_argument("-r", "-R", action="store_true", help="as for cp; folders are copied without it too")
    parser.set_defaults(run=copy)


def copy(args: argparse.Namespace, api: Api, render: Renderer) -> Exit:
    """Copy files into a replica or out of it, as ``cp -r`` does; name what is left out, and go on."""
    *sources, target = args.paths
    destination = _parse_remote(target)
    remotes = (source for source in sources if not (destination and os.path.lexists(source)))
    places = [place for source in remotes if (place := _parse_remote(source))]
    open_remote = partial(_remote, api, args.replica)
    if destination is not None and sources and not places:
        with _explaining(render, f"{target} may have a part of a file; run the same command again"):
            upload = _upload_archive if sources == ["-"] else partial(_upload_files, sources)
            return upload(partial(open_remote, destination, into=True), render)
    if destination is None and sources and len(places) == len(sources):
        opens = [partial(open_remote, place, into=False) for place in places]
        if (descriptor := output_descriptor_of(target)) is not None:
            return _download_stream(opens, target, descriptor, render)
        _refuse_target(target, len(sources))
        with _explaining(render, f"what is in {target} of it is whole, and the rest is missing"):
            return max(_download(open_source, target, render) for open_source in opens)
    hint = "stratoswarm cp FILE... NAME:PATH, or  stratoswarm cp NAME:PATH FOLDER"
    if destination is not None and places:
        hint += f"; if {target} is a file here, write {shlex.quote(f'./{target}')}"
    raise usage_error("cp copies from here into a workload, or from there to here", hint)


def _remote(api: Api, number: int | None, place: tuple[str, str], *, into: bool) -> Remote:
    """Open a path inside a workload; the workload's name may include the replica."""
    name, replica = replicas.meant(api, place[0], number)
    return Remote(api, name, place[1], replica, into=into)


@contextlib.contextmanager
def _explaining(render: Renderer, remains: str) -> Iterator[None]:
    """Print what an interrupted copy leaves behind."""
    try:
        yield
    except KeyboardInterrupt:
        render.warn(f"the copy was interrupted: {remains}")
        raise


def _parse_remote(text: str) -> tuple[str, str] | None:
    """Return workload and path of ``NAME:PATH`` or ``APP/NAME:PATH``; ``None`` for a path on this machine."""
    name, colon, path = text.partition(":")
    is_name = "/" not in name or (re.fullmatch(_IN_APP, name) and not os.path.lexists(text))
    if not (colon and name and is_name):
        return None
    return name, "~/." if path in {"~", "~/"} else path or "."  # no copy is named ~


def _own_name(path: str) -> str:
    """Return the name that a path gets in a folder; none for ``FOLDER/.``, which stands for the content."""
    name = posixpath.basename(path.rstrip("/"))
    return "" if name in {".", ".."} else name


def _report(remote: Remote, left_out: Sequence[str], render: Renderer) -> Exit:
    """Name all that was not copied, at both ends."""
    faults = [*left_out, *remote.faults]
    if not faults:
        return Exit.DONE
    if len(faults) == 1:
        return render.fail(remote.refused(faults[0], here=bool(left_out)))
    for fault in faults:
        render.warn(f"not copied: {fault}")
    return render.fail(remote.refused("the lines above say what is missing", here=not remote.faults))


class Remote:
    """One end of a copy, inside a replica. It can be read as a file.

    Attributes:
        is_folder: Whether the path is a folder that is there.
        faults: What the replica could not copy, once it has finished.
    """

    def __init__(self, api: Api, name: str, path: str, replica: int | None, *, into: bool) -> None:
        """Open ``path`` in the workload ``name``.

        Raises:
            SwarmletError: It cannot be opened, or there is no such path.
        """
        self.path = path
        self.name = name
        self.faults: list[str] = []
        self._into = into
        request = FilesRequest(path=as_text(path), into=into, replica=replica)
        self.far, buffered = api.workloads.files(name, request)
        self._output = self._bytes(received(self.far, buffered, name, api))
        self._buffer = b""
        try:
            while b"\n" not in self._buffer:
                self._buffer += next(self._output, b"\n")
            first, _, self._buffer = self._buffer.partition(b"\n")
            if not first and self.faults:
                raise self.refused(self.faults[0])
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
                self._ended(parts.read_exit(data), errors)

    def _ended(self, code: int, errors: bytes) -> None:
        """Note what the replica left out. tar names a socket, and exits with 0 all the same."""
        if code in {126, 127}:
            why = "its image has no sh or no tar, which copying needs"
            hint = "add them to the image, or bring files at the start:  stratoswarm run --file FILE IMAGE"
            raise error(Code.COPY_FAILED, workload=self.name, path=self.path, detail=why, hint=hint)
        lines = [line.removeprefix("tar: ") for line in os.fsdecode(errors).split("\n") if line]
        self.faults = [line for line in lines if (code and not _NO_FAULT.search(line)) or " ignored" in line]
        if len(errors) == _MOST_WORDS:
            self.faults[-1:] = ["more files than can be named here"]
        elif code and not self.faults:
            self.faults = [f"exit code {code}"]

    def refused(self, why: str, *, here: bool = False) -> SwarmletError:
        """Return the error of a failed copy, with advice; ``here`` says that the fault is on this machine."""
        if here:
            hint = "mend that on this machine if you need it, and run the same command again"
        elif why.startswith("there is no folder "):
            folder = why.removeprefix("there is no folder ")
            why += f" in {self.name}"
            hint = f"stratoswarm exec {self.name} -- mkdir -p -- {shlex.quote(folder)}"
        elif self._into and re.search("(?i)permission denied|read-only", why):
            place = f"{self.name}:{'/tmp' if self.path == '.' else ''}"  # noqa: S108 - inside the replica
            hint = f"choose a place that it may write, such as a volume, or  stratoswarm cp FILE {place}"
        else:
            place = posixpath.dirname(self.path.rstrip("/")) or ("/" if self.path == "/" else ".")
            hint = f"stratoswarm exec {self.name} -- ls -la {shlex.quote(place)}  shows what it has there"
        return error(Code.COPY_FAILED, workload=self.name, path=self.path, detail=why, hint=hint)

    def read(self, size: int = parts.MOST) -> bytes:
        """Return at most ``size`` bytes; nothing at the end."""
        if not self._buffer:
            self._buffer = next(self._output, b"")
        data, self._buffer = self._buffer[:size], self._buffer[size:]
        return data

    def finish(self) -> None:
        """Wait for the end of the copy.

        Raises:
            SwarmletError: It did not reach its end.
        """
        for _ in self._output:
            pass


# ---- out of a replica


def _refuse_target(target: str, sources: int) -> None:
    """Refuse a ``target`` to which so many sources cannot be copied."""
    path = Path(target)
    needed = path if sources > 1 or not _own_name(target) else path.parent
    try:
        if not needed.is_dir():
            raise _no_folder(needed)
        if path.exists() and (kind := special(path.stat().st_mode)):
            hint = f"write  /dev/stdout > {shlex.quote(target)}  in its place"
            raise usage_error(f"{target} is neither a file nor a folder, but {kind}", hint)
    except OSError as failure:
        detail = f"{target} cannot be written: {(failure.strerror or '').lower()}"
        raise usage_error(detail, "choose another folder") from None


def _no_folder(folder: Path) -> SwarmletError:
    return usage_error(f"there is no folder {folder} here", f"mkdir -p {shlex.quote(str(folder))}")


def _download(open_remote: Callable[[], Remote], target: str, render: Renderer) -> Exit:
    """Copy one file or folder out of a replica, and say what went wrong."""
    local, remarks = Path(target), Remarks([], [])
    try:
        remote = open_remote()
        with remote.far:
            if not remote.is_folder and remote.path.endswith("/"):
                return render.fail(remote.refused("it is no folder"))
            if not remote.is_folder and target.endswith("/") and not local.is_dir():
                return render.fail(_no_folder(local))
            fetch(local / _own_name(remote.path) if local.is_dir() else local, remote, remarks)
    except SwarmletError as failure:
        if failure.code != Code.COPY_FAILED:
            raise
        return render.fail(failure)
    for link in remarks.links[:_MOST_LINKS]:
        render.warn(f"{link}, which was not copied along")
    if len(remarks.links) > _MOST_LINKS:
        render.warn(f"{len(remarks.links) - _MOST_LINKS} more links lead out of the copy")
    return _report(remote, remarks.left_out, render)


def _download_stream(
    opens: Sequence[Callable[[], Remote]], target: str, descriptor: int, render: Renderer
) -> Exit:
    """Write a tar archive to ``-``, as ``docker cp`` does, or a file's content to the path of a pipe."""
    if len(opens) > 1:
        raise usage_error(f"{target} takes one file or folder, and there are several", "copy them one by one")
    if target == "-" and os.isatty(descriptor):
        hint = "add  | tar -x;  to see a file, write /dev/stdout in place of -"
        raise usage_error("- stands for a tar archive, which a terminal cannot show", hint)
    remote, left_out = opens[0](), list[str]()
    with remote.far:
        if remote.is_folder and target != "-":
            raise usage_error(f"{remote.path} is a folder", f"write - in place of {target} for a tar archive")
        try:
            with open(descriptor, "wb", closefd=False) as output:
                if target == "-":
                    shutil.copyfileobj(remote, output)
                else:
                    fetch_content(output, remote, left_out)
        except BrokenPipeError:
            raise ReaderGoneError from None
    return _report(remote, left_out, render)


# ---- into a replica


def _upload_files(sources: Sequence[str], open_remote: Callable[[], Remote], render: Renderer) -> Exit:
    """Copy files and folders into a replica, and say what went wrong."""
    usable, refusals = _usable(sources)
    if not usable:
        raise refusals[0]
    remote, left_out = open_remote(), list[str]()
    with remote.far:
        _send(copy_in.archive(_named(usable, remote, several=len(sources) > 1), left_out), remote)
    return max([_report(remote, left_out, render), *map(render.fail, refusals)])


def _upload_archive(open_remote: Callable[[], Remote], render: Renderer) -> Exit:
    """Unpack the tar archive on standard input into a folder of a replica, as ``docker cp`` does."""
    hint = "pipe one in, from  tar -c FOLDER;  for the content of one file write /dev/stdin in place of -"
    archive = None if os.isatty(0) else copy_in.open_archive(open_input("-"))
    if archive is None:
        raise usage_error("- stands for a tar archive on standard input, and there is none", hint)
    remote, left_out = open_remote(), list[str]()
    with remote.far:
        if not remote.is_folder:
            raise remote.refused(f"there is no folder {remote.path.rstrip('/')}")
        _send(copy_in.repacked(archive, left_out), remote)
    return _report(remote, left_out, render)


def _usable(sources: Iterable[str]) -> tuple[list[str], list[SwarmletError]]:
    """Return the sources that are files or folders, and the refusals of the others."""
    usable, refusals = [], []
    for source in sources:
        try:
            if source == "-":
                raise usage_error(
                    "- stands for a tar archive, which is copied alone", "copy the others first"
                )
            if descriptor_of(source) is None:
                os.stat(source)  # noqa: PTH116 - Path drops the slash of "file/"
                refuse_special(Path(source))
            usable.append(source)
        except (FileNotFoundError, NotADirectoryError):
            refusals.append(usage_error(f"there is no file {source} here", "look at the path"))
        except OSError as failure:
            detail = f"{source} cannot be read: {(failure.strerror or '').lower()}"
            refusals.append(usage_error(detail, "look at the path"))
        except SwarmletError as refusal:
            refusals.append(refusal)
    return usable, refusals


def _named(sources: Sequence[str], remote: Remote, *, several: bool) -> list[tuple[str, str]]:
    """Return each source with its name in the replica.

    Raises:
        SwarmletError: The target has to be a folder, and is none.
    """
    if remote.is_folder:
        return [(source, _own_name(source)) for source in sources]
    if several:
        detail = f"{remote.path} is no folder in the workload, and there are several files to copy"
        raise usage_error(detail, "name a folder that is there")
    name = _own_name(remote.path)
    if not name or (remote.path.endswith("/") and not Path(sources[0]).is_dir()):
        raise remote.refused(f"there is no folder {remote.path.rstrip('/')}")
    return [(sources[0], name)]


def _send(archive: Iterable[bytes], remote: Remote) -> None:
    """Send the pieces of a tar archive to a replica, and wait until it has unpacked them."""

    def send() -> None:
        line, waiting = PartSender(remote.far), bytearray()
        for piece in archive:
            waiting += piece
            while len(waiting) >= parts.MOST:
                line.pass_on(bytes(waiting[: parts.MOST]))
                del waiting[: parts.MOST]
        if waiting:
            line.pass_on(bytes(waiting))
        line.pass_on(b"")

    threading.Thread(target=send, daemon=True).start()
    remote.finish()
