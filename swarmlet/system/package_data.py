"""Files that come with the program beside its modules: in a folder, or in the archive of an image."""

from __future__ import annotations

from collections.abc import Iterator
from importlib.resources.abc import Traversable


def files_below(folder: Traversable, prefix: str = "") -> Iterator[tuple[str, Traversable]]:
    """Yield every file below a folder of a package, with its relative path."""
    for entry in folder.iterdir():
        if entry.is_dir():
            if entry.name != "__pycache__":
                yield from files_below(entry, f"{prefix}{entry.name}/")
        else:
            yield f"{prefix}{entry.name}", entry
