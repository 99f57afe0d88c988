"""``stratoswarm up`` and ``cluster init|start``."""

from __future__ import annotations

import argparse
import contextlib
import os
import subprocess
import sys
import time
from pathlib import Path

from swarmlet.cli.admin.api_port import switch_api
from swarmlet.cli.admin.contexts import meant
from swarmlet.cli.numbers import instant
from swarmlet.cli.output import join_command
from swarmlet.cli.parser import Parser, add_common
from swarmlet.cli.render import Renderer
from swarmlet.cli.server import at_boot, up, up_log
from swarmlet.cli.server.up_record import Record, writing
from swarmlet.cli.services import is_kept, last_line, logout_warning, path_advice, service_of
from swarmlet.cli.settings import load_cluster_settings
from swarmlet.client.admin_socket import socket_of
from swarmlet.client.api import Api
from swarmlet.client.connection import ACCESS
from swarmlet.client.context_files import LOCAL
from swarmlet.clock import SystemClock
from swarmlet.config import cluster_settings
from swarmlet.config.load import CLUSTER
from swarmlet.config.show import taken_flags
from swarmlet.coordinator.host import api_address
from swarmlet.coordinator.host.exit_reason import read_end
from swarmlet.errors import Code, Exit, SwarmletError, error, unfinished, usage_error
from swarmlet.model import coordinator_paths
from swarmlet.model.address import parse_address
from swarmlet.model.membership import NodeState
from swarmlet.model.requests import MintRequest
from swarmlet.model.views import ClusterView, MintedView

_JOIN_LINE_LIVES_S = 3600
_ENGINE_MEANS = "the cluster can use Docker or Podman on the device, which gives it root access to the device"
_NODE_TIMEOUT_S = 10.0
#: ``up -d`` outlasts the process it starts, which must load, then waits for the coordinator and for the node.
_DETACH_TIMEOUT_S = 2 * up.START_TIMEOUT_S + _NODE_TIMEOUT_S
_UP = "the cluster is up:"
_NAME = "stratoswarm"
_NODE_ENDED = "the local node exited with code"
_MEND = "next: fix the node's error above, then run  stratoswarm down  and  stratoswarm up"


# ---- init, start


def add_init(parser: Parser) -> None:
    """Add the options of ``cluster init``."""
    add_common(parser)
    parser.add_argument("--name", default=_NAME, help=f"the cluster's name (default: {_NAME})")
    _add_join(parser)
    parser.set_defaults(run=init)


def init(args: argparse.Namespace, render: Renderer) -> Exit:
    """Found a cluster: its certificate authority, keys and database."""
    if args.join is not None:
        _enter(args, render)
    else:
        render.out(_found(args, render))
    render.say("next: stratoswarm cluster start")
    return Exit.DONE


def _add_join(parser: Parser) -> None:
    parser.add_argument(
        "--join",
        metavar="INVITATION",
        help="join a cluster as an additional coordinator, with the invitation from  stratoswarm cluster"
        " members add",
    )


def _enter(args: argparse.Namespace, render: Renderer) -> None:
    from swarmlet.cli.server.join_group import enter  # noqa: PLC0415 - for this alone

    enter(args.join, load_cluster_settings(args).config, render)


def _found(args: argparse.Namespace, render: Renderer) -> str:
    """Found a cluster and say so; return its id."""
    from swarmlet.coordinator.authority.bootstrap import init_cluster  # noqa: PLC0415 - loads cryptography

    directory = load_cluster_settings(args).config.data_dir
    _check_database(directory)
    token, database = (
        Path(directory, coordinator_paths.JOIN_TOKEN),
        Path(directory, coordinator_paths.DATABASE),
    )
    if token.exists() and not database.exists():
        hint = (
            "run  stratoswarm up --join INVITATION  with the same invitation as before;"
            f" or, to create a new cluster, remove {token}"
        )
        raise usage_error("this machine started joining a cluster as a coordinator, but did not finish", hint)
    record = init_cluster(Path(directory), args.name, SystemClock())
    # No record can show that the clock is wrong, but a reader of this line can notice it.
    when = f"at {instant(record.created_ms)} by this machine's clock"
    render.say(f"created the cluster {record.name} in {directory}, {when}")
    return record.cluster_id


def _found_for_up(args: argparse.Namespace, render: Renderer) -> None:
    """Create the cluster. Scripts get its ID on standard output; people have no use for it."""
    cluster_id = _found(args, render)
    if not sys.stdout.isatty():
        render.out(cluster_id)


