"""Asks the metadata service of a cloud for the facts of this machine, and for notices of interruption."""

from __future__ import annotations

import asyncio
import contextlib
import logging
import os
import socket
from collections.abc import Callable, Mapping
from http import HTTPStatus
from typing import Final

from msgspec import DecodeError
from msgspec.structs import replace

from swarmlet.hardware.cloud_providers import PROVIDERS, TOKEN_HEADER, TOKEN_REQUEST, Answers, facts_of
from swarmlet.link.metadata_block import AGENT_MARK
from swarmlet.model.address import parse_address
from swarmlet.model.cloud import Cloud
from swarmlet.model.engine_http import END_OF_HEAD, request_head, status_of

_log = logging.getLogger("swarmlet.agent.cloud")

#: Seconds to wait for one answer.
ANSWER_S: Final = 2.0
#: Seconds between two requests for notices on a machine that may be taken away: the shortest notice is 30 s.
SPOT_S: Final = 2.0
#: Likewise on other machines, whose groups announce their end minutes ahead.
STEADY_S: Final = 15.0
#: Most seconds between two requests to a service that does not tell the facts.
MOST_PAUSE_S: Final = 300.0
#: Seconds before each repeat of a request that exceeded the service's rate; Azure answers five a second.
BUSY_S: Final = (1.0, 2.0)
#: Failed requests for notices in a row that are reported; one fails whenever a session ends.
MOST_FAILURES: Final = 3
_MOST_BYTES: Final = 256 * 1024
_GARBAGE: Final = "returned a response in an unknown format"


class _NoAnswerError(Exception):
    """The service gave no usable answer; the message completes "the metadata service ..."."""


class MetadataService:
    """The metadata service of ``provider`` at ``address`` (``HOST`` or ``HOST:PORT``)."""

    def __init__(self, provider: str, address: str) -> None:
        self._provider = PROVIDERS[provider]
        self._address = parse_address(address, 80)
        self._facts: Answers = {}
        self._token: dict[str, str] | None = None
        self._warm_up_s = self._provider.warm_up_s
        self._failures = 0
        self.cloud = Cloud(provider)

    async def follow(self, on_changed: Callable[[Cloud], None]) -> None:
        """Ask for the facts, then for notices until cancelled; return if the provider has no notices."""
        pause_s = SPOT_S
        while True:
            before = self.cloud
            if await self.ask() != before:
                _log_change(before, self.cloud)
                on_changed(self.cloud)
            if not self._facts:
                pause_s = min(2 * pause_s, MOST_PAUSE_S)
            elif self._provider.notices:
                pause_s = SPOT_S if self.cloud.interruptible or self.cloud.notice else STEADY_S
            else:
                return
            await asyncio.sleep(pause_s if before.instance_id or not self._facts else 0)

    async def ask(self) -> Cloud:
        """Ask for the facts, or once they are known for a notice; a failure keeps facts and notice."""
        try:
            if self._facts:
                answers = await self._read(self._provider.notices, self._warm_up_s)
                self._warm_up_s = 0
                notice = self._provider.notice({**self._facts, **answers})
                self.cloud = replace(self.cloud, notice=notice, trouble="")
            else:
                answers = await self._read(self._provider.facts)
                self.cloud, self._facts = facts_of(self._provider, answers), answers
            self._failures = 0
        except (_NoAnswerError, ValueError, DecodeError, RecursionError) as failure:
            self._token = None
            why = f"the metadata service {failure if isinstance(failure, _NoAnswerError) else _GARBAGE}"
            self._failures += 1
            if self._facts and self._failures < MOST_FAILURES:
                _log.debug("%s", why)
            else:
                self.cloud = replace(self.cloud, trouble=why)
        return self.cloud

    async def _read(self, paths: Mapping[str, str], extra_s: float = 0) -> Answers:
        if self._token is None:
            self._token = await self._session()
        headers = {**self._provider.headers, **self._token}
        return {name: await self._request("GET", path, headers, extra_s) for name, path in paths.items()}

    async def _session(self) -> dict[str, str]:
        """Return the header of a new session; without one the service may still answer."""
        token = ""
        if self._provider.token:
            with contextlib.suppress(_NoAnswerError):
                token = await self._request("PUT", self._provider.token, TOKEN_REQUEST)
        return {TOKEN_HEADER: token} if token and token.isascii() and token.isprintable() else {}

    async def _request(self, method: str, path: str, headers: Mapping[str, str], extra_s: float = 0) -> str:
        """Return one value; an empty text where the service has none."""
        request = request_head(method, path, {"Host": str(self._address).removesuffix(":80"), **headers})
        for pause_s in (0, *BUSY_S):
            await asyncio.sleep(pause_s)
            head, _, body = (await self._answer(request, ANSWER_S + extra_s)).partition(END_OF_HEAD)
            if (status := status_of(head)) != HTTPStatus.TOO_MANY_REQUESTS:
                break
        if status == HTTPStatus.UNAUTHORIZED and self._provider.token:
            raise _NoAnswerError(
                "returned no session token; a container on a bridge network needs a hop limit of 2"
            )
        if status not in {HTTPStatus.OK, HTTPStatus.NOT_FOUND}:
            raise _NoAnswerError(_GARBAGE if status is None else f"returned status {status}")
        return body.decode(errors="replace").strip() if status == HTTPStatus.OK else ""

    async def _answer(self, request: bytes, within_s: float) -> bytes:
        try:
            async with asyncio.timeout(within_s):
                return await self._exchange(request)
        except TimeoutError:
            raise _NoAnswerError(f"did not respond within {within_s:g} s") from None
        except OSError as failure:
            why = os.strerror(failure.errno) if failure.errno and failure.errno > 0 else "no such address"
            raise _NoAnswerError(f"cannot be reached: {why.lower()}") from None

    async def _connect(self) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
        """Open a connection; where the agent's user is blocked, with the mark that no workload can set."""
        host, port = self._address.host, self._address.port
        try:
            return await asyncio.open_connection(host, port)
        except PermissionError:
            family = socket.AF_INET6 if ":" in host else socket.AF_INET
            marked = socket.socket(family, socket.SOCK_STREAM | socket.SOCK_NONBLOCK)
        try:
            marked.setsockopt(socket.SOL_SOCKET, socket.SO_MARK, AGENT_MARK)
            await asyncio.get_running_loop().sock_connect(marked, (host, port))
            return await asyncio.open_connection(sock=marked)
        except BaseException:
            marked.close()
            raise

    async def _exchange(self, request: bytes) -> bytes:
        reader, writer = await self._connect()
        try:
            writer.write(request)
            await reader.readexactly(_MOST_BYTES)
        except asyncio.IncompleteReadError as ended:  # an answer to HTTP/1.0 ends with its connection
            return ended.partial
        finally:
            writer.close()
        raise _NoAnswerError(_GARBAGE)


def _log_change(before: Cloud, after: Cloud) -> None:
    if after.trouble and after.instance_id:
        _log.warning("this node cannot receive interruption notices: %s", after.trouble)
    elif after.trouble:
        _log.warning("this node runs without cloud metadata: %s", after.trouble)
    elif after.notice:
        _log.warning("draining this node: %s", after.notice)
    elif before.notice:
        _log.info("the interruption notice was withdrawn")
    else:
        _log.info("detected a cloud provider", extra={"provider": after.provider, "zone": after.zone})
