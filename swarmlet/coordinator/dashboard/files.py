"""Serves the files of the dashboard, compressed, under a strict content policy."""

from __future__ import annotations

import gzip
from collections.abc import Awaitable, Callable
from importlib import resources
from operator import itemgetter
from pathlib import PurePosixPath
from typing import Final, NamedTuple

from aiohttp import web

from swarmlet.model.digest import sha256_hex
from swarmlet.system.package_data import files_below

_TYPES: Final = {
    ".html": "text/html",
    ".js": "text/javascript",
    ".css": "text/css",
    ".json": "application/json",
    ".svg": "image/svg+xml",
}
#: The one script inside ``index.html``. It adds the slash to a proxy's folder, or no file is found.
_INLINE: Final = "sha256-9537+uxUmtyQYMhhyBXLsyAjmZMRf8mVfpoIV441AIY="
#: What a browser may do with the page: run its own files, and ask the server that sent them.
HEADERS: Final = {
    "Content-Security-Policy": (
        f"default-src 'none'; script-src 'self' '{_INLINE}'; style-src 'self'; connect-src 'self';"
        " img-src 'self' data:; base-uri 'none'; form-action 'none'; frame-ancestors 'none'"
    ),
    "X-Content-Type-Options": "nosniff",
    "Referrer-Policy": "no-referrer",
    "Cache-Control": "no-cache",  # ask each time whether it changed: an upgrade is there at once
}


class File(NamedTuple):
    """One file as it is sent."""

    content_type: str
    packed: bytes
    etag: str


def files() -> dict[str, File]:
    """Return the files of the page by their path in it."""
    place = resources.files(__package__) / "static"
    return {
        path: _file(kind, file.read_bytes())
        for path, file in sorted(files_below(place), key=itemgetter(0))
        if (kind := _TYPES.get(PurePosixPath(path).suffix))
    }


def add_files(app: web.Application) -> None:
    """Let an application serve the page at ``/``."""
    for name, file in files().items():
        app.router.add_get("/" if name == "index.html" else f"/{name}", _sender(file))


def _file(kind: str, data: bytes) -> File:
    return File(kind, gzip.compress(data, mtime=0), sha256_hex(data)[:32])


def _sender(file: File) -> Callable[[web.Request], Awaitable[web.Response]]:
    async def send(request: web.Request) -> web.Response:
        headers = {**HEADERS, "ETag": f'"{file.etag}"', "Vary": "Accept-Encoding"}
        if any(one.value == file.etag for one in request.if_none_match or ()):
            return web.Response(status=304, headers=headers)
        takes_packed = "gzip" in request.headers.get("Accept-Encoding", "")
        if takes_packed:
            headers["Content-Encoding"] = "gzip"
        body = file.packed if takes_packed else gzip.decompress(file.packed)
        return web.Response(body=body, headers=headers, content_type=file.content_type, charset="utf-8")

    return send