def add_start(parser: Parser) -> None:
    """Add the options of ``cluster start``."""
    add_common(parser)
    _add_accept_clock(parser)
    parser.set_defaults(run=start)


def _add_accept_clock(parser: Parser) -> None:
    parser.add_argument(
        "--accept-clock",
        action="store_true",
        help="trust this machine's clock even if it disagrees with the times that the cluster has recorded",
    )


def start(args: argparse.Namespace, render: Renderer) -> Exit | int:
    """Run the coordinator in the foreground until it is stopped."""
    from swarmlet.coordinator.process import run_coordinator  # noqa: PLC0415 - loads everything
    from swarmlet.report import logs  # noqa: PLC0415 - only programs that go on log

    loaded = load_cluster_settings(args)
    _check_database(loaded.config.data_dir)
    logs.configure("debug" if args.debug else loaded.config.log_level, loaded.config.log_format)
    for warning in loaded.warnings:
        render.warn(warning)
    return run_coordinator(loaded, accept_clock=args.accept_clock)


# ---- up


def add_up(parser: Parser) -> None:
    """Add the options of ``up``."""
    add_common(parser)
    parser.add_argument("--name", default=_NAME, help=f"the name of a new cluster (default: {_NAME})")
    parser.add_argument(
        "--no-node", action="store_true", help="start only the coordinator, no node on this machine"
    )
    parser.add_argument(
        "--no-root",
        action="store_true",
        help="do not let containers start as root on this machine's new node,"
        " or on a node that joins with the printed token",
    )
    parser.add_argument(
        "--detach", "-d", action="store_true", help="run in the background;  stratoswarm down  stops it"
    )
    parser.add_argument(
        "--at-boot", action="store_true", help="run as a system service that starts at every boot"
    )
    _add_join(parser)
    _add_accept_clock(parser)
    # For  --detach  itself, to mark the process in the background: it does not detach again, and it writes to
    # a file, where no token may be (T11).
    parser.add_argument("--no-invitation", action="store_true", help=argparse.SUPPRESS)
    parser.set_defaults(run=up_command)


def up_command(args: argparse.Namespace, render: Renderer) -> Exit | int:
    """Start a cluster on this machine and keep it running until interrupted."""
    if args.at_boot:
        return at_boot.install(args, render, _steps(args, render))
    config = load_cluster_settings(args).config
    record = Record(config.data_dir)
    manager = None if is_kept() else service_of(_NAME, config.data_dir)
    if _types_api(args) and _is_running(record):
        render.say("the cluster is already running; all options except --api are ignored")
        return switch_api(Api(socket_of(config.data_dir)), config.api, render)
    _refuse_running(record, render)
    if manager is not None:
        return at_boot.start(manager, config.data_dir, args, render, _steps(args, render))
    for leftover in record.end_leftovers():
        render.warn(
            f"an earlier  stratoswarm up  was killed; stopped its {leftover}, which was still running"
        )
    if args.join is not None and not args.no_invitation:
        _enter(args, render)
    _check_database(config.data_dir)
    _warn_of_second(args, render)
    if args.no_invitation:
        render = Renderer(color=False)  # the parent waits for the messages, also with --quiet
    elif args.detach:
        return _detach(args, config.data_dir, render)
    with up.interruptible() as interrupted:
        node = None if args.no_node else _known_node(config.data_dir)
        has_cluster = os.path.exists(f"{config.data_dir}/{coordinator_paths.DATABASE}")  # noqa: PTH110
        if node is not None and not has_cluster:  # its coordinators run elsewhere
            return _only_node(node, config.data_dir, render, interrupted)
        return _up(args, config.data_dir, node, render, interrupted)


def _types_api(args: argparse.Namespace) -> bool:
    return taken_flags(args, cluster_settings.SETTINGS)["api"] is not None


def _is_running(record: Record) -> bool:
    """Return whether another ``up`` keeps the coordinator of a directory running."""
    try:
        record.check()
    except SwarmletError as failure:
        return failure.code == Code.ALREADY_RUNNING and not read_end(Path(record.directory))
    return False


def _remember_api(args: argparse.Namespace, directory: str) -> None:
    """Let a later ``up`` without the option answer other machines as ``--api`` says."""
    if _types_api(args):
        address = load_cluster_settings(args).config.api
        with contextlib.suppress(OSError):  # the coordinator tells of its disk
            api_address.remember(Path(directory), parse_address(address) if address else None)


