"""``swarmlet join --at-boot``: joins in the foreground, then hands the node over to a service.

The join is the ordinary one, with its messages, and is over before the service starts. So no file holds the
token, but for an ephemeral one, which the agent keeps beside its key.
"""

from __future__ import annotations

import argparse
import atexit
import contextlib
import os
import sys
from collections.abc import Callable
from typing import TYPE_CHECKING, Final, NoReturn

import msgspec

from swarmlet.boot import installed, program
from swarmlet.boot.changes import Changes
from swarmlet.boot.installed import Found
from swarmlet.boot.manager import Manager
from swarmlet.boot.service import AGENT, CLUSTER, Needs
from swarmlet.boot.stopping import stop_process
from swarmlet.cli import at_boot
from swarmlet.cli.at_boot import Given, Installation
from swarmlet.cli.device.root_consent import update_helper
from swarmlet.cli.device.sharing import allow_root
from swarmlet.cli.device.token_input import is_ephemeral, peek_token
from swarmlet.cli.main import guarded
from swarmlet.cli.render import Renderer
from swarmlet.cli.services import home
from swarmlet.config.drop_privileges import engine_socket
from swarmlet.config.load import NODE, Loaded, load
from swarmlet.config.node_settings import Config
from swarmlet.errors import Code, Exit, SwarmletError, error, usage_error
from swarmlet.hardware.engine import paths
from swarmlet.report.local import Command, send_command
from swarmlet.report.ports import bind_loopback
from swarmlet.report.status import StatusView
from swarmlet.system.installation import command, is_one_file
from swarmlet.tokens.claims import Claims, list_allowed

if TYPE_CHECKING:
    from swarmlet._native import Token

#: Joins and ends; it shows the token to its first argument. The second is a token that was read already.
Join = Callable[[Callable[["Token"], None], "Token | None"], int]

#: Seconds for the agent to start on a small device, and then to reach its cluster.
_START_S: Final = 180.0
_CONNECT_S: Final = 30.0
_ANSWER_S: Final = 5.0
_OF_CLUSTER: Final = "node of its own cluster"
#: The data directory of the container forms, on the host.
_OF_CONTAINER: Final = "/opt/swarmlet"


def install(args: argparse.Namespace, render: Renderer, join: Join) -> int:
    """Make the machine start this device's node at boot, and start it now; ``join`` makes a new one."""
    if args.once:
        raise usage_error(
            "--once exits after joining, but --at-boot keeps the agent running",
            "use only one of these options",
        )
    found, typed = _node(args), at_boot.typed(NODE, args)
    directory = args.data_dir = found.directory
    if found.uid != os.geteuid():
        return _install_as_owner(found, typed, args, render)
    is_member = installed.has_data(AGENT, directory)
    atexit.register(_drop_python_agents, home())  # until then modules may be loaded from one
    with Changes() as changes:
        changes.after_undo(lambda: _drop_unpacked(directory))
        installation = Installation(NODE, directory, changes, render)
        running = None if installation.was_running else installed.holder(AGENT, directory)
        earlier = Given({}) if running is None else _settings_of(running, directory)
        given = _stored(installation.manager, is_member=is_member).then(earlier).then(typed)
        loaded = load(NODE, {"data_dir": directory}, given.config_file, given.variables)
        installation.begin(given)
        args.config_file = given.config_file
        allowed = None
        # In the image of a joined machine the service runs already; the agent finds out if it is a clone.
        is_used = is_member or installation.was_running
        peeked = peek_token(args.token, args.token_file, piped=True) if is_used and not running else None
        is_group = is_ephemeral(peeked)
        if is_group and installation.was_running:
            installation.manager.stop()
        if (
            is_group
            or not is_member
            or (args.reset_identity and not running and not installation.was_running)
        ):
            _check_ports(loaded)
            installed.take_back(directory)
            code, allowed = _in_own_process(join, peeked)
            if code:
                changes.undo()
                return code
        is_new = not installation.manager.is_known
        needs = _needs(loaded.config, given, allowed, is_new=is_new)
        if typed.variables.get("SWARM_DOCKER_HOST") and loaded.config.docker_host != "off":
            needs = needs._replace(containers=True)  # the owner names an engine
        installation.install(needs)
        installation.is_changed |= is_group  # its service was stopped
        if running:
            render.say(f"replacing the running agent (process {running}) with the system service")
            changes.after_undo(lambda: at_boot.run_again(NODE, directory, earlier, render))
            stop_process(running, lambda: installed.holder(AGENT, directory) == running)
        if code := installation.start(lambda: _is_up(directory), _START_S):
            return code
    _announce(_status(directory), render, is_member=is_member and not is_group)
    _settle_root_access(loaded.config, args, render)
    installation.report("swarmlet leave --uninstall")
    return Exit.DONE


def _install_as_owner(found: Found, typed: Given, args: argparse.Namespace, render: Renderer) -> int:
    code = at_boot.as_owner(NODE, found, typed, render)
    if args.allows_root and not code:
        allow_root(args, render)
    return code


def _settle_root_access(config: Config, args: argparse.Namespace, render: Renderer) -> None:
    if args.allows_root:
        allow_root(args, render)
    else:
        update_helper(config, render)


