"""``stratoswarm image``: images that nodes get from the cluster, without a registry."""

from __future__ import annotations

import argparse
import contextlib
import http.client
from collections.abc import Sequence
from typing import IO
from urllib.parse import quote

from swarmlet.cli.output.for_each import with_each
from swarmlet.cli.parser import Parser, add_common, add_output
from swarmlet.cli.render import Renderer
from swarmlet.cli.words import age
from swarmlet.client.api import Api
from swarmlet.client.docker.image_export import Archive, UnusableError, join
from swarmlet.client.docker.local_engine import started_socket
from swarmlet.client.uploads import Brought, bring_open
from swarmlet.clock import SystemClock
from swarmlet.errors import Code, Exit, SwarmletError, error, usage_error
from swarmlet.model.names import few
from swarmlet.model.oci import Part, is_image_name, short_name
from swarmlet.model.requests import ImageRequest
from swarmlet.model.sizes import amount
from swarmlet.model.uploads import ImageView
from swarmlet.system.engine_connection import EngineConnection, message_of

#: Seconds between two parts of an image; an engine with a slow disk collects a layer before it sends it.
_PATIENCE_S = 600.0


def add_push(parser: Parser) -> None:
    """Add the options of ``image push``."""
    add_common(parser)
    parser.add_argument("image", metavar="IMAGE", help="an image of the container engine on this machine")
    parser.add_argument(
        "--engine",
        metavar="SOCKET",
        help="the engine's socket (that of  docker, else the first of Docker and Podman that is there)",
    )
    parser.set_defaults(run=push)


def add_ls(parser: Parser) -> None:
    """Add the options of ``image ls``."""
    add_common(parser)
    add_output(parser)
    parser.set_defaults(run=ls)


def add_rm(parser: Parser) -> None:
    """Add the options of ``image rm``."""
    add_common(parser)
    parser.add_argument("image", nargs="+", metavar="IMAGE", help="an image that was pushed")
    parser.set_defaults(run=remove)


def push(args: argparse.Namespace, api: Api, render: Renderer) -> Exit:
    """Upload an image of this machine's engine to the cluster."""
    name = short_name(args.image)
    if not is_image_name(name):
        detail = f"{args.image!r} cannot name an image of the cluster"
        raise usage_error(detail, "give it a name first:  docker tag IMAGE web")
    api.images.list()  # fails at once if the coordinator does not answer
    view = upload(api, render, started_socket(args.engine), [args.image], name)
    render.out(f"{view.name} is in the cluster, for {', '.join(view.platforms)}")
    behind = sorted(
        item.name
        for item in api.workloads.list().items
        if item.spec.pushed
        and item.spec.pushed.digest != view.digest
        and short_name(item.spec.image or "") == name
    )
    if behind:
        runs = "runs" if len(behind) == 1 else "run"
        render.say(f"{few(behind, 3)} still {runs} the image that had this name before")
        render.say("next: stratoswarm deploy FILE  exchanges it; what  run  started, stop and run again")
    else:
        render.say(f"next: stratoswarm run {view.name}")
    return Exit.DONE


def upload(api: Api, render: Renderer, socket_path: str, images: Sequence[str], name: str) -> ImageView:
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
        render.say(f"layer {layer.digest[:12]}  {amount(layer.size)}  {state}")

    for image in images:
        engine, archive = _Engine(socket_path, image), Archive(bring, report)
        render.say(f"reading {name if image.startswith('sha256:') else image} from {engine.path}")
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
    render.say(f"{amount(sent)} of {amount(view.size)} sent")
    return view


def ls(args: argparse.Namespace, api: Api, render: Renderer) -> Exit:
    """List the images that were pushed."""
    images = api.images.list()
    now_ms = SystemClock().wall_ms()

    def table(wide: bool) -> tuple[list[str], list[list[str]]]:
        headers = ["IMAGE", "SIZE", "FOR", "PUSHED", "USED BY", *(["DIGEST"] if wide else [])]
        return headers, [
            [
                image.name,
                amount(image.size),
                ", ".join(image.platforms),
                f"{age(now_ms - image.pushed_ms)} ago",
                ", ".join(image.used_by) or "-",
                *([image.digest] if wide else []),
            ]
            for image in images.items
        ]

    render.emit(images, args.output, table=table, names=lambda: [image.name for image in images.items])
    return Exit.DONE


def remove(args: argparse.Namespace, api: Api, render: Renderer) -> Exit:
    """Remove images from the cluster that no workload needs."""

    def remove_one(name: str) -> None:
        image = api.images.remove(name)
        render.out(f"{image.name} removed")

    return with_each(args.image, remove_one, render)


# ---- the engine of this machine


class _Engine:
    """A container engine, for one image."""

    def __init__(self, path: str, image: str) -> None:
        self.path = path
        self._image = image
        self._connection = EngineConnection(path, _PATIENCE_S)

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
