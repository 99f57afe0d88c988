"""The text of one container among the lines of its replica."""

from __future__ import annotations

import pytest

from swarmlet.coordinator.kube.streams.logs import Formatter
from swarmlet.model.log_lines import Line, LineKind, beginning_of

LINES = [
    (LineKind.NOTE, beginning_of("init")),
    (LineKind.OUT, "init ran"),
    (LineKind.NOTE, beginning_of("")),
    (LineKind.OUT_PART, "ser"),
    (LineKind.OUT, "ving"),
    (LineKind.OUT, beginning_of("init")),
    (LineKind.NOTE, "started again"),
]


@pytest.mark.parametrize(
    ("container", "text"),
    [("init", "init ran\n"), ("web", "serving\nstep init begins\n[swarmlet: started again]\n")],
)
def test_a_container_has_only_its_own_lines(container: str, text: str) -> None:
    formatter = Formatter(["init"], container)
    assert (
        b"".join(formatter.text(Line("0.1", 0, kind, line.encode())) for kind, line in LINES).decode() == text
    )
