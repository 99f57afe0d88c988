"""Reads, stops and starts the containers that Docker Compose runs on this machine."""

from __future__ import annotations

import contextlib
import os
from collections.abc import Callable, Iterator, Sequence
from datetime import datetime
from functools import partial
from http import HTTPStatus
from typing import TYPE_CHECKING, Any, Final, TypeVar
from urllib.parse import quote

import msgspec

from swarmlet import decoding
from swarmlet.errors import Code, SwarmletError, error
from swarmlet.manifests.compose.containers import PROJECT, Adopted, Container, Ran, image_that_ran
from swarmlet.model.image_stores import is_containerd
from swarmlet.model.paths import from_root
from swarmlet.system import portable
from swarmlet.system.engine_connection import RefusalError, request

if TYPE_CHECKING:
    from swarmlet.transfer.engine_volumes import Copier, Mount
    from swarmlet.transfer.tree_reader import Item

#: Seconds that the engine may be silent: a container may take an hour to end.
_PATIENCE_S: Final = 3700.0
_OF_COMPOSE: Final = quote(msgspec.json.encode({"label": [PROJECT]}))
_Answer = TypeVar("_Answer")


class ComposeEngine:
    """The engine behind a socket. Its methods raise ``SWL-580`` when it fails."""

    def __init__(self, path: str, patience_s: float = _PATIENCE_S) -> None:
        self._path, self._patience_s = path, patience_s

    def containers(self) -> list[Container]:
        """Return the containers of all Compose projects."""
        return self._get(f"/containers/json?all=1&filters={_OF_COMPOSE}", list[Container])

    def list_volumes(self) -> list[dict[str, Any]]:
        """Return the named volumes of all Compose projects, which outlive their containers."""
        return self._get(f"/volumes?filters={_OF_COMPOSE}", dict[str, Any]).get("Volumes") or []

    def list_subnets(self, project: str) -> dict[str, str]:
        """Return the subnets of a project's networks, each with the name of its network."""
        networks = self._get(f"/networks?filters={_OF_COMPOSE}", list[dict[str, Any]])
        return {
            config["Subnet"]: network["Name"]
            for network in networks
            if network["Labels"][PROJECT] == project
            for config in (network.get("IPAM") or {}).get("Config") or ()
            if config.get("Subnet")
        }

    def find_change_ms(self, app: str, volumes: Sequence[dict[str, Any]]) -> int:
        """Return when a file in some volumes changed last, in Unix milliseconds; 0 if none is local."""
        from swarmlet.transfer.engine_volumes import Mount, copier  # noqa: PLC0415 - other deployments only look

        mounts = [Mount("volume", volume["Name"]) for volume in volumes if not volume.get("Options")]
        if not (mounts and portable.IS_LINUX):  # the copier runs this very interpreter
            return 0
        with self.reading(), copier(self._path, f"swarmlet-{app}-looking", mounts, writes=False) as running:
            return max(map(running.find_change_ms, range(len(mounts))))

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
        target = f"/images/{quote(name, safe='/:@')}/json"
        with self._failing():
            answer = self._ask("GET", target, harmless=HTTPStatus.NOT_FOUND)
            return msgspec.json.decode(answer or b"{}", type=dict[str, Any])

    @contextlib.contextmanager
    def readers(self, app: str, volumes: Sequence[Adopted]) -> Iterator[list[Callable[..., Iterator[Item]]]]:
        """Yield for each volume the function that reads it, which takes ``in_use``."""
        from swarmlet.transfer.engine_volumes import copier  # noqa: PLC0415 - as above

        if not volumes:
            yield []
            return
        mounts, paths = zip(*map(self._mount_of, volumes), strict=True)
        with copier(self._path, f"swarmlet-{app}-adopting", mounts, writes=False) as running:
            yield [
                partial(self._items, running, number, volume, paths[number])
                for number, volume in enumerate(volumes)
            ]

    def _mount_of(self, volume: Adopted) -> tuple[Mount, str]:
        """Return what a container mounts at the path of a volume, and the part of it that it gets."""
        from swarmlet.transfer.engine_volumes import Mount, mount_to_read  # noqa: PLC0415 - as above

        inspected = self._get(f"/containers/{volume.container.id}/json", dict[str, Any])
        mounted = next(one for one in inspected["Mounts"] if from_root(one["Destination"]) == volume.path)
        if mounted["Type"] == "bind":
            return Mount("bind", mounted["Source"]), ""
        asked = {from_root(one["Target"]): one for one in inspected["HostConfig"].get("Mounts") or ()}
        options = asked.get(volume.path, {}).get("VolumeOptions") or {}
        part = options.get("Subpath") or mounted.get("SubPath") or ""
        podman = "podman" in str(self._get("/version", dict[str, Any]).get("Components")).lower()
        return mount_to_read(
            self._get(f"/volumes/{quote(mounted['Name'])}", dict[str, Any]), podman=podman
        ), part

    def _items(
        self, running: Copier, number: int, volume: Adopted, part: str, *, in_use: bool
    ) -> Iterator[Item]:
        covered, name = map(os.fsencode, volume.below), os.fsencode(volume.file)
        return running.items(number, in_use=in_use, below=part, covered=covered, name=name)

    @contextlib.contextmanager
    def reading(self) -> Iterator[None]:
        """Turn the failures of reading volumes during a block into errors."""
        from swarmlet.transfer.tree_reader import ChangedError  # noqa: PLC0415 - as above

        try:
            yield
        except ChangedError as changed:
            raise self._failed(
                f"{changed} changed while it was being read: another program is writing to it"
            ) from None
        except RecursionError:
            raise self._failed("a volume has folders that are nested hundreds of levels deep") from None
        except OSError as failure:
            where, why = failure.filename or "a volume", (failure.strerror or str(failure)).lower()
            raise self._failed(f"{where} cannot be read: {why}") from failure

    def stop(self, container: Container) -> None:
        """Stop a container within its own grace."""
        self._post(container, "stop")

    def start(self, container: Container) -> None:
        """Start a container."""
        self._post(container, "start")

    def keep_stopped(self, container: Container) -> bool:
        """Keep the engine from starting a container again at the next boot; Podman 4 cannot."""
        settings = self._get(f"/containers/{container.id}/json", dict[str, Any])["HostConfig"]
        if (settings.get("RestartPolicy") or {}).get("Name") in {None, "", "no"}:
            return True
        body = b'{"RestartPolicy": {"Name": "no"}}'
        with self._failing():
            return (
                self._ask("POST", f"/containers/{container.id}/update", body, HTTPStatus.NOT_FOUND)
                is not None
            )

    def _post(self, container: Container, action: str) -> None:
        with self._failing():
            self._ask("POST", f"/containers/{container.id}/{action}")

    def _get(self, target: str, kind: type[_Answer]) -> _Answer:
        with self._failing():
            return decoding.from_json(self._ask("GET", target) or b"", kind)

    def _ask(
        self, method: str, target: str, body: bytes = b"", harmless: int = HTTPStatus.NOT_MODIFIED
    ) -> bytes | None:
        """Return the body of an answer; ``None`` for a refusal with the ``harmless`` status."""
        try:
            with request(self._path, method, target, body, silence_s=self._patience_s) as answer:
                return answer.body.read()
        except RefusalError as refusal:
            if refusal.status != harmless:
                raise
            return None

    @contextlib.contextmanager
    def _failing(self) -> Iterator[None]:
        try:
            yield
        except RefusalError as refusal:
            raise self._failed(refusal.strerror or "") from refusal
        except (OSError, msgspec.MsgspecError, UnicodeDecodeError) as failure:
            raise self._failed((getattr(failure, "strerror", None) or str(failure)).lower()) from failure

    def _failed(self, detail: str) -> SwarmletError:
        return error(Code.COMPOSE_ENGINE_FAILED, path=self._path, detail=detail)
