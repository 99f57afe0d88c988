"""Creates the coordinator's own certificate at the start, and renews it twice a day for new handshakes.

Each certificate has a new key, which exists only in native memory, never on disk. This module also renews the
intermediate that signs it, if the root key is there.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable

from swarmlet._native import KeyPair, ServerTls
from swarmlet.coordinator.authority.ca import EARLY_MS, LEAF_MS, Authority, Role, check_csr
from swarmlet.coordinator.authority.files import AuthorityFiles
from swarmlet.coordinator.host.timekeeper import Timekeeper
from swarmlet.errors import SwarmletError, UnreachableError
from swarmlet.model.notes import Note

#: Seconds between two checks of the clock: it may have been set, or the machine may have slept.
LOOK_S = 30.0

logger = logging.getLogger("swarmlet.coordinator.leaf")


def should_renew(now_ms: int, signed_ms: int) -> bool:
    """Return whether a leaf is half a day old, or from the future because the clock went back."""
    return not signed_ms - EARLY_MS <= now_ms < signed_ms + LEAF_MS // 2


_NO_ROOT_KEY = Note(
    "part:a new intermediate certificate needs the root key",
    "a new intermediate certificate needs the root key",
    "put ca/root.key back into the data directory, and restart the coordinator once",
)


class Leaf:
    """Issues and renews the certificate of the listeners.

    Args:
        authority: Signs the certificate.
        files: The files of the authority, for its own renewal.
        clock: The coordinator's clock.
    """

    def __init__(self, authority: Authority, files: AuthorityFiles, clock: Timekeeper) -> None:
        self.authority = authority
        self._files = files
        self._clock = clock
        self._signed_ms = 0
        self._lacks_root_key = False

    def fresh(self) -> ServerTls:
        """Return a TLS configuration with a new key and its certificate.

        Raises:
            SwarmletError: ``SWL-613`` when the intermediate has expired.
        """
        key = KeyPair.generate()
        authority = self.authority
        now_ms = self._clock.wall_ms()
        issued = authority.issue(check_csr(key.csr("coordinator")), Role.COORDINATOR, "", now_ms)
        self._signed_ms = now_ms
        return ServerTls(key, issued.chain, authority.root, authority.cluster_id)

    async def renew_intermediate(self) -> bool:
        """Renew the intermediate with the root key when it is due; return whether it was renewed.

        Raises:
            SwarmletError: Any error of :meth:`~swarmlet.coordinator.authority.files.AuthorityFiles.renew`.
        """
        now_ms, believed_ms = self._clock.wall_ms(), self._clock.believed_ms()
        if not self.authority.should_renew(now_ms, believed_ms):
            self._lacks_root_key = False
            return False
        try:
            renewed = await asyncio.to_thread(self._files.renew, now_ms, believed_ms)
        except UnreachableError as failure:
            logger.warning("the new intermediate certificate is not in use yet", extra={"why": failure.what})
            return False
        if renewed is None:
            if not self._lacks_root_key:
                logger.warning("%s", _NO_ROOT_KEY)
            self._lacks_root_key = True
            return False
        self.authority, self._lacks_root_key = renewed, False
        logger.info("signed a new intermediate certificate with the root key")
        return True

    def notes(self) -> list[Note]:
        """Return a note while the intermediate certificate cannot be renewed."""
        return [_NO_ROOT_KEY] if self._lacks_root_key else []

    async def keep(
        self, use: Callable[[ServerTls], None], signed: Callable[[Authority], Awaitable[None]]
    ) -> None:
        """Renew certificates until cancelled.

        Args:
            use: Sets the TLS configuration for new handshakes.
            signed: Records a new authority, and signs with it from then on.
        """
        while True:
            await asyncio.sleep(LOOK_S)
            try:
                renewed = await self.renew_intermediate()
                if renewed or should_renew(self._clock.wall_ms(), self._signed_ms):
                    use(self.fresh())
                    logger.info("the coordinator's certificate was renewed")
                if renewed:
                    await signed(self.authority)
            except SwarmletError as failure:
                logger.warning("failed to renew a certificate: %s", failure)
