"""What a deployment says about a domain that is not served."""

from __future__ import annotations

import logging

import pytest

from swarmlet.client.deploy.ports import not_open
from swarmlet.client.log_reporter import LogReporter
from swarmlet.model.views import DomainState, DomainView, NetworkView
from tests.unit.client.test_progress import web

FAILED = DomainView("a.example", "/", "https://a.example", ("web",), DomainState.FAILED, "no answer")


@pytest.mark.parametrize(
    ("listens", "condition", "may_be_starting"),
    [(False, "", True), (False, "crashing", False), (True, "", False), (None, "", False)],
)
def test_only_a_program_without_a_problem_that_does_not_listen_may_still_be_starting(
    caplog, listens, condition, may_be_starting
) -> None:
    item = web(network=NetworkView(domains=(FAILED,)), listens=listens, condition=condition)
    with caplog.at_level(logging.INFO, "swarmlet.client"):
        not_open(None, item, LogReporter(), is_new=True)
    assert caplog.messages[0] == "web: https://a.example is not served: no answer"
    assert ("web may still be starting" in caplog.text) == may_be_starting
