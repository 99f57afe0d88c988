"""Owns the ``docker`` package, which reads contexts, and reaches an engine by its socket or named pipe."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator
from pathlib import Path
from typing import IO, cast

from swarmlet.model.engine_http import is_refusal, message_of
from swarmlet.model.engines import NEWEST_API, api_text
from swarmlet.system.engine_connection import RefusalError


def context_address(name: str) -> str:
    """Return the engine's address in a Docker context; nothing if the context is missing or damaged.

    Docker's folder must have a ``config.json``: without one, the package searches the current directory.
    """
    from docker.context import ContextAPI  # noqa: PLC0415 - takes a tenth of a second

    with contextlib.suppress(Exception):  # which the package raises for a damaged file
        if (context := ContextAPI.get_context(name)) and isinstance(context.Host, str):
            return context.Host
    return ""


@contextlib.contextmanager
def download(address: str, target: str, silence_s: float) -> Iterator[IO[bytes]]:
    """Yield the body of an answer from the engine at an address in the form of ``DOCKER_HOST``.

    Raises:
        RefusalError: The engine refuses.
        OSError: It does not answer, or its answer is cut off.
    """
    if address.startswith("unix://"):  # the package would leave its socket open
        Path(address.removeprefix("unix://")).stat()
    import docker  # noqa: PLC0415 - takes a tenth of a second
    import urllib3  # noqa: PLC0415 - comes with docker

    with contextlib.ExitStack() as stack:
        try:
            # The target names no version of the API; without one here, the package would ask for it first.
            client = stack.enter_context(
                docker.APIClient(address, api_text(NEWEST_API), timeout=int(silence_s))
            )
            client.trust_env = False  # proxies do not apply to a socket
            plain = {"Accept-Encoding": "identity"}
            answer = client.get(client.base_url + target, headers=plain, stream=True, timeout=silence_s)
        except Exception as failure:  # the errors of a named pipe have no narrower base class
            raise _cause_of(failure) from failure
        try:
            with answer:
                if is_refusal(answer.status_code):
                    raise RefusalError(answer.status_code, message_of(answer.raw.read(4096)))
                yield cast("IO[bytes]", answer.raw)
        except urllib3.exceptions.HTTPError as failure:
            raise _cause_of(failure) from failure


def _cause_of(failure: BaseException) -> OSError:
    """Return the first cause of a failure, without the wrappers of the HTTP libraries."""
    while type(failure).__module__.startswith(("requests", "urllib3")) and failure.__context__ is not None:
        failure = failure.__context__
    return OSError(getattr(failure, "strerror", None) or str(failure))
