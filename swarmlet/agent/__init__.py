"""The agent on a device: it connects the stages, keeps one connection to the cluster and ends in order.

The rules are in ``connection/session.py`` and ``connection/reconnect.py``, which are pure.

Importing this package loads asyncio without OpenSSL. The native link handles TLS, so the agent never uses
Python's, and asyncio works without it; the library would take five megabytes of a small device's memory. A
later import of ``ssl`` still works. What asyncio needs only to describe its tasks is loaded when it does.
"""

from swarmlet import imports as _imports

with _imports.without("ssl"), _imports.deferred("asyncio.sslproto", "inspect", "locale"):
    import asyncio as _asyncio  # noqa: F401
