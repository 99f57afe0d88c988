"""The state of an app, from those of its workloads."""

from __future__ import annotations

import pytest

from swarmlet.model.apps import state_of_app
from swarmlet.model.membership import NodeState
from tests.unit.client.test_progress import here, web


@pytest.mark.parametrize(
    ("counts", "reason"),
    [
        ({"running": 2}, ""),
        ({"running": 2, "assignments": here(node_state=NodeState.SUSPECT)}, "web: pi is not responding"),
        ({"running": 1, "succeeded": 1}, ""),
        ({"running": 1, "reason": "pi is down"}, "web: 1 of 2 replicas are running; pi is down"),
    ],
)
def test_an_app_that_runs_with_too_few_replicas_says_why(counts, reason) -> None:
    assert state_of_app([("db", web()), ("web", web(wanted=2, **counts))]) == ("running", reason)
