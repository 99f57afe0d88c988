"""A text that is not UTF-8 is a damaged message like any other, although msgspec raises another error."""

from __future__ import annotations

import msgspec
import pytest

from swarmlet.link import messages, voting


def test_a_message_with_a_text_that_is_not_utf8_cannot_be_decoded() -> None:
    with pytest.raises(msgspec.DecodeError):
        messages.decode(messages.encode(messages.Goodbye("left")).replace(b"left", b"\x80eft"))


def test_a_voters_message_with_a_tag_that_is_not_utf8_cannot_be_decoded() -> None:
    with pytest.raises(msgspec.DecodeError):
        voting.decode(voting.encode(voting.Forget(1)).replace(b"forget", b"\x80orget"))
