"""The glibc of a machine is found by its dynamic loader."""

from __future__ import annotations

import os

import pytest

from swarmlet.system import glibc, interpreter

TEXT = b"\x7fELF...ld.so (Debian GLIBC 2.41-12) stable release version 2.41.\n"


@pytest.mark.skipif("musl" in interpreter.own().platform, reason="needs a Python for glibc")
def test_it_is_the_one_that_runs_this_python():
    assert glibc.platform(os.uname().machine) == interpreter.own().platform


@pytest.mark.parametrize(
    ("machine", "processor", "name", "content", "platform"),
    [
        ("aarch64", "aarch64", "loader", TEXT, "manylinux_2_41_aarch64"),
        ("aarch64", "armv7l", "loader", TEXT, "manylinux_2_41_armv7l"),
        ("x86_64", "x86_64", "ld-2.28.so", b"", "manylinux_2_28_x86_64"),
        ("x86_64", "x86_64", "loader", b"a stub for musl", ""),
        ("x86_64", "aarch64", "loader", TEXT, ""),
        ("armv6l", "armv7l", "loader", TEXT, ""),
    ],
)
def test_the_loader_tells_version_and_processor(tmp_path, machine, processor, name, content, platform):  # noqa: PLR0917
    link = tmp_path / glibc.LOADERS[processor].lstrip("/")
    link.parent.mkdir()
    (tmp_path / name).write_bytes(content)
    link.symlink_to(tmp_path / name)
    assert glibc.platform(machine, str(tmp_path)) == platform
