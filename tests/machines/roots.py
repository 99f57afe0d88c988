"""Makes the disks and kernels of virtual machines from Debian's packages, once for all runs.

They are kept in ``/var/cache/swarmlet-machines``, or in ``MACHINES_CACHE``. Each system has the users root
and ``ana``, who may use sudo where there is one, and answers ssh.
"""

from __future__ import annotations

import contextlib
import fcntl
import hashlib
import lzma
import os
import re
import shutil
import subprocess
import tempfile
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import NamedTuple

CACHE = Path(os.environ.get("MACHINES_CACHE", "/var/cache/swarmlet-machines"))
MIRROR = os.environ.get("DEBIAN_MIRROR", "http://deb.debian.org/debian")
USER = "ana"
#: Debian 11 has Linux 5.10 and systemd 247, Debian 12 has 6.1 and 252, Debian 13 has 6.12 and 257.
SUITES = {11: "bullseye", 12: "bookworm", 13: "trixie"}

_PACKAGES = "systemd,systemd-sysv,dbus,libpam-systemd,sudo,curl,cron,openssh-server,procps,busybox"
_MODULES = ("virtio_pci", "virtio_blk", "virtio_net", "crc32c_generic", "ext4", "tcp_diag")
#: Mounts the disk, and gives the machine the address that qemu expects and the one in ``lan``, if it has one.
_INIT = """\
#!/busybox sh
/busybox mkdir -p /dev /proc /root
/busybox mount -t devtmpfs dev /dev
/busybox mount -t proc proc /proc
for module in /modules/*; do /busybox insmod "$module"; done
until /busybox mount -t ext4 /dev/vda /root; do /busybox sleep 0.1; done
/busybox ip link set lo up
/busybox ip link set eth0 up
/busybox ip address add 10.0.2.15/24 dev eth0
if [ -n "$lan" ]; then
  /busybox ip link set eth1 up
  /busybox ip address add "$lan/24" dev eth1
  /busybox ip route add default via "${lan%.*}.1"
else
  /busybox ip route add default via 10.0.2.2
fi
/busybox umount /proc
/busybox mount --move /dev /root/dev
exec /busybox switch_root /root /sbin/init
"""
_MOUNTS = """\
::sysinit:/bin/mount -t proc proc /proc
::sysinit:/bin/mount -t sysfs sys /sys
::sysinit:/bin/mount -t cgroup2 cgroup /sys/fs/cgroup
::sysinit:/bin/mount -t tmpfs -o mode=755 run /run
::sysinit:/bin/mkdir -p /dev/pts /dev/shm /run/sshd
::sysinit:/bin/mount -t devpts pts /dev/pts
::sysinit:/bin/mount -t tmpfs shm /dev/shm
::sysinit:/bin/hostname device
"""


class Kernel(NamedTuple):
    image: Path
    initrd: Path


def lacking() -> str:
    """Return what this machine lacks for virtual machines; nothing when it has all."""
    needed = ("debootstrap", "qemu-system-x86_64", "ssh", "busybox", "mke2fs")
    return "root" if os.geteuid() else ", ".join(name for name in needed if not shutil.which(name))


def key() -> Path:
    """Return the key with which ssh logs in."""
    return _cached("key", lambda path: _run("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", path))


def debian(version: int = 12, *packages: str) -> Path:
    """Return the disk of a small Debian with systemd, and with further ``packages``."""
    return _disk(f"debian-{version}", version, packages, _with_systemd)


def with_engine(*packages: str) -> Path:
    """Return the disk of a Debian 13 with its kernel's modules, pip, and ``packages`` as apt brings them."""

    def fit(root: Path) -> None:
        _with_systemd(root)
        _install(root, "--install-recommends", *packages)
        _unpack(_kernel_package(13), root)
        _run("chroot", root, "depmod", next(root.glob("usr/lib/modules/*")).name)

    name = "-".join(("debian-13", *packages))
    return _disk(name, 13, ("kmod", "libnss-myhostname", "python3-pip", "python3-venv"), fit)


def cron_only() -> Path:
    """Return the disk of a Debian 12 whose init starts nothing but cron and ssh."""

    def fit(root: Path) -> None:
        (root / "sbin/init").unlink()
        (root / "sbin/init").symlink_to("/bin/busybox")
        services = "::respawn:/usr/sbin/cron -f\n::respawn:/usr/sbin/sshd -D -o UsePAM=no\n"
        (root / "etc/inittab").write_text(_MOUNTS + services)

    return _disk("cron", 12, (), fit)


def alpine() -> Path:
    """Return the disk of a system like Alpine: busybox as init, shell and tools, musl, and OpenRC."""
    return _disk("alpine", 12, (), _like_alpine)


