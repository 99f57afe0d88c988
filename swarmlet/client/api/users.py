"""The routes of people and robots, and their tokens."""

from __future__ import annotations

from typing import TYPE_CHECKING

from swarmlet.client.transport import Routes, part
from swarmlet.model.people import CredentialView, LoginView, MeView, UserList, UserView

if TYPE_CHECKING:
    from swarmlet.model.people import CredentialRequest, GrantRequest, LoginRequest, UserRequest


class UsersRoutes(Routes):
    """One method for each route; all raise as :meth:`~swarmlet.client.transport.Transport.change`."""

    def me(self) -> MeView:
        """Return the user who asks."""
        return self._transport.get(MeView, "/v1/me")

    def login(self, request: LoginRequest) -> LoginView:
        """Exchange an invitation for a token."""
        return self._transport.change(LoginView, "POST", "/v1/login", request)

    def list(self) -> UserList:
        """Return all users."""
        return self._transport.get(UserList, "/v1/users")

    def add(self, request: UserRequest) -> UserView:
        """Add a user."""
        return self._transport.change(UserView, "POST", "/v1/users", request)

    def remove(self, name: str) -> UserList:
        """Remove a user, with all tokens."""
        return self._transport.change(UserList, "DELETE", f"/v1/users/{part(name)}")

    def grant(self, name: str, request: GrantRequest) -> UserView:
        """Change what a user may do."""
        return self._transport.change(UserView, "POST", f"/v1/users/{part(name)}/grant", request)

    def resume(self, name: str) -> UserView:
        """Let a user whom a restore of the cluster has suspended use it again."""
        return self._transport.change(UserView, "POST", f"/v1/users/{part(name)}/resume")

    def add_credential(self, name: str, request: CredentialRequest) -> CredentialView:
        """Record the hash of a token or an invitation."""
        return self._transport.change(CredentialView, "POST", f"/v1/users/{part(name)}/credentials", request)

    def revoke(self, credential: str) -> UserList:
        """Refuse a token or an invitation from now on."""
        return self._transport.change(UserList, "DELETE", f"/v1/credentials/{part(credential)}")
