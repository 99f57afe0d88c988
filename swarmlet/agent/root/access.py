"""Connects a stream of the coordinator to a root helper, while the owner of the device allows that.

After the request the native engine moves the bytes, so the agent never reads what is typed or shown.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
import os
import socket
import subprocess
import threading
from collections.abc import AsyncIterator
from typing import Final

import msgspec

from swarmlet.agent.host.durability import contained
from swarmlet.agent.root.obstacles import CONSENT, Obstacle, Placement, find_obstacle
from swarmlet.config import sharing
from swarmlet.config.node_settings import Config
from swarmlet.errors import Code, SwarmletError, error
from swarmlet.link.events import Carried
from swarmlet.link.stream_descriptors import StreamDescriptors
from swarmlet.link.stream_targets import RebootTarget, RootTarget
from swarmlet.model import root_messages
from swarmlet.model.root_messages import Greeting, RootRequest
from swarmlet.system import installation
from swarmlet.system.capabilities import own_unit

_log = logging.getLogger("swarmlet.agent.root")

#: Seconds for the helper to start on a small and busy device.
_START_S: Final = 25.0
#: Seconds between two checks of the owner's consent while a shell is open.
CHECK_S = 1.0
_SILENT: Final = Obstacle(
    "its root helper does not respond",
    f"on the device, see  sudo journalctl -t swarmlet-root,  and run  {CONSENT}  again",
)
_REFUSED: Final = Obstacle(
    "its root helper accepts only the main process of swarmlet.service",
    "if the agent is being updated, try again when that has finished",
)


@contextlib.asynccontextmanager
async def open_root(config: Config, node: str, target: RootTarget) -> AsyncIterator[StreamDescriptors]:
    """Start a shell, a command or a reboot on the host of the node with this name.

    Raises:
        SwarmletError: ``SWL-670`` the owner has not allowed it, ``SWL-671`` this agent has no way to root.
    """
    if not await _is_allowed(config):
        raise error(Code.ROOT_NOT_ALLOWED, node=node)
    is_reboot = isinstance(target, RebootTarget)
    request = (
        RootRequest(reboot=True)
        if isinstance(target, RebootTarget)
        else RootRequest(target.command, target.terminal)
    )
    with await _reach_helper(node, request) as connection:
        _log.info("an administrator %s", "reboots this device" if is_reboot else "has root access")

        async def ended(_: Carried) -> None:
            return None

        watch = asyncio.ensure_future(_close_without_consent(config, connection))
        try:
            yield StreamDescriptors(connection.fileno(), connection.fileno(), ended, ends_with_source=True)
        finally:
            watch.cancel()
            with contextlib.suppress(OSError):  # the engine may still have its copy
                connection.shutdown(socket.SHUT_RDWR)


async def _is_allowed(config: Config) -> bool:
    return (await asyncio.to_thread(sharing.in_effect, config)).privileged


async def _close_without_consent(config: Config, connection: socket.socket) -> None:
    while await _is_allowed(config):  # noqa: ASYNC110 - the consent is a file
        await asyncio.sleep(CHECK_S)
    with contextlib.suppress(OSError):
        connection.shutdown(socket.SHUT_RDWR)


async def _reach_helper(node: str, request: RootRequest) -> socket.socket:
    """Return a connection to a helper that has got the request."""
    loop = asyncio.get_running_loop()
    with contextlib.ExitStack() as failed:
        try:
            connection = failed.enter_context(_connect(node))
            async with asyncio.timeout(_START_S):
                length = root_messages.read_length(await _receive(connection, root_messages.LENGTH.size))
                greeting = msgspec.json.decode(await _receive(connection, length), type=Greeting)
                if not greeting.challenge:
                    raise _refuse(node, _REFUSED)
                await loop.sock_sendall(connection, greeting.challenge + root_messages.pack_message(request))
        except (OSError, ValueError, msgspec.MsgspecError) as fault:
            _log.warning("the root helper does not respond", extra={"detail": repr(fault)})
            raise _refuse(node, _SILENT) from None
        failed.pop_all()
    return connection


def read_placement() -> Placement:
    """Return how this agent runs."""
    return Placement(os.geteuid() == 0, contained(), own_unit(), installation.is_update())


def _connect(node: str) -> socket.socket:
    """Connect to the helper of the agent's service, or start one as a child if this agent is root."""
    placement = read_placement()
    obstacle = find_obstacle(placement)
    if obstacle is None:
        return _start_child()
    if placement.unit != "swarmlet" or not os.path.exists(root_messages.SOCKET):  # noqa: PTH110
        raise _refuse(node, obstacle)
    with contextlib.ExitStack() as failed:
        connection = failed.enter_context(socket.socket(socket.AF_UNIX, socket.SOCK_STREAM))
        connection.setblocking(False)  # noqa: FBT003 - the parameter has no name
        connection.connect(root_messages.SOCKET)
        failed.pop_all()
    return connection


def _start_child() -> socket.socket:
    near, far = socket.socketpair()
    with far, contextlib.ExitStack() as failed:
        failed.enter_context(near).setblocking(False)  # noqa: FBT003 - the parameter has no name
        words = (*installation.command("swarmlet"), root_messages.AS_HELPER, root_messages.PARENT)
        child = subprocess.Popen(words, stdin=far.fileno(), stdout=subprocess.DEVNULL, start_new_session=True)
        threading.Thread(target=child.wait, name="root-helper", daemon=True).start()
        failed.pop_all()
    return near


async def _receive(connection: socket.socket, count: int) -> bytes:
    loop, data = asyncio.get_running_loop(), b""
    while len(data) < count and (more := await loop.sock_recv(connection, count - len(data))):
        data += more
    return data


def _refuse(node: str, obstacle: Obstacle) -> SwarmletError:
    return error(Code.ROOT_UNAVAILABLE, node=node, detail=obstacle.detail, hint=obstacle.hint)
