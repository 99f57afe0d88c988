"""Makes a published Compose project runnable without a registry: one image stands in for all of its images.

Every program that the file names waits if it starts the container, and else succeeds at once.
"""

from __future__ import annotations

import contextlib
import io
import json
import os
import posixpath
import re
import resource
import stat
import subprocess
import tarfile
import tempfile
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

import docker

from tests.fakes.images import shell_tar

Services = Mapping[str, Mapping[str, Any]]

#: The real shell, and the program of ``fakes.images.build_program``.
SHELL = ("/bin/busybox", "ash", "-c")
PROBE = "/bin/probe"
_PROGRAM = b"""#!/bin/ash
[ $$ = 1 ] || [ $PPID = 1 ] || exit 0
trap 'exit 0' TERM INT QUIT
/bin/busybox sleep 3600 & wait
"""


def configuration(folder: Path) -> dict[str, Any]:
    """Return a project as Compose reads it."""
    words = ["docker-compose", "config", "--format", "json"]
    done = subprocess.run(words, cwd=folder, capture_output=True, text=True, check=False)
    assert done.returncode == 0, f"Compose refuses the file: {done.stderr}"
    return dict(json.loads(done.stdout))


def prepare(folder: Path, engine: docker.APIClient, probe: Path) -> Services:
    """Make the images of a project and fill its empty files; return its services as Compose reads them."""
    # No stand-in has a digest of the original, and not every machine lets an engine raise its limits.
    most = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    for file in folder.rglob("*.y*ml"):
        text = re.sub(r"@sha256:[0-9a-f]{64}", "", file.read_text())
        file.write_text(re.sub(r"\b(soft|hard|nofile): (-1|\d{5,})", rf"\1: {most}", text))
    services: Services = configuration(folder)["services"]
    image = f"stand-in-{folder.name}"
    changes = ['ENTRYPOINT ["/bin/sh"]', "ENV PATH=/bin"]
    engine.import_image_from_data(_root(services, probe), repository=image, tag="latest", changes=changes)
    for service in services.values():
        context = Path(service.get("build", {}).get("context", "/"))
        if "image" in service and not context.is_relative_to(folder):  # else no registry has it
            engine.tag(image, *docker.utils.parse_repository_tag(service["image"]))
        elif context.is_relative_to(folder):
            file = context / service["build"].get("dockerfile", "Dockerfile")
            file.parent.mkdir(parents=True, exist_ok=True)
            file.write_text(f"FROM {image} AS {service['build'].get('target', 'only')}\n")
        for file, target in files_of(folder, service):
            if target in _programs(service):
                file.write_bytes(_PROGRAM)
                file.chmod(0o755)
            elif not file.stat().st_size:
                file.write_text(f"# {file.name}\n")
    return services


@contextlib.contextmanager
def devices(services: Services) -> Iterator[None]:
    """Plug in the devices that services name, as copies of ``/dev/zero``.

    They are in a ``/dev`` that only the namespaces of ``scripts/engines.sh`` have.
    """
    paths = {Path(device["source"]) for service in services.values() for device in service.get("devices", ())}
    if not paths:
        yield
        return
    with tempfile.TemporaryDirectory() as own:
        script = f"mount -t tmpfs dev {own} && cp -a /dev/null /dev/zero /dev/urandom /dev/fd {own}"
        script += f" && mount --bind {own} /dev && umount {own}"
        subprocess.run(["sh", "-c", script], check=True)
    try:
        for path in paths:
            if path.is_relative_to("/dev") and not path.exists():
                path.parent.mkdir(parents=True, exist_ok=True)
                os.mknod(path, stat.S_IFCHR, Path("/dev/zero").stat().st_rdev)
                path.chmod(0o666)
        yield
    finally:
        subprocess.run(["umount", "--lazy", "/dev"], check=True)


def files_of(folder: Path, service: Mapping[str, Any]) -> Iterator[tuple[Path, str]]:
    """Yield the files of the project that a service sees, each with its path in the container."""
    mounts = service.get("volumes", ())
    for mount in mounts:
        source = Path(mount.get("source", ""))
        inner = [one["target"] for one in mounts if len(one["target"]) > len(mount["target"])]
        for file in (source, *source.rglob("*")) if source.is_relative_to(folder) else ():
            target = mount["target"] / file.relative_to(source)
            if file.is_file() and not any(map(target.is_relative_to, inner)):
                yield file, str(target)


def _programs(service: Mapping[str, Any]) -> Iterator[str]:
    """Yield the paths of the programs that an engine starts for a service."""
    test = service.get("healthcheck", {}).get("test", [])
    start = service.get("command") if service.get("entrypoint") == [] else service.get("entrypoint")
    for name in (*(start or ())[:1], *(test[1:2] if test[:1] == ["CMD"] else ())):
        yield posixpath.normpath(
            posixpath.join(service.get("working_dir", "/") if "/" in name else "/bin", name)
        )


def _root(services: Services, probe: Path) -> bytes:
    """Return a root file system with the programs and users that services name."""
    users = {name for service in services.values() for name in service.get("user", "").split(":")}
    users |= {str(group) for service in services.values() for group in service.get("group_add", ())}
    names = list(enumerate(sorted({"app", *(name for name in users if name[:1].isalpha())} - {"root"}), 1200))
    numbered = [(0, "root"), *names]
    files = {path: _PROGRAM for service in services.values() for path in ("/bin/sh", *_programs(service))} | {
        PROBE: probe.read_bytes(),
        "/etc/passwd": "".join(f"{name}:x:{uid}:{uid}::/:/bin/ash\n" for uid, name in numbered).encode(),
        "/etc/group": "".join(f"{name}:x:{gid}:\n" for gid, name in numbered).encode(),
    }
    buffer = io.BytesIO()
    with (
        tarfile.open(fileobj=io.BytesIO(shell_tar(with_right=True))) as base,
        tarfile.open(fileobj=buffer, mode="w") as tar,
    ):
        for member in base:
            if f"/{member.name}" not in files:
                tar.addfile(member, base.extractfile(member) if member.isfile() else None)
        for path, data in files.items():
            member = tarfile.TarInfo(path[1:])
            member.size, member.mode = len(data), 0o755
            tar.addfile(member, io.BytesIO(data))
    return buffer.getvalue()
