"""Writes the head of a request to a container engine, and reads the status and the refusal of its answer.

Requests are HTTP/1.0 (RFC 1945), so that a body is plain bytes until the engine closes the connection. h11
writes only HTTP/1.1, and would stay in the memory of every agent, since each asks for its engine's version.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

import msgspec

END_OF_HEAD: Final = b"\r\n\r\n"
#: The longest head and the longest line of an answer, in bytes.
LIMIT: Final = 256 * 1024
#: The headers that ask for a connection in both directions.
UPGRADE: Final = {"Connection": "Upgrade", "Upgrade": "tcp"}


def body_headers(method: str, body: bytes) -> dict[str, str]:
    """Return the headers that describe a body of JSON, which may be empty."""
    length = {"Content-Length": str(len(body))} if method in {"POST", "PUT"} else {}
    return length | ({"Content-Type": "application/json"} if body else {})


def archive_headers(size: int) -> dict[str, str]:
    """Return the headers that describe a tar archive of some bytes."""
    return {"Content-Length": str(size), "Content-Type": "application/x-tar"}


def request_head(method: str, target: str, headers: Mapping[str, str]) -> bytes:
    """Return the head of a request; one with ``Upgrade`` is HTTP/1.1, which that header needs."""
    version = "1.1" if "Upgrade" in headers else "1.0"
    lines = "".join(f"{name}: {value}\r\n" for name, value in {"Host": "engine", **headers}.items())
    return f"{method} {target} HTTP/{version}\r\n{lines}\r\n".encode("ascii")


def status_of(head: bytes) -> int | None:
    """Return the status of an answer, or ``None`` if it is not HTTP."""
    version, _, rest = head.partition(b"\r\n")[0].partition(b" ")
    status = rest.partition(b" ")[0]
    return int(status) if version.startswith(b"HTTP/1.") and len(status) == 3 and status.isdigit() else None


def is_refusal(status: int) -> bool:
    """Return whether a status means neither success nor an upgraded connection."""
    return status // 100 != 2 and status != 101


def message_of(body: bytes) -> str:
    """Return the message in the body of a refusal."""
    try:
        answer = msgspec.json.decode(body, type=dict[str, object])
    except (msgspec.DecodeError, UnicodeDecodeError):
        answer = {}
    return (
        str(answer.get("message") or body[:500].decode(errors="replace")).strip()
        or "the engine gave no reason"
    )
