"""A replica waits for the coordinator that keeps its output."""

from __future__ import annotations

from swarmlet.model.log_lines import Range
from swarmlet.workloads.logs.line_reader import LineReader
from swarmlet.workloads.logs.output import STDOUT, LogBuffer
from swarmlet.workloads.logs.output_rate import AHEAD_BYTES, PATIENCE_S, Keeper


def flooded() -> LogBuffer:
    buffer = LogBuffer()
    buffer.keeper = Keeper(0)
    buffer.append(STDOUT, b"y\n" * AHEAD_BYTES)
    return buffer


def test_a_replica_waits_until_the_coordinator_has_read_and_not_for_other_readers() -> None:
    buffer = flooded()
    list(LineReader("0.1", buffer, Range()).text())
    assert buffer.pause(0)
    assert b"".join(LineReader("0.1", buffer, Range(), keeps=True).text()) == b"y\n" * AHEAD_BYTES
    assert not buffer.pause(0)


def test_a_replica_goes_on_without_a_coordinator_that_reads_nothing() -> None:
    buffer = flooded()
    assert buffer.pause(0)
    assert not buffer.pause(PATIENCE_S)
    buffer.append(STDOUT, b"y\n")
    assert buffer.start > 0
    assert not buffer.pause(PATIENCE_S)
