"""A request for an image that finds no open file left is one to try again."""

import asyncio
import contextlib
import errno
import socket
from types import SimpleNamespace
from unittest import mock

from swarmlet.coordinator.nodes.image_requests import fetch_image, remove_images
from swarmlet.model.workload import Kind, WorkloadSpec


def test_a_coordinator_without_open_files_tries_again_later():
    streams = SimpleNamespace(lending=lambda *_: contextlib.nullcontext(), name_of=str)
    members = SimpleNamespace(streams=streams, open_stream=lambda *_: contextlib.nullcontext())

    async def fetch():
        with mock.patch.object(
            socket, "socketpair", side_effect=OSError(errno.EMFILE, "Too many open files")
        ):
            await remove_images(members, "shop", ("web:0",))
            return await fetch_image(
                members, "shop", WorkloadSpec(name="web", kind=Kind.CONTAINER, image="web")
            )

    image = asyncio.run(fetch())
    assert image.may_pass
    assert "the coordinator cannot ask it: too many open files" in image.failure.what
