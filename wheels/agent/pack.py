"""Packs the agent for a device's own Python: ``start.sh``, followed by a zip archive.

Usage: pack.py WHEEL FILE KEY. The agent takes updates that the public KEY (hex) signed. The dependencies come
from PyPI, in the versions of ``requirements.lock``.
"""

from __future__ import annotations

import hashlib
import json
import subprocess
import sys
import tempfile
import zipfile
from collections.abc import Iterable, Iterator
from pathlib import Path

HERE = Path(__file__).resolve().parent
#: The versions of Python 3 that the agent runs on.
MINORS = range(11, 16)
#: Packages that need their compiled parts. The others fall back to Python, which suits every version.
COMPILED = ("swarmlet/", "psutil/", "msgspec/")
#: Parts of Swarmlet that no agent imports.
OF_THE_CLUSTER = tuple(
    f"swarmlet/{part}"
    for part in (
        "coordinator/",
        "client/",
        "manifests/",
        "dask/",
        "cli/admin/",
        "cli/server/",
        "cli/cluster.py",
    )
)


def download(wheel: Path, machine: str, folder: Path) -> None:
    """Put a wheel and its dependencies into a folder, with msgspec for each version of Python."""
    platforms = [f"--platform=manylinux{tag}_{machine}" for tag in ("_2_28", "_2_17", "2014")]
    pip = [sys.executable, "-m", "pip", "download", "--quiet", "--disable-pip-version-check", *platforms]
    pip += [
        "--only-binary=:all:",
        f"--dest={folder}",
        f"--constraint={HERE.parents[1] / 'requirements.lock'}",
    ]
    for minor in MINORS:
        wanted = str(wheel) if minor == MINORS[0] else "msgspec"
        subprocess.run([*pip, f"--python-version=3.{minor}", wanted], check=True)


def is_needed(name: str) -> bool:
    """Return whether a device needs this entry of a wheel."""
    is_optional = name.endswith((".so", ".pxd", ".c")) and not name.startswith(COMPILED)
    return not (is_optional or name.endswith(("/", "/RECORD")) or name.startswith(OF_THE_CLUSTER))


def files_of(wheels: Iterable[Path]) -> Iterator[tuple[str, bytes]]:
    """Yield the names and contents of what a device needs from some wheels."""
    for wheel in wheels:
        with zipfile.ZipFile(wheel) as archive:
            yield from ((name, archive.read(name)) for name in archive.namelist() if is_needed(name))


def pack(files: dict[str, bytes], version: str, machine: str, file: Path, key: str) -> None:
    """Write the agent, which trusts the public ``key``. The same files give the same bytes."""
    script = (HERE / "start.sh").read_text()
    for name, value in {
        "VERSION": version,
        "MACHINE": machine,
        "OLDEST": MINORS[0],
        "NEWEST": MINORS[-1],
    }.items():
        script = script.replace(f"@{name}@", str(value))
    files = {**files, "__main__.py": (HERE / "unpack.py").read_bytes(), "release.pub": f"{key}\n".encode()}
    digest = hashlib.sha256()
    for name in sorted(files):
        digest.update(name.encode() + hashlib.sha256(files[name]).digest())
    build = {"name": f"{version}-{digest.hexdigest()[:12]}", "minors": [*MINORS]}
    files["build.json"] = json.dumps(build).encode()
    file.write_text(script)
    with zipfile.ZipFile(file, "a") as archive:
        for name in sorted(files):
            archive.writestr(zipfile.ZipInfo(name), files[name], zipfile.ZIP_DEFLATED)
    file.chmod(0o755)


def main(wheel: Path, file: Path, key: str) -> None:
    """Pack the agent of a wheel for Linux with glibc."""
    version, machine = wheel.name.split("-")[1], wheel.stem.rpartition("manylinux_2_28_")[2]
    with tempfile.TemporaryDirectory() as folder:
        download(wheel, machine, Path(folder))
        pack(dict(files_of(sorted(Path(folder).glob("*.whl")))), version, machine, file, key)


if __name__ == "__main__":
    main(Path(sys.argv[1]), Path(sys.argv[2]), sys.argv[3])
