"""What a wait for a workload says."""

from __future__ import annotations

from types import SimpleNamespace as Part

import pytest

from swarmlet.client.docker import local_engine
from swarmlet.client.wait import push_adviser
from swarmlet.errors import Code, error
from swarmlet.model.causes import of_error
from swarmlet.model.states import AssignmentState


@pytest.mark.parametrize("missing", ["mydb:1", "db:1", "db:10"])
def test_the_advice_to_push_names_the_image_that_is_missing(monkeypatch, missing: str) -> None:
    monkeypatch.setattr(local_engine, "has_image", lambda _name: True)
    failure = error(Code.IMAGE_NOT_FOUND, image=f"docker.io/library/{missing}", detail="denied")
    replica = Part(state=AssignmentState.PREPARING, reason=str(failure), cause=of_error(failure))
    spec = Part(image="mydb:1", before=[Part(image=None), Part(image="db:1"), Part(image="db:10")])
    item = Part(name="web", spec=spec, assignments=[replica])
    said: list[str] = []
    for scope in ("", "room=lab"):
        push_adviser(Part(users=Part(me=lambda scope=scope: Part(scope=scope))), Part(say=said.append))(item)
    assert said[0] == (
        f"the image {missing} exists on this machine; next: stratoswarm image push {missing}, then start "
        "web again"
    )
    assert "ask an administrator" in said[1]
