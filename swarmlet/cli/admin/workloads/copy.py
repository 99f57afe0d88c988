"""``stratoswarm cp``: copies files and folders into a replica or out of it, on any node."""

from __future__ import annotations

import argparse
import contextlib
import os
import re
import shlex
import shutil
from collections.abc import Callable, Iterator, Sequence
from functools import partial

from swarmlet.cli.numbers import whole
from swarmlet.cli.output import replicas
from swarmlet.cli.parser import Parser, add_common, add_node
from swarmlet.cli.render import ReaderGoneError, Renderer
from swarmlet.client.api import Api
from swarmlet.client.inputs import open_input, output_descriptor_of
from swarmlet.client.streams import copy_in
from swarmlet.client.streams.copy_out import Remarks, fetch_content
from swarmlet.client.streams.file_copy import (
    Remote,
    download,
    open_source,
    refuse_target,
    upload,
    usable_sources,
)
from swarmlet.errors import Code, Exit, SwarmletError, usage_error
from swarmlet.model.fleets import AT_NODE
from swarmlet.system import portable

#: Links that get a line each.
_MOST_LINKS = 5
#: A workload within its application, as ``blog/db``.
_IN_APP = r"[a-z0-9-]+/[a-z0-9-]+(@[a-z0-9-]+)?"


def add_cp(parser: Parser) -> None:
    """Add the arguments of ``cp``."""
    add_common(parser)
    parser.add_argument(
        "paths",
        nargs="+",
        metavar="PATH",
        help="the sources and the destination; NAME:PATH is a path inside a workload, and - is a tar "
        "archive on standard input or output",
    )
    parser.add_argument(
        "--replica",
        type=whole,
        metavar="N",
        help="the replica or task to use (default: the first running one)",
    )
    parser.add_argument(
        "-r",
        "-R",
        action="store_true",
        help="accepted for compatibility with cp; folders are always copied recursively",
    )
    add_node(parser)
    parser.set_defaults(run=copy)


def copy(args: argparse.Namespace, api: Api, render: Renderer) -> Exit:
    """Copy files into a replica or out of it, as ``cp -r`` does; name what is left out, and go on."""
    *sources, target = args.paths
    destination = _parse_remote(target)
    remotes = (source for source in sources if not (destination and os.path.lexists(source)))
    places = [place for source in remotes if (place := _parse_remote(source))]
    if destination is not None and sources and not places:
        with _explaining(render, f"{target} may contain a partial file; run the same command again"):
            send = _upload_archive if sources == ["-"] else partial(_upload_files, sources)
            return send(partial(_open_target, api, args, destination), render)
    if destination is None and sources and len(places) == len(sources):
        opens = [partial(_open_source, api, args, place, render) for place in places]
        if (descriptor := output_descriptor_of(target)) is not None:
            return _download_stream(opens, target, descriptor, render)
        refuse_target(target, len(sources))
        with _explaining(
            render, f"the files already copied to {target} are complete, and the rest is missing"
        ):
            return max(_download(open_remote, target, render) for open_remote in opens)
    hint = "stratoswarm cp FILE... NAME:PATH, or  stratoswarm cp NAME:PATH FOLDER"
    if destination is not None and places:
        hint += f"; if {target} is a local file, write {shlex.quote(f'./{target}')}"
    raise usage_error("cp copies from this machine into a workload, or from a workload to this machine", hint)


def _open_source(api: Api, args: argparse.Namespace, place: tuple[str, str], render: Renderer) -> Remote:
    """Open a path inside a replica or among its outputs; warn of an output that may be unfinished."""
    name, replica = replicas.meant(api, place[0], args.replica, args.node)
    item = api.workloads.get(name)
    if args.node and AT_NODE not in item.name:
        return Remote(api, name, place[1], replica, into=False)
    return open_source(api, item, place[1], replica, render.warn)


def _open_target(api: Api, args: argparse.Namespace, place: tuple[str, str]) -> Remote:
    """Open a path to copy to; the workload's name may include the replica."""
    name, replica = replicas.meant(api, place[0], args.replica, args.node)
    return Remote(api, name, place[1], replica, into=True)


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
    name, colon, path = portable.partition_path(text)
    is_name = "/" not in portable.with_slashes(name) or (
        re.fullmatch(_IN_APP, name) and not os.path.lexists(text)
    )
    if not (colon and name and is_name):
        return None
    return name, "~/." if path in {"~", "~/"} else path or "."  # no copy is named ~


def _report(remote: Remote, left_out: Sequence[str], render: Renderer) -> Exit:
    """Name all that was not copied, at both ends."""
    faults = [*left_out, *remote.faults]
    if not faults:
        return Exit.DONE
    if len(faults) == 1:
        return render.fail(remote.refused(faults[0], here=bool(left_out)))
    for fault in faults:
        render.warn(f"not copied: {fault}")
    return render.fail(
        remote.refused("see the lines above for the files that were not copied", here=not remote.faults)
    )


# ---- out of a replica


def _download(open_remote: Callable[[], Remote], target: str, render: Renderer) -> Exit:
    """Copy one file or folder out of a replica, and say what went wrong."""
    remarks = Remarks([], [])
    try:
        remote = open_remote()
        download(remote, target, remarks)
    except SwarmletError as failure:
        if failure.code not in {Code.COPY_FAILED, Code.OUTPUT_NOT_KEPT, Code.USAGE}:
            raise
        return render.fail(failure)
    for link in remarks.links[:_MOST_LINKS]:
        render.warn(f"{link}, which was not copied")
    if len(remarks.links) > _MOST_LINKS:
        render.warn(f"{len(remarks.links) - _MOST_LINKS} more links point outside the copied folder")
    return _report(remote, remarks.left_out, render)


def _download_stream(
    opens: Sequence[Callable[[], Remote]], target: str, descriptor: int, render: Renderer
) -> Exit:
    """Write a tar archive to ``-``, as ``docker cp`` does, or a file's content to the path of a pipe."""
    if len(opens) > 1:
        raise usage_error(
            f"only one file or folder can be copied to {target}, but several were given",
            "copy them one by one",
        )
    if target == "-" and os.isatty(descriptor):
        hint = "add  | tar -x;  to print a single file, write /dev/stdout instead of -"
        raise usage_error("- writes a tar archive, which cannot be shown in a terminal", hint)
    remote, left_out = opens[0](), list[str]()
    with remote.far:
        if remote.is_folder and target != "-":
            raise usage_error(
                f"{remote.path} is a folder", f"write - instead of {target} to get a tar archive"
            )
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
    usable, refusals = usable_sources(sources)
    if not usable:
        raise refusals[0]
    remote, left_out = open_remote(), list[str]()
    upload(usable, remote, left_out, several=len(sources) > 1)
    return max([_report(remote, left_out, render), *map(render.fail, refusals)])


def _upload_archive(open_remote: Callable[[], Remote], render: Renderer) -> Exit:
    """Unpack the tar archive on standard input into a folder of a replica, as ``docker cp`` does."""
    hint = (
        "pipe in an archive from  tar -c FOLDER;  to copy the content of a single file, write /dev/stdin "
        "instead of -"
    )
    archive = None if os.isatty(0) else copy_in.open_archive(open_input("-"))
    if archive is None:
        raise usage_error(
            "- reads a tar archive from standard input, but the input is not a tar archive", hint
        )
    remote, left_out = open_remote(), list[str]()
    with remote.far:
        if not remote.is_folder:
            raise remote.lacks_folder(remote.path.rstrip("/"))
        remote.unpack(copy_in.repacked(archive, left_out))
    return _report(remote, left_out, render)