def _refuse_running(record: Record, render: Renderer) -> None:
    """Refuse a directory that another ``up`` keeps running; name the end of its coordinator, if any."""
    try:
        record.check()
    except SwarmletError as failure:
        if failure.code == Code.ALREADY_RUNNING and (end := read_end(Path(record.directory))):
            render.say("only this machine's node is running; the coordinator has stopped")
            raise end from None
        if (
            failure.code == Code.ALREADY_RUNNING
        ):  # people type  up -d  for an application, as with Docker Compose
            render.say("the cluster is already running; to start an app, run  stratoswarm deploy")
        raise


def _warn_of_second(args: argparse.Namespace, render: Renderer) -> None:
    """Warn before a cluster is founded in the default directory while another user has one."""
    from swarmlet.boot.installed import has_data  # noqa: PLC0415 - for  up  alone
    from swarmlet.cli.server.other_clusters import beside_roots_service, beside_users  # noqa: PLC0415 - as above

    loaded = load_cluster_settings(args)
    is_new = not loaded.chosen("data_dir") and not has_data(_NAME, loaded.config.data_dir)
    if is_new and not args.no_invitation and (warning := beside_roots_service() or beside_users()):
        render.warn(warning)


def _check_database(directory: str) -> None:
    """Refuse keys without their database: neither a new cluster nor the old one may start with them.

    Founding creates the database before the keys, so a killed ``init`` never leaves keys alone.

    Raises:
        SwarmletError: ``SWL-615``.
    """
    keys = os.path.exists(f"{directory}/ca")  # noqa: PTH110
    if keys and not os.path.exists(f"{directory}/{coordinator_paths.DATABASE}"):  # noqa: PTH110
        raise error(Code.DATABASE_MISSING, path=directory, database=coordinator_paths.DATABASE)


def _up(
    args: argparse.Namespace,
    directory: str,
    node: up.Plan | None,
    render: Renderer,
    interrupted: up.Interrupted,
) -> Exit | int:
    """Keep a coordinator running, and the ``node`` of this machine, or a new node without one."""
    founded = not os.path.exists(f"{directory}/{coordinator_paths.DATABASE}")  # noqa: PTH110
    if founded:
        _found_for_up(args, render)
    api, record = Api(socket_of(directory)), Record(directory)
    children: list[up.Child] = []
    meanwhile = up.Meanwhile(node, children, record, render)
    try:
        plan = _coordinator_plan(args)
        try:
            coordinator, cluster = up.start_coordinator(plan, directory, api, interrupted, meanwhile)
        except up.EndedError as ended:
            if founded:
                render.say(f"the new cluster is kept in {directory}; to start it, run  stratoswarm up  again")
            if ended.code != Exit.REFUSED or node is None:
                raise
            up.end(children)
            return _only_node(node, directory, render, interrupted)
        children.insert(0, coordinator)
        _remember_api(args, directory)
        up.note(children, record)
        if not args.no_node and len(children) == 1:
            # The coordinator may have another port than the one that the node knows.
            known = node and node._replace(words=(*node.words, "--cluster", cluster.endpoints[0]))
            children.append(up.Child(known or _new_node(directory, cluster, api, root=not args.no_root)))
            up.note(children, record)
            _await_node(children[-1], api, render, interrupted)
            if children[-1].given_up:
                render.say(_MEND)
        _welcome(args, cluster, api, render, founded=founded)
        return up.keep_running(children, record, render, interrupted)
    except BaseException as failure:
        up.end(children)
        if isinstance(failure, up.EndedError):
            return failure.code
        raise
    finally:
        record.remove()


def _only_node(node: up.Plan, directory: str, render: Renderer, interrupted: up.Interrupted) -> Exit:
    """Keep the node of this machine running without a coordinator."""
    record = Record(directory)
    is_displaced = _is_displaced(f"{directory}/{coordinator_paths.NODE}")  # then the node only ends its work
    if not is_displaced:
        render.warn(up.ALONE)
    try:
        up.keep_running([up.Child(node)], record, render, interrupted)
    finally:
        record.remove()
    return Exit.REFUSED if is_displaced else Exit.DONE


