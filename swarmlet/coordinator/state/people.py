"""Keeps people and robots in memory, and finds them by their credentials. Pure."""

from __future__ import annotations

from collections.abc import Iterable

from swarmlet.model.people import CredentialRecord, PrincipalRecord, Proof


class People:
    """Follows the store: see :class:`~swarmlet.coordinator.state.state_writer.StateWriter`."""

    def __init__(self) -> None:
        self._people: dict[str, PrincipalRecord] = {}
        self._credentials: dict[tuple[Proof, bytes], CredentialRecord] = {}
        #: When each token was last used, by its id; only since the coordinator's start.
        self.used_ms: dict[str, int] = {}

    def put(self, people: Iterable[PrincipalRecord]) -> None:
        """Replace all principals."""
        self._people = {person.name: person for person in people}
        credentials = (credential for person in self._people.values() for credential in person.credentials)
        self._credentials = {(credential.proof, credential.digest): credential for credential in credentials}
        known_ids = {credential.credential_id for credential in self._credentials.values()}
        self.used_ms = {name: at_ms for name, at_ms in self.used_ms.items() if name in known_ids}

    def everybody(self) -> tuple[PrincipalRecord, ...]:
        """Return all principals, by name."""
        return tuple(self._people.values())

    def find(self, name: str) -> PrincipalRecord | None:
        """Return the principal with a name."""
        return self._people.get(name)

    def is_limited(self, actor: str) -> bool:
        """Return whether the actor of a command may use only a part of the cluster."""
        kind, _, name = actor.partition(":")
        person = self._people.get(name) if kind in {"user", "robot"} else None
        return person is not None and bool(person.scope)

    def credential(self, proof: Proof, digest: bytes, now_ms: int) -> CredentialRecord | None:
        """Return the credential whose secret has this SHA-256, unless it has expired."""
        credential = self._credentials.get((proof, digest))
        return credential if credential is not None and credential.expires_ms > now_ms else None
