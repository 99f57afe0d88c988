"""Type checkers know the keywords and the results of the library."""

from __future__ import annotations

import json
from pathlib import Path

import swarmlet.client
from swarmlet.client import arguments, keywords

ROOT = Path(__file__).parents[3]


def test_the_typed_keywords_are_those_that_work() -> None:
    schema = json.loads((ROOT / "docs/deploy.schema.json").read_text())
    assert (
        keywords.RunFields.__annotations__.keys()
        == schema["definitions"]["SubmitRequest"]["properties"].keys()
    )
    assert keywords.DeployKeywords.__annotations__.keys() == {*arguments._OPTIONS}
    assert {*swarmlet.client.__all__} <= {*dir(swarmlet.client)}
