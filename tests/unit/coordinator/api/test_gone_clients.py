"""A client that goes away while it is answered is no fault of the coordinator."""

from __future__ import annotations

import asyncio

from aiohttp import web

from swarmlet.coordinator.api import server


async def test_it_leaves_nothing_in_the_log(tmp_path, caplog) -> None:
    async def writes_on(request: web.Request) -> web.StreamResponse:
        response = web.StreamResponse()
        await response.prepare(request)
        while True:
            await response.write(b"output" * 1000)
            await asyncio.sleep(0)

    app = web.Application(middlewares=[server._with_catalogue_errors])
    app.router.add_get("/", writes_on)
    runner = web.AppRunner(app, access_log=None)
    await runner.setup()
    await web.UnixSite(runner, tmp_path / "s").start()
    reader, writer = await asyncio.open_unix_connection(tmp_path / "s")
    writer.write(b"GET / HTTP/1.1\r\nHost: x\r\n\r\n")
    await reader.readexactly(10_000)
    writer.transport.abort()
    await runner.cleanup()
    assert not [record for record in caplog.records if record.exc_info]
