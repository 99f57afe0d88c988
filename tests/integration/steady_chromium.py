#!/usr/bin/env python3
"""Start Chromium so that it does not hear of changes to this machine's addresses.

At each such change it ends all its requests with ``ERR_NETWORK_CHANGED``, also those to 127.0.0.1, and tests
that run beside it make and remove container networks all the time. It has no switch for that, so a filter
(seccomp(2)) refuses it the netlink socket on which it listens. It then takes the machine to be online.
"""

import ctypes
import errno
import os
import platform
import shutil
import socket
import struct
import sys

#: The first one needs much less CPU time.
CHROMIUM = next(
    filter(None, map(shutil.which, ("chromium-headless-shell", "chromium", "google-chrome"))), None
)
#: The number of socket(2), by processor.
_SOCKET = {"x86_64": 41, "aarch64": 198}
_LOAD, _SKIP_UNLESS_EQUAL, _RETURN = 0x20, 0x15, 0x06
_CALL, _FIRST_ARGUMENT = 0, 16
_ERRNO, _ALLOW = 0x0005_0000, 0x7FFF_0000
_SET_SECCOMP, _FILTER, _SET_NO_NEW_PRIVS = 22, 2, 38


def refuse_netlink(call: int) -> None:
    """Let this process and its children open no netlink socket, where the kernel has such filters."""
    rules = (
        (_LOAD, 0, 0, _CALL),
        (_SKIP_UNLESS_EQUAL, 0, 3, call),
        (_LOAD, 0, 0, _FIRST_ARGUMENT),
        (_SKIP_UNLESS_EQUAL, 0, 1, socket.AF_NETLINK),
        (_RETURN, 0, 0, _ERRNO | errno.EAFNOSUPPORT),
        (_RETURN, 0, 0, _ALLOW),
    )
    code = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *rule) for rule in rules))
    prctl, word = ctypes.CDLL(None).prctl, ctypes.c_ulong
    prctl(_SET_NO_NEW_PRIVS, word(1), word(0), word(0), word(0))
    prctl(_SET_SECCOMP, word(_FILTER), struct.pack("HP", len(rules), ctypes.addressof(code)))


if __name__ == "__main__":
    if sys.platform == "linux" and platform.machine() in _SOCKET:
        refuse_netlink(_SOCKET[platform.machine()])
    os.execv(CHROMIUM, [CHROMIUM, *sys.argv[1:]])  # noqa: S606
