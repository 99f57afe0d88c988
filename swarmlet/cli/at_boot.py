"""The steps that ``swarmlet join --at-boot`` and ``stratoswarm up --at-boot`` share.

Both find what the machine has already, gather its settings, install the service, stop the process that ran
until now, and start the service in its place. A failure takes every step back.
"""

from __future__ import annotations

import argparse
import contextlib
import os
import pwd
import re
import shlex
import stat
import subprocess
import time
from collections.abc import Callable, Iterable, Mapping, Sequence
from itertools import pairwise
from pathlib import Path
from typing import Any, Final, NamedTuple

from swarmlet.boot import installed, managers, systemd
from swarmlet.boot import program as programs
from swarmlet.boot.changes import Changes
from swarmlet.boot.installed import Found
from swarmlet.boot.manager import Manager
from swarmlet.boot.optional_files import text_of
from swarmlet.boot.service import AGENT, CLUSTER, Needs, Service, at_boot
from swarmlet.cli.render import Renderer
from swarmlet.cli.services import directory_of, home, path_advice, sudo, sudo_user, to_path
from swarmlet.config import devices, service_settings, sharing
from swarmlet.config.load import NODE, Program, as_variables, load, proxy_variables
from swarmlet.config.node_settings import Config
from swarmlet.config.show import taken_flags
from swarmlet.errors import Code, Exit, SwarmletError, error
from swarmlet.system import installation
from swarmlet.system.path_access import closed

_THINGS: Final = {AGENT: "node", CLUSTER: "cluster"}
_CONFIG: Final = "--config"
#: Options of ``up`` that are no settings.
_SWITCHES: Final = ("--no-node", "--no-root")
_UNPACK: Final = "SWARMLET_UNPACK_DIR"
_SHOWN_LINES: Final = 8


class Given(NamedTuple):
    """Settings as variables, the configuration file, and options that are no settings."""

    variables: Mapping[str, str]
    config_file: str | None = None
    switches: tuple[str, ...] = ()

    def then(self, later: Given) -> Given:
        """Return these settings, changed by later ones."""
        switches = tuple(switch for switch in _SWITCHES if switch in (*self.switches, *later.switches))
        return Given({**self.variables, **later.variables}, later.config_file or self.config_file, switches)

    @property
    def options(self) -> tuple[str, ...]:
        """The words for the command line."""
        return (*self.switches, *((_CONFIG, self.config_file) if self.config_file else ()))


def typed(program: Program[Any], args: argparse.Namespace) -> Given:
    """Return the settings of this command and its environment."""
    switches = tuple(switch for switch in _SWITCHES if getattr(args, switch[2:].replace("-", "_"), False))
    return _given(program, taken_flags(args, program.keys), os.environ, args.config_file, switches)


def of_process(program: Program[Any], pid: int) -> Given:
    """Return the settings with which a process was started, as far as this user may see them."""
    words = [
        part
        for word in installed.arguments_of(pid)
        for part in (word.split("=", 1) if word.startswith("--") else [word])
    ]
    values = dict(pairwise(words))
    flags = {key.field: values.get(key.flag) for key in program.keys if key.flag}
    with contextlib.ExitStack() as stack:
        with contextlib.suppress(OSError):  # its paths may be relative
            stack.enter_context(contextlib.chdir(f"/proc/{pid}/cwd"))
        switches = tuple(switch for switch in _SWITCHES if switch in words)
        return _given(program, flags, installed.environment_of(pid), values.get(_CONFIG), switches)


def _given(
    program: Program[Any],
    flags: Mapping[str, str | None],
    environ: Mapping[str, str],
    config_file: str | None,
    switches: tuple[str, ...],
) -> Given:
    # The node of a cluster has the agent's variables.
    variables = as_variables(NODE, {}, environ) if program is not NODE else {}
    variables |= as_variables(program, flags, environ)
    for name in ("SWARM_DATA_DIR", "STRATOSWARM_DATA_DIR", "SWARM_AUTH_TOKEN_FILE"):
        variables.pop(name, None)
    if environ.get(_UNPACK):
        variables[_UNPACK] = environ[_UNPACK]
    if program is NODE:
        variables |= proxy_variables(environ)
    path = config_file and os.path.abspath(os.path.expanduser(config_file))  # noqa: PTH100, PTH111
    return Given(variables, path, switches)


