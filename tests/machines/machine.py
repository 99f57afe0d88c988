"""Runs one virtual machine in qemu: commands in it by ssh, files into it, and power cuts."""

from __future__ import annotations

import functools
import os
import shlex
import subprocess
import time
from collections.abc import Sequence
from pathlib import Path
from typing import NamedTuple, Self

from tests.fakes.ports import free_port
from tests.machines import roots

#: Where a machine finds those ports of this host's loopback that it ``reaches``. It reaches nothing else.
HOST = "10.0.2.100"
_BOOT_S = 300.0
#: Arguments: the disk, a mount point, the files for /mnt, the user, the command.
_ENTER = """
ip link set lo up
hostname device
mount -o loop "$1" "$2"
cd "$2"
mount --bind -o ro "$3" mnt
mount -t proc proc proc
mount -t sysfs sys sys
mount --rbind /dev dev
mount -t tmpfs shm dev/shm
pivot_root . media
umount -l /media
exec su - "$4" -c "$5"
"""


class Done(NamedTuple):
    """The exit code of a command, and its output with both streams in their order."""

    code: int
    text: str

    @property
    def last_line(self) -> str:
        return self.text.strip().splitlines()[-1]


class Lan(NamedTuple):
    """One end of a cable between two machines: this machine's name and address, and the two sockets."""

    name: str
    address: str
    own: Path
    other: Path


def cable(directory: Path, *names: str) -> tuple[Lan, Lan]:
    """Return the ends of a network of two machines, which leads nowhere else."""
    one, other = (directory / f"{name}.lan" for name in names)
    return Lan(names[0], "192.0.2.10", one, other), Lan(names[1], "192.0.2.20", other, one)


