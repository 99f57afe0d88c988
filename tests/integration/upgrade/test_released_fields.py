"""Fields are added, and never renamed or removed: today's answers beside those of each released version."""

from __future__ import annotations

import json
import subprocess
import sys
from functools import cache
from pathlib import Path

import pytest

from tests.integration.released import RELEASES, python

pytestmark = pytest.mark.core

_SCRIPT = str(Path(__file__).parents[1] / "answer_fields.py")


@cache
def facts(*start: str) -> set[tuple[str, str]]:
    """Return what a version promises of each route and field."""
    done = subprocess.run([*start, _SCRIPT], capture_output=True, text=True, check=False, timeout=100)
    assert done.returncode == 0, done.stderr
    return {(path, fact) for path, of_path in json.loads(done.stdout).items() for fact in of_path}


@pytest.mark.timeout(240)
@pytest.mark.parametrize("commit", RELEASES)
def test_every_route_and_field_of_a_release_is_still_there(commit: str) -> None:
    before, today = facts(*python(commit)), facts(sys.executable, "-P")
    assert ("NodeList.items[].profile", "always") in before
    assert sorted(before - today) == []
    known = {path for path, _ in before}
    assert sorted(path for path, fact in today - before if fact == "null" and path in known) == []
