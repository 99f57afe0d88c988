"""Writes ``install.sh`` of a release, with the size and the digest of each file that it may download.

Usage: installer.py FOLDER VERSION DOWNLOADS. The folder is that of ``make programs``.
"""

from __future__ import annotations

import hashlib
import sys
from pathlib import Path

TEMPLATE = Path(__file__).with_name("install.sh")


def case_of(file: Path) -> str:
    """Return the line of the installer that describes a file."""
    content = file.read_bytes()
    return f"    {file.name}) size={len(content)} sha256={hashlib.sha256(content).hexdigest()} ;;\n"


def main(folder: Path, version: str, downloads: str) -> None:
    """Write the installer into the folder."""
    files = [file for file in sorted(folder.glob("stratoswarm-*")) if file.suffix != ".sig"]
    if not files:
        sys.exit(f"installer: {folder} has no programs; next: make programs")
    text = TEMPLATE.read_text().replace("    # @FILES@\n", "".join(map(case_of, files)))
    (folder / "install.sh").write_text(text.replace("@VERSION@", version).replace("@DOWNLOADS@", downloads))


if __name__ == "__main__":
    if len(sys.argv) != 4:
        sys.exit(__doc__)
    main(Path(sys.argv[1]), *sys.argv[2:])
