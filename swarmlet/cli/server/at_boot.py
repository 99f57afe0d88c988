"""``stratoswarm up --at-boot``, and ``up`` and ``down`` for a cluster that a service runs."""

from __future__ import annotations

import argparse
import contextlib
import errno
import os
import socket
import time
from collections.abc import Callable
from typing import Final, NamedTuple

from swarmlet.boot import installed
from swarmlet.boot.changes import Changes, remove, remove_if_empty
from swarmlet.boot.manager import Manager
from swarmlet.boot.service import CLUSTER as STRATOSWARM
from swarmlet.boot.service import Needs
from swarmlet.boot.stopping import stop_process
from swarmlet.cli import at_boot
from swarmlet.cli.at_boot import Given, Installation
from swarmlet.cli.render import Renderer
from swarmlet.cli.server import up
from swarmlet.cli.server.up_record import Record
from swarmlet.cli.services import sudo
from swarmlet.client.admin_socket import socket_of
from swarmlet.client.api import Api
from swarmlet.client.transport import ELECTING
from swarmlet.config.cluster_settings import ClusterConfig
from swarmlet.config.load import CLUSTER, NODE, Loaded, load
from swarmlet.errors import Code, Exit, SwarmletError, error, usage_error
from swarmlet.model import coordinator_paths
from swarmlet.model.views import ClusterView
from swarmlet.report.local import Command, send_command
from swarmlet.system.port_holders import holder_of

_UNDO: Final = "stratoswarm down --not-at-boot"
#: Seconds for the coordinator and its node, on a small device.
_START_S: Final = 180.0
#: Seconds after which a running coordinator is reported without its node, or without a leader.
_REST_S: Final = 30.0


class Steps(NamedTuple):
    """The steps that ``up`` also takes without a service.

    Args:
        prepare: Founds or enters the cluster of ``args`` if necessary; returns whether it founded one.
        announce: Prints that a cluster is up, and whether it is new.
    """

    prepare: Callable[[], bool]
    announce: Callable[[ClusterView, Api, bool], None]


def install(args: argparse.Namespace, render: Renderer, steps: Steps) -> int:
    """Make the machine start its cluster at boot, and start it now."""
    from swarmlet.cli.server import sudo_login  # noqa: PLC0415 - loads OpenSSL

    found, typed = at_boot.what_is_there(CLUSTER, args), at_boot.typed(CLUSTER, args)
    if found.uid != os.geteuid():
        return at_boot.as_owner(CLUSTER, found, typed, render)
    directory = args.data_dir = found.directory
    with Changes() as changes:
        installation = Installation(CLUSTER, directory, changes, render)
        running = None if installation.was_running else _process_of(directory)
        earlier = Given({}) if running is None else at_boot.of_process(CLUSTER, running)
        caller = sudo_login.caller()
        given = Given(sudo_login.SETTINGS if caller else {})
        given = given.then(_stored(installation.manager)).then(earlier).then(typed)
        loaded = load(CLUSTER, {"data_dir": directory}, given.config_file, given.variables)
        needs = _needs(loaded.config, given)
        if not installed.has_data(STRATOSWARM, directory):
            _check_port(loaded)
        installation.begin(given)
        args.config_file = given.config_file
        is_idle = running is None and not installation.was_running
        if is_idle and (args.accept_clock or args.join):
            installed.take_back(directory)
        founded = steps.prepare() if is_idle else False
        installation.install(needs)
        if running is not None:
            render.say(f"replacing the running cluster (process {running}) with the system service")
            changes.after_undo(lambda: at_boot.run_again(CLUSTER, directory, earlier, render))
            stop_process(running, lambda: _process_of(directory) is not None)
        start = _Start(directory, has_node=needs.node)
        if code := installation.start(start.is_over, _START_S):
            return code
    start.announce(installation.manager, render, steps, founded=founded)
    if caller and start.cluster and loaded.config.local_logins:
        try:
            render.say(sudo_login.log_in(caller, start.cluster, Api(socket_of(directory))))
        except SwarmletError as failure:
            is_suspended = failure.code == Code.USER_SUSPENDED
            step = "; resume that user, and then repeat this command" if is_suspended else ""
            render.warn(
                f"commands need sudo, because logging in {caller.pw_name} failed: {failure.what}{step}"
            )
        os.sync()  # people test a new service by pulling the plug
    installation.report(_UNDO)
    return Exit.DONE


def _stored(manager: Manager) -> Given:
    """Return the settings of the service; the unit of ``deploy/install.sh`` runs no node."""
    is_pip_form = manager.is_known and manager.options is None
    return at_boot.stored(manager).then(Given({}, switches=("--no-node",) if is_pip_form else ()))


def _process_of(directory: str) -> int | None:
    """Return the ``up`` or the ``cluster start`` that runs a cluster."""
    return Record(directory).keeper() or installed.holder(STRATOSWARM, directory)


