"""Records, requests and views of people and robots that use a cluster from other machines. Pure values."""

from __future__ import annotations

import enum
from typing import Annotated

import msgspec
from msgspec import Meta

from swarmlet.model.responses import View

_NAMED = {"takes": "a name of lowercase letters, digits and inner . _ @ + -, at most 63 characters"}
_HASH = {"takes": "base64 of the 32 bytes of a SHA-256"}
_PART = {"flag": "--on", "takes": "a label as KEY=VALUE, or nothing for the whole cluster"}
_LIFE = {"flag": "--expires", "takes": "60 to 315360000 seconds (1m to 3650d)"}

#: Seconds until an invitation expires.
INVITED_S = 3600
#: The longest life of a token, in seconds.
LONGEST_S = 10 * 365 * 86_400

Called = Annotated[
    str, Meta(pattern=r"\A[a-z0-9]([a-z0-9._@+-]{0,61}[a-z0-9])?\Z", extra={"flag": "NAME", **_NAMED})
]
#: The label of the nodes that a user may use; empty for all. A constraint has room for a key of this length.
Scope = Annotated[
    str,
    Meta(
        pattern=r"\A([A-Za-z0-9]([A-Za-z0-9._/-]{0,55}[A-Za-z0-9])?=[A-Za-z0-9._:/@+-]{1,253})?\Z",
        extra=_PART,
    ),
]
Digest = Annotated[bytes, Meta(min_length=32, max_length=32, extra=_HASH)]
Life = Annotated[int, Meta(ge=60, le=LONGEST_S, extra=_LIFE)]


class Granted(enum.StrEnum):
    """A role that people and robots can have, the least first; ``scraper`` reads the metrics alone."""

    SCRAPER = "scraper"
    VIEWER = "viewer"
    OPERATOR = "operator"
    ADMIN = "admin"


class PrincipalKind(enum.StrEnum):
    """The kind of a user."""

    PERSON = "person"
    ROBOT = "robot"


class Proof(enum.StrEnum):
    """The kind of a credential; an invitation is exchanged for a token, once."""

    TOKEN = "token"  # noqa: S105 - a kind
    INVITATION = "invitation"


# ---- records


class CredentialRecord(msgspec.Struct, frozen=True):
    """A token or an invitation; the secret itself is not stored, only its SHA-256.

    ``lasts_s`` is the life of the token that an invitation is exchanged for.
    """

    credential_id: str
    name: str
    proof: Proof
    digest: bytes
    created_ms: int
    expires_ms: int
    lasts_s: int = 0


class PrincipalRecord(msgspec.Struct, frozen=True):
    """A person or a robot; ``exec`` is the right to run commands inside replicas.

    ``scope`` is the label, as ``KEY=VALUE``, of the nodes that they may use; empty for the whole cluster.
    A restore of the cluster leaves them ``suspended``: they may have lost their rights after its backup.
    """

    name: str
    kind: PrincipalKind
    role: Granted
    exec: bool
    credentials: tuple[CredentialRecord, ...] = ()
    scope: str = ""
    suspended: bool = False


# ---- requests


class UserRequest(msgspec.Struct, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """``POST /v1/users``: a new person or robot."""

    name: Called
    kind: PrincipalKind
    role: Annotated[Granted, Meta(extra={"flag": "--role"})]
    exec: Annotated[bool, Meta(extra={"flag": "--exec"})] = False
    scope: Scope = ""


class GrantRequest(msgspec.Struct, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """``POST /v1/users/{name}/grant``: the new rights of a user.

    Without a ``scope`` the scope stays as it is.
    """

    role: Annotated[Granted, Meta(extra={"flag": "ROLE"})]
    exec: Annotated[bool, Meta(extra={"flag": "--exec"})] = False
    scope: Scope | None = None


class CredentialRequest(msgspec.Struct, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """``POST /v1/users/{name}/credentials``: a token, or an invitation to get one within an hour.

    The client makes the secret and keeps it; ``digest`` is its SHA-256. ``lasts_s`` is the token's life.
    """

    digest: Digest
    proof: Proof = Proof.TOKEN
    lasts_s: Life = 90 * 86_400


class LoginRequest(msgspec.Struct, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """``POST /v1/login``: exchange the secret of an invitation for a token, whose SHA-256 is ``digest``."""

    code: Annotated[bytes, Meta(min_length=16, max_length=32, extra={"takes": "base64 of 16 to 32 bytes"})]
    digest: Digest


class ApiPortRequest(msgspec.Struct, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """``POST /v1/cluster/api``: let other machines use the cluster, or not.

    ``address`` is an IP address of the coordinator's machine, with or without a port.
    """

    on: bool
    address: Annotated[str, Meta(max_length=64, extra={"flag": "ADDRESS"})] = "0.0.0.0"  # noqa: S104


class DashboardRequest(msgspec.Struct, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """``POST /v1/cluster/dashboard``: serve the dashboard at a domain, or with an empty one at none."""

    domain: Annotated[str, Meta(max_length=254, extra={"flag": "--domain"})]


# ---- views


class ApiPortView(View, frozen=True, kw_only=True):
    """The addresses for other machines; none while the port is closed. ``note`` is about the next start."""

    endpoints: tuple[str, ...]
    note: str = ""


class CredentialView(View, frozen=True, kw_only=True):
    """A token or an invitation; ``used_ms`` is the time of its last use since the coordinator started."""

    credential_id: str
    name: str
    proof: Proof
    created_ms: int
    expires_ms: int
    expired: bool = False
    used_ms: int | None = None
    #: Of a new one: the API addresses of the cluster for other machines, and the SHA-256 of their
    #: authority.
    endpoints: tuple[str, ...] = ()
    pin: bytes = b""
    #: Of a new one: the domain of the dashboard unless it fails, and whether its certificate comes from the
    #: proxy's own authority.
    dashboard: str = ""
    dashboard_is_private: bool = False


class UserView(View, frozen=True, kw_only=True):
    """A person or a robot; ``scope`` is the label of the nodes that they may use, empty for all."""

    name: str
    kind: PrincipalKind
    role: Granted
    exec: bool
    credentials: tuple[CredentialView, ...] = ()
    scope: str = ""
    #: Whether a restore of the cluster keeps them out until an administrator resumes them.
    suspended: bool = False


class UserList(View, frozen=True, kw_only=True):
    """People and robots, by name."""

    items: tuple[UserView, ...]


class MeView(View, frozen=True, kw_only=True):
    """The user of this request, and its rights; ``exec`` and ``scope`` as in :class:`UserView`."""

    name: str
    role: Granted
    exec: bool
    scope: str = ""


class LoginView(View, frozen=True, kw_only=True):
    """The user after a login, and the name of the cluster."""

    user: UserView
    cluster: str
    expires_ms: int
