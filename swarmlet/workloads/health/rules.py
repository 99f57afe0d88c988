"""Rules for health checks: how an answer counts, when to check again, when to give a replica up. Pure.

The rules:

- The first good answer makes a replica healthy. Until then bad answers do not count for ``start_s``, and
  checks come sooner than ``every_s``, so that nobody waits for a replica that is ready.
- After ``retries`` bad answers in a row the replica is given up. If its check only tells, the replica runs on
  and is unhealthy until the next good answer.
- Reports name the check and its failure in the words of the specification.
"""

from __future__ import annotations

import re
from typing import Final, NamedTuple

from swarmlet.model.causes import Cause, CauseKind
from swarmlet.model.spec import HealthCheck
from swarmlet.model.text import printable, program_name
from swarmlet.workloads.exit_reasons import Exit, describe

#: The first pause while a replica starts, in seconds. Later pauses are a fraction of the time since its
#: start.
SOON_S: Final = 0.25
_PART: Final = 0.5

#: Characters shown of a path, and of the last line of a command's output.
_SHOWN: Final = 100

#: The first line of an answer (RFC 9112, 4).
_STATUS: Final = re.compile(rb"HTTP/\d\.\d (\d{3})(?: [^\r\n]*)?\r?\n")


class Problem(NamedTuple):
    """What is wrong with an answer, and the last line that a command printed; both empty for a good one."""

    text: str = ""
    output: str = ""


class Health(NamedTuple):
    """The state of a run's health check.

    Attributes:
        since: When the run began, or this agent found it, in seconds of any clock that only grows.
        well: Whether there was a good answer, after which a check that only tells has not failed.
        bad: Number of bad answers in a row that count.
    """

    since: float
    well: bool = False
    bad: int = 0


def judged(check: HealthCheck, health: Health, problem: str, now: float) -> Health:
    """Return the health after an answer; ``problem`` is empty when the answer was good."""
    if not problem:
        return health._replace(well=True, bad=0)
    if _is_starting(check, health, now):
        return health
    bad = health.bad + 1
    return health._replace(bad=bad, well=health.well and not (check.only_tells and bad >= check.retries))


def pause_s(check: HealthCheck, health: Health, now: float) -> float:
    """Return the seconds until the next check."""
    if not _is_starting(check, health, now):
        return check.every_s
    return min(check.every_s, max(SOON_S, (now - health.since) * _PART))


def reason_to_give_up(check: HealthCheck, health: Health, problem: str) -> str | None:
    """Return why a replica fails its check, ``None`` while it may pass; ``problem`` is the last answer's."""
    if health.bad < check.retries:
        return None
    times = "" if health.bad == 1 else f" {health.bad} times"
    return f"health check failed{times}: {problem}"


def _is_starting(check: HealthCheck, health: Health, now: float) -> bool:
    return not health.well and now - health.since < check.start_s


# ---- questions and answers


def asked(check: HealthCheck, port: int | None) -> str:
    """Return a description of the check."""
    if check.command:
        return printable(program_name(check.command[0]), _SHOWN)
    if check.grpc:
        return f"gRPC check of {printable(check.service or 'the server', _SHOWN)}"
    return f"port {port}" if check.http is None else f"GET {printable(check.http, _SHOWN)}"


def unreached(check: HealthCheck, port: int | None, why: str) -> str:
    """Return the problem of a check that could not connect."""
    only_connects = check.http is None and not check.grpc
    return (
        f"did not accept the connection ({why})"
        if only_connects
        else f"could not connect to port {port} ({why})"
    )


def http_request(path: str, host: str, port: int) -> bytes:
    """Return a request for ``path``, percent-encoding characters that a path may not have (RFC 3986, 2.1)."""
    target = "".join(chr(code) if 0x21 <= code <= 0x7E else f"%{code:02X}" for code in path.encode())
    lines = (f"GET {target} HTTP/1.1", f"Host: {host}:{port}", "User-Agent: swarmlet", "Accept: */*")
    return "\r\n".join((*lines, "Connection: close", "", "")).encode("ascii")


def http_wrong(first_line: bytes) -> str:
    """Return the problem of an answer by its first line; empty with a status of 200 to 399."""
    match = _STATUS.fullmatch(first_line)
    if match is None:
        return "did not return an HTTP response" if first_line else "closed the connection without a response"
    return "" if 200 <= int(match[1]) < 400 else f"returned status {int(match[1])}"


def command_wrong(outcome: Exit, output: bytes, *, is_cut: bool = False) -> Problem:
    """Return the problem of an ended command, with its last line of output; none with exit code 0.

    Only a whole line is returned, because a part of a secret would not be recognized and hidden.
    """
    if outcome.success:
        return Problem()
    lines = [line for line in output.decode(errors="replace").splitlines()[is_cut:] if line.strip()]
    return Problem(f"ended with {describe(outcome)}", lines[-1].strip() if lines else "")


def with_output(reason: str, output: str) -> tuple[str, Cause]:
    """Return the reason and the cause of a failed check; ``output`` must be free of secrets."""
    shown = printable(output, _SHOWN)
    return f"{reason}: {shown}" if shown else reason, Cause(CauseKind.CHECK_FAILED, output=shown)
