"""Manifests get the forms that all coordinators know."""

from __future__ import annotations

from types import SimpleNamespace

import pytest

from swarmlet.client.deploy.cluster_facts import ClusterFacts


@pytest.mark.parametrize(
    ("other", "answers", "version"),
    [("0.2.0", True, "0.2.0"), ("0.2.0", False, "0.3.0"), ("", True, "0.3.0")],
)
def test_an_older_coordinator_that_answers_decides_the_version(other, answers, version) -> None:
    listed = SimpleNamespace(items=[SimpleNamespace(version=other, answers=answers)])
    api = SimpleNamespace(
        cluster=SimpleNamespace(get=lambda: SimpleNamespace(version="0.3.0")),
        coordinators=SimpleNamespace(list=lambda: listed),
    )
    assert ClusterFacts(api).version == version
