"""Chooses where other machines are answered: by the setting, or else as an administrator said last."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from pathlib import Path
from typing import NamedTuple

from swarmlet.coordinator.api.https_setup import ApiPort, ApiWish
from swarmlet.coordinator.host import api_address
from swarmlet.errors import SwarmletError
from swarmlet.model.address import Address
from swarmlet.model.notes import Note


class ApiSwitch(NamedTuple):
    """The switch of one data directory.

    Attributes:
        directory: Has the remembered address.
        options_at: Returns the options of a port at an address, with the owner's certificate and proxies.
        is_set: Whether ``STRATOSWARM_API`` decides at each start, with an address or with ``off``.
    """

    directory: Path
    options_at: Callable[[Address], ApiWish] = ApiWish
    is_set: bool = False

    def remembered(self) -> ApiWish | None:
        """Return the options of the remembered port, unless the setting decides."""
        address = None if self.is_set else api_address.remembered(self.directory)
        return address and self.options_at(address)

    async def begin(self, port: ApiPort, configured: ApiWish | None) -> list[Note]:
        """Open the port at a start; return a note if the remembered one cannot be opened.

        Raises:
            SwarmletError: The ``configured`` one cannot be opened.
        """
        try:
            await port.open(configured or self.remembered())
        except SwarmletError as failure:
            if configured is not None:
                raise
            await port.open(None)
            key, step = "part:other machines are not answered", " stratoswarm cluster api on"
            return [Note(key, "the API is not available to other machines", failure.what, step)]
        return []

    async def turn(self, port: ApiPort, configured: ApiWish | None, address: Address | None) -> str:
        """Open or close the port, and remember that; return a note if the next start will differ."""
        options = address and self.options_at(address)
        await port.open(options)
        try:
            await asyncio.to_thread(api_address.remember, self.directory, address)
        except OSError as failure:
            return (
                "this change lasts only until the coordinator restarts, because it could not be saved:"
                f" {failure.strerror}"
            )
        if self.is_set and options != configured:
            return (
                "this change lasts only until the coordinator restarts with its current --api or"
                " STRATOSWARM_API"
            )
        return ""
