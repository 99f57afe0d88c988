"""Questions to a coordinator by its admin socket: asked again and again, they cost no process each time."""

from __future__ import annotations

import http.client
import json
import secrets
import socket
from collections.abc import Mapping
from pathlib import Path
from typing import Any


class _AdminConnection(http.client.HTTPConnection):
    def __init__(self, path: Path, timeout_s: float = 10) -> None:
        super().__init__("x", timeout=timeout_s)
        self._path = path

    def connect(self) -> None:
        self.sock = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
        self.sock.settimeout(self.timeout)
        self.sock.connect(str(self._path))


def ask(cluster_dir: Path, path: str) -> Any:
    """Return the JSON of a route of the admin API, or ``None`` when no coordinator answers."""
    connection = _AdminConnection(cluster_dir / "admin.sock")
    try:
        connection.request("GET", path)
        response = connection.getresponse()
        answer = response.read()
    except (OSError, http.client.HTTPException):
        return None
    finally:
        connection.close()
    return None if response.status == 503 else json.loads(answer)  # another one is about to decide


def requested(
    cluster_dir: Path, method: str, path: str, body: Any = None, timeout_s: float = 10
) -> tuple[str, Mapping[str, Any]]:
    """Ask a coordinator once; return what became of that, and the JSON of its answer.

    That is ``taken``, the code of a refusal, ``nobody there``, or ``no answer``: then it may be done.
    """
    connection, is_there = _AdminConnection(cluster_dir / "admin.sock", timeout_s), False
    try:
        connection.connect()
        is_there = True
        headers = {"Idempotency-Key": secrets.token_hex(16), "Content-Type": "application/json"}
        connection.request(method, path, None if body is None else json.dumps(body), headers)
        response = connection.getresponse()
        answer = json.loads(response.read())
    except (OSError, http.client.HTTPException, ValueError):
        return "no answer" if is_there else "nobody there", {}
    finally:
        connection.close()
    return ("taken" if response.status == 200 else str(answer["error"]["code"])), answer
