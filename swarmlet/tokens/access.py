"""The text of the credentials of people and robots on other machines. Pure.

::

    token        swarm_api_ ID _ SECRET        SECRET: 32 random bytes; ID: the beginning of their SHA-256
    invitation   swarm_user_ CONTENT           addresses, pin and code as msgpack, and a checksum
    access       swarm_access_ CONTENT         the same, with the secret of a token as its code

The cluster stores only the SHA-256 of a secret. So the owner of a found token can be identified, and the
contents of a database or a log cannot be used to log in. The id is also the checksum of its token. Binary
parts are URL-safe base64 (RFC 4648, section 5) without padding.
"""

from __future__ import annotations

import base64
import re
from collections.abc import Iterator
from itertools import accumulate
from typing import Final, NamedTuple

import msgspec

from swarmlet import decoding
from swarmlet.config.text_decoding import DASHES
from swarmlet.model.digest import sha256

TOKEN: Final = "swarm_api_"  # noqa: S105 - the prefix of each token
INVITATION: Final = "swarm_user_"
ACCESS: Final = "swarm_access_"
_TOKEN: Final = re.compile(rf"{TOKEN}([0-9a-f]{{12}})_([A-Za-z0-9_-]{{43}})\Z")
_CONTENT: Final = r"([A-Za-z0-9_-]{8,2000})"
_ID: Final = 12
_CHECKSUM: Final = 4
#: Most pieces into which a pasted secret may be broken.
_MOST_PIECES: Final = 64


class Invitation(NamedTuple):
    """The API addresses of a cluster, the SHA-256 of its authority there, and a code for one login.

    Without a pin this machine trusts the certificate anyway.
    """

    endpoints: tuple[str, ...]
    pin: bytes
    code: bytes


def digest_of(secret: bytes) -> bytes:
    """Return the hash of a secret that a cluster stores."""
    return sha256(secret).digest()


def id_of(digest: bytes) -> str:
    """Return the id of the token or invitation whose secret has this SHA-256."""
    return digest.hex()[:_ID]


def token_text(secret: bytes) -> str:
    """Return the token of a secret of 32 random bytes."""
    return f"{TOKEN}{id_of(digest_of(secret))}_{_text(secret)}"


def read_token(text: str) -> bytes | None:
    """Return the SHA-256 of a token's secret; ``None`` for a damaged token or another text."""
    match = _TOKEN.match(text)
    digest = digest_of(_bytes(match[2])) if match else b""
    return digest if match and id_of(digest) == match[1] else None


def invitation_text(invitation: Invitation, prefix: str = INVITATION) -> str:
    """Return an invitation as text, or with the prefix :data:`ACCESS` a line of access."""
    content = msgspec.msgpack.encode(invitation)
    return prefix + _text(content + digest_of(content)[:_CHECKSUM])


def access_text(endpoints: tuple[str, ...], pin: bytes, token: str) -> str:
    """Return the line of access that has a token, and all that finds and checks its cluster."""
    return invitation_text(Invitation(endpoints, pin, _bytes(token[len(TOKEN) + _ID + 1 :])), ACCESS)


def read_access(text: str) -> Invitation | None:
    """Return the content of a line of access, also as mails and chats leave it; ``None`` for another text."""
    return next(filter(None, (read_invitation(typed, ACCESS) for typed in _as_typed(text, ACCESS))), None)


def read_pasted_invitation(text: str) -> Invitation | None:
    """Return the content of an invitation, also as mails and chats leave it; ``None`` for another text."""
    return next(filter(None, map(read_invitation, _as_typed(text, INVITATION))), None)


def pasted_token(text: str) -> str | None:
    """Return the token in a text, also as mails and chats leave it; ``None`` if it has no whole one."""
    return next(filter(read_token, _as_typed(text, TOKEN)), None)


def is_partial(text: str) -> bool:
    """Return whether a text has the beginning of an invitation or a token, and not its end."""
    return (INVITATION in text or TOKEN in text) and not (read_pasted_invitation(text) or pasted_token(text))


def _as_typed(text: str, prefix: str) -> Iterator[str]:
    """Yield what a pasted secret with this prefix may have been; its checksum tells which is right.

    Programs break lines, add invisible characters and marks around it, and make dashes of one or two hyphens.
    """
    _, prefix, rest = text.replace("\\_", "_").partition(prefix)
    for en_dash, em_dash in (("--", "--"), ("-", "--"), ("-", "-")):
        restored = re.sub(f"[{DASHES}]", "-", rest.replace("\u2013", en_dash).replace("\u2014", em_dash))
        pieces = re.findall(r"[A-Za-z0-9_-]+", restored)[:_MOST_PIECES]
        yield from (prefix + joined for joined in accumulate(pieces))


def read_invitation(text: str, prefix: str = INVITATION) -> Invitation | None:
    """Return the content of an invitation; ``None`` for a damaged one or another text."""
    match = re.fullmatch(prefix + _CONTENT, text)
    data = _bytes(match[1]) if match else b""
    content, checksum = data[:-_CHECKSUM], data[-_CHECKSUM:]
    if not content or digest_of(content)[:_CHECKSUM] != checksum:
        return None
    try:
        return decoding.from_msgpack(content, Invitation)
    except (msgspec.MsgspecError, UnicodeDecodeError):
        return None


def _text(data: bytes) -> str:
    return base64.urlsafe_b64encode(data).rstrip(b"=").decode()


def _bytes(text: str) -> bytes:
    """Return the bytes of valid base64 characters; empty for an impossible length."""
    return b"" if len(text) % 4 == 1 else base64.urlsafe_b64decode(text + "=" * (-len(text) % 4))
