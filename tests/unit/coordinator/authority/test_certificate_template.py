from __future__ import annotations

import pytest

from swarmlet.coordinator.authority.certificate_template import Stamp, signed

BODY = b"begin NODE middle KEY again NODE end"


def test_each_field_stands_wherever_its_mark_stood() -> None:
    stamp = Stamp(BODY, {"node": b"NODE", "key": b"KEY"})
    assert stamp.body({"node": b"abcd", "key": b"efg"}) == b"begin abcd middle efg again abcd end"


def test_a_field_of_another_length_is_refused() -> None:
    stamp = Stamp(BODY, {"node": b"NODE"})
    for wrong in (b"abc", b"abcde"):
        with pytest.raises(ValueError, match="node"):
            stamp.body({"node": wrong})


@pytest.mark.parametrize("marks", [{"node": b"NODES"}, {"node": b"NODE", "part": b"ODE m"}])
def test_marks_that_are_not_there_or_overlap_are_refused(marks) -> None:
    with pytest.raises(ValueError, match="certificate"):
        Stamp(BODY, marks)


@pytest.mark.parametrize("length", [1, 46, 47, 200, 300, 70_000])
def test_lengths_are_written_as_short_as_they_can_be(length) -> None:
    made = signed(bytes(length), bytes(64))
    content = length + 7 + 67
    size = made[1] & 0x7F if made[1] >= 0x80 else 0
    assert len(made) == 2 + size + content
    assert (int.from_bytes(made[2 : 2 + size], "big") if size else made[1]) == content
    assert size == 0 or (content >= 0x80 and made[2] != 0)
