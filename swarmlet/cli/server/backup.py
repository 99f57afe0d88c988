"""``stratoswarm cluster backup`` and ``restore``."""

from __future__ import annotations

import argparse
import contextlib
import os
import shlex
import signal
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import TYPE_CHECKING

from swarmlet.cli.admin import contexts
from swarmlet.cli.numbers import instant
from swarmlet.cli.parser import Parser, add_common
from swarmlet.cli.render import Renderer
from swarmlet.cli.server.passphrase import take_passphrase
from swarmlet.cli.server.reexec import become_newest
from swarmlet.cli.settings import load_cluster_settings
from swarmlet.client.admin_socket import check_directory, socket_of
from swarmlet.client.api import Api
from swarmlet.client.context_files import LOCAL
from swarmlet.clock import SystemClock
from swarmlet.errors import Exit, SwarmletError, usage_error
from swarmlet.signals import asking_to_end

if TYPE_CHECKING:
    from swarmlet.coordinator.backups.restore import Restored
    from swarmlet.coordinator.group.lost_changes import Withdrawn

#: For so long nodes remember a removed node, and tell a coordinator that forgot the removal.
GOSSIPED_MS = 7 * 86_400_000
#: Seconds for which a backup waits for the coordinator to name its addresses.
_ASKING_S = 3.0
_NODE_MOVES = (
    "- the node that ran on the old coordinator's machine now runs on this machine, with the same name."
    " If its agent is still running on the old machine, that agent stops"
    " with its workloads (SWL-216) and can join as a new node. The node's volumes are not in this backup:"
    " apps with data on that node wait until you run  stratoswarm volume restore"
)
_TRIAL = (
    "- this is a test restore: no node will connect to it;"
    " start and check the cluster, then stop it and delete the directory"
)


def add_backup(parser: Parser) -> None:
    """Add the arguments of ``cluster backup``."""
    add_common(parser)
    parser.add_argument("file", metavar="FILE", help="the file to write, or - for standard output")
    parser.add_argument(
        "--without-content",
        action="store_true",
        help="exclude pushed images and the files of workloads, which may be large",
    )
    _add_passphrase(parser, "encrypts the keys in the backup")
    parser.set_defaults(run=backup)


def add_restore(parser: Parser) -> None:
    """Add the arguments of ``cluster restore``."""
    add_common(parser)
    parser.add_argument("file", metavar="FILE", help="the backup, or - for standard input")
    purposes = parser.add_mutually_exclusive_group()
    purposes.add_argument(
        "--trial",
        action="store_true",
        help="do a test restore: the copy stays off the network, and the running cluster keeps its nodes",
    )
    purposes.add_argument(
        "--force", action="store_true", help="restore even if the old coordinator is still running"
    )
    parser.add_argument(
        "--keep-access",
        action="store_true",
        help="keep join tokens and users valid; use this only if you have revoked nothing since the backup",
    )
    _add_passphrase(parser, "decrypts the keys in the backup")
    parser.set_defaults(run=restore)


def _add_passphrase(parser: Parser, purpose: str) -> None:
    parser.add_argument(
        "--passphrase-file",
        metavar="FILE",
        help=f"a file with the passphrase that {purpose}, in its first line (default:"
        " prompt for the passphrase)",
    )


def backup(args: argparse.Namespace, render: Renderer) -> Exit:
    """Write the whole cluster into one file, while its coordinator keeps running."""
    from swarmlet.coordinator.backups import backup as work  # noqa: PLC0415 - loads cryptography

    name = contexts.meant(args)
    if name != LOCAL:
        detail = f"a backup reads the coordinator's files, but the context {name} reaches only its API"
        raise usage_error(
            detail, "on the coordinator's machine, run the command with sudo, or add  --data-dir"
        )
    directory = _directory(args)
    become_newest(load_cluster_settings(args).config)
    piped = args.file == "-"
    if piped and sys.stdout.isatty():
        raise usage_error("cannot write a backup to a terminal", f"{_command('backup', args)} > FILE")
    options = work.BackupOptions(
        directory,
        lambda: take_passphrase(args.passphrase_file, render, twice=True),
        SystemClock(),
        content=not args.without_content,
        endpoints=_endpoints(directory),
    )
    _end_in_order()
    manifest = (
        work.stream_backup(options, sys.stdout.buffer) if piped else work.write_backup(options, args.file)
    )
    size = "" if piped else f", {os.stat(args.file).st_size / 1e6:.1f} MB"  # noqa: PTH116
    render.say(f"backed up the cluster {manifest.cluster_name} as of {instant(manifest.made_ms)}{size}")
    name = "FILE" if piped else shlex.quote(args.file)
    render.say(f"to restore it on any machine: stratoswarm cluster restore {name}, with the same passphrase")
    return Exit.DONE


def _endpoints(directory: Path) -> tuple[str, ...]:
    """Return the addresses of the cluster's coordinators for nodes, if the one in ``directory`` runs."""
    endpoints: list[str] = []
    with contextlib.suppress(SwarmletError):
        api = Api(socket_of(str(directory)), timeout_s=_ASKING_S)
        endpoints += api.cluster.get().endpoints
        for coordinator in api.coordinators.list().items:
            endpoints += coordinator.endpoints
    return tuple(dict.fromkeys(endpoints))


