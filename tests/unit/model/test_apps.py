"""The state of an app, from those of its workloads."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from swarmlet.model.apps import state_of_app
from swarmlet.model.brief_views import RunRow
from swarmlet.model.membership import NodeState
from swarmlet.model.spec import Mode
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


def test_a_schedule_on_an_offline_node_does_not_take_down_an_app_that_serves() -> None:
    service = replace(web(), down=True, reason="pi is down")
    nightly = replace(service, spec=RunRow(mode=Mode.CRON))
    assert state_of_app([("web", web()), ("nightly", nightly)]) == ("running", "nightly: pi is down")
    assert state_of_app([("nightly", nightly)]) == ("down", "nightly: pi is down")
    assert state_of_app([("web", web()), ("db", service)]) == ("down", "db: pi is down")
