"""Sends control calls that many containers need at a time, on the event loop: no call waits for a thread."""

from __future__ import annotations

import re
from typing import Any

import msgspec

from swarmlet.errors import Code, error
from swarmlet.workloads.containers.engine_errors import meant
from swarmlet.workloads.containers.pull_progress import words
from swarmlet.workloads.containers.stream import EngineStreamError, open_stream

#: Seconds for one control call; creating and starting can take long on an SD card.
CALL_S = 60
#: The status before an answer's message.
_STATUS = re.compile(r"\A[0-9]{3} ?")


async def request_json(
    path: str, target: str, method: str = "GET", *, body: object = None, limit_s: float
) -> Any:
    """Return an engine's decoded answer, ``None`` when it is empty.

    Args:
        path: The engine's socket.
        target: The target of the request, with the version of the API.
        method: ``GET``, ``POST`` or ``DELETE``.
        body: The body of the request, sent as JSON.
        limit_s: Seconds that the answer may take.

    Raises:
        GoneError: The engine has no such object, or the object's state does not allow the request.
        SwarmletError: ``SWL-507`` with the engine's message, ``SWL-503`` when it does not answer.
    """
    return decoded(await request_bytes(path, target, method, body=body, limit_s=limit_s))


async def request_bytes(path: str, target: str, method: str, *, body: object, limit_s: float) -> bytes:
    """Send a request with a JSON body to the engine at ``path``, and return its answer as it is.

    Raises:
        GoneError: The engine has no such object, or the object's state does not allow the request.
        SwarmletError: ``SWL-507`` with the engine's message, ``SWL-503`` without an answer in ``limit_s``.
    """
    payload = b"" if body is None else msgspec.json.encode(body)
    try:
        async with open_stream(path, target, method, head_s=limit_s, body=payload) as answer:
            text = await answer.read()
    except EngineStreamError as failure:
        if failure.status:
            raise meant(failure.status, words(_STATUS.sub("", str(failure)))) from failure
        raise error(Code.ENGINE_MISSING, detail=words(str(failure))) from failure
    return text


def decoded(text: bytes) -> Any:
    """Return the value of an answer's body, ``None`` when it is empty; raise ``SWL-507`` if it is no JSON."""
    try:
        return msgspec.json.decode(text) if text.strip() else None
    except (msgspec.DecodeError, UnicodeDecodeError) as failure:
        raise error(
            Code.ENGINE_REFUSED, detail=f"the engine's response cannot be read: {failure}"
        ) from failure
