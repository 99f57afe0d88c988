"""Hides tokens and invitations in this process's command line, which the kernel shows to every user."""

from __future__ import annotations

import contextlib
import re
import sys

_KINDS = ("swarm_join_", "swarm_user_", "swarm_api_", "swarm_access_")
_SECRET = rb"(?i)(?:(?<=swarm_(?:join|user)_)|(?<=swarm_api_)|(?<=swarm_access_))[^\0]+"
#: The fields ``arg_start`` and ``arg_end`` behind the program's name in ``/proc/PID/stat``, proc(5).
_START, _END = 45, 46


def hide_tokens() -> None:
    """Overwrite tokens in this process's arguments, which Python read before; no other words change.

    Where the kernel forbids this write, the tokens stay. The command that reads a token prints a warning.
    """
    if not any(kind in word.lower() for word in sys.argv for kind in _KINDS):
        return
    with contextlib.suppress(OSError):
        with open("/proc/self/stat", "rb") as status:  # noqa: PTH123 - pathlib costs milliseconds at every start
            fields = status.read().rpartition(b")")[2].split()
        start, end = int(fields[_START]), int(fields[_END])
        with open("/proc/self/mem", "r+b", buffering=0) as memory:  # noqa: PTH123 - as above
            memory.seek(start)
            arguments = memory.read(end - start)
            memory.seek(start)
            memory.write(re.sub(_SECRET, lambda token: b"*" * len(token[0]), arguments))