def _is_displaced(node_directory: str) -> bool:
    """Return whether a restore gave the identity of this machine's node to another machine."""
    from swarmlet.identity.store import copied_uid  # noqa: PLC0415 - as above
    from swarmlet.system.restore_copy import displacement  # noqa: PLC0415 - only without a coordinator

    return displacement(node_directory, copied_uid(node_directory)) is not None


def _welcome(
    args: argparse.Namespace, cluster: ClusterView, api: Api, render: Renderer, *, founded: bool
) -> None:
    """Print that the cluster is up, and which arguments have no effect."""
    if args.name not in {_NAME, cluster.name}:
        render.warn(f"the cluster keeps its name {cluster.name}: --name is only for a new cluster")
    _announce(args, cluster, api, render, founded=founded and not args.no_invitation)
    if (context := meant(args)) != LOCAL:
        step = f"unset {ACCESS} {ACCESS}_FILE" if context == ACCESS else f"stratoswarm context use {LOCAL}"
        render.warn(f"your commands still go to the context {context}, not to this cluster; next: {step}")
    if not args.no_invitation:
        _say_when_it_ends(args, render)


def _say_when_it_ends(args: argparse.Namespace, render: Renderer) -> None:
    if advice := path_advice(_NAME):
        render.say(advice)
    if line := last_line(CLUSTER, args, *(["--no-node"] if args.no_node else [])):
        render.say(line)


def _steps(args: argparse.Namespace, render: Renderer) -> at_boot.Steps:
    """Return the steps that a service cannot take: they print for a person, or are for one start only."""

    def prepare() -> bool:
        directory = load_cluster_settings(args).config.data_dir
        if args.join is not None:
            _enter(args, render)
        _check_database(directory)
        has_database = os.path.exists(f"{directory}/{coordinator_paths.DATABASE}")  # noqa: PTH110
        is_new = not has_database and _known_node(directory) is None
        if is_new:
            _found_for_up(args, render)
        if args.accept_clock:
            up.start_once(_coordinator_plan(args), directory, Api(socket_of(directory)))
        return is_new

    def announce(cluster: ClusterView, api: Api, founded: bool) -> None:
        _announce(args, cluster, api, render, founded=founded)

    return at_boot.Steps(prepare, announce)


def _coordinator_plan(args: argparse.Namespace) -> up.Plan:
    """Return the plan that starts the coordinator, with the settings that the user typed."""
    words = [] if args.config_file is None else ["--config", args.config_file]
    flags = {key.field: key.flag for key in cluster_settings.SETTINGS}
    for field, value in taken_flags(args, cluster_settings.SETTINGS).items():
        flag = flags[field]
        if flag is not None and value is not None:
            words += [flag, value]
    if "--log-level" not in words:
        words += ["--log-level", "warn"]
    # Later starts use the time that the first one recorded.
    once = ("--accept-clock",) if args.accept_clock else ()
    return up.Plan("coordinator", up.program("stratoswarm", "cluster", "start", *words), once=once)


def _known_node(directory: str) -> up.Plan | None:
    """Return the plan that starts the local node if it is a member already."""
    node_directory = f"{directory}/node"
    if any(os.path.exists(f"{node_directory}/identity/{slot}") for slot in "ab"):  # noqa: PTH110
        return up.Plan("node", up.program("swarmlet", "run", "--data-dir", node_directory))
    return None


def _new_node(directory: str, cluster: ClusterView, api: Api, *, root: bool) -> up.Plan:
    """Return the plan that starts a new local node, which joins by a token of its own."""
    node_directory = f"{directory}/node"
    # Devices and folders are used only if the owner shares them.
    allow = ("device", "docker", "exec", "gpu", "ports", *(() if root else ("no-root",)))
    token, _ = _mint(api, expires_s=600, allow=allow)
    words = up.program(
        "swarmlet",
        "join",
        "--token-file",
        "-",
        "--data-dir",
        node_directory,
        "--cluster",
        cluster.endpoints[0],
    )
    return up.Plan("node", words, secret=token)


def _await_node(child: up.Child, api: Api, render: Renderer, interrupted: up.Interrupted) -> None:
    """Wait a moment for the local node to be ready, so that the next command finds it."""
    until = time.monotonic() + _NODE_TIMEOUT_S
    while child.process.poll() is None and time.monotonic() < until:
        interrupted.check()
        if api.cluster.get().nodes.get(NodeState.READY):
            return
        time.sleep(0.03)
    code = child.process.poll()
    if code in up.FINAL:
        child.given_up = True
        render.warn(f"{_NODE_ENDED} {code} and will not be restarted; the cluster keeps running without it")
        return
    render.warn("the local node is not ready yet; the cluster keeps running without it")