def stored(manager: Manager) -> Given:
    """Return the settings of a service, which people may have written before it was installed."""
    options = manager.options or ()
    config_file = dict(pairwise(options)).get(_CONFIG)
    switches = tuple(switch for switch in _SWITCHES if switch in options)
    return Given(service_settings.read(manager.program, manager.home), config_file, switches)


# ---- what is there


def what_is_there(program: Program[Any], args: argparse.Namespace) -> Found:
    """Return the node or cluster that the command means, or the directory for a new one.

    Raises:
        SwarmletError: ``SWL-332`` the command would make a second one, ``SWL-401`` a setting is wrong.
    """
    loaded = load(program, taken_flags(args, program.keys), args.config_file)
    name, directory = program.name, loaded.config.data_dir
    service = managers.installed(name, home())
    other = directory if service is None else directory_of(service)
    if os.path.realpath(other) != os.path.realpath(directory) and installed.has_data(name, other):
        undo = "swarmlet leave" if name == AGENT else "stratoswarm down --not-at-boot"
        hint = (
            f"to use the existing one, run  {at_boot(name)} --data-dir {other};"
            f"  or first run  {undo} --data-dir {other}"
        )
        raise error(
            Code.SECOND_BESIDE_IT, thing=_THINGS[name], where=f"whose service uses {other}", hint=hint
        )
    if installed.has_data(name, directory):
        return Found(directory, installed.owner_of(directory))
    others = [] if loaded.chosen("data_dir") else installed.find(name)
    if not others:
        return Found(directory, os.geteuid())
    first = others[0]
    if len(others) > 1 or not (first.uid == os.geteuid() or _user(first.uid) == sudo_user()):
        raise second(name, others)
    return first


def second(program: str, others: Sequence[Found], thing: str = "") -> SwarmletError:
    """Return the refusal of a second node or cluster, with the command for the first of ``others``."""
    directory, uid = others[0]
    command = f"{at_boot(program)} --data-dir {directory}"
    if uid != os.geteuid():
        command = f"sudo {command}" if uid == 0 else f"as {_user(uid)}  {command}"
    hint = (
        f"to use the existing one, run  {command};"
        "  to start another one anyway, give it a separate directory with --data-dir"
    )
    if program == CLUSTER:
        hint += (
            "; to delete the existing cluster with all its data,"
            f" run  {sudo(uid)}stratoswarm down --not-at-boot --data-dir {directory}"
            f"  if it is running or starts at boot, then  {sudo(uid)}{deletion(directory)}"
        )
    where = "in " + " and in ".join(other.directory for other in others)
    return error(Code.SECOND_BESIDE_IT, thing=thing or _THINGS[program], where=where, hint=hint)


def deletion(directory: str) -> str:
    """Return the command that deletes a data directory, which systemd may have made a link."""
    path = Path(directory)
    with contextlib.suppress(OSError):  # it is no link
        target = os.path.normpath(path.parent / path.readlink())
        return shlex.join(["rm", "-rf", target, directory])
    return shlex.join(["rm", "-rf", directory])


def _user(uid: int) -> str:
    return pwd.getpwuid(uid).pw_name


