"""However many rows there are, Python's garbage collector has nothing to walk over."""

from __future__ import annotations

import gc

from swarmlet.coordinator.views.nodes import node_row, node_view
from tests.fakes.records import assignment, node, workload


def test_the_collector_knows_no_row_and_nothing_that_a_row_is_made_of() -> None:
    row = node()
    values = [row, row.profile, row.profile.hardware, row.profile.classification, row.profile.capabilities]
    values += [workload(), workload().spec, assignment(), node_view(row, (), None), node_row(row, (), None)]
    assert not [value for value in values if gc.is_tracked(value)]