def _needs(config: ClusterConfig, given: Given) -> Needs:
    """Return what the service needs; the node of ``up`` may run containers."""
    flags = {"data_dir": f"{config.data_dir}/{coordinator_paths.NODE}"}
    node = None if "--no-node" in given.switches else load(NODE, flags, None, given.variables).config
    needs = at_boot.needs_of(node, given, (config.api_cert, config.api_key, config.agents_dir))
    return needs._replace(root=needs.root or needs.node)


def _check_port(loaded: Loaded[ClusterConfig]) -> None:
    """Refuse a new cluster whose port is taken: it may be that of a cluster that this user cannot see.

    Raises:
        SwarmletError: ``SWL-304``.
    """
    port = loaded.config.port
    try:
        socket.create_server((loaded.config.bind, port)).close()
    except OSError as fault:
        if fault.errno == errno.EADDRINUSE:  # the coordinator reports all else
            raise error(Code.PORT_IN_USE, port=str(port), holder=holder_of(port), key="--port") from None


class _Start:
    """Watches a service's coordinator and node come up."""

    def __init__(self, directory: str, *, has_node: bool) -> None:
        self._directory, self._has_node = directory, has_node
        self.cluster: ClusterView | None = None
        self._answered: float | None = None

    def is_over(self) -> bool:
        """Return whether both are up, or the coordinator runs and the rest is late."""
        if not installed.is_cluster(self._directory):
            return self._is_node_up()
        try:
            self.cluster = Api(socket_of(self._directory)).cluster.get()
        except SwarmletError as failure:
            if failure.code not in ELECTING:
                return False
        self._answered = self._answered or time.monotonic()
        is_up = self.cluster is not None and (not self._has_node or self._is_node_up())
        return is_up or time.monotonic() > self._answered + _REST_S

    def _is_node_up(self) -> bool:
        with contextlib.suppress(SwarmletError):
            status = send_command(f"{self._directory}/node", Command("status"), _REST_S)
            return isinstance(status, dict) and bool(status["connected"])
        return False

    def announce(self, manager: Manager, render: Renderer, steps: Steps, *, founded: bool) -> None:
        """Print what came up."""
        log = sudo(os.geteuid()) + manager.log_command
        if self.cluster is None:
            late = f"the coordinator is not responding yet; to see why:  {log}"
            render.warn(
                up.WAITS if self._answered else late if installed.is_cluster(self._directory) else up.ALONE
            )
            return
        steps.announce(self.cluster, Api(socket_of(self._directory)), founded)
        if self._has_node and not self._is_node_up():
            render.warn(f"the local node is not ready; to see why:  {log}")


def start(manager: Manager, directory: str, args: argparse.Namespace, render: Renderer, steps: Steps) -> int:
    """Start the service of a cluster in place of a plain ``up``.

    Raises:
        SwarmletError: ``SWL-400`` the command has settings that the service lacks, ``SWL-334`` it ended.
    """
    stored = _stored(manager)
    if stored.then(at_boot.typed(CLUSTER, args)) != stored.then(Given({})):
        detail = f"{manager.name} runs this cluster, with the settings in {manager.settings}"
        raise usage_error(detail, "to change them, run the same command with --at-boot")
    if args.accept_clock or args.join:
        installed.take_back(directory)
    founded = steps.prepare()
    watch = _Start(directory, has_node="--no-node" not in stored.switches)
    code = at_boot.run_service(manager, watch.is_over, _START_S, render)
    if code is not None:
        manager.stop()
        raise at_boot.ended(
            manager, code, "the cluster's data is kept", "fix the problem, then run  stratoswarm up"
        )
    watch.announce(manager, render, steps, founded=founded)
    render.say(f"{manager.name} keeps the cluster running; {at_next_boot(manager)}")
    return Exit.DONE


def at_next_boot(manager: Manager) -> str:
    """Return whether the next boot starts a service, with the command that changes that."""
    if manager.starts_at_boot():
        return f"it starts at every boot; to turn that off:  {sudo(os.geteuid())}{_UNDO}"
    return f"it does not start at boot; to change that:  {sudo(os.geteuid())}stratoswarm up --at-boot"


def uninstall(manager: Manager, directory: str, render: Renderer) -> None:
    """Remove the stopped service of a cluster and its settings; the program and all data stay."""
    variables = at_boot.stored(manager).variables
    manager.uninstall()
    remove(manager.settings)
    remove_if_empty(manager.settings.parent)
    installed.take_back(directory)
    log_out(render)
    os.sync()
    render.say(
        "the cluster no longer starts at boot: its service was removed; its data and the program are kept"
    )
    if settings := " ".join(f"{name}={text}" for name, text in variables.items()):
        render.say(f"the service's settings were: {settings}")


def log_out(render: Renderer) -> None:
    """Remove the login that ``up --at-boot`` gave the user who called ``sudo``: nothing answers it now."""
    from swarmlet.cli.server import sudo_login  # noqa: PLC0415 - loads OpenSSL

    if (caller := sudo_login.caller()) and sudo_login.log_out(caller):
        render.say(f"{caller.pw_name} is logged out; commands need sudo again")
