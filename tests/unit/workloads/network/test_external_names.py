"""The node keeps an address of each host to which an ``ExternalName`` leads."""

from __future__ import annotations

import asyncio
import socket

from swarmlet.workloads.network import external_names
from swarmlet.workloads.network.external_names import ExternalNames


async def test_a_host_keeps_its_address_while_that_is_among_the_answers_or_none_comes(monkeypatch) -> None:
    answers = asyncio.Queue[list[str]]()

    async def lookup(*_arguments, **_options):
        if not (addresses := await answers.get()):
            raise socket.gaierror
        return [(socket.AF_INET, 0, 0, "", (address, 0)) for address in addresses]

    monkeypatch.setattr(asyncio.get_running_loop(), "getaddrinfo", lookup)
    monkeypatch.setattr(external_names, "_AGAIN_S", 0)
    monkeypatch.setattr(external_names, "_WAIT_S", 0)
    changed = asyncio.Semaphore(0)
    async with asyncio.TaskGroup() as tasks:
        names = ExternalNames(tasks.create_task, changed.release)
        names.follow({"mail"})
        await names.settled()  # a container starts although no answer comes
        assert not names.is_unknown("mail")
        for given, kept in (("", None), ("ab", "a"), ("ba", "a"), ("", "a"), ("b", "b")):
            answers.put_nowait([*given])
            await changed.acquire()
            assert (names.addresses.get("mail"), names.is_unknown("mail")) == (kept, kept is None)
        names.follow(set())
    assert names.addresses == {}
