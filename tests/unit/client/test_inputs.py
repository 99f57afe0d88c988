"""Data that waits on standard input is noticed, and stays there."""

from __future__ import annotations

import os
from pathlib import Path

from swarmlet.client.inputs import has_waiting_data


def test_only_unread_data_of_a_pipe_or_a_file_counts(tmp_path: Path) -> None:
    reading, writing = os.pipe()
    assert not has_waiting_data(reading)
    os.write(writing, b"hello")
    os.close(writing)
    assert has_waiting_data(reading)
    assert os.read(reading, 9) == b"hello"
    assert not has_waiting_data(reading)
    os.close(reading)
    (tmp_path / "data").write_text("hello")
    with (tmp_path / "data").open("rb") as file, Path(os.devnull).open("rb") as nothing:
        assert has_waiting_data(file.fileno())
        assert not has_waiting_data(nothing.fileno())
