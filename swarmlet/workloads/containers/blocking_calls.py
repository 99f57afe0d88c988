"""Sends requests to an engine from a thread: the first ones, removals, and those for archives."""

from __future__ import annotations

import contextlib
import os
from collections.abc import Iterator
from typing import Any, Final, NamedTuple
from urllib.parse import quote

import msgspec

from swarmlet.errors import Code, SwarmletError, error
from swarmlet.model.engines import NEWEST_API, OLDEST_API, api_of, api_text, no_engine_at
from swarmlet.system.engine_connection import Answer, RefusalError, request
from swarmlet.workloads.containers.async_calls import CALL_S, decoded
from swarmlet.workloads.containers.engine_errors import GoneError, meant
from swarmlet.workloads.containers.features import EngineFeatures, read_facts
from swarmlet.workloads.containers.pull_progress import words

#: Seconds for the engine's first answer.
_HELLO_S: Final = 10


class Calls(NamedTuple):
    """Requests to the engine at a socket. They fail as those of ``async_calls.py`` do.

    Attributes:
        path: The engine's socket.
        prefix: The version of the API, as targets begin with it.
        silence_s: Seconds for which the engine may be silent.
    """

    path: str
    prefix: str = ""
    silence_s: float = CALL_S

    def json(self, target: str, method: str = "GET", body: object = None) -> Any:
        """Return the decoded answer, ``None`` when it is empty."""
        with self.open(target, method, b"" if body is None else msgspec.json.encode(body)) as answer:
            return decoded(answer.body.read())

    def post(self, target: str, body: object) -> None:
        """Send a request whose answer may be no JSON, as that of Podman to an update."""
        with self.open(target, "POST", msgspec.json.encode(body)) as answer:
            answer.body.read()

    def remove(self, container_id: str) -> None:
        """Kill and remove a container and its anonymous volumes."""
        self.json(f"/containers/{container_id}?force=1&v=1", "DELETE")

    def archive(
        self, container_id: str, path: str, method: str = "GET"
    ) -> contextlib.AbstractContextManager[Answer]:
        """Open the archive of a file or a folder of a container."""
        return self.open(f"/containers/{container_id}/archive?path={quote(path)}", method)

    @contextlib.contextmanager
    def open(self, target: str, method: str = "GET", body: bytes = b"") -> Iterator[Answer]:
        """Yield an answer that is no refusal."""
        with contextlib.ExitStack() as stack:
            with _as_engine_error(OSError):
                sent = request(self.path, method, self.prefix + target, body, silence_s=self.silence_s)
                answer = stack.enter_context(sent)
            with _as_engine_error(ConnectionError, TimeoutError):  # other failures are the caller's own
                yield answer


@contextlib.contextmanager
def _as_engine_error(*kinds: type[OSError]) -> Iterator[None]:
    try:
        yield
    except RefusalError as refusal:
        raise meant(refusal.status, words(refusal.strerror or "")) from refusal
    except kinds as failure:
        raise error(Code.ENGINE_MISSING, detail=words(str(failure))) from failure


def handshake(path: str) -> tuple[str, EngineFeatures]:
    """Agree on a version of the API with the engine at a socket; return it, and the engine's capabilities.

    Raises:
        SwarmletError: ``SWL-503``: it does not respond, is not an engine, or is too old.
    """
    try:
        api, podman = _greeting(Calls(path, silence_s=_HELLO_S))
        if api_of(api) >= OLDEST_API:
            calls = Calls(path, f"/v{api}")
            arch = "" if podman else str(_object(calls, "/version").get("Arch") or "")
            return api, read_facts(
                _object(calls, "/info"), podman=podman, arch=arch, machine=os.uname().machine
            )
    except (SwarmletError, GoneError) as failure:
        detail = failure.fields["detail"] if isinstance(failure, SwarmletError) else str(failure)
        problem = no_engine_at(path, is_silent=isinstance(failure.__cause__, (ConnectionError, TimeoutError)))
        raise error(Code.ENGINE_MISSING, detail=f"{problem}: {detail}") from failure
    raise error(
        Code.ENGINE_MISSING, detail=f"the engine's API version {api} is older than {api_text(OLDEST_API)}"
    )


def _greeting(calls: Calls) -> tuple[str, bool]:
    """Return the newest tested API that an engine speaks, else its oldest; and whether it is Podman.

    ``/version`` returns the same, but for it Podman looks up its packages, which takes long on a small board.
    """
    headers: dict[bytes, bytes] = {}
    with contextlib.suppress(GoneError), calls.open("/_ping") as answer:
        headers = answer.headers
    named = headers.get(b"api-version", b"").decode("latin-1")
    api = named or str(_object(calls, "/version").get("ApiVersion"))
    if api_of(api) > NEWEST_API:
        api = api_text(max(NEWEST_API, api_of(str(_object(calls, "/version").get("MinAPIVersion")))))
    return api, b"libpod-api-version" in headers


def _object(calls: Calls, target: str) -> dict[str, Any]:
    if not isinstance(answer := calls.json(target), dict):
        raise error(Code.ENGINE_REFUSED, detail=f"the engine's response to {target} cannot be read")
    return answer
