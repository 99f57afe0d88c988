"""What mypy has to accept and to refuse in a program that uses the library; ``make lint`` checks it.

An ``ignore`` without its error fails too.
"""

from __future__ import annotations

from typing import assert_type

from swarmlet.client import RemoteTracebackError, Swarm


def half(number: int) -> float:
    return number / 2


def use(swarm: Swarm, failure: Exception) -> None:
    assert_type(list(swarm.map(half, [1], retries=0, resources={"cpu": 1, "memory": "1g"})), list[float])
    assert_type(list(swarm.map(half, iter([1]), return_exceptions=True)), list[float | Exception])
    assert_type(list(swarm.starmap(half, [(1,)])), list[float])
    assert_type(len(swarm.map(half, range(3))), int)
    if isinstance(failure.__cause__, RemoteTracebackError):
        assert_type(failure.__cause__.node, str)
    swarm.run(["true"], env={"A": 1}, constraints=["arch==arm64"], replicas=None)

    len(swarm.map(half, iter([1])))  # type: ignore[arg-type]
    swarm.map(half, [1], resourcse={})  # type: ignore[call-overload]
    swarm.map(half, [1], resources=3)  # type: ignore[call-overload]
    swarm.executor(retires=1)  # type: ignore[call-arg]
    swarm.each(print, constraint=[])  # type: ignore[call-arg]
    swarm.run(["true"], retires=1)  # type: ignore[call-arg]
    swarm.deploy("compose.yaml", prun=True)  # type: ignore[call-arg]
