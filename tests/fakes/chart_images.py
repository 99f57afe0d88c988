"""Stand-ins for the images of Helm charts. The scripts and probes of a chart run on them as they are.

A stand-in listens at the ports of its container, once it has found its mounts as the manifest describes them.
It knows nothing of the program that it stands for.
"""

from __future__ import annotations

import io
import re
import subprocess
import tarfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from tests.fakes.images import shell_tar

Object = dict[str, Any]

_SERVES, _ASKS = "exec /stand-in", "wget -qO- 127.0.0.1:$(cat /port)/"
#: What charts expect in their images.
_SCRIPTS = {
    **dict.fromkeys(("podinfo", "bin/redis-server"), _SERVES),
    **{f"bin/{name}": _ASKS for name in ("podcli", "pg_isready", "redis-cli", "mariadb-admin", "curl")},
    "opt/bitnami/scripts/libfs.sh": 'is_dir_empty() { [ -z "$(ls -A "$1")" ]; }',
    "opt/bitnami/scripts/liblog.sh": 'info() { echo "$@"; }',
}
_COPIED = re.compile(r"cp -r (?:--\S+ )?(/\S+)")


def stand_in_tar(pod: Object, container: Object) -> bytes:
    """Return the root file system for a container of a pod, and for init containers of the same image."""
    ports = list(dict.fromkeys(port["containerPort"] for port in container.get("ports") or ()))
    words = (word for step in pod.get("initContainers") or () for word in step.get("args") or ())
    copied = [f"{folder.rstrip('/')}/copied" for folder in _COPIED.findall(" ".join(words))]
    lines = (
        "set -ex",
        *_checks(pod, container),
        *(f"echo >>{file}" for file in copied),
        *(f"grep -q original {file}" for file in copied),
        *(f"httpd -p {port} -h /www" for port in ports),
        "exec sleep 86400",
    )
    scripts = {**_SCRIPTS, "stand-in": "\n".join(lines)}
    asked = (
        probe.get("httpGet", {}).get("path", "")
        for name, probe in container.items()
        if name.endswith("Probe")
    )
    files = {
        **{name: f"#!/bin/sh\n{text}\n".encode() for name, text in scripts.items()},
        **{f"www/{path.strip('/') or 'index.html'}": b"PONG" for path in ("", *asked)},
        **dict.fromkeys(copied, b"original"),
        "port": "".join(map(str, ports[:1])).encode(),
        **dict(_with_libraries("/bin/bash", "/usr/bin/cp", "/usr/bin/timeout")),
    }
    buffer = io.BytesIO(shell_tar())
    with tarfile.open(fileobj=buffer, mode="a") as tar:
        for name, data in files.items():
            info = tarfile.TarInfo(name.lstrip("/"))
            info.size, info.mode = len(data), 0o755
            tar.addfile(info, io.BytesIO(data))
    return buffer.getvalue()


def _checks(pod: Object, container: Object) -> Iterator[str]:
    """Yield a command for each mount, which fails unless its files can be read or its folder written."""
    volumes = {volume["name"]: volume for volume in pod.get("volumes") or ()}
    for mount in container.get("volumeMounts") or ():
        if {"configMap", "secret", "projected"} & volumes.get(mount["name"], {}).keys():
            yield f"grep -rq . {mount['mountPath']}"
        elif not mount.get("readOnly"):
            yield f"touch {mount['mountPath']}/.initialized"


def _with_libraries(*programs: str) -> Iterator[tuple[str, bytes]]:
    listed = subprocess.run(["ldd", *programs], capture_output=True, text=True, check=True).stdout
    for path in {*programs, *re.findall(r"(/\S+) \(", listed)}:
        yield path, Path(path).read_bytes()
