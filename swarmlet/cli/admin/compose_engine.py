"""Reads, stops and starts the containers that Docker Compose runs on this machine."""

from __future__ import annotations

import contextlib
import http.client
import os
import posixpath
import tarfile
from collections.abc import Iterator
from datetime import datetime
from typing import Any, Final, TypeVar
from urllib.parse import quote

import msgspec

from swarmlet.cli.admin.local_engine import EngineConnection, message_of
from swarmlet.errors import SwarmletError, error
from swarmlet.manifests.compose_containers import PROJECT, Adopted, Container, Ran, image_that_ran
from swarmlet.model.image_stores import is_containerd
from swarmlet.model.names import to_node_name
from swarmlet.model.paths import is_in
from swarmlet.transfer.reading import Item, archive_items

#: Seconds that the engine may be silent: a container may take an hour to end.
_PATIENCE_S: Final = 3700.0
_Answer = TypeVar("_Answer")


class ComposeEngine:
    """The engine behind a socket. Its methods raise ``SWL-580`` when it fails."""

    def __init__(self, path: str, patience_s: float = _PATIENCE_S) -> None:
        self._path, self._patience_s = path, patience_s

    def containers(self) -> list[Container]:
        """Return the containers of all Compose projects."""
        if "podman" in str(self._get("/version", dict[str, Any]).get("Components")).lower():
            raise self._failed("it is Podman, which does not tell the owners of files")
        filters = quote(msgspec.json.encode({"label": [PROJECT]}))
        return self._get(f"/containers/json?all=1&filters={filters}", list[Container])

    def has_volumes(self, app: str) -> bool:
        """Return whether the project of an application has named volumes, which outlive its containers."""
        filters = quote(msgspec.json.encode({"label": [PROJECT]}))
        volumes = self._get(f"/volumes?filters={filters}", dict[str, Any]).get("Volumes") or ()
        return any(to_node_name(volume["Labels"][PROJECT]) == app for volume in volumes)

    def ended_ms(self, container: Container) -> float:
        """Return the last end of a container in Unix milliseconds; before 1970 if it has never run."""
        ended = self._get(f"/containers/{container.id}/json", dict[str, Any])["State"]["FinishedAt"]
        return msgspec.convert(ended, datetime).timestamp() * 1000

    def ran(self, container: Container, image: str) -> Ran:
        """Return the image that a container ran, for a service that names ``image`` now."""
        name = self._get(f"/containers/{container.id}/json", dict[str, Any])["Config"]["Image"]
        containerd = is_containerd(self._get("/info", dict[str, Any]))
        return image_that_ran(
            name, self._image(container.image_id), image, self._image(image), containerd=containerd
        )

    def _image(self, name: str) -> dict[str, Any]:
        """Return the inspection of an image; empty if the engine has none of this name."""
        with self._answer("GET", f"/images/{quote(name, safe='/:@')}/json", may_lack=True) as answer:
            found = answer.status == http.client.OK
            return msgspec.json.decode(answer.read(), type=dict[str, Any]) if found else {}

    def items(self, volume: Adopted) -> Iterator[Item]:
        """Yield the entries of a volume; take them within :meth:`reading`."""
        with self._answer(
            "GET", f"/containers/{volume.container.id}/archive?path={quote(volume.path)}/."
        ) as answer:
            for item in archive_items(answer, "."):
                folder = posixpath.dirname(os.fsdecode(item.entry.path))
                if not any(is_in(folder, mount) for mount in volume.below):
                    yield item

    @contextlib.contextmanager
    def reading(self, *, in_use: bool) -> Iterator[None]:
        """Handle an archive that the engine breaks off, as it does at a file ``in_use`` that shrinks."""
        try:
            yield
        except (tarfile.TarError, OSError, http.client.HTTPException) as failure:
            if not in_use:
                raise self._failed(f"a volume cannot be read whole: {failure}") from failure

    def stop(self, container: Container) -> None:
        """Stop a container within its own grace."""
        self._post(container, "stop")

    def start(self, container: Container) -> None:
        """Start a container."""
        self._post(container, "start")

    def keep_stopped(self, container: Container) -> None:
        """Keep the engine from starting a container again at the next boot."""
        self._post(container, "update", b'{"RestartPolicy": {"Name": "no"}}')

    def _post(self, container: Container, action: str, body: bytes | None = None) -> None:
        with self._answer("POST", f"/containers/{container.id}/{action}", body):
            pass

    def _get(self, target: str, kind: type[_Answer]) -> _Answer:
        with self._answer("GET", target) as answer:
            return msgspec.json.decode(answer.read(), type=kind)

    @contextlib.contextmanager
    def _answer(
        self, method: str, target: str, body: bytes | None = None, *, may_lack: bool = False
    ) -> Iterator[http.client.HTTPResponse]:
        try:
            with contextlib.closing(EngineConnection(self._path, self._patience_s)) as connection:
                connection.request(method, target, body, {"Content-Type": "application/json"})
                with connection.getresponse() as answer:
                    lacks = may_lack and answer.status == http.client.NOT_FOUND
                    if answer.status >= http.client.BAD_REQUEST and not lacks:
                        raise self._failed(message_of(answer.read(4096)))
                    yield answer
        except (OSError, http.client.HTTPException, msgspec.MsgspecError, UnicodeDecodeError) as failure:
            raise self._failed((getattr(failure, "strerror", None) or str(failure)).lower()) from failure

    def _failed(self, detail: str) -> SwarmletError:
        return error("SWL-580", path=self._path, detail=detail)
