"""What a wait for a workload says."""

from __future__ import annotations

from types import SimpleNamespace as Part

import pytest

from swarmlet.client.docker import local_engine
from swarmlet.client.wait import push_adviser
from swarmlet.model.workload import AssignmentState


@pytest.mark.parametrize("missing", ["web:1", "setup:1"])
def test_the_advice_to_push_names_the_image_that_is_missing(monkeypatch, missing: str) -> None:
    monkeypatch.setattr(local_engine, "has_image", lambda _name: True)
    reason = f"SWL-502: the image docker.io/library/{missing} is not on the node and cannot be pulled"
    spec = Part(image="web:1", before=[Part(image=None), Part(image="setup:1")])
    item = Part(name="web", spec=spec, assignments=[Part(state=AssignmentState.PREPARING, reason=reason)])
    said: list[str] = []
    push_adviser(Part(say=said.append))(item)
    assert said == [
        f"this machine has {missing}; next: stratoswarm image push {missing}, then start web anew"
    ]