def as_owner(program: Program[Any], found: Found, given: Given, render: Renderer) -> int:
    """Run this command as the user whose node or cluster it is; needs root, which lets that user linger.

    Raises:
        SwarmletError: ``SWL-332``; that user cannot run this program.
    """
    if os.geteuid():
        raise second(program.name, [found])
    user = pwd.getpwuid(found.uid)
    render.say(
        f"the {_THINGS[program.name]} in {found.directory} belongs to {user.pw_name},"
        " so the service will run as that user"
    )
    makes_linger = systemd.is_running() and not systemd.lingers(user.pw_name)
    if makes_linger:
        systemd.let_linger(user.pw_name)
    variables = {**given.variables, f"{program.prefix}DATA_DIR": found.directory}
    try:
        return subprocess.run(
            [*installation.command(program.name), *at_boot(program.name).split()[1:], *given.options],
            env={**variables, "HOME": user.pw_dir, "PATH": os.environ.get("PATH", os.defpath)},
            stdin=subprocess.DEVNULL,
            cwd="/",
            user=user.pw_uid,
            group=user.pw_gid,
            extra_groups=os.getgrouplist(user.pw_name, user.pw_gid),
            check=False,
        ).returncode
    except PermissionError:
        raise second(program.name, [found]) from None
    finally:  # the command may have failed, or taken cron
        if makes_linger and not systemd.UserSystemd(program.name, user.pw_dir).is_known:
            systemd.end_lingering(user.pw_name)


# ---- the service


def needs_of(config: Config | None, given: Given, paths: Iterable[str | None]) -> Needs:
    """Return what a service needs for its node with ``config``, if it has one, and for further files."""
    files = [*paths, given.config_file, given.variables.get(_UNPACK)]
    folders = sharing.in_effect(config).folders if config else ()
    if config is not None:
        files += [*config.readable_dirs, *(folder.path for folder in folders)]
    named = tuple(path for path in files if path)
    return Needs(
        node=config is not None,
        root=any(closed(path, stat.S_IROTH) for path in named),
        devices=bool(config and config.devices),
        groups=devices.groups(config.devices) if config else (),
        paths=named,
        written=tuple(folder.path for folder in folders if not folder.read_only),
    )


class Installation:
    """One run of ``--at-boot``, inside a block of ``changes``.

    Raises:
        SwarmletError: As :func:`swarmlet.boot.managers.chosen`.
    """

    def __init__(self, program: Program[Any], directory: str, changes: Changes, render: Renderer) -> None:
        self._program, self._directory, self._changes, self._render = program, directory, changes, render
        self.manager = manager = managers.chosen(program.name, home(), changes)
        self.was_running = manager.is_known and manager.is_running()
        if self.was_running:
            changes.after_undo(lambda: None if manager.is_running() else manager.start())
        self._before = changes.count
        self._start: tuple[str, ...] = ()
        self._options: tuple[str, ...] = ()
        self.is_changed = False

    def begin(self, given: Given) -> None:
        """Install the program and write its settings.

        Raises:
            SwarmletError: ``SWL-333``.
        """
        name = self._program.name
        variables = {**given.variables, f"{self._program.prefix}DATA_DIR": self._directory}
        os.environ.update(variables)  # for the steps before the service starts
        if any("\n" in text for text in (*variables.values(), *given.options)):
            raise error(
                Code.NOT_INSTALLED, what=str(self.manager.settings), detail="a setting contains a line break"
            )
        launcher = {name: os.environ[name] for name in ("HOME", _UNPACK) if name in os.environ}
        self._start = programs.install(name, self.manager.home, launcher, self._changes)
        self._options = given.options
        text = text_of(self.manager.settings) or (
            f"# Settings of a service, one NAME=value a line. After a change:  {at_boot(name)}\n"
        )
        text = service_settings.with_variables(text, variables)
        has_password = re.search(r"(?im)^https_proxy=.*@", text)
        self._changes.write(self.manager.settings, text, 0o600 if has_password else 0o644)

    def install(self, needs: Needs) -> None:
        """Write the service, and stop it if it runs with other files or settings than it has now."""
        code = (self._start[0],) if installation.is_one_file() else (self._start[0], __file__)
        is_hidden = any(closed(path, stat.S_IROTH) for path in code)
        # A link may lead into a home, as the Python of a virtual environment often does.
        paths = (*needs.paths, *code, self._directory)
        needs = needs._replace(root=needs.root or is_hidden, paths=(*paths, *map(os.path.realpath, paths)))
        needs = needs._replace(processor=installation.processor() if installation.is_one_file() else "")
        service = Service(self._program.name, self._start, self._options, self._directory, needs)
        self.manager.install(service, self._changes)
        self.is_changed = self._changes.count > self._before or self._is_behind()
        if self.is_changed and self.was_running:
            self.manager.stop()

    def _is_behind(self) -> bool:
        """Return whether somebody changed the settings after the running program had read them."""
        lock = installed.lock_of(self._program.name, self._directory)
        return (
            self.was_running
            and lock.exists()
            and self.manager.settings.stat().st_mtime > lock.stat().st_mtime
        )

    def start(self, is_up: Callable[[], bool], seconds: float) -> int:
        """Start the service and wait for it; when it ends instead, show why and take all back.

        Returns:
            0 when the service runs, up or not; else the exit code for this command.
        """
        manager = self.manager
        self._changes.on_failure(lambda: installed.take_back(self._directory))
        self._changes.on_failure(manager.stop)
        code = run_service(manager, is_up, seconds, self._render)
        if code is None:
            return Exit.DONE
        self._changes.undo()
        state = f"the previous boot setup was restored, and the data in {self._directory} is kept"
        self._render.fail(ended(manager, code, state, "fix the problem, then run the same command again"))
        return code if code in {Exit.USAGE, Exit.REFUSED} else Exit.FAILED

    def report(self, undo: str) -> None:
        """Say what starts at boot now, and how to end that."""
        manager, name = self.manager, self._program.name
        if installation.is_one_file():
            directory = os.path.dirname(self._start[0]).replace(f"/lib/{CLUSTER}", "/bin")  # noqa: PTH120
            if directory not in os.get_exec_path():
                self._render.say(to_path(name, directory))
        elif advice := path_advice(name):
            self._render.say(advice)
        word = sudo(os.geteuid())
        self._render.say(
            f"settings: {manager.settings}; log:  {word}{manager.log_command};  to undo:  {word}{undo}"
        )
        news = "" if self.is_changed or not self.was_running else "nothing was changed: "
        self._render.say(f"{news}{manager.name} keeps {name} running, and starts it at every boot")


