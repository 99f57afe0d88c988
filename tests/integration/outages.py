"""Outages of one member of a group. Each function begins one, and returns the function that ends it."""

from __future__ import annotations

import signal
from collections.abc import Callable

from tests.integration.namespaces import Host
from tests.integration.three import Three

Outage = Callable[[Three, str], Callable[[], object]]
#: How long a fault lasts, in seconds: shorter and longer than an election, and than a lease.
LENGTHS_S = (0.5, 3.0, 12.0, 30.0)


def unplug(group: Three, name: str) -> Callable[[], object]:
    group.hosts[name].unplug()
    return group.hosts[name].plug


def _others(group: Three, name: str) -> list[Host]:
    return [host for other, host in group.hosts.items() if other != name]


def mute(group: Three, name: str) -> Callable[[], object]:
    """Let the others not hear one that goes on hearing them."""
    own, others = group.hosts[name], _others(group, name)
    for other in others:
        own.mute(other)
    return lambda: [own.unmute(other) for other in others]


def deafen(group: Three, name: str) -> Callable[[], object]:
    """Let one not hear the others, which go on hearing it."""
    own, others = group.hosts[name], _others(group, name)
    for other in others:
        other.mute(own)
    return lambda: [other.unmute(own) for other in others]


def stop(group: Three, name: str) -> Callable[[], object]:
    process = group.members[name].process
    process.send_signal(signal.SIGSTOP)
    return lambda: process.send_signal(signal.SIGCONT)


def kill(group: Three, name: str) -> Callable[[], object]:
    group.members[name].kill()
    return lambda: group.run(name)


def end(group: Three, name: str) -> Callable[[], object]:
    assert group.members[name].stop() == 0
    return lambda: group.run(name)


ALL = (unplug, mute, deafen, stop, kill, end)