def _mint(api: Api, *, expires_s: int, allow: tuple[str, ...] = ()) -> tuple[str, MintedView]:
    from swarmlet._native import TokenSeed  # noqa: PLC0415 - only where a token is made

    seed = TokenSeed.generate()
    request = MintRequest(public_key=seed.public_key, expires_s=expires_s, allow=allow)
    minted = api.tokens.create(request)
    return seed.assemble(minted.signed), minted


def _announce(
    args: argparse.Namespace, cluster: ClusterView, api: Api, render: Renderer, *, founded: bool
) -> None:
    render.say(f"{_UP} {cluster.name}, {cluster.endpoints[0]}, key {cluster.fingerprint[:23]}...")
    for note in cluster.notes:
        render.warn(note)
    allow = ("docker", *(["no-root"] if args.no_root else []))
    create = f"stratoswarm cluster create-join-token --allow {','.join(allow)}"
    # A file, the journal or a container's log keeps this output, and no live token may be there (T11).
    if founded and sys.stdout.isatty():
        token, minted = _mint(api, expires_s=_JOIN_LINE_LIVES_S, allow=allow)
        render.say("to join one device, run this on that device within an hour:")
        if minted.installer is not None:
            render.out(join_command.curl(minted.installer, token))
            render.say("or, if swarmlet is already installed:")
        render.out(f"swarmlet join --token {token}")
        render.say(f"this token ({minted.jti[:12]}) allows containers: {_ENGINE_MEANS}")
        render.say(f"to join more devices: {create}")
    else:
        render.say(f"to join a device: {create}")
    render.say("next: stratoswarm nodes ls, or in a browser:  stratoswarm ui")


def _detach(args: argparse.Namespace, directory: str, render: Renderer) -> Exit | int:
    """Start ``up`` again in a session of its own, and wait until its log says that the cluster is up."""
    log = up_log.path_in(directory)
    founded = not os.path.exists(f"{directory}/{coordinator_paths.DATABASE}")  # noqa: PTH110
    with writing(directory):
        os.makedirs(directory, mode=0o700, exist_ok=True)  # noqa: PTH103
        handle = up_log.begin(directory)
    with os.fdopen(handle, "wb") as file:
        child = subprocess.Popen(
            up.program("stratoswarm", *sys.argv[1:], "--no-invitation"),
            stdin=subprocess.DEVNULL,
            stdout=file,
            stderr=file,
            start_new_session=True,
        )
    until = time.monotonic() + _DETACH_TIMEOUT_S
    while time.monotonic() < until:
        output = Path(log).read_text(errors="replace")
        if _UP in output:
            api = Api(socket_of(directory))
            _announce(args, api.cluster.get(), api, render, founded=founded)
            _pass_on_node(output, render)
            render.say(f"the cluster runs in the background (process {child.pid}, log {log})")
            render.say("to stop it: stratoswarm down")
            if warning := logout_warning():
                render.warn(warning)
            _say_when_it_ends(args, render)
            return Exit.DONE
        for message in (up.WAITS, up.ALONE):
            if message in output:
                if end := read_end(Path(directory)):
                    render.warn(f"the coordinator exited because {end.what} ({end.code}); next: {end.next}")
                render.say(f"{message} (process {child.pid}, log {log})")
                _say_when_it_ends(args, render)
                return Exit.DONE
        code = child.poll()
        if code is not None:
            render.pass_on(Path(log).read_text(errors="replace").rstrip())
            return code or Exit.FAILED
        time.sleep(0.05)
    hint = f"see the log in {log}; to check whether the cluster is up, run  stratoswarm cluster status"
    raise unfinished("starting the cluster", _DETACH_TIMEOUT_S, hint)


def _pass_on_node(output: str, render: Renderer) -> None:
    """Print why the local node ended, which only the log of the background process says."""
    lines = output[: output.index(_UP)].splitlines()
    ended = [line for line in lines if _NODE_ENDED in line]
    if ended:
        error_lines = [index for index, line in enumerate(lines) if line.startswith("error SWL-")]
        render.pass_on("\n".join(line for index in error_lines for line in lines[index : index + 2]))
        render.warn(ended[-1].removeprefix("warning: "))
        render.tell(_MEND)
