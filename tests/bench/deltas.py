"""What arrives on a device's line for a patch release, against ``docker pull`` and balena's method."""

from __future__ import annotations

import gzip
import random
import re
import shutil
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path

from tests.bench import processes
from tests.bench.measure import Figure, Plan
from tests.fakes.images import shell_tar
from tests.fakes.tls_registry import make_image, make_layer
from tests.integration.metered_device import MeteredDevice, connect_device

_OF_RDIFF, _OF_PULL, _SMALL_KB, _MORE_MB = 0.35, 0.2, 60, 15
_WEB = ("flask==3.0.3", "redis==5.0.8")
_SMALL = "a small Python package"

#: Puts the old or the new version of some programs into a folder; raises if it cannot be had.
_Install = Callable[[Path, bool], object]


def _run(*words: str | Path, cwd: Path | None = None) -> str:
    return subprocess.run(words, cwd=cwd, check=True, capture_output=True, text=True).stdout


def _install_by_pip(old: tuple[str, ...], new: tuple[str, ...], folder: Path, is_new: bool) -> None:
    _run(sys.executable, "-m", "pip", "install", "--target", folder, *(new if is_new else old))


def _install_by_apt(names: tuple[str, ...], folder: Path, is_new: bool) -> None:
    """Unpack the newest version of some packages of Debian, or the one before it."""
    for name in names:
        versions = [*dict.fromkeys(re.findall(r"\| (\S+) \|.*Packages", _run("apt-cache", "madison", name)))]
        _run("apt-get", "download", f"{name}={versions[not is_new]}", cwd=folder.parent)
        (package,) = folder.parent.glob("*.deb")
        _run("dpkg", "-x", package, folder)
        package.unlink()


def _install_caddy(folder: Path, is_new: bool) -> None:
    _run("micromamba", "create", "-yp", folder, "--no-deps", "-c", "conda-forge", f"caddy=2.11.{1 + is_new}")
    shutil.rmtree(folder / "conda-meta")


def _install_noise(folder: Path, is_new: bool) -> None:
    folder.mkdir()
    (folder / "file").write_bytes(bytes([is_new]) + random.Random(1).randbytes(1_000_000))


_BEFORE = (*_WEB, "numpy==2.2.5", "requests==2.32.3")
_SYSTEM = (
    "libssl3",
    "libc6",
    "perl-base",
    "python3.11-minimal",
    "libpython3.11-stdlib",
    "libpython3.11-minimal",
)
_PAIRS: dict[str, _Install] = {
    _SMALL: partial(_install_by_pip, _BEFORE, (*_WEB, "numpy==2.2.5", "requests==2.32.4")),
    "NumPy": partial(_install_by_pip, _BEFORE, (*_WEB, "numpy==2.2.6", "requests==2.32.3")),
    "six packages of Debian": partial(_install_by_apt, _SYSTEM),
    "Caddy": _install_caddy,
    "PostgreSQL": partial(_install_by_apt, ("postgresql-15",)),
    "systemd and nginx": partial(_install_by_apt, ("systemd", "nginx")),
    "Django and cryptography": partial(
        _install_by_pip, ("django==5.1.4", "cryptography==44.0.0"), ("django==5.1.5", "cryptography==44.0.1")
    ),
}


def figures(plan: Plan) -> Iterator[Figure]:
    """Update a device with Docker by each pair of versions."""
    if not (shutil.which("dockerd") and shutil.which("rdiff")):
        yield Figure("bytes of an update", None, "kB", note="needs dockerd and rdiff")
        return
    pairs = {"a file": _install_noise} if plan.trial else dict([*_PAIRS.items()][: plan.pick(len(_PAIRS), 4)])
    world = plan.world("deltas")
    try:
        with connect_device(world) as device:
            growth = []
            for number, (name, install) in enumerate(pairs.items()):
                try:
                    old, new = (_make_layer(install, world.directory, is_new=one) for one in (False, True))
                except (OSError, IndexError, subprocess.CalledProcessError):
                    yield Figure(
                        f"bytes of an update of {name}", None, "kB", note="its versions cannot be had"
                    )
                    continue
                device.update(device.push(f"web:{number}.0", _make_image(old, 2 * number + 1)))
                image = device.push(f"web:{number}.1", _make_image(new, 2 * number + 2))
                yield from _measure(device, name, image, (old, new), growth)
            if growth:
                note = "the peak during an update over the memory before it, the most of all pairs"
                yield Figure("memory of the agent for a delta", max(growth), "MB", bar=f"{_MORE_MB} MB",
                             met=max(growth) <= _MORE_MB, note=note)  # fmt: skip
    finally:
        world.end()


def _make_layer(install: _Install, directory: Path, *, is_new: bool) -> Path:
    """Return a layer with one version of some programs. Both get one path, which compiled files name."""
    folder, layer = directory / "opt", directory / ("new.tar" if is_new else "old.tar")
    try:
        install(folder, is_new)
        _run("tar", "--sort=name", "--numeric-owner", "-C", directory, "-cf", layer, "opt")
    finally:
        shutil.rmtree(folder, ignore_errors=True)
    return layer


def _make_image(layer: Path, number: int) -> tuple[str, dict[str, bytes]]:
    return make_image(
        [shell_tar(), layer.read_bytes(), make_layer({"program": b"unchanged"})], number, level=6
    )


def _measure(
    device: MeteredDevice, name: str, image: str, layers: tuple[Path, Path], growth: list[float]
) -> Iterator[Figure]:
    old, new = layers
    pid = device.agent.process.pid
    Path(f"/proc/{pid}/clear_refs").write_text("5")  # forget the peak so far
    memory, began = processes.resident(pid), time.perf_counter()
    ours = device.update(image)[0] / 1000
    took_s = time.perf_counter() - began
    growth.append((processes.resident_peak(pid) - memory) / processes.MB)
    _run("rdiff", "--force", "--block-size=512", "signature", old, signature := old.with_suffix(".signature"))
    _run("rdiff", "--force", "delta", signature, new, delta := new.with_suffix(".delta"))
    note = (
        f"all bytes of TCP that arrive during the deployment to a fleet, which took {took_s:.0f} s;"
        f" a layer of {new.stat().st_size / 1e6:.0f} MB; the peer's figure is that layer alone"
    )
    for peer, file, most in (("rdiff with gzip", delta, _OF_RDIFF), ("docker pull", new, _OF_PULL)):
        theirs = len(gzip.compress(file.read_bytes(), 6)) / 1000
        what = f"bytes of an update of {name}, against {peer}"
        yield Figure(what, ours, "kB", peer, theirs, ours / theirs, f"{most}x", ours <= most * theirs, note)
    if name == _SMALL:
        yield Figure(f"bytes of an update of {name}", ours, "kB", bar=f"{_SMALL_KB} kB", met=ours < _SMALL_KB)
