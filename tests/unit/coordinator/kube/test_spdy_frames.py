"""The frames of SPDY, whatever a client sends."""

from __future__ import annotations

import contextlib
import struct
import zlib

import pytest
from hypothesis import given
from hypothesis import strategies as st

from swarmlet.coordinator.kube.streams.spdy_frames import (
    DICTIONARY,
    LONGEST,
    Data,
    Framing,
    Opened,
    data_frame,
)


def opening(stream: int, block: bytes) -> bytes:
    deflate = zlib.compressobj(zdict=DICTIONARY)
    payload = struct.pack(">IIH", stream, 0, 0) + deflate.compress(block) + deflate.flush(zlib.Z_SYNC_FLUSH)
    return struct.pack(">II", 0x8003_0001, len(payload)) + payload


def test_the_dictionary_is_that_of_the_specification() -> None:
    assert (len(DICTIONARY), zlib.adler32(DICTIONARY)) == (1423, 0xE3C6A7C2)


@given(st.lists(st.builds(Data, st.integers(1, 2**31 - 1), st.binary(), st.booleans())), st.integers(1, 30))
def test_frames_arrive_whole_however_their_bytes_are_cut(frames: list[Data], size: int) -> None:
    sent = opening(1, b"\0\0\0\1\0\0\0\4Port\0\0\0\00280")
    sent += b"".join(data_frame(frame.stream, frame.data, is_last=frame.is_last) for frame in frames)
    framing = Framing()
    received = [frame for at in range(0, len(sent), size) for frame in framing.feed(sent[at : at + size])]
    assert received == [Opened(1, {"port": "80"}), *frames]


@given(st.binary(), st.binary(max_size=40), st.integers(0, 10))
def test_any_bytes_are_frames_or_refused(noise: bytes, block: bytes, kind: int) -> None:
    control = struct.pack(">II", 0x8003_0000 | kind, len(block)) + block
    for sent in (noise, opening(1, block) + noise, control + noise):
        with contextlib.suppress(ValueError):
            assert len(list(Framing().feed(sent))) <= len(sent) // 4


@pytest.mark.parametrize(
    "sent", [struct.pack(">II", 1, LONGEST + 1), opening(1, bytes(10_000_000))], ids=["frame", "headers"]
)
def test_what_is_too_long_is_refused_before_it_is_held(sent: bytes) -> None:
    with pytest.raises(ValueError, match=r"a frame of|too long"):
        list(Framing().feed(sent))
