"""The functions for memory of the image's interpreter, with Python's bytes as their oracle."""

from __future__ import annotations

import ctypes
import itertools
import subprocess
from pathlib import Path

import pytest

SOURCE = Path(__file__).parents[2] / "image/memory.c"
SIZES, OFFSETS = range(100), range(17)


@pytest.fixture(scope="module")
def library(tmp_path_factory: pytest.TempPathFactory) -> ctypes.CDLL:
    file = tmp_path_factory.mktemp("memory") / "memory.so"
    subprocess.run(
        ["cc", "-shared", "-fPIC", "-O2", "-fno-builtin", "-Wl,-Bsymbolic", SOURCE, "-o", file], check=True
    )
    return ctypes.CDLL(str(file))


def test_memset_fills_its_bytes_and_no_others(library: ctypes.CDLL) -> None:
    library.memset.restype = ctypes.c_void_p
    for size, offset in itertools.product(SIZES, OFFSETS):
        buffer = ctypes.create_string_buffer(150)
        answer = library.memset(ctypes.byref(buffer, offset), 0x1A7, ctypes.c_size_t(size))
        assert buffer.raw == (bytes(offset) + b"\xa7" * size).ljust(150, b"\0")
        assert answer == ctypes.addressof(buffer) + offset


@pytest.mark.parametrize("name", ["memcpy", "memmove"])
def test_a_copy_has_the_bytes_from_before_it_however_the_ranges_overlap(
    library: ctypes.CDLL, name: str
) -> None:
    copy, before, source = getattr(library, name), bytes(range(256)) * 2, 120
    copy.restype = ctypes.c_void_p
    for size, target in itertools.product(SIZES, range(2 * source)):
        buffer = ctypes.create_string_buffer(before, len(before))
        answer = copy(ctypes.byref(buffer, target), ctypes.byref(buffer, source), ctypes.c_size_t(size))
        assert buffer.raw == before[:target] + before[source : source + size] + before[target + size :]
        assert answer == ctypes.addressof(buffer) + target


@pytest.mark.parametrize("name", ["memcmp", "bcmp"])
def test_the_first_different_byte_decides_a_comparison(library: ctypes.CDLL, name: str) -> None:
    for size, place in itertools.product(SIZES, SIZES):
        one, other = bytes(place) + b"\x80" + bytes(100), bytes(place) + b"\x7f" + b"\xff" * 100
        for left, right in ((one, other), (other, one)):
            answer = getattr(library, name)(left, right, ctypes.c_size_t(size))
            assert (answer < 0, answer > 0) == (left[:size] < right[:size], left[:size] > right[:size])
