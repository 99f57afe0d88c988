"""Runs the health check of a replica for as long as the replica runs. ``rules.py`` judges the answers.

Loaded with the first replica that has a health check.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
import os
from collections.abc import Awaitable, Callable

from swarmlet.errors import Code, SwarmletError
from swarmlet.model.spec import HealthCheck
from swarmlet.workloads.driver_protocol import Run
from swarmlet.workloads.health import rules
from swarmlet.workloads.logs.output import LogBuffer

logger = logging.getLogger("swarmlet.workloads.checking")

#: The longest first line of an answer, and how much of the rest is read before the connection is closed.
_LINE_BYTES = 4096
_REST_BYTES = 64 * 1024
_ENGINE_UNAVAILABLE = Code.ENGINE_MISSING
#: Bytes kept of a command's output.
_OUTPUT_BYTES = 4096
#: Seconds for reading that rest.
_REST_S = 1.0

#: Gets the reason of a failed check, and the last line that its command printed.
Fails = Callable[[str, str], Awaitable[None]]


async def watch(  # noqa: PLR0913 - one function for each outcome
    run: Run,
    check: HealthCheck,
    *,
    well: bool,
    is_well: Callable[[], None],
    unwell: Fails,
    given_up: Fails,
) -> None:
    """Check a replica until it is given up, or for ever if the check only tells.

    Args:
        run: The running replica.
        check: The health check; its ``ready`` runs beside it, and then says alone whether it is healthy.
        well: Whether the replica was healthy when the previous agent checked.
        is_well: Called at the first good answer, and at the first one after ``unwell``.
        unwell: Called when a check fails that only tells.
        given_up: Called when another check fails.
    """
    if not check.ready:
        await _watch(run, check, is_well, unwell if check.only_tells else given_up, well=well)
        return
    async with asyncio.TaskGroup() as group:
        readiness = group.create_task(_watch(run, check.readiness, is_well, unwell, well=well))
        await _watch(run, check, lambda: None, given_up, well=well)
        readiness.cancel()


async def _watch(
    run: Run, check: HealthCheck, is_well: Callable[[], None], fails: Fails, *, well: bool
) -> None:
    clock = asyncio.get_running_loop().time
    state = rules.Health(since=clock(), well=well)
    while True:
        await asyncio.sleep(rules.pause_s(check, state, clock()))
        problem = await check_once(run, check)
        if problem is None:
            continue
        earlier, state = state, rules.judged(check, state, problem.text, clock())
        if state.well and not earlier.well:
            is_well()
        reason = rules.reason_to_give_up(check, state, problem.text)
        if reason is None:
            continue
        if not check.only_tells:
            await fails(reason, problem.output)
            return
        if earlier.bad < check.retries:
            await fails(reason, problem.output)


async def check_once(run: Run, check: HealthCheck) -> rules.Problem | None:
    """Check once, and return what is wrong.

    Return ``None`` when the container engine is unavailable or the replica was paused: none ends for that.
    """
    port, began, output = check.port or run.port, asyncio.get_running_loop().time(), ""
    try:
        if check.command:
            problem, output = await _result(run, check)
        else:
            problem = await _answer(run, check, port)
    except TimeoutError:
        problem = f"did not respond within {check.timeout_s:g} s"
    except SwarmletError as failure:
        if failure.code == _ENGINE_UNAVAILABLE:
            return None
        problem = f"could not be checked: {failure}"
    except OSError as failure:
        why = os.strerror(failure.errno).lower() if failure.errno else str(failure)
        problem = rules.unreached(check, port, why)
    except Exception as fault:
        # A fault of the agent must not end the checks of a replica.
        logger.exception("a health check failed", extra={"port": port})
        problem = f"could not be checked: {type(fault).__name__}"
    if problem and (run.sight or run.paused_until >= began):
        return None
    return rules.Problem(problem and f"{rules.asked(check, port)} {problem}", output)


async def _result(run: Run, check: HealthCheck) -> rules.Problem:
    output = LogBuffer(_OUTPUT_BYTES)
    async with asyncio.timeout(check.timeout_s):
        outcome = await run.try_inside(check.command, output)
    return rules.command_wrong(outcome, output.data(), is_cut=output.start > 0)


async def _answer(run: Run, check: HealthCheck, port: int | None) -> str:
    if port is None:
        return "cannot be checked: the workload has no port"
    address = await run.address(port)
    if address is None:
        return "cannot be checked: the workload has no network"
    writer: asyncio.StreamWriter | None = None
    try:
        async with asyncio.timeout(check.timeout_s):
            reader, writer = await asyncio.open_connection(*address, limit=_LINE_BYTES)
            if check.grpc:
                return await _grpc_answer(reader, writer, check.service or "", f"localhost:{port}")
            if check.http is None:
                return ""
            writer.write(rules.http_request(check.http, *address))
            line = await _first_line(reader)
        await _read_rest(reader)
        return rules.http_wrong(line)
    finally:
        if writer is not None:
            writer.close()


async def _grpc_answer(
    reader: asyncio.StreamReader, writer: asyncio.StreamWriter, service: str, authority: str
) -> str:
    from swarmlet.workloads.health import grpc  # noqa: PLC0415 - few checks are by gRPC

    answer = grpc.Answer()
    writer.write(grpc.request(service, authority))
    while answer.problem is None:
        writer.write(answer.feed(await reader.read(_LINE_BYTES)))
    return answer.problem


async def _first_line(reader: asyncio.StreamReader) -> bytes:
    try:
        return await reader.readline()
    except ValueError:  # longer than any status line of HTTP
        return b"?"


async def _read_rest(reader: asyncio.StreamReader) -> None:
    """Read the rest of an answer, so that the program does not fail while it writes."""
    left = _REST_BYTES
    with contextlib.suppress(OSError):  # a timeout is one
        async with asyncio.timeout(_REST_S):
            while left > 0 and (part := await reader.read(left)):
                left -= len(part)
