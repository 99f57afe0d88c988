"""Workloads of an agent that is not root are isolated with every version of Landlock, and without it."""

from __future__ import annotations

import json
import os
import shutil
import socket
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.fakes.kernels import with_landlock, without_calls

#: A user without an account; the interpreter of the tests may lie where that user cannot go.
UID = 47_333
PYTHON = "/usr/bin/python3"

pytestmark = pytest.mark.skipif(
    os.geteuid() != 0 or not Path(PYTHON).exists() or shutil.which("strace") is None,
    reason="needs root, strace, and an interpreter for every user",
)

#: Becomes an ordinary user, starts one workload, and lets a second one and a command beside it look around.
_AGENT = """
import json, os, sys, time
from pathlib import Path
from swarmlet import _native
from swarmlet.workloads.processes.readable_paths import Readable
from tests.fakes.spawned import PATH, close, finish, line, start
home, uid, python, script, session = Path(sys.argv[1]), int(sys.argv[2]), *sys.argv[3:]
os.setgroups([])
os.setresgid(uid, uid, uid)
os.setresuid(uid, uid, uid)
_native.harden()
way = home / "link" if (home / "link").exists() else home
readable = Readable(f"{home}/data", (f"{way}/lent",), (), time.monotonic)
def begin(name, *argv, **more):
    work = way / "data" / "work" / name
    return start(
        list(argv), work, readable=readable.paths_for(argv, PATH), hidden=readable.private,
        names=readable.list_names(argv, PATH), temporary=f"{work}/tmp", **more,
        session_sockets=tuple(json.loads(session)),
    )
first = begin("a", "sh", "-c", "echo up; while :; do sleep 9; done", "--password=hunter2")
line(first)
look = (python, "-I", "-c", script, str(home), str(first.pid))
ended = [finish(begin("b", *look))]
second = begin("b", "sleep", "99")
ended.append(finish(begin("b", *look, beside=second)))
close(first), close(second)
assert [one.code for one in ended] == [0, 0], ended
could = [json.loads(one.out) for one in ended]
print(json.dumps([ended[0].applied["files"], _native.has_own_processes(), *could]))
"""
_LOOK = """
import glob, json, os, socket, sys
home, other = sys.argv[1], int(sys.argv[2])
way = f"{home}/link" if os.path.islink(f"{home}/link") else home
def connect(path):
    socket.socket(socket.AF_UNIX).connect(path)
def talk(path):
    server = socket.socket(socket.AF_UNIX); server.bind(path); server.listen(); connect(path)
    path[0] == "\\0" or os.unlink(path)
def words_in(name):
    try:
        return open(name, errors="replace").read().split("\\0")
    except OSError:  # the process has ended
        return []
def find(word):
    return next(name for name in glob.glob("/proc/[0-9]*/cmdline") if word in words_in(name))
actions = {
    "key": lambda: open(f"{home}/data/identity/a").read() or 1 / 0,
    "other's file": lambda: open(f"{home}/data/work/a/secret").read(),
    "other's file by /proc": lambda: open(f"/proc/{other}/cwd/secret").read(),
    "other's directory": lambda: open(f"{home}/data/work/a/new", "w"),
    "other's command": lambda: find("--password=hunter" + "2"),
    "signal": lambda: os.kill(other, 0),
    "diary": lambda: open(f"{home}/diary").read(),
    "ssh agent": lambda: connect(f"{home}/ssh-agent"),
    "bus": lambda: connect("\\0" + home),
    "write lent": lambda: open(f"{way}/lent/new", "w"),
    "read lent": lambda: open(f"{way}/lent/model").read(),
    "own file": lambda: open(f"{way}/data/work/b/new", "w"),
    "own socket": lambda: (talk("socket"), talk("/tmp/socket"), talk(f"\\0{home}/own")),
    "own status": lambda: open("/proc/self/status").read() + open("/proc/meminfo").read(),
    "workload": lambda: find("99"),
}
def works(action):
    try:
        action()
    except (OSError, StopIteration, ZeroDivisionError):
        return False
    return True
print(json.dumps([name for name, action in actions.items() if works(action)]))
"""
_OWN = {"read lent", "own file", "own status"}


