"""The datagrams of discovery by broadcast: one question, one answer (``docs/develop/protocol.md``). Pure.

The question is padded and no answer is ever longer, so that forged senders gain no amplification. An answer
repeats the question's number, so that only receivers of the question can answer it.
"""

from __future__ import annotations

import struct
from typing import NamedTuple

from swarmlet.model.announcement import MOST_STRING, MOST_STRINGS, Announcement, from_strings, to_strings

#: The port for questions, regardless of the cluster's port, which a new device does not have.
PORT = 7946
#: The group for IPv6 questions: link-local, transient (RFC 4291, section 2.7), unassigned.
GROUP = "ff12::7377:6c6d"
#: The bytes of every question, and the most of an answer. This size fits the smallest packet of IPv4.
LENGTH = 512
#: Hops of every datagram: a routed datagram cannot have as many left (RFC 5082).
HOPS = 255

NUMBER_LENGTH = 16
#: The first bytes of each datagram.
MAGIC = b"SWLD"
_VERSION = 1
_ASK, _TELL = 1, 2
_HEAD = struct.Struct(">4sBBH16s")
_ANY = bytes(16)


class Question(NamedTuple):
    """Asks for coordinators. ``wanted`` is a cluster's id, or empty for any cluster."""

    number: bytes
    wanted: str = ""


def write_question(question: Question) -> bytes:
    """Return a question as a datagram.

    Args:
        question: ``number`` is 16 random bytes, ``wanted`` 32 hex digits or empty.
    """
    head = _HEAD.pack(MAGIC, _VERSION, _ASK, 0, question.number)
    return (head + (bytes.fromhex(question.wanted) or _ANY)).ljust(LENGTH, b"\0")


def read_question(data: bytes) -> Question | None:
    """Read a datagram as a question; ``None`` when it is no question."""
    if len(data) != LENGTH:
        return None
    magic, version, kind, length, number = _HEAD.unpack_from(data)
    if (magic, version, kind, length) != (MAGIC, _VERSION, _ASK, 0):
        return None
    wanted = data[_HEAD.size : _HEAD.size + 16]
    if any(data[_HEAD.size + 16 :]):
        return None
    return Question(number, "" if wanted == _ANY else wanted.hex())


def write_answer(number: bytes, announcement: Announcement) -> bytes:
    """Return an answer as a datagram; values that do not fit are left out, the least useful first."""
    body = b""
    for string in to_strings(announcement):
        if _HEAD.size + len(body) + 1 + len(string) <= LENGTH:
            body += bytes((len(string),)) + string
    return _HEAD.pack(MAGIC, _VERSION, _TELL, len(body), number) + body


def read_answer(data: bytes, number: bytes) -> Announcement | None:
    """Read a datagram as the answer to question ``number``; ``None`` for any other datagram."""
    if not _HEAD.size <= len(data) <= LENGTH:
        return None
    magic, version, kind, length, answered = _HEAD.unpack_from(data)
    if (magic, version, kind, answered) != (MAGIC, _VERSION, _TELL, number):
        return None
    if len(data) != _HEAD.size + length:
        return None
    strings = split_strings(data[_HEAD.size :])
    return None if strings is None else from_strings(strings)


def split_strings(data: bytes) -> list[bytes] | None:
    """Split strings with a length byte before each (RFC 1035, section 3.3); ``None`` if one is incomplete."""
    strings: list[bytes] = []
    start = 0
    while start < len(data) and len(strings) < MOST_STRINGS:
        length = data[start]
        if length > MOST_STRING or start + 1 + length > len(data):
            return None
        strings.append(data[start + 1 : start + 1 + length])
        start += 1 + length
    return strings
