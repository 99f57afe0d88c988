"""Opens a root shell on a node's host, and reboots it. Both are recorded first.

The node decides whether its owner allows that. The check here only spares a refusal the trip to the node.
"""

from __future__ import annotations

import asyncio
import contextlib
from typing import Final

from swarmlet.coordinator.control import lookup
from swarmlet.coordinator.control.context import Context
from swarmlet.coordinator.control.nodes import show_node
from swarmlet.coordinator.control.workloads.streams import Upgrade
from swarmlet.coordinator.store.commands import EnterNode
from swarmlet.errors import Code, SwarmletError, error
from swarmlet.link.node_stream import read_answer
from swarmlet.link.stream_targets import RebootTarget, ShellTarget
from swarmlet.model.agent_facts import PRIVILEGED
from swarmlet.model.exec_frames import Part, Parts, read_exit
from swarmlet.model.membership import ONLINE
from swarmlet.model.records import NodeRecord
from swarmlet.model.requests import RebootRequest, ShellRequest
from swarmlet.model.text import printable
from swarmlet.model.views import NodeView

#: Seconds to wait for the failure of a reboot that the node has accepted.
_FAILURE_S: Final = 10.0


async def open_shell(context: Context, ref: str, request: ShellRequest) -> Upgrade:
    """Run a command or a login shell as root on a node's host; the bytes are ``model/exec_frames.py``.

    Raises:
        SwarmletError: ``SWL-518`` the node is offline, ``SWL-670`` its owner has not allowed it, ``SWL-671``
            its agent is too old or has no way to root.
    """
    node = await lookup.member(context, ref)
    _require_root_access(context, node)
    # A command line may hold a secret: its first word and its length say enough.
    program = next(iter(request.command), "")[:255]
    await _record(context, node, program=program, words=len(request.command))
    size = None if request.terminal is None else (request.terminal[0], request.terminal[1])
    stream = context.services.members.open_stream(node.node_uid, ShellTarget(request.command, size))
    return Upgrade(stream, ends_with_caller=True)


async def reboot(context: Context, ref: str, request: RebootRequest) -> NodeView:
    """Make a node's host reboot, and return the node as it was before.

    Raises:
        SwarmletError: ``SWL-518`` the node is offline, ``SWL-670`` its owner has not allowed it, ``SWL-671``
            its agent is too old or has no way to root, ``SWL-673`` its system refuses.
    """
    node = await lookup.member(context, ref)
    before = show_node(context, node)
    if request.boot_id not in {None, node.boot_id}:
        return before
    _require_root_access(context, node)
    await _record(context, node, reboot=True)
    answer = b""
    async with context.services.members.open_stream(node.node_uid, RebootTarget()) as node_stream:
        with contextlib.suppress(SwarmletError, TimeoutError):  # a reboot may end the connection first
            async with asyncio.timeout(_FAILURE_S):
                answer = await read_answer(node_stream)
    if detail := find_reboot_failure(answer):
        raise error(Code.REBOOT_FAILED, node=node.name, detail=detail)
    return before


def find_reboot_failure(answer: bytes) -> str:
    """Return why a reboot failed, from the answer of a node, which may send anything; empty if it did not."""
    try:
        parts = dict(Parts().feed(answer))
        code = read_exit(parts[Part.EXIT]) if Part.EXIT in parts else 0
    except ValueError:
        return "the node sent an invalid response"
    if code <= 0:  # the shutdown itself may have killed the command
        return ""
    return printable(parts.get(Part.ERRORS, b"").decode(errors="replace"), 300) or f"exit code {code}"


def _require_root_access(context: Context, node: NodeRecord) -> None:
    if node.state not in ONLINE:
        raise error(Code.NODE_UNREACHABLE, node=node.name, detail=f"it is {node.state.in_words}")
    agent = context.services.cluster.agent_of(node.node_uid)
    if agent.update_step:
        detail = f"its agent has version {printable(node.version, 40)}, which is too old for that"
        raise error(Code.ROOT_UNAVAILABLE, node=node.name, detail=detail, hint=agent.update_step)
    if PRIVILEGED not in agent.facts:
        raise error(Code.ROOT_NOT_ALLOWED, node=node.name)


async def _record(
    context: Context, node: NodeRecord, *, program: str = "", words: int = 0, reboot: bool = False
) -> None:
    await context.writer.apply(
        EnterNode(
            at_ms=context.now_ms(),
            actor=context.actor,
            node_uid=node.node_uid,
            name=node.name,
            program=program,
            words=words,
            reboot=reboot,
        )
    )
