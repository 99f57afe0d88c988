"""Tells manifests of Kubernetes from other files. Pure."""

from __future__ import annotations

import contextlib
import json
import re
from collections.abc import Iterable
from typing import Final

from swarmlet.manifests import document
from swarmlet.manifests.budget import Budget, TooLargeError
from swarmlet.manifests.values import parts_of

_VERSION: Final = re.compile(
    rb"""(?m)^apiVersion *:|^[\s{]{0,9}"apiVersion"\s{0,9}:"""
    rb"|^(?:--- )?\{\s{0,9}(?:kind: \S{1,80}\s{1,9})?apiVersion:"
)


def any_manifest(contents: Iterable[bytes]) -> bool:
    """Return whether one of some files is meant for Kubernetes."""
    budget = Budget()
    return any(is_manifest(data, budget) for data in contents)


def is_manifest(data: bytes, budget: Budget | None = None) -> bool:
    """Return whether a file is meant for Kubernetes, also if it cannot be read."""
    plain = data.replace(b"\0", b"").lstrip(b"\xef\xbb\xbf\xff\xfe")  # PowerShell writes UTF-16
    if b"apiVersion" not in plain:
        return False
    if plain.startswith(b"apiVersion:") or b"\napiVersion:" in plain:
        return True
    with contextlib.suppress(ValueError, RecursionError):
        decoded = json.loads(plain)
        return isinstance(decoded, dict) and "apiVersion" in decoded
    try:
        return "apiVersion" in parts_of(document.read(data, budget=budget)[0])
    except (document.FaultyError, TooLargeError):
        return _VERSION.search(plain) is not None or plain.lstrip().startswith(b"{apiVersion")
