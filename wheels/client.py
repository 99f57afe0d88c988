"""Make the wheels for macOS and Windows of a wheel for Linux: the same files without the native part.

``client.py WHEEL --into FOLDER``
"""

from __future__ import annotations

import argparse
import re
import sys
import zipfile
from pathlib import Path

sys.path.insert(0, str(Path(__file__).parent))  # also when it is run with -P or loaded by a test

import finish

#: No tag is ``any``: on Linux nobody gets a package without an agent.
PLATFORMS = ("macosx_11_0_universal2", "win_amd64", "win_arm64")


def without_native(linux: Path, platform: str, into: Path) -> Path:
    """Write the wheel of one platform, and return its path."""
    name = "-".join(linux.name.split("-")[:2])
    tag, about = f"py3-none-{platform}", f"{name}.dist-info"
    with zipfile.ZipFile(linux) as archive:
        kept = {
            info.filename: info
            for info in archive.infolist()
            if not info.filename.endswith((".so", "/")) and not info.filename.startswith(f"{about}/sboms/")
        }
        entries = {entry: archive.read(entry) for entry in kept if entry != f"{about}/RECORD"}
    entries[f"{about}/WHEEL"] = re.sub(
        rb"(?m)(^Tag: .*\n)+", f"Tag: {tag}\n".encode(), entries[f"{about}/WHEEL"]
    )
    entries[f"{about}/RECORD"] = finish.record(entries, f"{about}/RECORD")
    path = into / f"{name}-{tag}.whl"
    with zipfile.ZipFile(path, "w") as archive:
        for entry, body in entries.items():
            archive.writestr(kept[entry], body)  # with its date and its mode
    return path


def main(arguments: list[str]) -> int:
    """Make all three; print each with its size."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("wheel", type=Path)
    parser.add_argument("--into", type=Path, required=True)
    asked = parser.parse_args(arguments)
    asked.into.mkdir(parents=True, exist_ok=True)
    for platform in PLATFORMS:
        path = without_native(asked.wheel, platform, asked.into)
        sys.stdout.write(f"{path.stat().st_size:>9,} bytes  {path.name}\n")
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
