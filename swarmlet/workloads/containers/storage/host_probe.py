"""Looks at paths of the engine's machine, which an agent in a container or a sandbox does not see.

The engine mounts the path into a container that never runs, and refuses that if the path does not exist.
"""

from __future__ import annotations

import contextlib
import io
import tarfile
from collections.abc import AsyncIterator
from typing import Any, Final

from swarmlet.errors import Code, SwarmletError, error
from swarmlet.model.tar_limits import BoundedTar
from swarmlet.workloads.containers.engine import Engine
from swarmlet.workloads.containers.pull_progress import words
from swarmlet.workloads.containers.storage.volumes import INSIDE, ask_engine
from swarmlet.workloads.containers.stream import EngineStreamError

#: Bytes of an archive that always include its first two headers.
_HEAD: Final = 16 * 1024
#: The words of Docker and of Podman for a path that is missing, or closed to a rootless engine.
_UNSEEN: Final = ("not exist", "no such file", "not a directory", "permission denied")


async def has_path(engine: Engine, path: str, image: str) -> bool:
    """Return whether the engine's machine has a path; ``image`` is any of its images."""
    async with _mount(engine, path, image) as container_id:
        return container_id is not None


async def has_files(engine: Engine, path: str, image: str) -> bool:
    """Return whether the engine's machine has a file, or a folder with any entry, at a path.

    Raises:
        SwarmletError: ``SWL-503``, ``SWL-507``: the engine cannot tell.
    """
    head = b""
    async with _mount(engine, path, image) as container_id:
        if container_id is None:
            return False
        try:
            async with engine.stream(f"/containers/{container_id}/archive?path={INSIDE}") as answer:
                while len(head) < _HEAD and (part := await answer.read(_HEAD)):
                    head += part
        except EngineStreamError as failure:
            code = Code.ENGINE_REFUSED if failure.status else Code.ENGINE_MISSING
            raise error(code, detail=words(str(failure))) from failure
    with contextlib.suppress(tarfile.TarError):  # the archive is cut off
        entries = enumerate(BoundedTar.open(fileobj=io.BytesIO(head), mode="r|"))
        return any(number or not entry.isdir() for number, entry in entries)
    return True


@contextlib.asynccontextmanager
async def _mount(engine: Engine, path: str, image: str) -> AsyncIterator[str | None]:
    """Yield the id of a container with a path of the machine, or ``None`` if the engine does not see it."""
    body: dict[str, Any]
    if engine.podman:  # through Docker's API it would create a missing path
        mount = {"type": "bind", "source": path, "destination": INSIDE, "options": ["rbind", "ro"]}
        target = "/libpod/containers/create"
        body = {"image": image, "entrypoint": ["-"], "netns": {"nsmode": "none"}, "mounts": [mount]}
    else:
        host = {
            "NetworkMode": "none",
            "Mounts": [{"Type": "bind", "Source": path, "Target": INSIDE, "ReadOnly": True}],
        }
        target, body = "/containers/create", {"Image": image, "Entrypoint": ["-"], "HostConfig": host}
    container_id = None
    try:
        container_id = (await ask_engine(engine, "POST", target, body))["Id"]
    except SwarmletError as refusal:
        if refusal.code != Code.ENGINE_REFUSED or not any(text in str(refusal).lower() for text in _UNSEEN):
            raise
    try:
        yield container_id
    finally:
        if container_id is not None:
            await ask_engine(engine, "DELETE", f"/containers/{container_id}?force=true&v=true")
