"""Reads the body of a request, and unpacks no more of it than a request may have.

The servers do not unpack bodies themselves: they would unpack all of a refused one, to throw it away.
"""

from __future__ import annotations

import zlib

from aiohttp import web

from swarmlet.errors import invalid_request

#: For zlib: the stream has the header of gzip or that of zlib; or it has none.
_ANY_HEADER, _NO_HEADER = 32 + zlib.MAX_WBITS, -zlib.MAX_WBITS


async def read_body(request: web.Request) -> bytes:
    """Return the body of a request as it was before its ``Content-Encoding``.

    Raises:
        SwarmletError: ``SWL-608``: it cannot be unpacked.
        web.HTTPRequestEntityTooLarge: It is larger than its application allows, packed or not.
    """
    body, encoding = await request.read(), request.headers.get("Content-Encoding", "").lower()
    if not body or encoding not in {"gzip", "deflate"}:
        return body
    is_bare = encoding == "deflate" and body[0] & 0x0F != zlib.DEFLATED  # as some clients send it
    unpacker, most = zlib.decompressobj(_NO_HEADER if is_bare else _ANY_HEADER), request.client_max_size
    try:
        unpacked = unpacker.decompress(body, most + 1)
    except zlib.error as failure:
        raise invalid_request(
            f"the body is not valid {encoding} ({failure})", "send the body uncompressed"
        ) from None
    if len(unpacked) > most:
        raise web.HTTPRequestEntityTooLarge(most, len(unpacked))
    return unpacked
