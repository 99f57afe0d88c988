"""``stratoswarm cp`` leaves the same files as ``cp -rH``, in both directions and by each program there."""

from __future__ import annotations

import argparse
import contextlib
import os
import shutil
import socket
import stat
import subprocess
import sys
import threading
from collections.abc import Iterator
from pathlib import Path
from typing import IO, Any

import pytest

from swarmlet.cli.admin.workloads import copy
from swarmlet.cli.output import replicas
from swarmlet.cli.render import Renderer
from swarmlet.client.streams import copy_in
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.views.workloads import workload_view
from swarmlet.errors import Exit, SwarmletError
from swarmlet.model import exec_frames
from swarmlet.model.exec_frames import Part
from swarmlet.model.requests import FilesRequest
from swarmlet.model.workload import Kind
from swarmlet.workloads.file_copy import commands
from tests.fakes.api import FakeApi
from tests.fakes.records import CLUSTER, workload

NAMES = ["a b", "-rf", "two\nlines\n", "caf\udce9", "\uef80", "n" * 255, "*", "back\\n", "..dots", "a:b"]
#: Sources and target, as ``cp`` gets them.
CASES = [
    *([source, target] for source in ("file", "tree", "tree/.") for target in ("new", "new/", "new/.")),
    *([source, target] for source in ("file", "tree", "tree/.") for target in ("old", "folder", "no/new")),
    *([source, "folder/"] for source in ("tree/", "tree/sub/..", ".", "file/", "missing", "empty", "a.tar")),
    *([source, "folder"] for source in ("to-file", "to-tree", "to-nothing", "clash")),
    *(["file", target] for target in ("old/", "to-old", "to-folder", "n" * 256)),
    ["a.tar", "new/"],
    ["empty", "new/"],
    ["file", "missing", "tree", "folder"],
    ["file", "empty", "new"],
    [*(f"names/{name}" for name in NAMES), "folder"],
    ["names", "caf\udce9"],
    ["names/-rf", "-new\n"],
]


def lay(root: Path) -> None:
    """Make the files of both ends, ``from`` and ``to``."""
    folders = "from/tree/sub from/tree/void from/names from/clash/file to/caf\udce9 to/folder/clash/folder"
    for name in folders.split():
        (root / name).mkdir(parents=True)
    files = "from/file from/tree/sub/deep from/tree/locked from/tree/run to/old to/folder/clash/file"
    for name in (*files.split(), *(f"from/names/{name}" for name in NAMES)):
        (root / name).write_bytes(os.fsencode(name))
    for name in ("folder", "file/inner", "kept", "rest"):
        (root / "from/clash" / name).write_text("new")
    (root / "to/folder/clash/kept").write_text("older")
    (root / "from/empty").touch()
    (root / "from/tree/large").write_bytes(bytes(range(251)) * 1000)
    (root / "from/a.tar").write_bytes(b"".join(copy_in.archive([("/etc/passwd", "inner")], [])))
    for name, mode in {
        "from/tree/locked": 0o444, "from/tree/run": 0o750, "to/old": 0o600, "to/folder/clash": 0o700,
    }.items():  # fmt: skip
        (root / name).chmod(mode)
    for name, end in {
        "from/to-file": "file", "from/to-tree": "tree", "from/to-nothing": "nothing", "to/to-old": "old",
        "to/to-folder": "folder", "from/tree/near": "sub/deep", "from/tree/up": "../file",
        "from/tree/far": "/etc", "from/tree/long": "x/" * 200,
    }.items():  # fmt: skip
        (root / name).symlink_to(end)
    os.link(root / "from/tree/run", root / "from/tree/second")
    os.link(root / "to/folder/clash/kept", root / "to/second")
    os.mkfifo(root / "from/tree/queue")


def listing(root: Path) -> dict[str, object]:
    found: dict[str, object] = {}
    for path in root.rglob("*"):
        status = path.lstat()
        is_file = stat.S_ISREG(status.st_mode)
        content = path.read_bytes() if is_file else path.is_symlink() and path.readlink()
        found[str(path.relative_to(root))] = (oct(status.st_mode), is_file and status.st_nlink, content)
    return found