def restore(args: argparse.Namespace, render: Renderer) -> Exit:
    """Restore a cluster from a backup, on this machine or another."""
    from swarmlet._native import clock_is_synchronised  # noqa: PLC0415 - only here
    from swarmlet.cli.server.restore_guard import refuse_living  # noqa: PLC0415 - as above
    from swarmlet.coordinator.backups.restore import Purpose, restore_backup  # noqa: PLC0415 - slow to load
    from swarmlet.coordinator.host.timekeeper import Clocks, judge  # noqa: PLC0415 - as above
    from swarmlet.workloads.persistence.volume_notes import Notes, volumes_root  # noqa: PLC0415 - as above

    directory = _directory(args)
    _end_in_order()
    restored = restore_backup(
        args.file,
        directory,
        lambda: take_passphrase(args.passphrase_file, render, twice=False),
        purpose=Purpose(
            SystemClock(),
            args.trial,
            check=None if args.force else refuse_living,
            expect=lambda node, cluster_id, volumes: Notes(volumes_root(node, cluster_id)).expect(volumes),
            keep_access=args.keep_access,
        ),
    )
    manifest, start = restored.manifest, "up" if restored.has_node else "cluster start"
    render.out(manifest.cluster_id)
    render.say(
        f"restored the cluster {manifest.cluster_name} to {directory}, as of {instant(manifest.made_ms)}"
    )
    now_ms = SystemClock().wall_ms()
    if restored.missing:
        render.say(
            f"- {restored.missing} file(s) of images and workloads are not in the backup: push your images"
            " again (stratoswarm image push), and redeploy the workloads that uploaded files"
        )
    for line in (_TRIAL,) if args.trial else (*_about(manifest.made_ms, now_ms), *_describe_access(restored)):
        render.say(line)
    if restored.is_node_copied:
        render.say(_NODE_MOVES)
    if judge(now_ms, manifest.made_ms, clock_is_synchronised) is Clocks.AHEAD:
        render.say(
            f"- this machine's clock is set to {instant(now_ms)}:"
            " if that is right, start the cluster with --accept-clock"
        )
    options = [] if args.data_dir is None else ["--data-dir", os.path.abspath(args.data_dir)]  # noqa: PTH100
    render.say(f"next: {shlex.join(['stratoswarm', *start.split(), *options])}")
    return Exit.DONE


def _about(made_ms: int, now_ms: int) -> Iterator[str]:
    """Yield lines that say which data a restored cluster has and which it lacks."""
    yield (
        "- nodes reconnect automatically with their workloads,"
        " even if the coordinator has a new address on their network"
    )
    yield (
        "- workloads started since the backup will stop, and those stopped since then will run again:"
        " stratoswarm ps"
    )
    yield (
        "- apps that you updated since the backup are not rolled back on their nodes; deploy them again:"
        " stratoswarm problems"
    )
    if now_ms - made_ms > GOSSIPED_MS:
        forgotten = f"{instant(made_ms)} and {instant(now_ms - GOSSIPED_MS)}"
        yield f"- nodes that you removed between {forgotten} are members again: stratoswarm nodes rm NAME"
    else:
        yield (
            "- nodes that you removed since the backup stay removed,"
            " once a node that recorded the removal reconnects; to check: stratoswarm nodes ls"
        )


def _describe_access(restored: Restored) -> Iterator[str]:
    """Yield lines that say how other machines reach a restored cluster, and who is kept out."""
    manifest = restored.manifest
    if manifest.names:
        yield f"- the cluster keeps the name {', '.join(manifest.names)}: point its DNS record here"
    if manifest.api and restored.has_api:
        yield f"- the API opens at {manifest.api} again"
    elif manifest.api:
        yield (
            f"- the API stays off, because this machine does not have its address {manifest.api};"
            " to turn it on: stratoswarm cluster api on ADDRESS"
        )
    yield from describe_withdrawn(restored.withdrawn, "the backup")


def describe_withdrawn(withdrawn: Withdrawn, since: str) -> Iterator[str]:
    """Yield lines that say who is kept out, because the changes after ``since`` are unknown."""
    if withdrawn.revoked:
        yield (
            f"- {withdrawn.revoked} join token(s) were revoked; to add nodes:"
            " stratoswarm cluster create-join-token"
        )
    if withdrawn.suspended:
        yield (
            f"- all users are suspended, in case you removed one since {since}; check them with"
            f"  stratoswarm users ls,  then:  stratoswarm users resume {' '.join(withdrawn.suspended)}"
        )


def _directory(args: argparse.Namespace) -> Path:
    directory = load_cluster_settings(args).config.data_dir
    check_directory(directory)
    return Path(directory)


def _end_in_order() -> None:
    """Treat every signal that ends the program as an interruption, so that no half file is left."""
    for number in asking_to_end():
        signal.signal(number, signal.default_int_handler)


def _command(name: str, args: argparse.Namespace) -> str:
    return shlex.join(["stratoswarm", "cluster", name, args.file])
