"""Writes the head of a request to a container engine, and reads the status and the refusal of its answer.

Requests are HTTP/1.0 (RFC 1945), so that a body is plain bytes until the engine closes the connection. h11
writes only HTTP/1.1, and would stay in the memory of every agent, since each asks for its engine's version.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

import msgspec

END_OF_HEAD: Final = b"\r\n\r\n"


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


def message_of(body: bytes) -> str:
    """Return the message in the body of a refusal."""
    try:
        answer = msgspec.json.decode(body, type=dict[str, object])
    except (msgspec.DecodeError, UnicodeDecodeError):
        answer = {}
    return str(answer.get("message") or body[:500].decode(errors="replace")).strip() or "it does not say why"
