"""The routes of images that nodes get from the cluster."""

from __future__ import annotations

from typing import TYPE_CHECKING

from swarmlet.client.transport import Routes, part
from swarmlet.model.uploads import ImageList, ImageView, LayerList

if TYPE_CHECKING:
    from swarmlet.model.requests import ImageRequest, LayersRequest


class ImagesRoutes(Routes):
    """One method for each route; all raise as :meth:`~swarmlet.client.transport.Transport.change`."""

    def list(self) -> ImageList:
        """Return the pushed images."""
        return self._transport.get(ImageList, "/v1/images")

    def find_layers(self, request: LayersRequest) -> LayerList:
        """Return those layers of an image that pushed images have."""
        return self._transport.change(LayerList, "POST", "/v1/layers", request)

    def push(self, request: ImageRequest) -> ImageView:
        """Give a name to an image whose content was uploaded."""
        return self._transport.change(ImageView, "POST", "/v1/images", request)

    def remove(self, name: str) -> ImageView:
        """Remove an image that no workload needs."""
        return self._transport.change(ImageView, "DELETE", f"/v1/images/{part(name)}")
