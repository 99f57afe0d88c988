"""A delta yields the new bytes from several old files, and stays within its limits if it is damaged."""

import io
import lzma
import random
import struct
import tempfile

import pytest

from swarmlet import _native
from swarmlet.link import deltas

OLD = random.Random(1).randbytes(1_500_000)
NEW = OLD[700_000:] + b"a new line" + OLD[:600_000]


def open_bytes(data):
    file = tempfile.TemporaryFile()  # noqa: SIM115 - the caller closes it
    file.write(data)
    file.flush()
    return file


@pytest.fixture(scope="module")
def delta():
    with open_bytes(OLD) as old:
        encoder = _native.DeltaEncoder(old.fileno())
    starts = range(0, len(NEW), _native.DELTA_BLOCK)
    blocks = [deltas.encode_block(encoder, NEW[at : at + _native.DELTA_BLOCK]) for at in starts]
    return b"".join(deltas.pack(blocks, sum(map(len, blocks))))


@pytest.fixture(scope="module")
def decoder():
    with open_bytes(OLD[:1000]) as first, open_bytes(b"") as empty, open_bytes(OLD[1000:]) as last:
        return _native.DeltaDecoder([first.fileno(), empty.fileno(), last.fileno()])


def rebuild(delta, decoder, size=None):
    return b"".join(deltas.rebuild(io.BytesIO(delta), decoder, size or len(NEW)))


def test_moved_bytes_are_rebuilt_from_a_small_delta(delta, decoder):
    assert len(delta) < 150
    assert rebuild(delta, decoder) == NEW


def test_a_damaged_delta_raises_or_yields_no_more_than_its_size(delta, decoder):
    cut = [delta[:end] for end in range(len(delta))]
    flipped = [delta[:at] + bytes([delta[at] ^ 16]) + delta[at + 1 :] for at in range(len(delta))]
    refused = 0
    for damaged in (*cut, *flipped):
        try:
            assert len(rebuild(damaged, decoder)) == len(NEW)
        except ValueError:
            refused += 1
    assert refused > len(delta)


@pytest.mark.parametrize(
    ("packed", "why"),
    [
        (lzma.compress(struct.pack(">I", 1 << 31), preset=0), "wrong size"),
        (lzma.compress(struct.pack(">I", 3) + bytes(3), preset=0), "wrong size"),
        (lzma.compress(bytes(9), preset=6), "memory usage limit"),
        (
            lzma.compress(struct.pack(">I", 9) + bytes([6, 0, 0, 254, 255, 255, 7, 1, 0]), preset=0),
            "does not fit",
        ),
    ],
    ids=["large block", "empty block", "large dictionary", "beyond the old bytes"],
)
def test_a_delta_beyond_a_limit_is_refused(decoder, packed, why):
    with pytest.raises(ValueError, match=why):
        rebuild(packed, decoder)


@pytest.mark.parametrize(("size", "why"), [(len(NEW) - 1, "wrong size"), (len(NEW) + 1, "ends too early")])
def test_a_delta_for_another_size_is_refused(delta, decoder, size, why):
    with pytest.raises(ValueError, match=why):
        rebuild(delta, decoder, size)
