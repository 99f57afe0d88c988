"""Defines the access of users. Pure.

On the admin socket the kernel names the user; from other machines a token names a person or a robot.
"""

from __future__ import annotations

import enum
from typing import NamedTuple

from swarmlet.errors import Code, SwarmletError, error
from swarmlet.model.people import PrincipalKind, PrincipalRecord


class Role(enum.IntEnum):
    """The role of a user; a higher role includes every lower one (P1)."""

    NONE = 0
    SCRAPER = 1
    VIEWER = 2
    OPERATOR = 3
    ADMIN = 4


class Access(NamedTuple):
    """The sender of a request, and what the sender may do.

    Attributes:
        actor: The name in commands and in the audit log.
        shown: The name in messages for people.
        role: The role of the sender.
        exec: Whether the sender may enter replicas.
        is_local: Whether the sender is a user of this machine, who cannot be given a role.
        scope: The label of the nodes that the sender may use, as ``KEY=VALUE``; empty for the whole cluster.
    """

    actor: str
    shown: str
    role: Role
    exec: bool = False
    is_local: bool = False
    scope: str = ""

    @property
    def is_unproven(self) -> bool:
        """Whether the sender has no access so far, and may get access by a token."""
        return self.role is Role.NONE and not self.is_local

    def refusal(
        self,
        role: Role,
        *,
        exec: bool = False,  # noqa: A002 - as in the table
        part: bool = False,
    ) -> SwarmletError | None:
        """Return an error unless the sender has a role, and with ``exec`` the right to enter replicas.

        Whatever the role, a sender with a scope gets an error without ``part``.
        """
        if self.scope and not part:
            return error(Code.OUTSIDE_THE_SCOPE, user=self.shown, scope=self.scope)
        if self.role >= role and (self.exec or not exec):
            return None
        if self is STRANGER:
            return error(Code.UNKNOWN_TOKEN)
        if self.is_local:
            return error(Code.FORBIDDEN, user=self.shown, role=role.name.lower())
        if self.is_unproven:
            return error(Code.SIGNED_IN_UNKNOWN, name=self.shown)
        enough = max(self.role, role).name.lower()
        option = " --exec" if exec or self.exec else ""
        if self.scope and enough == Role.ADMIN.name.lower():
            option += " --on all"  # administrators cannot be limited
        needed = f"the role {enough}" + (" with the right to exec" if exec else "")
        command = f"{self.shown} {enough}{option}"
        return error(
            Code.NOT_GRANTED, user=self.shown, role=self.role.name.lower(), needed=needed, command=command
        )


#: A client at the port for other machines that has not sent a token.
STRANGER = Access("stranger", "an unknown user", Role.NONE)


def unknown(name: str) -> Access:
    """Return the access of a user whom a proxy has signed in and the cluster does not know: none."""
    return Access("stranger", name[:100], Role.NONE)


def role_of(uid: int, own_uid: int) -> Role:
    """Return the role of a local user: root and the coordinator's own user are admins, others have none."""
    return Role.ADMIN if uid in (0, own_uid) else Role.NONE


def access_of(principal: PrincipalRecord) -> Access:
    """Return the access of a person or a robot."""
    kind = "user" if principal.kind is PrincipalKind.PERSON else "robot"
    role = Role[principal.role.name]
    return Access(f"{kind}:{principal.name}", principal.name, role, principal.exec, scope=principal.scope)


def is_less(current: Access | None, previous: Access) -> bool:
    """Return whether a user has less access than before."""
    return (
        current is None
        or current.role < previous.role
        or (previous.exec and not current.exec)
        or current.scope != previous.scope  # an open stream never changes to another part of the cluster
    )


def name_of(actor: str) -> str:
    """Return the name for people of an actor in the log; empty for an unknown one."""
    kind, _, name = actor.partition(":")
    fixed = {"uid:0": "root", "coordinator": "the cluster"}
    return fixed.get(actor) or {"uid": f"the local user {name}", "node": "a device"}.get(kind, name)
