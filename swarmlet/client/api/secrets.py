"""The routes of secrets; no answer has a value."""

from __future__ import annotations

from typing import TYPE_CHECKING

from swarmlet.client.transport import Routes, part
from swarmlet.model.uploads import SecretList, SecretView

if TYPE_CHECKING:
    from swarmlet.model.requests import SecretRequest


class SecretsRoutes(Routes):
    """One method for each route; all raise as :meth:`~swarmlet.client.transport.Transport.change`."""

    def list(self) -> SecretList:
        """Return the secrets."""
        return self._transport.get(SecretList, "/v1/secrets")

    def put(self, name: str, request: SecretRequest) -> SecretView:
        """Set the value of a secret."""
        return self._transport.change(SecretView, "PUT", f"/v1/secrets/{part(name)}", request)

    def remove(self, name: str) -> SecretView:
        """Remove a secret that no workload uses."""
        return self._transport.change(SecretView, "DELETE", f"/v1/secrets/{part(name)}")
