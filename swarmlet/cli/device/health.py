"""The check of ``swarmlet health``; it loads little, because container engines run it each minute."""

from __future__ import annotations

import msgspec

from swarmlet import __version__
from swarmlet.errors import Code, SwarmletError, error
from swarmlet.model.health import Health
from swarmlet.report.health import CheckView, HealthView
from swarmlet.report.local import Command, is_starting, send_command

#: Patience with a running agent, in seconds.
TIMEOUT_S = 5.0


def examine(data_dir: str) -> HealthView:
    """Return the health of the agent of ``data_dir``.

    An agent that starts or joins is *degraded*, not failing: it tries again by itself, or ends and prints the
    reason. A restart would only lose time.

    Raises:
        SwarmletError: ``SWL-307`` this device never joined, ``SWL-308`` no agent runs, ``SWL-205`` it
            does not answer.
    """
    try:
        return msgspec.convert(send_command(data_dir, Command("health"), TIMEOUT_S), HealthView)
    except SwarmletError as failure:
        if failure.code != Code.AGENT_NOT_RUNNING:
            raise
        if is_starting(data_dir):
            return _starting()
        if not _has_identity(data_dir):
            raise error(Code.NOT_JOINED, path=data_dir) from None
        raise


def _starting() -> HealthView:
    degraded = Health.DEGRADED.name.lower()
    check = CheckView(
        name="agent", status=degraded, since_seconds=0, why="the agent is starting or joining the cluster"
    )
    return HealthView(status=degraded, node=None, version=__version__, uptime_seconds=0, checks=(check,))


def _has_identity(data_dir: str) -> bool:
    from swarmlet._native import IdentityStore, NativeError  # noqa: PLC0415 - only when no agent answers

    try:
        return IdentityStore(f"{data_dir}/identity").load() is not None
    except NativeError:
        return True