def nginx() -> Path:
    """Return a tar file of Debian 13's nginx with its libraries and busybox, to import as an image."""

    def make(tar: Path) -> None:
        with tempfile.TemporaryDirectory(dir=CACHE) as work:
            root = Path(work, "root")
            _run("cp", "-a", _tree(13), root)
            _install(root, "--no-install-recommends", "nginx")
            programs = ("/usr/sbin/nginx", "/usr/bin/busybox")
            libraries = re.findall(r"(/\S+) \(0x", _run("chroot", root, "ldd", *programs))
            files = {f".{path}" for path in (*programs, *libraries, "/etc/passwd", "/etc/group")}
            _run("tar", "--dereference", "-cf", tar, *files, cwd=root)
            _run("tar", "-rf", tar, "etc/nginx", "var/log/nginx", "var/lib/nginx", "var/www", "run", cwd=root)

    return _cached("nginx-1.tar", make)


def kernel(version: int = 12) -> Kernel:
    """Return the kernel of a Debian, with an initrd that mounts the disk."""

    def make(directory: Path) -> None:
        with tempfile.TemporaryDirectory(dir=CACHE) as name:
            work = Path(name)
            _unpack(_kernel_package(version), work)
            directory.mkdir()
            next(work.glob("boot/vmlinuz-*")).rename(directory / "vmlinuz")
            _initrd(work, directory / "initrd")

    directory = _cached(f"kernel-{version}-{_digest(_INIT, *_MODULES)}", make)
    return Kernel(directory / "vmlinuz", directory / "initrd")


# ---- systems


def _tree(version: int) -> Path:
    def make(root: Path) -> None:
        _run("debootstrap", "--variant=minbase", f"--include={_PACKAGES}", SUITES[version], root, MIRROR)

    return _cached(f"debian-{version}.tree", make)


def _disk(name: str, version: int, packages: tuple[str, ...], fit: Callable[[Path], None]) -> Path:
    tree, public = _tree(version), _run("ssh-keygen", "-y", "-f", key())

    def make(disk: Path) -> None:
        with tempfile.TemporaryDirectory(dir=CACHE) as work:
            root = Path(work, "root")
            _run("cp", "-a", tree, root)
            if packages:
                _install(root, "--no-install-recommends", *packages)
            _add_users(root, public)
            fit(root)
            shutil.rmtree(root / "var/cache/apt", ignore_errors=True)
            _run("mke2fs", "-q", "-t", "ext4", "-d", root, disk, "8G")

    return _cached(f"{name}-{_digest(Path(__file__).read_text(), public, *packages)}.disk", make)


def _install(root: Path, *words: str) -> None:
    policy = root / "usr/sbin/policy-rc.d"
    policy.write_text("#!/bin/sh\nexit 101\n")  # starts no service
    policy.chmod(0o755)
    shutil.copy("/etc/resolv.conf", root / "etc")
    _run("chroot", root, "env", "DEBIAN_FRONTEND=noninteractive", "apt-get", "install", "-y", *words)
    (root / "etc/resolv.conf").write_text("")
    policy.unlink()


def _add_users(root: Path, public: str) -> None:
    _run("chroot", root, "useradd", "--create-home", "--shell", "/bin/sh", "--password", "*", USER)
    (root / "etc/sudoers.d" / USER).write_text(f"{USER} ALL=(ALL) NOPASSWD: ALL\n")
    (root / "etc/ssh/keys").write_text(public)
    (root / "etc/ssh/sshd_config.d/keys.conf").write_text("AuthorizedKeysFile /etc/ssh/keys\n")
    (root / "etc/hostname").write_text("device\n")
    (root / "etc/hosts").write_text("127.0.0.1 localhost device\n")
    (root / "etc/resolv.conf").write_text("")


def _with_systemd(root: Path) -> None:
    for timer in (root / "etc/systemd/system/timers.target.wants").glob("*"):
        timer.unlink()


