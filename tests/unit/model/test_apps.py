"""The state of an app, from those of its workloads."""

from __future__ import annotations

import pytest

from swarmlet.model.apps import state_of_app
from tests.unit.client.test_progress import web


@pytest.mark.parametrize(
    ("counts", "reason"),
    [
        ({"running": 2}, ""),
        ({"running": 1, "succeeded": 1}, ""),
        ({"running": 1, "reason": "pi is down"}, "web: 1 of 2 replicas are running; pi is down"),
    ],
)
def test_an_app_that_runs_with_too_few_replicas_says_why(counts, reason) -> None:
    assert state_of_app([("db", web()), ("web", web(wanted=2, **counts))]) == ("running", reason)