def _drop_unpacked(directory: str) -> None:
    """Have the unpacked copy of a one-file ``swarmlet`` removed at the end, unless something may need it."""
    if not is_one_file() or len(command(AGENT)) > 1 or program.has_agent(home()):
        return
    nodes = [node for node in installed.find(AGENT) if not installed.cluster_of(node.directory)]
    if not (nodes or installed.has_data(AGENT, directory) or installed.holder(AGENT, directory)):
        atexit.register(program.remove_own_copy)  # until then modules are loaded from it


def _drop_python_agents(user_home: str | None) -> None:
    """Remove the Python agent that this one replaced, or this one if it was not installed after all."""
    with contextlib.suppress(OSError, SwarmletError):
        program.remove_python_agents(user_home)


def _node(args: argparse.Namespace) -> Found:
    """Return the node that the command means, unless ``stratoswarm up`` or a container runs one."""
    found = at_boot.what_is_there(NODE, args)
    if cluster := installed.cluster_of(found.directory):
        raise at_boot.second(CLUSTER, [found._replace(directory=cluster)], _OF_CLUSTER)
    if installed.has_data(AGENT, found.directory) or args.data_dir or "SWARM_DATA_DIR" in os.environ:
        return found
    clusters = [one for one in installed.find(CLUSTER) if installed.has_data(AGENT, f"{one.directory}/node")]
    if clusters:
        raise at_boot.second(CLUSTER, clusters, _OF_CLUSTER)
    if installed.has_data(AGENT, _OF_CONTAINER):
        hint = (
            "keep using that container, which Docker starts at boot;"
            " or first run  docker exec swarmlet swarmlet leave"
        )
        raise error(
            Code.SECOND_BESIDE_IT, thing="node", where=f"in a container that uses {_OF_CONTAINER}", hint=hint
        )
    return found


def _stored(manager: Manager, *, is_member: bool) -> Given:
    """Return the settings of the service, without the address of a cluster that the device has left."""
    stored = at_boot.stored(manager)
    variables = {
        name: text for name, text in stored.variables.items() if is_member or name != "SWARM_CLUSTER"
    }
    return stored._replace(variables=variables)


def _settings_of(pid: int, directory: str) -> Given:
    """Return the settings of a running agent. It hides its environment from its own user, so it is asked."""
    try:
        told = msgspec.convert(send_command(directory, Command("settings"), _ANSWER_S), dict[str, str])
    except SwarmletError:  # it is still starting
        return at_boot.of_process(NODE, pid)
    config_file = told.pop("--config", None)
    return Given(told, config_file)


def _check_ports(loaded: Loaded[Config]) -> None:
    """Refuse a chosen port that is taken before the token is used, as a join that goes on running does."""
    for field in ("api_port", "metrics_port"):
        port = getattr(loaded.config, field)
        if port is not None and loaded.chosen(field):
            bind_loopback(port, f"SWARM_{field.upper()}", insisted=True).close()


def _in_own_process(join: Join, peeked: Token | None) -> tuple[int, tuple[str, ...] | None]:
    """Join in a child, which may give up root; return its exit code, and what its token allows."""
    reading, writing = os.pipe()
    child = os.fork()
    if child == 0:
        _join_and_exit(join, peeked, writing)
    os.close(writing)
    try:
        with os.fdopen(reading, "rb") as pipe:
            told = pipe.read()
    finally:  # Ctrl-C reaches the child too
        code = os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])
    return (code if code >= 0 else Exit.FAILED), (tuple(told.decode().split()) if told else None)


def _join_and_exit(join: Join, peeked: Token | None, pipe: int) -> NoReturn:
    def tell(token: Token) -> None:
        os.write(pipe, " ".join([*Claims.from_tuple(token.claims).allow, "\n"]).encode())

    code: int = Exit.FAILED
    try:
        if peeked is not None:
            tell(peeked)
        code = guarded(sys.argv, lambda: join(tell, peeked))
    finally:
        os._exit(code)


def _needs(config: Config, given: Given, allowed: tuple[str, ...] | None, *, is_new: bool) -> Needs:
    """Return what the service needs; without a token, a new one gets Docker if that is installed."""
    needs = at_boot.needs_of(config, given, ())
    if allowed is not None:
        return needs._replace(containers="docker" in list_allowed(allowed, is_offered=config.names_engine))
    return needs._replace(containers=engine_socket(paths(config.docker_host)) is not None if is_new else None)


def _status(directory: str) -> StatusView | None:
    with contextlib.suppress(SwarmletError):
        return msgspec.convert(send_command(directory, Command("status"), _ANSWER_S), StatusView)
    return None


def _is_up(directory: str) -> bool:
    """Return whether the agent is connected, or has tried that for so long that the user should know."""
    status = _status(directory)
    return status is not None and (
        status.connected or (status.uptime_seconds > _CONNECT_S and bool(status.connection.why))
    )


def _announce(status: StatusView | None, render: Renderer, *, is_member: bool) -> None:
    if status is None:
        render.warn("the agent is running but is not responding yet; to check it: swarmlet status")
        return
    who = f"{status.node} of the cluster {status.cluster}"
    if is_member:
        render.say(f"this device is already {who}; no token is needed or used")
        for note in status.notes:
            render.warn(note)
    elif status.engine_fault:  # the join ran as root, and the service does not
        render.warn(status.engine_fault)
    if not status.connected:
        render.warn(f"the agent is not connected yet, and keeps trying: {status.connection.why}")
    elif is_member:
        render.say("the node is connected and accepts work")
    else:
        render.say(f"[6/6] {'ready':<11} accepting work as {who}")