def _like_alpine(root: Path) -> None:
    """Replace a Debian by busybox. OpenRC, curl and sshd are Debian's builds, and keep their libraries."""
    debian_root = root.rename(root.with_name("debian"))
    for directory in (
        "usr/bin",
        "usr/sbin",
        "usr/lib",
        "usr/lib64",
        "usr/local/bin",
        "dev",
        "proc",
        "sys",
        "run",
    ):
        (root / directory).mkdir(parents=True)
    for directory in ("root", "var/log", "var/lib", "var/spool/cron/crontabs", "etc/runlevels/default"):
        (root / directory).mkdir(parents=True)
    for directory in ("tmp", "var/tmp"):
        (root / directory).mkdir()
        (root / directory).chmod(0o1777)
    for name in ("bin", "sbin", "lib", "lib64"):
        (root / name).symlink_to(f"usr/{name}")
    (root / "var/run").symlink_to("/run")
    kept = (
        "etc/ssh",
        "etc/passwd",
        "etc/shadow",
        "etc/group",
        "etc/hosts",
        "home",
        "usr/sbin/sshd",
        "usr/bin/curl",
    )
    _run("cp", "-a", "--parents", *kept, "usr/lib/x86_64-linux-gnu", "usr/lib64", root, cwd=debian_root)
    index = _index(12)
    for package in ("openrc", "librc1", "libeinfo1", "musl"):
        _unpack(index[package], root)
    shutil.copy(debian_root / "bin/busybox", root / "bin")
    for applet in _run("chroot", root, "/bin/busybox", "--list").split():
        if not os.path.lexists(root / "bin" / applet) and applet != "start-stop-daemon":
            (root / "bin" / applet).symlink_to("busybox")
    shutil.copy(debian_root / "sbin/start-stop-daemon", root / "sbin")
    (root / "sbin/init").symlink_to("/bin/busybox")
    (root / "etc/passwd").write_text((root / "etc/passwd").read_text().replace("/bin/bash", "/bin/sh"))
    for script in (*root.glob("etc/init.d/*"), *root.glob("etc/runlevels/*/*")):
        script.unlink()
    (root / "etc/init.d/localmount").write_text("#!/sbin/openrc-run\nstart() { :; }\n")
    (root / "etc/init.d/localmount").chmod(0o755)
    levels = "".join(f"::wait:/sbin/openrc {level}\n" for level in ("sysinit", "default"))
    (root / "etc/inittab").write_text(_MOUNTS + levels + "::respawn:/usr/sbin/sshd -D -o UsePAM=no\n")


# ---- packages


def _index(version: int) -> dict[str, str]:
    """Return the description of each package of a Debian, from the list that debootstrap checked."""
    (listed,) = _tree(version).glob("var/lib/apt/lists/*_Packages")
    return {text.split()[1]: text for text in listed.read_text().strip().split("\n\n")}


def _kernel_package(version: int) -> str:
    index = _index(version)
    package = re.search(r"Depends: .*?(linux-image-\S+)", index["linux-image-cloud-amd64"])
    assert package
    return index[package[1]]


def _unpack(description: str, root: Path) -> None:
    fields = dict(line.split(": ", 1) for line in description.splitlines() if re.match(r"\S+: ", line))
    with tempfile.NamedTemporaryFile(dir=CACHE) as file:
        _run("curl", "-fsSL", "-o", file.name, f"{MIRROR}/{fields['Filename']}")
        assert hashlib.sha256(Path(file.name).read_bytes()).hexdigest() == fields["SHA256"]
        _run(
            "sh",
            "-c",
            'dpkg-deb --fsys-tarfile "$0" | tar -x --keep-directory-symlink -C "$1"',
            file.name,
            root,
        )


def _initrd(unpacked: Path, initrd: Path) -> None:
    files = {path.name.partition(".")[0].replace("-", "_"): path for path in unpacked.rglob("*.ko*")}
    modules: dict[str, bytes] = {}

    def add(name: str) -> None:
        if name in files and name not in modules:  # the kernel has the others built in
            content = files[name].read_bytes()
            content = lzma.decompress(content) if files[name].suffix == ".xz" else content
            needed = re.search(rb"\0depends=([^\0]*)", content)
            for other in needed[1].decode().replace("-", "_").split(",") if needed else ():
                add(other)
            modules[name] = content

    for name in _MODULES:
        add(name)
    root = unpacked / "initrd"
    (root / "modules").mkdir(parents=True)
    for number, (name, content) in enumerate(modules.items()):
        (root / f"modules/{number:02}-{name}.ko").write_bytes(content)
    shutil.copy(shutil.which("busybox") or "busybox", root)
    (root / "init").write_text(_INIT)
    (root / "init").chmod(0o755)
    _run("sh", "-c", 'find . | busybox cpio -o -H newc >"$0"', initrd, cwd=root)


# ---- the cache


def _cached(name: str, make: Callable[[Path], object]) -> Path:
    """Return a file or directory of the cache; ``make`` writes a draft, which is renamed when whole."""
    path, draft = CACHE / name, CACHE / f"{name}.draft"
    with _locked(name):
        if not path.exists():
            _run("rm", "-rf", "--one-file-system", draft)
            make(draft)
            draft.rename(path)
    return path


@contextlib.contextmanager
def _locked(name: str) -> Iterator[None]:
    CACHE.mkdir(parents=True, exist_ok=True)
    with (CACHE / f".{name}.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        yield


def _digest(*texts: str) -> str:
    return hashlib.sha256("\0".join(texts).encode()).hexdigest()[:8]


def _run(*words: str | Path, cwd: Path | None = None) -> str:
    done = subprocess.run(words, cwd=cwd, capture_output=True, text=True, check=False)
    assert done.returncode == 0, f"{words}: {done.stdout[-2000:]}{done.stderr[-2000:]}"
    return done.stdout
