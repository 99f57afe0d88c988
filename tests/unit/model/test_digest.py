"""The native hashes are the standard ones."""

from __future__ import annotations

import hashlib
import io
import subprocess
import sys
from pathlib import Path

from hypothesis import given
from hypothesis import strategies as st

from swarmlet.model.digest import sha256, sha256_hex, sha256_of_file, xxh128


@given(st.binary())
def test_it_gives_what_openssl_gives(data):
    assert sha256_hex(data) == hashlib.sha256(data).hexdigest()


@given(
    st.lists(st.tuples(st.sampled_from([bytes, bytearray, memoryview]), st.binary(), st.integers(0, 9000)))
)
def test_pieces_of_any_size_and_type_give_the_hash_of_the_whole(pieces):
    ours, theirs = sha256(), hashlib.sha256()
    for kind, data, times in pieces:
        ours.update(kind(data * times))
        theirs.update(data * times)
        assert ours.digest() == theirs.digest()


def test_a_file_is_hashed_to_its_end():
    data = bytes(range(251)) * 4000
    assert sha256_of_file(io.BytesIO(data)).digest() == hashlib.sha256(data).digest()


@given(st.integers(0, 1_004_000))
def test_xxh128_gives_what_xxh128sum_gives(cut):
    data, digest = bytes(range(251)) * 4000, xxh128()
    assert digest.hexdigest() == "99aa06d3014798d86001c324468d497f"
    digest.update(data[:cut])
    digest.update(memoryview(data)[cut:])
    assert digest.hexdigest() == "13ab209390874852d1331908dee666bf"


def test_it_does_not_load_openssl():
    code = "import sys, swarmlet.model.digest as d; d.sha256(); print('_hashlib' in sys.modules)"
    root = Path(__file__).parents[3]
    found = subprocess.run([sys.executable, "-c", code], cwd=root, capture_output=True, text=True, check=True)
    assert found.stdout.strip() == "False"