def run_service(manager: Manager, is_up: Callable[[], bool], seconds: float, render: Renderer) -> int | None:
    """Start a service unless it runs, and wait for it; if it ends, show why and return its exit code."""
    is_started = not manager.is_running()
    if is_started:
        manager.start()
    until = time.monotonic() + seconds
    while not is_up() and time.monotonic() < until:
        if is_started and (code := manager.exit_code()) is not None:
            if reason := reason_in(manager.output()):
                render.pass_on(reason)
            return code
        time.sleep(0.3)
    return None


def reason_in(output: str) -> str:
    """Return the first error in a program's output with its advice, or else the last lines."""
    lines = output.splitlines()
    for index, line in enumerate(lines):
        if line.startswith("error SWL-"):
            ends = (at for at in range(index, len(lines)) if lines[at].lstrip().startswith("next: "))
            return "\n".join(lines[index : next(ends, index) + 1])
    return "\n".join(lines[-_SHOWN_LINES:])


def ended(manager: Manager, code: int, state: str, hint: str) -> SwarmletError:
    """Return the error of a service whose program ended at its start."""
    detail = f"it exited with code {code}"
    return error(Code.SERVICE_FAILED, program=manager.program, detail=detail, state=state, hint=hint)


def run_again(program: Program[Any], directory: str, given: Given, render: Renderer) -> None:
    """Start a node or a cluster in the background, as it ran before its service failed to take it over."""
    words = ("run",) if program is NODE else ("up", "--detach")
    others = {
        name: text for name, text in os.environ.items() if not name.startswith((NODE.prefix, "STRATOSWARM_"))
    }
    process = subprocess.Popen(
        [*installation.command(program.name), *words, "--data-dir", directory, *given.options],
        env={**others, **given.variables},
        stdin=subprocess.DEVNULL,
        stdout=subprocess.DEVNULL,
        stderr=subprocess.DEVNULL,
        start_new_session=True,
    )
    if program is not NODE:
        process.wait()
    render.warn(f"the {_THINGS[program.name]} was restarted in the background with its previous settings")
