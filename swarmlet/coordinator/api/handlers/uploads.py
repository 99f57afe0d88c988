"""Handlers for uploaded files and pushed images."""

from __future__ import annotations

from swarmlet.coordinator.control import (
    contents,
)
from swarmlet.coordinator.control.contents import Incoming
from swarmlet.coordinator.control.images import pushed
from swarmlet.coordinator.http.call import Call, Nothing
from swarmlet.model.requests import ImageRequest
from swarmlet.model.uploads import ContentView, ImageList, ImageView


async def progress(call: Call[None]) -> ContentView:
    """``GET /v1/content/{digest}``."""
    return await contents.progress(call.context, call.params["digest"])


async def add(call: Call[Incoming]) -> ContentView:
    """``PUT /v1/content/{digest}``."""
    offset, size = (call.query.number(name, 0, contents.MOST_BYTES) for name in ("offset", "size"))
    return await contents.add(call.context, call.params["digest"], offset or 0, size, call.body)


async def list_images(call: Call[None]) -> ImageList:
    """``GET /v1/images``."""
    return await pushed.listing(call.context)


async def push_image(call: Call[ImageRequest]) -> ImageView:
    """``POST /v1/images``."""
    return await pushed.push(call.context, call.body)


async def remove_image(call: Call[Nothing]) -> ImageView:
    """``DELETE /v1/images/{name}``."""
    return await pushed.remove(call.context, call.params["name"])
