"""``cluster status`` says "none" about problems only if the coordinator does."""

from __future__ import annotations

import argparse

import pytest

from swarmlet.cli.admin.cluster_status import status
from swarmlet.cli.render import Renderer
from swarmlet.errors import Code, error
from swarmlet.model.problems import ProblemList
from tests.fakes.api import FakeApi
from tests.unit.coordinator.api.test_exposition import view

TIMEOUT = error(Code.TIMED_OUT, what_waited="the request", seconds="30")


@pytest.mark.parametrize(
    ("answer", "shown"),
    [
        (ProblemList(items=()), ["none"]),
        (TIMEOUT, [f"unknown: {TIMEOUT.what}"]),
    ],
)
def test_the_line_about_problems(answer, shown, capsys) -> None:
    class Coordinator(FakeApi):
        def get(self, kind, _path):
            if kind is not ProblemList:
                return view()
            if isinstance(answer, Exception):
                raise answer
            return answer

    status(argparse.Namespace(output="table"), Coordinator(), Renderer(color=False, quiet=False))
    lines = capsys.readouterr().out.splitlines()
    assert [line.split(maxsplit=1)[1] for line in lines if line.startswith("problems:")] == shown
