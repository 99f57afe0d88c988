"""Follows the container engine of this device, which may start, end or be updated after the agent.

The engine is asked only after a change of its files: a request would start one that systemd starts on demand,
also one that its owner has stopped.
"""

from __future__ import annotations

import asyncio
import errno
import logging
import os
import socket
from collections.abc import Callable
from functools import partial
from typing import NamedTuple

from msgspec.structs import replace

from swarmlet.agent.host.durability import contained
from swarmlet.agent.threads import detached
from swarmlet.config.drop_privileges import engine_socket
from swarmlet.hardware import engine
from swarmlet.hardware.engine import EngineView, Lack
from swarmlet.model.agent_facts import CLOSED_TO_SERVICE, CLOSED_TO_USER
from swarmlet.model.engines import PODMAN_SOCKET, UPDATE_ENGINE, EngineReport, untested
from swarmlet.system.capabilities import own_unit
from swarmlet.system.privilege import Socket, lacking, lacking_in_unit

_log = logging.getLogger("swarmlet.agent.engine")

#: Seconds between two checks of the files.
CHECK_S = 2.0
#: Most checks between two requests to a socket that gives no answer of an engine.
MOST_SKIPPED = 30
#: Podman's service has no file of its own; its program changes with an update.
_PODMAN = "/usr/bin/podman"


class Signs(NamedTuple):
    """The state of the engines' files.

    Attributes:
        sockets: Each socket with its inode, the time of its last change, and whether this user can connect.
        programs: Files that are new after a restart or an update behind a socket that stays.
    """

    sockets: tuple[tuple[str, int, int, bool], ...] = ()
    programs: frozenset[tuple[str, int, int]] = frozenset()

    def has_news(self, before: Signs) -> bool:
        """Return whether the engine may answer otherwise than at ``before``."""
        return self.sockets != before.sockets or not self.programs <= before.programs


def read_signs(paths: tuple[str, ...]) -> Signs:
    """Return the state of the sockets at ``paths``; no engine notices that."""
    sockets = tuple((*stamp, _is_open(stamp[0])) for stamp in map(_stamp, paths) if stamp)
    programs = (
        _PODMAN if "podman" in path else f"{path.rpartition('/')[0]}/docker.pid" for path, *_ in sockets
    )
    return Signs(sockets, frozenset(filter(None, map(_stamp, programs))))


def _stamp(path: str) -> tuple[str, int, int] | None:
    try:
        status = os.stat(path)  # noqa: PTH116 - a path is text all through the settings
    except OSError:
        return None
    return path, status.st_ino, status.st_ctime_ns


def _is_open(path: str) -> bool:
    """Return whether a program holds a stream socket, without a connection: the kernel refuses the type."""
    try:
        with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as probe:
            return probe.connect_ex(path) == errno.EPROTOTYPE
    except OSError:
        return False


def trouble_of(view: EngineView, docker_host: str) -> str:
    """Return why a found or named engine cannot be used for all images, with the fix; else an empty text."""
    if narrow := engine.narrow_system(view, os.uname().machine):
        return ".  fix: ".join(narrow)
    if view.version is not None:
        return ""
    return _why_unusable(view, engine.paths(docker_host)) or engine.missing_socket(docker_host)


def _why_unusable(view: EngineView, paths: tuple[str, ...]) -> str:
    found = engine_socket(paths)
    if (closed := _closed_socket(view, paths, found)) and own_unit() == "swarmlet":
        return lacking_in_unit(os.geteuid(), closed)
    if found is None:
        return ""
    if view.lack is Lack.FORBIDDEN:
        return lacking(os.geteuid(), (os.getegid(), *os.getgroups()), found, in_container=contained())
    if view.lack is Lack.ABSENT:
        return (
            "containers cannot be run here: the container engine that this agent was using is gone.  fix:"
            f" start that engine, or restart the agent to use {found.path}"
        )
    fix = f".  fix: {UPDATE_ENGINE}" if view.lack is Lack.OLD else ""
    return f"containers cannot be run here: {view.reason}{fix}"


def _closed_to(view: EngineView, paths: tuple[str, ...]) -> str:
    """Return the fact that says who may not use this machine's engine, or an empty text."""
    if view.version is not None or not _closed_socket(view, paths, engine_socket(paths)):
        return ""
    return CLOSED_TO_SERVICE if own_unit() == "swarmlet" else CLOSED_TO_USER


def _closed_socket(view: EngineView, paths: tuple[str, ...], found: Socket | None) -> str:
    """Return the socket that only another user may use, or an empty text."""
    if found is not None:
        return found.path if view.lack is Lack.FORBIDDEN else ""
    folder = PODMAN_SOCKET.rpartition("/")[0]
    is_hidden = os.access(folder, os.F_OK) and not os.access(folder, os.X_OK)
    return PODMAN_SOCKET if is_hidden and PODMAN_SOCKET in paths else ""


class EngineWatch:
    """The container engine as it answered last.

    Args:
        docker_host: The setting ``SWARM_DOCKER_HOST``.
        view: The engine at the agent's start.
        privileged: Whether the owner allows privileged containers.
    """

    def __init__(self, docker_host: str, view: EngineView, *, privileged: bool = False) -> None:
        self._docker_host = docker_host
        self._privileged = privileged
        self._take(view)
        #: The folders with the engine's images and volumes. They stay while the engine is away: a full disk
        #: may have ended it.
        self.folders: tuple[str, ...] = ()
        #: Returns the socket that containers have used, if any; they use no other.
        self.in_use: Callable[[], str] = str
        #: Called after the engine came, went or changed.
        self.on_changed: Callable[[], None] = lambda: None

    def _take(self, view: EngineView) -> None:
        #: What the coordinator gets.
        self.report = EngineReport(
            view.version,
            engine.maps_root(view.path or self._docker_host),
            view.architecture,
            view.lack is Lack.OLD,
            _closed_to(view, engine.paths(self._docker_host)),
            self._privileged,
        )
        #: A warning for the device's owner, or an empty text.
        self.warning = trouble_of(view, self._docker_host)

    def allow(self, *, privileged: bool) -> None:
        """Report from now on whether the owner allows privileged containers."""
        self._privileged = privileged
        self.report = replace(self.report, privileged=privileged)
        self.on_changed()

    async def run(self) -> None:
        """Follow the engine until cancelled."""
        signs, pause, due_in = Signs(), 1, 0
        while self._docker_host != "off":
            await asyncio.sleep(CHECK_S)
            where = self.in_use() or self._docker_host
            before, signs = signs, read_signs(engine.paths(where))
            is_retry, due_in = due_in == 1, max(0, due_in - 1)
            if is_retry or signs.has_news(before) or (self.report.version and not signs.sockets):
                view = await detached(partial(engine.find_engine, where, engine.PATIENCE_S))
                self._update(view)
                self.folders = await detached(partial(engine.find_folders, view)) or self.folders
                pause = min(2 * pause, MOST_SKIPPED) if is_retry else 1
                due_in = pause if view.lack in {Lack.SILENT, Lack.FOREIGN} else 0

    def _update(self, view: EngineView) -> None:
        report, warning = self.report, self.warning
        self._take(view)
        if self.warning not in {warning, ""}:
            _log.warning("%s", self.warning)
        elif report.version and not view.version:
            _log.warning("containers cannot be run here: %s", view.reason)
        if self.report != report:
            if view.version:
                _log.info(
                    "connected to a container engine", extra={"engine": view.version, "socket": view.path}
                )
            if note := untested(view.version):
                _log.info("%s", note)
            self.on_changed()
