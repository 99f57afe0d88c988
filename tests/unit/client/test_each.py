"""Waiting for a task on each of many nodes takes few requests, and leaves none of them out."""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping
from types import SimpleNamespace
from typing import Any
from unittest import mock

import pytest

from swarmlet.client import each, polling
from swarmlet.errors import SwarmletError
from swarmlet.model.membership import NodeState
from swarmlet.model.states import WorkloadState
from swarmlet.model.views import WorkloadView
from tests.unit.client.test_progress import web

FOR_EVER = 10**9


class Cluster:
    """Tasks that succeed after some seconds, on a clock that moves only while the client sleeps."""

    def __init__(self, ends_s: Mapping[str, float]) -> None:
        self.now_s, self.ends_s, self.requests = 0.0, ends_s, Counter[str]()
        #: From when on nodes are offline, the nodes that cannot run their tasks, and the stopped tasks.
        self.offline_s: dict[str, float] = {}
        self.unfit: set[str] = set()
        self.stopped: list[str] = []

    def get(self, node: str) -> WorkloadView:
        self.requests["task"] += 1
        if node in self.unfit:
            return web(workload_id=node, state=WorkloadState.PENDING, reason="no engine")
        is_over = self.now_s >= self.ends_s[node]
        return web(workload_id=node, state=WorkloadState.SUCCEEDED if is_over else WorkloadState.RUNNING)

    def list_nodes(self) -> SimpleNamespace:
        self.requests["nodes"] += 1
        online = (name for name in self.ends_s if self.now_s < self.offline_s.get(name, FOR_EVER))
        return SimpleNamespace(items=[SimpleNamespace(name=name, state=NodeState.READY) for name in online])

    def sleep(self, seconds: float) -> None:
        self.now_s += seconds

    def wait(self, limit_s: float | None = None) -> each.Tasks:
        workloads = SimpleNamespace(get=self.get, stop=self.stopped.append)
        api: Any = SimpleNamespace(workloads=workloads, nodes=SimpleNamespace(list=self.list_nodes))
        clock = SimpleNamespace(monotonic=lambda: self.now_s, sleep=self.sleep)
        tasks = each.Tasks({name: web(workload_id=name) for name in self.ends_s}, {})
        with mock.patch.object(each, "time", clock), mock.patch.object(polling, "time", clock):
            return each.wait_for(api, tasks, mock.Mock(), limit_s)


def test_a_thousand_long_tasks_are_each_fetched_about_once() -> None:
    cluster = Cluster({f"pi{number}": 60 for number in range(1000)})
    assert str(cluster.wait()) == "1000 succeeded"
    assert cluster.now_s <= 60.5
    assert cluster.requests["task"] < 1300
    assert cluster.requests["nodes"] <= 13


def test_offline_nodes_are_not_waited_for_and_a_task_that_cannot_run_is_stopped() -> None:
    cluster = Cluster({"slow": 30, "away": FOR_EVER, "leaves": FOR_EVER, "unfit": FOR_EVER})
    cluster.offline_s, cluster.unfit = {"away": 0, "leaves": 10}, {"unfit", "away"}
    said = "1 succeeded; failed on unfit: no engine; away, leaves run it when they return"
    assert str(cluster.wait()) == said
    assert cluster.stopped == ["unfit"]


def test_a_time_limit_counts_all_tasks_that_still_run() -> None:
    with pytest.raises(SwarmletError, match="the task on 2 nodes"):
        Cluster({"a": FOR_EVER, "b": 1, "c": FOR_EVER}).wait(5)
