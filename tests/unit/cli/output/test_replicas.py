"""A replica can be named as it is printed."""

from __future__ import annotations

from typing import Any

import pytest

from swarmlet.cli.output import replicas
from swarmlet.errors import error
from tests.fakes.api import FakeApi


class Known(FakeApi):
    """A coordinator that knows these workloads."""

    def __init__(self, *names: str) -> None:
        self._paths = {f"/v1/workloads/{name}" for name in names}

    def get(self, _kind: Any, path: str) -> None:
        if path not in self._paths:
            raise error("SWL-504", name=path)


@pytest.mark.parametrize(
    ("text", "replica", "meant"),
    [
        ("web.2", None, ("web", 2)),
        ("web", None, ("web", None)),
        ("v1.5", None, ("v1.5", None)),
        ("v1.5.0", None, ("v1.5", 0)),
        ("web.2", 1, ("web.2", 1)),
        ("nobody.2", None, ("nobody.2", None)),
    ],
)
def test_a_name_with_a_number_is_a_replica_unless_a_workload_has_it(
    text: str, replica: int | None, meant: tuple[str, int | None]
) -> None:
    known = Known("web", "v1.5", "v1")
    assert replicas.meant(known, text, replica) == meant
