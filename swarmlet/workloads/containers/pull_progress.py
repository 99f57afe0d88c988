"""Watches the pull of an image line by line: a slow connection has all the time it needs.

Only this notices a registry that went silent: engines wait for it as long as their client waits for them.
"""

from __future__ import annotations

import asyncio
import re
from collections.abc import Callable
from contextlib import AbstractAsyncContextManager
from typing import Any

import msgspec

from swarmlet.errors import Code, error
from swarmlet.workloads.containers.stream import EngineStreamError
from swarmlet.workloads.driver_protocol import NotYetError

#: Seconds without any progress after which a pull is given up. Engines report nothing while they unpack a
#: layer.
SILENCE_S = 300.0

#: Messages about the image itself, or about the user's rights: another try would fail too. All others are
#: about the network, the registry's health or this node's disk. Each engine has messages of its own.
_FINAL = re.compile(
    r"\b(manifest|name|blob) unknown|not found|no such (image|manifest)|does not exist|no matching manifest"
    r"|no image found in|unauthori[sz]ed|forbidden|(?<!permission )\bdenied|authentication required"
    r"|no basic auth|incorrect username|invalid (reference|tag|repository)|short-name|unqualified-search"
    r"|(\A|\b(http|status(code)?:?|status code) )4(?!08|29)\d\d\b",
    re.IGNORECASE,
)
#: Messages of registries about too many requests; some put the words of a refusal around them.
_TOO_OFTEN = re.compile(r"too ?many ?requests|rate limit", re.IGNORECASE)
#: Messages of engines that take a layer packed with zstd for a plain archive, or refuse its type. A small
#: layer ends within its first header.
_UNPACKING = re.compile(
    r"invalid tar header|processing tar file.*unexpected EOF|(unsupported|unknown|unrecognized).*\+zstd",
    re.IGNORECASE,
)
#: The status before an engine's message, which adds nothing to the message.
_STATUS = re.compile(r"\A[45]\d\d ")
#: Addresses and names of images, which may contain any word.
_PLACE = re.compile(r"\S*/\S*")

#: Opens the engine's answer; the argument is how long its head may take, in seconds.
Open = Callable[..., AbstractAsyncContextManager[asyncio.StreamReader]]


async def watch_pull(stream: Open, name: str, progress: dict[str, tuple[int, int]] | None = None) -> None:
    """Return once the engine has pulled ``name``. Cancelling closes the stream, which ends the pull.

    Args:
        stream: Opens the engine's answer.
        name: The image, for errors.
        progress: Has under ``name``, during the pull, the bytes that have arrived and those that are known.

    Raises:
        SwarmletError: ``SWL-502`` with the engine's message, ``SWL-503`` when it went away.
        NotYetError: The registry could not be reached, or cannot answer now.
    """
    loop = asyncio.get_running_loop()
    last_lines: dict[str, bytes] = {}
    sizes: dict[str, tuple[int, int]] = {}
    progress = {} if progress is None else progress
    try:
        async with asyncio.timeout(SILENCE_S) as patience, stream(head_s=SILENCE_S * 2) as lines:
            while line := await lines.readline():
                step = _read(line)
                if message := error_of(step):
                    raise _failure(name, message)
                layer = str(step.get("id", ""))
                sizes[layer] = _arrived(step, sizes.get(layer, (0, 0)))
                progress[name] = sum(done for done, _ in sizes.values()), sum(of for _, of in sizes.values())
                # Newer engines repeat their progress even when there is none.
                if last_lines.get(layer) != line:
                    last_lines[layer] = line
                    patience.reschedule(loop.time() + SILENCE_S)
    except TimeoutError as silence:
        detail = f"the registry has sent no data for {SILENCE_S / 60:.0f} minutes"
        raise NotYetError(error(Code.IMAGE_NOT_FOUND, image=name, detail=detail)) from silence
    except ValueError as failure:  # the line is too long
        raise error(
            Code.IMAGE_NOT_FOUND, image=name, detail="the engine's response cannot be read"
        ) from failure
    except EngineStreamError as failure:
        if failure.status:
            raise _failure(name, str(failure)) from failure
        raise error(Code.ENGINE_MISSING, detail=words(str(failure))) from failure
    finally:
        progress.pop(name, None)


def error_of(step: dict[str, Any]) -> str:
    """Return the message of a line of progress that reports a failure; else an empty text."""
    match step:
        case {"errorDetail": {"message": str(message)}} if message:
            return message
    return str(step.get("error") or step.get("errorDetail") or "")


def _failure(name: str, message: str) -> Exception:
    if _UNPACKING.search(message):
        detail = (
            "the engine cannot unpack a layer; zstd needs Docker 23 or newer, or compress the image with gzip"
        )
        return error(Code.IMAGE_NOT_FOUND, image=name, detail=f"{detail} ({words(message)})")
    failure = error(Code.IMAGE_NOT_FOUND, image=name, detail=words(_STATUS.sub("", message)))
    return NotYetError(failure) if may_pass(message) else failure


def may_pass(message: str) -> bool:
    """Return whether a pull that failed with this message may work later."""
    plain = _PLACE.sub(" ", message)
    return _TOO_OFTEN.search(plain) is not None or _FINAL.search(plain) is None


def _read(line: bytes) -> dict[str, Any]:
    """Return a line of progress; nothing for one that cannot be read."""
    try:
        return msgspec.json.decode(line, type=dict[str, Any])
    except (msgspec.DecodeError, UnicodeDecodeError):
        return {}


def _arrived(step: dict[str, Any], before: tuple[int, int]) -> tuple[int, int]:
    """Return the bytes of a layer that have arrived after a line about it, and all its bytes."""
    match step:
        case {"status": "Downloading", "progressDetail": {"current": int(done), "total": int(total)}}:
            return done, total
        case {"status": "Download complete"}:
            return before[1], before[1]
    return before


def words(text: str) -> str:
    """Return an engine's message as one short line."""
    line = " ".join(text.split()).rstrip(".")
    return line if len(line) <= 300 else line[:297] + "..."
