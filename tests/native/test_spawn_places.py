"""Places that programs take for theirs, such as ``/tmp``: a workload finds its own there, and no other."""

from __future__ import annotations

import os
import shutil
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.fakes.opening import open_to_all
from tests.fakes.spawned import Ended, finish, machine, run, start

UID = 47_222
#: The interpreter of the tests may lie where another user cannot go.
PYTHON = "/usr/bin/python3"

pytestmark = pytest.mark.skipif(
    os.geteuid() != 0 or not Path(PYTHON).exists(), reason="needs root, and an interpreter for every user"
)


@pytest.fixture(params=["in /tmp", "elsewhere"])
def work(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[Path]:
    """A workload's directory, as an agent with its data there makes it."""
    place = tmp_path if request.param == "in /tmp" else Path(tempfile.mkdtemp(dir="/srv"))
    if request.param == "in /tmp":
        open_to_all(tmp_path)
    else:
        place.chmod(0o755)
    for directory in (place / "work", place / "work" / "tmp"):
        directory.mkdir(mode=0o700)
        os.chown(directory, UID, UID)
    yield place / "work"
    if request.param != "in /tmp":
        shutil.rmtree(place)


def own(work: Path, *argv: str, **options: object) -> Ended:
    """Run a command as a workload with a user of its own."""
    return run(list(argv), work, uid=UID, temporary=str(work / "tmp"), **options)


def mountable(work: Path) -> bool:
    process = start(["true"], work, uid=UID, temporary=str(work / "tmp"))
    places = process.places
    finish(process)
    return "/tmp" in places


@pytest.fixture(autouse=True)
def _mounts(work: Path) -> None:
    if not mountable(work):
        pytest.skip("no mounts can be made here")


def test_output_can_be_opened_by_its_name(work: Path) -> None:
    ended = own(work, "sh", "-c", "echo out > /dev/stdout; echo err > /dev/stderr; echo fd > /dev/fd/1")
    assert (ended.code, ended.out, ended.err) == (0, b"out\nfd\n", b"err\n")


def test_temporary_files_are_its_own_and_lie_in_its_directory(work: Path) -> None:
    name = f"swarmlet-{os.getpid()}"
    theirs = Path("/tmp", name)
    theirs.write_text("of somebody else")
    try:
        script = f"cat /tmp/{name} /var/tmp/{name}; echo x > /tmp/{name} && cat /var/tmp/{name} && pwd"
        ended = own(work, "sh", "-c", script)
        assert (ended.code, ended.out.decode().split()) == (0, ["x", str(work)]), ended.err
        assert theirs.read_text() == "of somebody else"
        assert (work / "tmp" / name).read_text() == "x\n"
    finally:
        theirs.unlink()


def test_processes_share_memory_and_locks(work: Path) -> None:
    left = Path("/dev/shm", f"left-{os.getpid()}")
    script = (
        "import multiprocessing as m, os\n"
        "from multiprocessing.shared_memory import SharedMemory\n"
        "lock, pool = m.Lock(), m.Pool(2)\n"
        "with lock: print(pool.map(abs, [-1, -2]))\n"
        "memory = SharedMemory(create=True, size=9); memory.buf[0] = 7\n"
        "again = SharedMemory(memory.name)\n"
        "print(again.buf[0], os.listdir('/dev/shm') != [])\n"
        "memory.unlink()\n"
        f"open({str(left)!r}, 'x').close()\n"
    )
    ended = own(work, PYTHON, "-I", "-c", script)
    assert (ended.code, ended.out) == (0, b"[1, 2]\n7 True\n"), ended.err
    assert not left.exists()


def test_shared_memory_is_no_larger_than_its_memory(work: Path) -> None:
    script = "head -c 48000000 /dev/zero > /dev/shm/large; ls -s /dev/shm/large >&2; echo $?"
    ended = own(work, "sh", "-c", script, memory_bytes=32_000_000)
    assert b"No space left" in ended.err, ended


def test_it_has_terminals_and_sees_no_others(work: Path) -> None:
    script = (
        "import os, pty\n"
        "primary, secondary = pty.openpty()\n"
        "print(os.ttyname(secondary), sorted(os.listdir('/dev/pts')))\n"
        "os.write(secondary, b'typed'); print(os.read(primary, 9))\n"
        "pty.spawn(['sh', '-c', 'test -t 0 && echo on a terminal'], lambda fd: os.read(fd, 99))\n"
    )
    primary, secondary = os.openpty()
    ended = own(work, PYTHON, "-I", "-u", "-c", script)
    os.close(primary)
    os.close(secondary)
    lines = ended.out.decode().split("\n")
    assert lines[:2] == ["/dev/pts/0 ['0', 'ptmx']", "b'typed'"], ended
    assert "on a terminal" in lines[2]


def test_what_it_may_read_in_tmp_stays_there_and_cannot_be_written(work: Path, tmp_path: Path) -> None:
    open_to_all(tmp_path)
    tool, closed = tmp_path / "bin" / "tool", tmp_path / "closed"
    tool.parent.mkdir()
    tool.write_text(f"#!/bin/sh\ncat {closed}; echo x > {tool}; ls {tmp_path}; echo ran\n")
    tool.chmod(0o777)
    closed.write_text("secret")
    ended = own(work, str(tool), readable=[*machine().paths_for(["sh"], "/bin"), str(tool.parent)])
    assert ended.out.decode().split()[-1] == "ran", ended
    assert b"secret" not in ended.out
    assert b"closed" not in ended.out
    assert "ran" in tool.read_text(), "it is still whole"


def test_a_link_left_in_its_place_leads_nowhere(work: Path) -> None:
    shutil.rmtree(work / "tmp")
    (work / "tmp").symlink_to("/etc")
    ended = own(work, "sh", "-c", "ls /tmp/passwd; echo x > /tmp/swarmlet-test")
    assert ended.code != 0
    assert b"/tmp/passwd\n" not in ended.out


def test_nothing_of_it_shows_outside(work: Path) -> None:
    mounts = Path("/proc/self/mountinfo").read_text()
    process = start(["sleep", "100"], work, uid=UID, temporary=str(work / "tmp"))
    assert process.places == ["/dev/shm", "/dev/pts", "/tmp", "/var/tmp"]
    assert Path("/proc/self/mountinfo").read_text() == mounts
    process.signal(9)
    finish(process)


def test_a_workload_of_the_agents_own_user_has_none(work: Path) -> None:
    process = start(["true"], work, temporary=str(work / "tmp"))
    assert process.places == []
    finish(process)
