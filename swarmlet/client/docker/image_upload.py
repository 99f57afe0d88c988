"""Uploads images of the container engine on this machine to the cluster."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator, Sequence
from http import HTTPStatus
from typing import IO
from urllib.parse import quote

from swarmlet.client.api import Api
from swarmlet.client.docker.engine_client import download
from swarmlet.client.docker.image_export import Archive, UnusableError, join
from swarmlet.client.docker.local_engine import address_of
from swarmlet.client.reporter import Reporter
from swarmlet.client.uploads import Brought, bring_open
from swarmlet.errors import Code, SwarmletError, error
from swarmlet.model.oci import Part
from swarmlet.model.requests import ImageRequest
from swarmlet.model.sizes import amount
from swarmlet.model.uploads import ImageView
from swarmlet.system.engine_connection import RefusalError

#: Seconds between two parts of an image; an engine with a slow disk collects a layer before it sends it.
_PATIENCE_S = 600.0


def upload(  # noqa: PLR0913 - what goes where, and how
    api: Api, reporter: Reporter, socket_path: str, images: Sequence[str], name: str, *, merge: bool = False
) -> ImageView:
    """Upload images of an engine as one image of the cluster, each for other platforms.

    With ``merge`` the name keeps the images that it has for further platforms.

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
        state = "sent" if layer.sent else "already exists"
        reporter.say(f"layer {layer.digest[:12]}  {amount(layer.size)}  {state}")

    for image in images:
        archive = Archive(bring, report)
        reporter.say(f"reading {name if image.startswith('sha256:') else image} from {socket_path}")
        with _exported(socket_path, image) as body:
            archive.read(body)
            manifests += archive.manifests()
    digest = join(manifests, bring).digest
    view = api.images.push(ImageRequest(name=name, digest=digest, merge=merge))
    reporter.say(f"{amount(sent)} of {amount(view.size)} sent")
    own = {str(manifest.platform) for manifest in manifests}
    if kept := [platform for platform in view.platforms if platform not in own]:
        reporter.say(f"kept the earlier image for {', '.join(kept)}; to drop it, push with  --replace")
    return view


@contextlib.contextmanager
def _exported(path: str, image: str) -> Iterator[IO[bytes]]:
    """Yield the archive of an image.

    Raises:
        SwarmletError: There is no engine or no such image, or the archive cannot be used.
    """

    def failed(
        detail: str, hint: str = "push the image again; the upload resumes where it stopped"
    ) -> SwarmletError:
        return error(Code.EXPORT_FAILED, image=image, path=path, detail=detail, hint=hint)

    target, has_answered = f"/images/{quote(image, safe='/:@')}", False
    try:
        # Request the description first: an engine may begin the archive of an image that it does not have.
        with download(address_of(path), f"{target}/json", _PATIENCE_S):
            has_answered = True
        with download(address_of(path), f"{target}/get", _PATIENCE_S) as body:
            yield body
    except UnusableError as fault:
        raise failed(str(fault)) from fault
    except RefusalError as refusal:
        if refusal.status == HTTPStatus.NOT_FOUND:
            raise error(Code.NO_LOCAL_IMAGE, path=path, image=image) from refusal
        raise failed(refusal.strerror or "") from refusal
    except OSError as failure:
        if has_answered:
            raise failed(f"the connection to the container engine was lost: {failure}") from failure
        raise failed(
            (failure.strerror or str(failure)).lower(),
            "start Docker or Podman, or specify its socket with  --engine SOCKET",
        ) from failure
