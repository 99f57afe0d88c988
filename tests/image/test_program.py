"""A one-file program unpacks itself once, wherever that is possible, and says in one line where it is not."""

from __future__ import annotations

import os
import shutil
import subprocess
from pathlib import Path

import pytest

from swarmlet import __version__
from swarmlet.updates import files
from tests.image import programs, rootfs

pytestmark = [
    pytest.mark.docker,
    pytest.mark.image,
    pytest.mark.timeout(120),
    pytest.mark.skipif(os.geteuid() != 0, reason="needs root for a root directory with mounts of its own"),
]
VERSION_LINE = f"swarmlet {__version__}\n"


class Device:
    """A root directory that has nothing but the program and a shell."""

    def __init__(self, root: Path) -> None:
        self.root = root
        root.chmod(0o755)
        programs.write(root / "swarmlet")
        busybox = shutil.which("busybox")
        if busybox is None:
            pytest.skip("busybox is not installed")
        shutil.copy(busybox, root)
        for name in ("proc", "dev", "tmp", "var/tmp", "usr/local", "home/pi"):
            (root / name).mkdir(parents=True)
        for name in ("tmp", "var/tmp"):
            (root / name).chmod(0o1777)
        os.chown(root / "home/pi", 1000, 1000)
        (root / "dev/null").touch()

    def run(self, command: str, *, mounts: str = "", user: int = 0) -> subprocess.CompletedProcess[str]:
        """Run a shell command there, after the commands ``mounts`` have run in its directory."""
        inside = f'exec chroot --userspec {user}:{user} . /busybox sh -c "$0"'
        script = f"set -e; mount --bind . .; cd $PWD; mount -t proc proc proc; {mounts}\n{inside}"
        return subprocess.run(
            ["unshare", "--mount", "--net", "sh", "-c", script, command],
            cwd=self.root, env={"PATH": os.environ["PATH"], "HOME": "/home/pi"},
            capture_output=True, text=True, timeout=60, check=False,
        )  # fmt: skip

    def unpacked(self) -> list[str]:
        """Return the directory of each version, without the digest in its name."""
        found = self.root.glob("**/bin/python3")
        return sorted(str(path.parents[1].relative_to(self.root)).rpartition("-")[0] for path in found)


@pytest.fixture
def device(tmp_path: Path) -> Device:
    return Device(tmp_path)


def test_it_needs_nothing_and_unpacks_once_for_all_users(device: Device) -> None:
    assert device.run("umask 077; /swarmlet --version").stdout == VERSION_LINE
    python = next(device.root.glob("**/bin/python3"))
    written = python.stat().st_ctime_ns
    assert device.run("/swarmlet --version", user=1000).stdout == VERSION_LINE
    assert device.unpacked() == [f"usr/local/lib/swarmlet/swarmlet-{__version__}"]
    assert python.stat().st_ctime_ns == written


def test_its_interpreter_runs_peoples_programs(device: Device) -> None:
    script = "import ssl, sqlite3, ctypes, xmlrpc.client; print(ssl.OPENSSL_VERSION[:7])"
    done = device.run(f"/swarmlet --version && /usr/local/lib/swarmlet/*/bin/python3 -c '{script}'")
    assert done.stdout == f"{VERSION_LINE}OpenSSL\n", done.stderr


def test_many_first_starts_at_once_leave_one_copy_in_the_users_home(device: Device) -> None:
    done = device.run("for n in 1 2 3 4; do /swarmlet --version & done; wait", user=1000)
    assert (done.stdout, done.stderr) == (VERSION_LINE * 4, "")
    assert device.unpacked() == [f"home/pi/.local/share/swarmlet/swarmlet-{__version__}"]


@pytest.mark.parametrize("options", ["noexec", "ro", "size=4m"])
def test_a_place_that_does_not_do_is_passed_over(device: Device, options: str) -> None:
    mounts = f"mount -t tmpfs -o mode=755,{options} none usr/local"
    done = device.run("/swarmlet --version; /busybox find /usr/local -type f", mounts=mounts)
    assert (done.stdout, done.stderr) == (VERSION_LINE, "")
    assert device.unpacked() == [f"var/cache/swarmlet/swarmlet-{__version__}"]