class Machine:
    """A machine with a copy of ``disk`` in ``directory``. It runs for the length of a ``with`` block.

    Args:
        disk: One of ``roots``.
        directory: Gets that copy, and ``console.log``.
        kernel: By default that of Debian 12.
        reaches: TCP ports of this host's loopback, which the machine finds at :data:`HOST`.
        lan: Its place in a network with another machine; its default route leads there.
        options: More arguments for qemu, such as ``("-rtc", "base=1970-01-02")``.
    """

    def __init__(
        self,
        disk: Path,
        directory: Path,
        *,
        kernel: roots.Kernel | None = None,
        reaches: Sequence[int] = (),
        lan: Lan | None = None,
        options: Sequence[str] = (),
    ) -> None:
        self.lan = lan
        self._kernel, self._reaches, self._options = kernel or roots.kernel(), reaches, options
        directory.mkdir(parents=True, exist_ok=True)
        self._disk, self.console = directory / "disk", directory / "console.log"
        subprocess.run(["cp", "--sparse=always", disk, self._disk], check=True)
        self._qemu: subprocess.Popen[bytes] | None = None
        self._port = 0

    def __enter__(self) -> Self:
        try:
            self.boot()
        except BaseException:
            self.cut_power()
            raise
        return self

    def __exit__(self, *_failure: object) -> None:
        self.cut_power()
        self._disk.unlink()

    def run_unbooted(self, command: str, files: Path, *, user: str = "root") -> Done:
        """Run a line of shell in the system on the disk, on this host's kernel, before the machine is on.

        Without KVM that is twenty times as fast. The command has no network, and finds ``files`` in ``/mnt``.
        """
        (root := self._disk.with_name("root")).mkdir(exist_ok=True)
        own = ("--mount", "--net", "--uts", "--ipc", "--pid", "--fork", "--kill-child")
        ran = subprocess.run(
            ["unshare", *own, "sh", "-ec", _ENTER, "sh", self._disk, root, files, user, command],
            env={"PATH": "/usr/sbin:/usr/bin:/sbin:/bin"},
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            check=False,
        )
        return Done(ran.returncode, ran.stdout)

    def boot(self) -> None:
        """Turn the machine on, and wait until root can log in."""
        self._port = free_port()
        network = f"user,model=virtio,restrict=on,hostfwd=tcp:127.0.0.1:{self._port}-:22" + "".join(
            f",guestfwd=tcp:{HOST}:{port}-cmd:busybox nc 127.0.0.1 {port}" for port in self._reaches
        )
        words = _qemu(self._kernel)
        if self.lan:
            words[-1] += f" lan={self.lan.address} systemd.hostname={self.lan.name}"
        words += [
            "-drive",
            f"file={self._disk},if=virtio,format=raw,cache=unsafe",
            "-nic",
            network,
            *self._second_card(),
            *self._options,
        ]
        with self.console.open("ab") as console:
            self._qemu = subprocess.Popen(words, stdin=subprocess.DEVNULL, stdout=console, stderr=console)
        self.until("true", _BOOT_S)

    def _second_card(self) -> tuple[str, ...]:
        if self.lan is None:
            return ()
        self.lan.own.unlink(missing_ok=True)
        ends = f"local.type=unix,local.path={self.lan.own},remote.type=unix,remote.path={self.lan.other}"
        card = f"virtio-net-pci,netdev=lan,mac=52:54:00:00:00:{self.lan.address.rpartition('.')[2]}"
        return "-netdev", f"dgram,id=lan,{ends}", "-device", card

    def cut_power(self) -> None:
        """Kill qemu, so that the machine loses all that it has not written to its disk."""
        if self._qemu is not None:
            self._qemu.kill()
            self._qemu.wait()
            self._qemu = None

    def power_cycle(self) -> None:
        self.cut_power()
        self.boot()

    def await_reboot(self) -> None:
        """Wait until the machine has shut down by itself, which ends qemu, and turn it on again."""
        assert self._qemu is not None
        self._qemu.wait(_BOOT_S)
        self.power_cycle()

    def run(
        self,
        command: str,
        *,
        user: str = "root",
        stdin: str | bytes = b"",
        check: bool = True,
        seconds: float = 600,
        terminal: bool = False,
    ) -> Done:
        """Run a line of shell in a login of its own; with ``check`` it has to end with 0."""
        options = (
            "BatchMode=yes",
            "StrictHostKeyChecking=no",
            "UserKnownHostsFile=/dev/null",
            "LogLevel=ERROR",
        )
        ssh = ["ssh", "-F", "/dev/null", "-i", str(roots.key()), "-p", str(self._port)]
        # That counts the server's greeting too, for which a busy emulated machine may need much longer.
        ssh.append(f"-oConnectTimeout={120 if check else 10}")
        ssh += ["-tt"] if terminal else []
        ran = subprocess.run(
            [*ssh, *(f"-o{option}" for option in options), f"{user}@127.0.0.1", f"exec 2>&1\n{command}"],
            input=os.fsencode(stdin),
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            timeout=seconds,
            check=False,
        )
        done = Done(ran.returncode, ran.stdout.decode(errors="replace").replace("\r\n", "\n"))
        assert not (check and done.code), f"{command}  ended with {done.code}:\n{done.text}"
        return done

    def until(self, command: str, seconds: float = 300, *, user: str = "root") -> Done:
        """Run a line of shell again and again, until it ends with 0."""
        end = time.monotonic() + seconds
        while (done := self.run(command, user=user, check=False)).code:
            is_on = self._qemu is not None and self._qemu.poll() is None
            assert is_on, f"qemu ended:\n{self.console.read_text(errors='replace')[-2000:]}"
            assert time.monotonic() < end, f"{command}  still ends with {done.code}:\n{done.text}"
            time.sleep(2)  # each login costs an emulated processor a second
        return done

    def put(self, file: str | Path, path: str, *, user: str = "root") -> None:
        """Copy a file with its mode into the machine, onto its disk."""
        name, mode = shlex.quote(path), Path(file).stat().st_mode & 0o777
        command = f'mkdir -p "$(dirname {name})" && cat >{name} && chmod {mode:o} {name} && sync'
        self.run(command, user=user, stdin=Path(file).read_bytes())


def _qemu(kernel: roots.Kernel, accelerator: str = "") -> list[str]:
    accelerator = accelerator or _accelerator(kernel)
    return [
        *("qemu-system-x86_64", "-accel", accelerator, "-cpu", "host" if accelerator == "kvm" else "qemu64"),
        *("-m", "1024", "-nodefaults", "-display", "none", "-serial", "stdio", "-no-reboot"),
        *("-kernel", str(kernel.image), "-initrd", str(kernel.initrd)),
        # Without udev, systemd would wait 90 s for the console's device.
        *("-append", "console=ttyS0 quiet panic=-1 net.ifnames=0 mitigations=off systemd.mask=getty.target"),
    ]


@functools.cache
def _accelerator(kernel: roots.Kernel) -> str:
    """Return KVM if a kernel gets as far as its initrd with it, else qemu's own emulation."""
    words = _qemu(kernel, "kvm")
    words[-1] += " rdinit=/busybox -- echo started"
    try:
        tried = subprocess.run(words, stdin=subprocess.DEVNULL, capture_output=True, timeout=5, check=False)
    except subprocess.TimeoutExpired:
        return "tcg"
    return "kvm" if b"started" in tried.stdout else "tcg"
