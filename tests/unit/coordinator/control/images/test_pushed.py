"""What is told of images that nobody pushed."""

from __future__ import annotations

from types import SimpleNamespace
from typing import Any

import msgspec
import pytest

from swarmlet.coordinator.control.images.pushed import with_other_tags
from swarmlet.errors import error
from swarmlet.model.causes import Cause
from swarmlet.model.views import WorkloadView
from tests.unit.coordinator.api.test_api import api


class Pushed:
    """A store with one image, which meant something else before."""

    async def read(self, _query) -> tuple[Any, ...]:
        return SimpleNamespace(name="tiny:1", current=True), SimpleNamespace(name="tiny:0", current=False)


@pytest.mark.parametrize(("image", "told"), [("tiny", True), ("tiny:latest", True), ("other", False)])
async def test_an_image_that_cannot_be_pulled_is_told_with_the_tag_that_there_is(
    tmp_path, image: str, *, told: bool
) -> None:
    async with api(tmp_path) as client:
        _, made = await client.ask("POST", "/v1/workloads", {"kind": "container", "image": image})
    view = msgspec.convert(made, WorkloadView)
    assert await with_other_tags(Pushed(), view) is view  # type: ignore[arg-type]
    why = str(error("SWL-502", image=image, detail="pull access denied"))
    shown = await with_other_tags(
        Pushed(), msgspec.structs.replace(view, reason=why, cause=Cause(code="SWL-502"))
    )  # type: ignore[arg-type]
    assert ("tiny:1" in shown.reason, "tiny:1" in (shown.remedy or "")) == (told, told)
    assert why in shown.reason
    assert "tiny:0" not in shown.reason