class Replica(FakeApi):
    """Runs the commands of an agent in a folder, and passes their bytes on as a node does."""

    def __init__(self, way: str, programs: str, folder: Path) -> None:
        self.way, self.programs, self.folder = way, programs, folder
        self.home = folder
        self.volumes: list[str] = []
        self.threads: list[threading.Thread] = []

    def get(self, _kind: type[Any], _route: str, **_query: str) -> Any:
        cluster = ClusterState(CLUSTER)
        cluster.load([], [workload()], [])
        return workload_view(cluster, workload(), ())

    def join(self, _route: str, request: FilesRequest) -> tuple[socket.socket, bytes]:
        request.path.encode()  # a message carries only text
        both = commands(Kind.PROCESS, request.path, sys.executable, into=request.into, brought=self.volumes)
        here, there = socket.socketpair()
        self.threads.append(threading.Thread(target=self._run, args=(both[self.way != "python"], there)))
        self.threads[-1].start()
        return here, b""

    def _run(self, command: tuple[str, ...], line: socket.socket) -> None:
        pipes: dict[str, Any] = dict.fromkeys(("stdin", "stdout", "stderr"), subprocess.PIPE)
        env = {"PATH": self.programs, "HOME": str(self.home)}
        with line, subprocess.Popen(command, bufsize=0, cwd=self.folder, env=env, **pipes) as process:
            feeding = threading.Thread(target=self._feed, args=(line, process.stdin))
            feeding.start()
            with contextlib.suppress(OSError):
                for kind, pipe in ((Part.OUTPUT, process.stdout), (Part.ERRORS, process.stderr)):
                    while pipe and (data := pipe.read(exec_frames.MOST)):
                        line.sendall(exec_frames.packed(kind, data))
                line.sendall(exec_frames.packed_exit(process.wait()))
            feeding.join()

    def _feed(self, line: socket.socket, pipe: IO[bytes]) -> None:
        reader = exec_frames.Parts()
        with contextlib.suppress(OSError), pipe:
            while received := line.recv(65536):
                for _, data in reader.feed(received):
                    if not data:
                        return
                    pipe.write(data)


