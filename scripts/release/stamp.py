"""Marks this checkout as a published release, by filling in ``swarmlet/published.py``.

Usage: stamp.py DOWNLOADS REPOSITORY. Outside a release both are empty, and it does nothing.
"""

from __future__ import annotations

import re
import sys
from pathlib import Path

FILE = Path(__file__).resolve().parents[2] / "swarmlet/published.py"


def stamped(text: str, downloads: str, repository: str) -> str:
    """Return the module with both values. They end up in shell scripts, so only plain ones are accepted."""
    if not re.fullmatch(r"https?://[\w.:/+-]+", downloads) or not re.fullmatch(r"[a-z0-9._/-]+", repository):
        sys.exit(f"stamp: {downloads!r} and {repository!r} are not a URL and the name of an image")
    for name, value in {"DOWNLOADS": downloads.rstrip("/"), "REPOSITORY": repository}.items():
        text, count = re.subn(rf'(?m)^{name} = ".*"$', f'{name} = "{value}"', text)
        if count != 1:
            sys.exit(f"stamp: {FILE} does not define {name}")
    return text


if __name__ == "__main__":
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    if any(sys.argv[1:]):
        FILE.write_text(stamped(FILE.read_text(), *sys.argv[1:]))
