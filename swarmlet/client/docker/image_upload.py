"""Uploads images of the container engine on this machine to the cluster."""

from __future__ import annotations

import contextlib
import http.client
from collections.abc import Sequence
from typing import IO
from urllib.parse import quote

from swarmlet.client.api import Api
from swarmlet.client.docker.image_export import Archive, UnusableError, join
from swarmlet.client.docker.local_engine import connection_to
from swarmlet.client.reporter import Reporter
from swarmlet.client.uploads import Brought, bring_open
from swarmlet.errors import Code, SwarmletError, error
from swarmlet.model.engine_http import message_of
from swarmlet.model.oci import Part
from swarmlet.model.requests import ImageRequest
from swarmlet.model.sizes import amount
from swarmlet.model.uploads import ImageView

#: Seconds between two parts of an image; an engine with a slow disk collects a layer before it sends it.
_PATIENCE_S = 600.0


def upload(api: Api, reporter: Reporter, socket_path: str, images: Sequence[str], name: str) -> ImageView:
    """Upload images of an engine as one image of the cluster, each for other platforms.

    Raises:
        SwarmletError: The engine does not answer, or has no such image; the coordinator's refusal.
    """
    sent, manifests = 0, list[Part]()

    def bring(file: IO[bytes]) -> Brought:
        nonlocal sent
        brought = bring_open(api, file, name)
        sent += brought.sent
        return brought

    def report(layer: Brought) -> None:
        state = "sent" if layer.sent else "there already"
        reporter.say(f"layer {layer.digest[:12]}  {amount(layer.size)}  {state}")

    for image in images:
        engine, archive = _Engine(socket_path, image), Archive(bring, report)
        reporter.say(f"reading {name if image.startswith('sha256:') else image} from {engine.path}")
        try:
            with contextlib.closing(engine):
                archive.read(engine.export())
            manifests += archive.manifests()
        except UnusableError as fault:
            raise engine.failed(str(fault)) from fault
        except (OSError, http.client.HTTPException) as failure:
            raise engine.failed(f"it went away: {failure}") from failure
    digest = join(manifests, bring).digest
    view = api.images.push(ImageRequest(name=name, digest=digest))
    reporter.say(f"{amount(sent)} of {amount(view.size)} sent")
    return view


class _Engine:
    """A container engine, for one image."""

    def __init__(self, path: str, image: str) -> None:
        self.path = path
        self._image = image
        self._connection = connection_to(path, _PATIENCE_S)

    def export(self) -> http.client.HTTPResponse:
        """Return the response with the image's archive.

        Raises:
            SwarmletError: There is no engine, or no such image.
        """
        # Request the description first: an engine may begin the archive of an image that it does not have.
        for view in ("json", "get"):
            try:
                self._connection.request("GET", f"/images/{quote(self._image, safe='/:@')}/{view}")
                answer = self._connection.getresponse()
            except OSError as failure:
                self.close()
                detail = (failure.strerror or str(failure)).lower()
                raise self.failed(detail, "start Docker or Podman, or name its  --engine SOCKET") from failure
            if answer.status == http.client.NOT_FOUND:
                raise error(Code.NO_LOCAL_IMAGE, path=self.path, image=self._image)
            if answer.status != http.client.OK:
                raise self.failed(message_of(answer.read(4096)))
            if view == "json":
                answer.read()
        return answer

    def close(self) -> None:
        """Close the connection."""
        self._connection.close()

    def failed(self, detail: str, hint: str = "") -> SwarmletError:
        """Return the error of an image that cannot be read."""
        hint = hint or "push it again: that goes on where this ended"
        return error(Code.EXPORT_FAILED, image=self._image, path=self.path, detail=detail, hint=hint)
