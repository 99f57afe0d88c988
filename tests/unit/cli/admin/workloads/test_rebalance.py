"""``rebalance`` moves one replica after the other, and only services unless others are named."""

from __future__ import annotations

from typing import Any

import msgspec
import pytest

from swarmlet.cli.cluster import build
from swarmlet.cli.parser import parse
from swarmlet.cli.render import Renderer
from swarmlet.client.api import Api
from swarmlet.model.spec import Mode
from swarmlet.model.states import AssignmentState
from swarmlet.model.views import AssignmentView, WorkloadList, WorkloadView
from swarmlet.model.workload import RestartPolicy
from tests.unit.cli.admin.workloads.test_run import HERE, RUNNING


class Cluster(Api):
    """Two services and a task; one replica is better off on another node."""

    def __init__(self, **service: Any) -> None:
        super().__init__("/nowhere")
        self.service = service
        self.asked: list[str] = []
        self.moved = False

    def get(self, kind: type[Any], _path: str, **_query: str) -> Any:
        if kind is WorkloadList:
            service = msgspec.structs.replace(RUNNING.spec, **self.service)
            lamp = msgspec.structs.replace(RUNNING, spec=service)
            return WorkloadList(items=(lamp, msgspec.structs.replace(RUNNING, workload_id="task")))
        return self.item(moving=False)

    def change(self, _kind: type[Any], method: str, path: str, _body: Any = None) -> Any:
        self.asked.append(f"{method} {path}")
        before, self.moved = self.moved, True
        return self.item(moving=not before)

    def item(self, *, moving: bool) -> WorkloadView:
        if moving:
            return msgspec.structs.replace(RUNNING, assignments=(self.going(),))
        new = msgspec.structs.replace(HERE, assignment_id="ab12.0.2", node="nas", epoch=2)
        ended = msgspec.structs.replace(HERE, state=AssignmentState.STOPPED)
        return msgspec.structs.replace(RUNNING, assignments=(new, ended))

    def going(self) -> AssignmentView:
        return msgspec.structs.replace(HERE, stop=True)


class StartFirst(Cluster):
    """Begins the new copy under a number of its own, and ends the old one later."""

    def __init__(self) -> None:
        super().__init__()
        self.looks = 0

    def item(self, *, moving: bool) -> WorkloadView:
        new = msgspec.structs.replace(HERE, assignment_id="ab12.1.1", replica=1, node="nas")
        if moving:
            return msgspec.structs.replace(RUNNING, assignments=(HERE,), leaving=(0,))
        self.looks += 1
        old = HERE if self.looks < 3 else msgspec.structs.replace(HERE, state=AssignmentState.STOPPED)
        return msgspec.structs.replace(RUNNING, assignments=(new, old))


@pytest.mark.parametrize("service", [{"restart": RestartPolicy.ALWAYS}, {"mode": Mode.SERVICE}])
def test_services_move_until_all_are_well_and_a_task_stays(capsys, service) -> None:
    cluster = Cluster(**service)
    args, _ = parse(build(), ("rebalance",))
    assert args.run(args, cluster, Renderer(color=False)) == 0
    printed = capsys.readouterr()
    assert printed.out == "lamp replica 0: pi to nas\n"
    assert printed.err.startswith("1 workload(s) that run only once were not moved")
    assert cluster.asked == ["POST /v1/workloads/ab12/rebalance"] * 2


def test_a_replica_has_moved_once_the_old_copy_ended(capsys: pytest.CaptureFixture[str]) -> None:
    cluster = StartFirst()
    args, _ = parse(build(), ("rebalance", "lamp"))
    assert args.run(args, cluster, Renderer(color=False)) == 0
    assert capsys.readouterr().out == "lamp replica 0: pi to nas\n"
    assert cluster.looks > 2


def test_nothing_to_move_is_said(capsys: pytest.CaptureFixture[str]) -> None:
    cluster = Cluster()
    cluster.moved = True
    args, _ = parse(build(), ("rebalance", "task"))
    assert args.run(args, cluster, Renderer(color=False)) == 0
    message = (
        "nothing to move: no other node is better, or the workloads have volumes, must run with their"
        " app, or are not fully running\n"
    )
    assert capsys.readouterr() == ("", message)
