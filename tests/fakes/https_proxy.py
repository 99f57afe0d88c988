"""A proxy for HTTPS that asks for the login ``ana:p@ss``, and prints each request.

Usage: ``python https_proxy.py HOST:PORT [TARGET]``. With ``TARGET`` it connects to that host, whichever
host a request names.
"""

import asyncio
import base64
import sys


async def pipe(reader, writer):
    while data := await reader.read(65536):
        writer.write(data)
        await writer.drain()
    writer.close()


async def serve(reader, writer):
    head = (await reader.readuntil(b"\r\n\r\n")).decode()
    print(head.splitlines()[0], flush=True)
    if base64.b64encode(b"ana:p@ss").decode() not in head:
        writer.write(b"HTTP/1.1 407 Who\r\n\r\n")
        return
    host, port = head.split()[1].split(":")
    far = await asyncio.open_connection("".join(sys.argv[2:]) or host, port)
    writer.write(b"HTTP/1.1 200 OK\r\n\r\n")
    await asyncio.gather(pipe(reader, far[1]), pipe(far[0], writer))


async def main():
    server = await asyncio.start_server(serve, *sys.argv[1].split(":"))
    print("listening", flush=True)
    await server.serve_forever()


if __name__ == "__main__":
    asyncio.run(main())
