"""Typed values that many threads read."""

from __future__ import annotations

import subprocess
import sys

#: A thread that prepares a type gives way to the others at each inner type, which all then use at once.
CROWD = """
import sys, threading, msgspec
from swarmlet import decoding

ways = (decoding.convert, dict), (decoding.from_json, msgspec.json.encode), (decoding.from_msgpack, msgspec.msgpack.encode)
sys.setswitchinterval(1e-6)
for _ in range(20):
    inner = [msgspec.defstruct(f"Inner{number}", [("value", int)]) for number in range(20)]
    outer = msgspec.defstruct("Outer", [(kind.__name__, kind) for kind in inner])
    plain, together, read = {kind.__name__: {"value": 1} for kind in inner}, threading.Barrier(8), []
    def first_use(way):
        together.wait()
        read.append(way[0](way[1](plain), outer))
    threads = [threading.Thread(target=first_use, args=[ways[number % 3]]) for number in range(8)]
    [thread.start() for thread in threads], [thread.join() for thread in threads]
    assert [value.Inner19.value for value in read] == [1] * 8
"""  # noqa: E501


def test_threads_may_use_a_type_for_the_first_time_together() -> None:
    assert subprocess.run([sys.executable, "-c", CROWD], check=False, timeout=60).returncode == 0