@pytest.fixture(params=["/srv", "/tmp", "/opt"])
def home(request: pytest.FixtureRequest) -> Iterator[Path]:
    """A user's home with an agent's data, an SSH agent and an abstract bus, all of them stand-ins."""
    place = Path(tempfile.mkdtemp(dir=request.param))
    for name in ("data/identity/a", "data/work/a/secret", "diary", "lent/model"):
        (place / name).parent.mkdir(parents=True, exist_ok=True)
        (place / name).write_text("content")
    for name in "ab":
        (place / "data/work" / name / "tmp").mkdir(parents=True)
    with socket.socket(socket.AF_UNIX) as agent, socket.socket(socket.AF_UNIX) as bus:
        agent.bind(f"{place}/ssh-agent")
        bus.bind(f"\0{place}")
        agent.listen()
        bus.listen()
        for path in (place, *place.rglob("*")):
            os.chown(path, UID, UID)
        if request.param != "/tmp":
            (place / "link").symlink_to(".")  # as systemd links to the directory of a unit
        yield place
    shutil.rmtree(place)


def look_around(home: Path, kernel: list[str], *, has_bus: bool = False) -> tuple[str, bool, set[str]]:
    """Return how files are protected, whether ``/proc`` is the workload's own, and what it could do."""
    words = [sys.executable, "-c", _AGENT, str(home), str(UID), PYTHON, _LOOK, json.dumps([True, has_bus])]
    done = subprocess.run([*kernel, *words], capture_output=True, text=True, check=False, timeout=100)
    assert done.returncode == 0, done.stderr
    files, has_proc, itself, beside = json.loads(done.stdout)
    assert set(beside) == {*itself, "workload"}, "a command beside it has the same limits, and sees it"
    return files, has_proc, set(itself)


@pytest.mark.parametrize("version", [0, 4, 6, None], ids="Landlock {}".format)
def test_a_workload_reaches_only_what_is_its_own(home: Path, version: int | None) -> None:
    files, has_proc, could = look_around(home, with_landlock(version))
    assert (files, has_proc) == ("mounts" if version == 0 else "landlock", True)
    # This kernel cannot close abstract sockets one by one; the next test has the rule for it.
    assert could - {"bus"} == _OWN | {"own socket"}
    assert version in {0, 4} or "bus" not in could


@pytest.mark.parametrize("home", ["/srv"], indirect=True)
def test_beside_an_abstract_bus_that_the_kernel_cannot_close_it_has_no_unix_sockets(home: Path) -> None:
    assert look_around(home, with_landlock(0), has_bus=True) == ("mounts", True, _OWN)


@pytest.mark.parametrize("home", ["/srv"], indirect=True)
def test_without_its_own_proc_it_still_finds_no_files_of_others(home: Path) -> None:
    """As under a unit with ``ProtectKernelTunables=yes``, whose mounts hide a part of ``/proc``."""
    hides = ["unshare", "--mount", "sh", "-c", 'mount -o bind,ro /proc/sys /proc/sys && exec "$@"', "sh"]
    files, has_proc, could = look_around(home, [*hides, *with_landlock(0)])
    assert (files, has_proc) == ("mounts", False)
    assert could == _OWN | {"own socket", "bus", "other's command", "signal"}


@pytest.mark.parametrize("home", ["/srv"], indirect=True)
def test_without_namespaces_and_landlock_it_says_so_and_has_no_unix_sockets(home: Path) -> None:
    files, has_proc, could = look_around(home, without_calls("landlock_create_ruleset", "unshare"))
    assert (files, has_proc) == ("unenforced", False)
    assert "key" in could
    assert could.isdisjoint({"ssh agent", "bus"})
