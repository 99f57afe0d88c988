"""A backup that is fetched from a host folder arrives byte for byte."""

from __future__ import annotations

import io
import random
import socket
import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from hypothesis import example, given
from hypothesis import strategies as st

from swarmlet.transfer.backup_fetch import send_backup, write_backup
from swarmlet.transfer.channel import Channel
from swarmlet.transfer.messages import CHUNK
from swarmlet.transfer.receiver import receive
from swarmlet.transfer.staging import staging

NAME = "shop-20200101T000000Z.tar"
#: A run of bytes: whether they are zeros, and how many there are.
RUNS = st.tuples(st.booleans(), st.sampled_from([1, 512, CHUNK - 1, CHUNK, CHUNK + 1, 3 * CHUNK]))


def fetched(folder: Path) -> tuple[str, bytes]:
    near, far = socket.socketpair()
    file = io.BytesIO()
    with far, ThreadPoolExecutor(1) as threads, near, staging(str(folder / "staged")) as staged:
        sending = threads.submit(send_backup, Channel(near), str(folder), "shop")
        receive(Channel(far), staged)
        sending.result()
        return write_backup(staged, file), file.getvalue()


@given(st.lists(RUNS, max_size=5))
@example([(False, CHUNK), (True, 3 * CHUNK), (False, 512)])  # as PostgreSQL's write-ahead log
@example([(True, CHUNK)])
@example([(False, 1), (True, 2 * CHUNK - 1)])
def test_runs_of_zeros_arrive_wherever_they_are(runs: list[tuple[bool, int]]) -> None:
    dice = random.Random(0)
    content = b"".join(bytes(size) if zeros else dice.randbytes(size) for zeros, size in runs)
    with tempfile.TemporaryDirectory() as folder:
        Path(folder, NAME).write_bytes(content)
        assert fetched(Path(folder)) == (NAME, content)
