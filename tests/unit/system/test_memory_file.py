"""Files in memory, also with a Python that lacks ``os.memfd_create``."""

import os
from pathlib import Path

import pytest

from swarmlet.system.private_files import memory_file


@pytest.mark.parametrize("is_conda", [False, True])
def test_the_file_is_on_no_disk_and_is_not_inherited(monkeypatch: pytest.MonkeyPatch, is_conda: bool) -> None:
    if is_conda:
        monkeypatch.delattr(os, "memfd_create", raising=False)
    with os.fdopen(memory_file("key"), "wb", buffering=0) as file:
        file.write(b"secret")
        link = Path(f"/proc/self/fd/{file.fileno()}")
        assert (link.read_bytes(), str(link.readlink())) == (b"secret", "/memfd:key (deleted)")
        assert not os.get_inheritable(file.fileno())
