"""Suggests a similar file name when a file does not exist. Reads names only."""
# ruff: noqa: PTH118, PTH122, PTH208 - pathlib costs milliseconds at every start

from __future__ import annotations

import os
from typing import Final

#: Endings of names under which people save settings for programs that do not read TOML.
_OTHER_FORMS: Final = frozenset({".yaml", ".yml", ".json", ".conf", ".cfg", ".ini", ".env"})


def similar_file(path: str) -> str | None:
    """Return the file beside a missing ``path`` that has a similar name.

    Windows hides the end of ``token.txt``, ignores capital letters, and its editors add ``.txt``.
    """
    folder, wanted = os.path.split(path)
    try:
        names = sorted(os.listdir(folder or "."))
    except (OSError, ValueError):
        return None
    return next(
        (os.path.join(folder, name) for name in names if _is_near(name.lower(), wanted.lower())), None
    )


def _is_near(name: str, wanted: str) -> bool:
    if name.removesuffix(".txt") == wanted.removesuffix(".txt"):
        return True
    stem, end = os.path.splitext(wanted)
    return end == ".toml" and os.path.splitext(name)[0] == stem and os.path.splitext(name)[1] in _OTHER_FORMS