def test_without_any_place_one_line_names_what_is_wrong_with_each(device: Device) -> None:
    mounts = "mount -t tmpfs -o noexec none tmp; mount -t tmpfs -o size=4m none var/tmp"
    mounts += "; mount -o remount,bind,ro ."
    done = device.run("/swarmlet --version || /busybox find /tmp /var/tmp -mindepth 1", mounts=mounts)
    assert done.stdout == ""
    (line,) = done.stderr.splitlines()
    assert "/var/cache/swarmlet: Read-only file system" in line
    assert "/var/tmp/swarmlet-0: No space left on device; /tmp/swarmlet-0: mounted noexec" in line
    assert line.endswith("name another directory in SWARMLET_UNPACK_DIR")


def test_root_runs_nothing_that_another_user_has_put_in_its_place(device: Device) -> None:
    assert device.run("SWARMLET_UNPACK_DIR=/tmp/swarmlet-0 /swarmlet --version", user=1000).returncode == 0
    (next(device.root.glob("tmp/*/*/lib/swarmlet/app.zip"))).write_text("print('not ours')")
    assert device.run("/swarmlet --version").stdout == VERSION_LINE


@pytest.mark.parametrize("damage", ["is cut off", "was altered"])
def test_a_damaged_file_says_so_and_leaves_nothing(device: Device, damage: str) -> None:
    whole = programs.content()
    flipped = whole[:-5000] + bytes([whole[-5000] ^ 1]) + whole[-4999:]
    (device.root / "swarmlet").write_bytes(whole[:-1] if damage == "is cut off" else flipped)
    done = device.run("/swarmlet --version")
    assert (done.returncode, device.unpacked()) == (1, [])
    assert done.stderr == (
        f"swarmlet: the file /swarmlet {damage}; nothing was started.  next: download or copy it again\n"
    )


def test_an_unpacking_that_was_cut_off_or_moved_is_done_again(device: Device) -> None:
    draft = device.root / "a/.draft/lib"
    draft.mkdir(parents=True)
    (draft / "libc.so").write_text("half")
    start = "SWARMLET_UNPACK_DIR=/{} /swarmlet --version"
    assert (
        device.run(f"{start.format('a')}; /busybox mv /a /b; {start.format('b')}").stdout == VERSION_LINE * 2
    )
    assert len(os.listdir(device.root / "b")) == 1  # noqa: PTH208


def test_a_replaced_version_is_removed_unless_it_runs(device: Device) -> None:
    programs.write(device.root / "next", "9.0.0")
    programs.write(device.root / "last", "9.1.0")
    waits = "import signal; print(flush=True); signal.pause()"
    runs = f"/usr/local/lib/swarmlet/swarmlet-9.0.0-*/bin/python3 -c '{waits}'"
    done = device.run(
        "/swarmlet --version; /busybox mv /next /swarmlet; /swarmlet --version; /busybox mkfifo /up;"
        f" {runs} >/up & read line </up; /busybox mv /last /swarmlet; /swarmlet --version; kill $!"
    )
    assert done.returncode == 0, done.stderr
    assert [name.rpartition("/")[2] for name in device.unpacked()] == ["swarmlet-9.0.0", "swarmlet-9.1.0"]


def test_the_program_is_on_the_path_of_its_image(platform: str, tag: str) -> None:
    done = rootfs.docker("run", "--rm", "--platform", platform, "--entrypoint", "swarmlet", tag, "--version")
    assert done.stdout == VERSION_LINE


def test_what_the_build_signs_is_what_agents_check(tmp_path: Path) -> None:
    sign, key, file = (
        str(rootfs.IMAGE / "sign.sh"),
        str(tmp_path / "keys/key.pem"),
        tmp_path / "swarmlet-arm64",
    )
    file.write_bytes(b"a program")
    public = subprocess.run([sign, key], capture_output=True, text=True, check=True).stdout.strip()
    subprocess.run([sign, key, file, "swarmlet", "1.2.3", "arm64"], check=True)
    agent = files.agents_in(tmp_path)["arm64"]
    files.check_content(agent)
    assert (agent.release.key, agent.release.version) == (public, "1.2.3")
    assert Path(key).stat().st_mode & 0o077 == 0
