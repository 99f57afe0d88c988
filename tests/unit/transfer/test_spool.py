"""A spool delivers every byte once and in order, however much room its disk has."""

import os
import random

import pytest

from swarmlet.transfer.spool import Spool
from tests.integration.hostile import small_disk

PIECES = [random.Random(size).randbytes(size) for size in (10, 50_000, 3, 70_001, 9)]


def test_nothing_is_sent_while_the_disk_has_room(tmp_path) -> None:
    sent = bytearray()
    spool = Spool(str(tmp_path), sent.extend)
    for piece in PIECES:
        spool.write(piece)
    assert not sent
    spool.drain()
    assert sent == b"".join(PIECES)


def test_without_a_file_all_is_sent_at_once(tmp_path) -> None:
    sent = bytearray()
    Spool(str(tmp_path / "missing"), sent.extend).write(b"now")
    assert sent == b"now"


@pytest.mark.skipif(os.geteuid() != 0, reason="mounting a small disk needs root")
def test_a_disk_that_fills_in_the_middle_of_a_piece_loses_and_repeats_nothing(tmp_path) -> None:
    sent = bytearray()
    with small_disk(tmp_path / "disk", "64k") as disk:
        spool = Spool(str(disk), sent.extend)
        for piece in PIECES:
            spool.write(bytearray(piece))
        assert sent == b"".join(PIECES)
        spool.drain()
    assert sent == b"".join(PIECES)
