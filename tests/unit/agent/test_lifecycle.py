"""What the agent does with requests to end."""

from __future__ import annotations

import logging
import signal

import pytest

from swarmlet.agent.lifecycle import Signals


async def test_an_agent_says_once_what_told_it_to_end(caplog: pytest.LogCaptureFixture) -> None:
    caplog.set_level(logging.INFO)
    signals = Signals()
    signals._stop(signal.SIGTERM)
    signals._stop(signal.SIGINT)
    assert signals.stopped.is_set()
    assert [(one.message, one.signal) for one in caplog.records] == [("received a signal to stop", "SIGTERM")]  # type: ignore[attr-defined]
