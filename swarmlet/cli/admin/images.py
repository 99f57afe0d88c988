"""``stratoswarm image``: images that nodes get from the cluster, without a registry."""

from __future__ import annotations

import argparse

from swarmlet.cli.numbers import age
from swarmlet.cli.output.for_each import with_each
from swarmlet.cli.parser import Parser, add_common, add_output
from swarmlet.cli.render import Renderer
from swarmlet.client.api import Api
from swarmlet.client.docker.image_upload import upload
from swarmlet.client.docker.local_engine import started_socket
from swarmlet.clock import SystemClock
from swarmlet.errors import Exit, usage_error
from swarmlet.model.names import few
from swarmlet.model.oci import is_image_name, short_name
from swarmlet.model.sizes import amount


def add_push(parser: Parser) -> None:
    """Add the options of ``image push``."""
    add_common(parser)
    parser.add_argument("image", metavar="IMAGE", help="a local Docker or Podman image")
    parser.add_argument(
        "--engine",
        metavar="SOCKET",
        help="the container engine's socket (default: the one that docker uses, or else the first Docker or"
        " Podman socket found)",
    )
    parser.add_argument(
        "--replace", action="store_true", help="drop the images that this name has for other architectures"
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
        detail = f"{args.image!r} is not a valid name for an image in the cluster"
        raise usage_error(detail, "give the image a name first:  docker tag IMAGE web")
    api.images.list()  # fails at once if the coordinator does not answer
    view = upload(api, render, started_socket(args.engine), [args.image], name, merge=not args.replace)
    render.out(f"pushed {view.name} to the cluster, for {', '.join(view.platforms)}")
    behind = sorted(
        item.name
        for item in api.workloads.list().items
        if item.spec.pushed
        and item.spec.pushed.digest != view.digest
        and short_name(item.spec.image or "") == name
    )
    if behind:
        runs = "runs" if len(behind) == 1 else "run"
        render.say(f"{few(behind, 3)} still {runs} the previous image with this name")
        render.say(
            "next: to use the new image, run  stratoswarm deploy FILE  again; stop and rerun workloads that"
            " you started with  run"
        )
    else:
        render.say(f"next: stratoswarm run {view.name}")
    return Exit.DONE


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
