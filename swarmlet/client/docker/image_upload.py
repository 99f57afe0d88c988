"""Uploads images of the container engine on this machine to the cluster."""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Collection, Iterator, Sequence
from functools import partial
from http import HTTPStatus
from typing import IO, Literal
from urllib.parse import quote

import msgspec

from swarmlet import decoding
from swarmlet.client.api import Api
from swarmlet.client.docker.engine_client import download
from swarmlet.client.docker.image_export import Archive, MistakenError, UnusableError, join
from swarmlet.client.docker.local_engine import address_of
from swarmlet.client.reporter import Reporter
from swarmlet.client.uploads import Brought, bring_open
from swarmlet.errors import Code, SwarmletError, error
from swarmlet.model.names import is_digest
from swarmlet.model.oci import MOST_BYTES, Part
from swarmlet.model.requests import MOST_LAYERS, ImageRequest, LayersRequest
from swarmlet.model.sizes import amount
from swarmlet.model.uploads import ImageView, KnownLayer
from swarmlet.system import engine_connection, portable
from swarmlet.system.engine_connection import RefusalError

#: Seconds between two parts of an image; an engine with a slow disk collects a layer before it sends it.
_PATIENCE_S = 600.0


class _RootFs(msgspec.Struct, frozen=True, rename="pascal"):
    layers: tuple[str, ...] | None = None


class _Described(msgspec.Struct, frozen=True):
    """An engine's description of an image."""

    root: _RootFs = msgspec.field(name="RootFS")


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
        reporter.say(f"reading {name if image.startswith('sha256:') else image} from {socket_path}")
        known = _find_known_layers(api, reporter, name, _list_plain_digests(socket_path, image))
        manifests += _read_image(socket_path, image, partial(Archive, bring, report, known))
    digest = join(manifests, bring).digest
    view = api.images.push(ImageRequest(name=name, digest=digest, merge=merge))
    reporter.say(f"{amount(sent)} of {amount(view.size)} sent")
    own = {str(manifest.platform) for manifest in manifests}
    if kept := [platform for platform in view.platforms if platform not in own]:
        reporter.say(f"kept the earlier image for {', '.join(kept)}; to drop it, push with  --replace")
    return view


def _list_plain_digests(path: str, image: str) -> list[str]:
    """Return the digests of an image's unpacked layers, as far as the engine names them."""
    # This also comes first because an engine may begin the archive of an image that it does not have.
    with _requested(path, image, "json") as body:
        description = body.read(MOST_BYTES)
    try:
        layers = decoding.from_json(description, _Described).root.layers or ()
    except (ValueError, msgspec.DecodeError):
        return []
    return list(filter(is_digest, (layer.removeprefix("sha256:") for layer in layers)))[:MOST_LAYERS]


def _find_known_layers(
    api: Api, reporter: Reporter, name: str, layers: Sequence[str]
) -> Sequence[KnownLayer]:
    """Return those of some layers that the cluster has."""
    request = LayersRequest(name=name, layers=tuple(layers))
    found = api.images.find_layers(request)
    if found.is_checking:
        reporter.say("the coordinator is checking the layers that it already has")
    while found.is_checking:
        found = api.images.find_layers(request)
    return found.items


def _read_image(path: str, image: str, begin: Callable[[Collection[str]], Archive]) -> list[Part]:
    """Upload an image, and return its manifests; ``begin`` takes the names of files that must be read."""
    needed = set[str]()
    while True:
        archive = begin(needed)
        try:
            with _requested(path, image, "get") as body:
                archive.read(body)
                return archive.manifests()
        except MistakenError as mistake:
            needed.update(mistake.names)


@contextlib.contextmanager
def _requested(path: str, image: str, what: Literal["json", "get"]) -> Iterator[IO[bytes]]:
    """Yield the description (``json``) or the archive (``get``) of an image.

    Raises:
        SwarmletError: There is no engine or no such image, or the archive cannot be used.
    """

    def failed(
        detail: str, hint: str = "push the image again; the upload resumes where it stopped"
    ) -> SwarmletError:
        return error(Code.EXPORT_FAILED, image=image, path=path, detail=detail, hint=hint)

    try:
        with _download(path, f"/images/{quote(image, safe='/:@')}/{what}") as body:
            yield body
    except UnusableError as fault:
        raise failed(str(fault)) from fault
    except RefusalError as refusal:
        if refusal.status == HTTPStatus.NOT_FOUND:
            raise error(Code.NO_LOCAL_IMAGE, path=path, image=image) from refusal
        raise failed(refusal.strerror or "") from refusal
    except OSError as failure:
        if what == "get":
            raise failed(f"the connection to the container engine was lost: {failure}") from failure
        raise failed(
            (failure.strerror or str(failure)).lower(),
            "start Docker or Podman, or specify its socket with  --engine SOCKET",
        ) from failure


@contextlib.contextmanager
def _download(path: str, target: str) -> Iterator[IO[bytes]]:
    """Yield the body of an engine's answer; from a socket it comes without chunks, which cost time."""
    if portable.HAS_UNIX_SOCKETS:
        with engine_connection.request(path, "GET", target, silence_s=_PATIENCE_S) as answer:
            yield answer.body
    else:
        with download(address_of(path), target, _PATIENCE_S) as body:
            yield body