@pytest.fixture(params=["python", "shell", "busybox"])
def replica(
    request: pytest.FixtureRequest, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> Iterator[Replica]:
    programs = os.defpath
    if request.param == "busybox":
        busybox = shutil.which("busybox") or pytest.skip("busybox is not installed")
        programs = str(tmp_path)
        for name in ("sh", "tar", "cat", "mkdir", "mv", "rm"):
            (tmp_path / name).symlink_to(busybox)
    monkeypatch.setattr(replicas, "meant", lambda _admin, name, number, _node: (name, number))
    umask = os.umask(0o022)
    yield Replica(request.param, programs, tmp_path)
    os.umask(umask)


def run(replica: Replica, root: Path, case: list[str], *, into: bool) -> Exit:
    """Copy from the folder ``from`` to the folder ``to``, one of which is the replica's."""
    *sources, target = case
    paths = [*sources, f"web:{target}"] if into else [*(f"web:{source}" for source in sources), target]
    replica.folder = root / ("to" if into else "from")
    render = Renderer()
    try:
        with contextlib.chdir(root / ("from" if into else "to")):
            return copy.copy(argparse.Namespace(paths=paths, replica=None, node=None), replica, render)
    except SwarmletError as failure:
        return render.fail(failure)
    finally:
        for thread in replica.threads:
            thread.join()


@pytest.mark.parametrize("into", [True, False], ids=["into", "out"])
@pytest.mark.core
def test_the_same_files_are_there_as_after_cp(replica: Replica, tmp_path: Path, *, into: bool) -> None:
    for number, case in enumerate(CASES):
        ours, theirs = tmp_path / f"ours{number}", tmp_path / f"theirs{number}"
        lay(ours)
        lay(theirs)
        words = [*(f"../from/{source}" for source in case[:-1]), case[-1]]
        real = subprocess.run(
            ["cp", "-rH", "--", *words], cwd=theirs / "to", capture_output=True, check=False
        )
        code = run(replica, ours, case, into=into)
        assert listing(ours) == listing(theirs), case
        assert bool(code) == bool(real.returncode), case


@pytest.mark.parametrize("into", [True, False], ids=["into", "out"])
def test_a_socket_is_named_and_the_rest_comes(
    replica: Replica, tmp_path: Path, capsys: pytest.CaptureFixture[str], *, into: bool
) -> None:
    lay(tmp_path)
    rest = listing(tmp_path / "from/tree").keys()
    os.mknod(tmp_path / "from/tree/a-plug", stat.S_IFSOCK)
    assert run(replica, tmp_path, ["tree", "new"], into=into) is Exit.FAILED
    assert "a-plug" in capsys.readouterr().err
    assert listing(tmp_path / "to/new").keys() == rest


def test_a_missing_folder_is_named_with_the_command_that_makes_it(
    replica: Replica, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    lay(tmp_path)
    for target in ("new/", "new/name"):
        assert run(replica, tmp_path, ["a.tar", target], into=True) is Exit.FAILED
        said = capsys.readouterr().err
        assert "there is no folder new in web" in said
        assert "stratoswarm exec web -- mkdir -p -- new" in said


@pytest.mark.parametrize("path", [".", "home", "./home/"])
def test_a_volume_of_a_process_comes_as_its_folder_and_another_link_as_a_link(
    replica: Replica, tmp_path: Path, path: str
) -> None:
    for name in ("volume", "from/home", "to/new"):
        (tmp_path / name).mkdir(parents=True)
    (tmp_path / "volume/diary").write_text("1")
    for name in ("data", "other"):
        (tmp_path / "from/home" / name).symlink_to(tmp_path / "volume")
    replica.volumes = ["/home/data"]
    for _again in range(2):
        assert run(replica, tmp_path, [path, "new"], into=False) is Exit.DONE
        found = tmp_path / "to/new/home"
        assert [(found / name).is_symlink() for name in ("data", "other")] == [False, True]
        assert (found / "data/diary").read_text() == "1"


@pytest.mark.parametrize("into", [True, False], ids=["into", "out"])
@pytest.mark.parametrize("path", ["/proc/version", "/sys/kernel/mm/transparent_hugepage/enabled", "to-proc"])
def test_a_file_of_the_kernel_comes_with_what_it_holds(
    replica: Replica, tmp_path: Path, path: str, *, into: bool
) -> None:
    lay(tmp_path)
    (tmp_path / "from/to-proc").symlink_to("/proc/filesystems")
    if not (tmp_path / "from" / path).exists():
        pytest.skip(f"this kernel has no {path}")
    assert run(replica, tmp_path, [path, "new"], into=into) is Exit.DONE
    assert (tmp_path / "to/new").read_bytes() == (tmp_path / "from" / path).read_bytes() != b""


def test_a_folder_of_the_kernel_comes_whole_or_is_refused(replica: Replica, tmp_path: Path) -> None:
    lay(tmp_path)
    code = run(replica, tmp_path, ["/proc/sys/kernel/random", "new"], into=False)
    assert (tmp_path / "to/new/boot_id").read_text() if replica.way == "python" else code is Exit.FAILED


def test_a_tilde_is_the_home_of_the_workload_and_names_no_copy(replica: Replica, tmp_path: Path) -> None:
    lay(tmp_path)
    replica.home = tmp_path / "from/tree/void"
    assert run(replica, tmp_path, ["file", "~"], into=True) is Exit.DONE
    assert run(replica, tmp_path, ["empty", "~/second"], into=True) is Exit.DONE
    assert run(replica, tmp_path, ["~/", "folder"], into=False) is Exit.DONE
    assert sorted(path.name for path in (tmp_path / "to/folder").iterdir()) == ["clash", "file", "second"]


def test_a_file_with_a_colon_is_one_of_this_machine(
    replica: Replica, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    lay(tmp_path)
    (tmp_path / "from/12:30.log").write_text("noon")
    assert run(replica, tmp_path, ["12:30.log", "."], into=True) is Exit.DONE
    assert (tmp_path / "to/12:30.log").read_text() == "noon"
    assert run(replica, tmp_path, ["file", "12:31.log"], into=False) is Exit.USAGE
    assert "write ./12:31.log" in capsys.readouterr().err


@contextlib.contextmanager
def standard_input(path: Path) -> Iterator[None]:
    before = os.dup(0)
    with path.open("rb") as file:
        os.dup2(file.fileno(), 0)
    try:
        yield
    finally:
        os.dup2(before, 0)
        os.close(before)


def test_a_hyphen_is_a_tar_archive_in_both_directions(
    replica: Replica, tmp_path: Path, capfdbinary: pytest.CaptureFixture[bytes]
) -> None:
    lay(tmp_path)
    assert run(replica, tmp_path, ["tree", "-"], into=False) is Exit.DONE
    subprocess.run(["tar", "-x"], input=capfdbinary.readouterr().out, cwd=tmp_path / "to", check=True)
    subprocess.run(["tar", "-czf", "../tree.tgz", "tree"], cwd=tmp_path / "from", check=True)
    with standard_input(tmp_path / "tree.tgz"):
        assert run(replica, tmp_path, ["-", "folder"], into=True) is Exit.DONE
    for copied in (tmp_path / "to/tree", tmp_path / "to/folder/tree"):
        assert listing(copied).keys() == listing(tmp_path / "from/tree").keys()
        assert [(copied / name).read_text() for name in ("run", "second")] == ["from/tree/run"] * 2


def test_what_is_no_whole_archive_is_refused(
    replica: Replica, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    lay(tmp_path)
    with standard_input(tmp_path / "from/file"):
        assert run(replica, tmp_path, ["-", "new"], into=True) is Exit.USAGE
    assert "write /dev/stdin instead of -" in capsys.readouterr().err
    (tmp_path / "cut.tar").write_bytes((tmp_path / "from/a.tar").read_bytes()[:600])
    with standard_input(tmp_path / "cut.tar"):
        assert run(replica, tmp_path, ["-", "folder"], into=True) is Exit.FAILED
    assert "standard input" in capsys.readouterr().err


def test_the_paths_of_pipes_carry_the_content_of_one_file(
    replica: Replica, tmp_path: Path, capfdbinary: pytest.CaptureFixture[bytes]
) -> None:
    lay(tmp_path)
    content = (tmp_path / "from/tree/large").read_bytes()
    assert run(replica, tmp_path, ["tree/large", "/dev/stdout"], into=False) is Exit.DONE
    assert capfdbinary.readouterr().out == content
    assert run(replica, tmp_path, ["tree", "/dev/stdout"], into=False) is Exit.USAGE
    with standard_input(tmp_path / "from/tree/large"):
        assert run(replica, tmp_path, ["/dev/stdin", "new"], into=True) is Exit.DONE
    assert (tmp_path / "to/new").read_bytes() == content
