"""What was released, to try beside today's tree: its programs, its stored data, its day.

``tests/released/README.md`` says how they were made and how to keep the next ones.
"""

from __future__ import annotations

import fcntl
import functools
import platform
import subprocess
import sys
import time
import zipfile
from collections.abc import Sequence
from datetime import datetime
from pathlib import Path

import pytest

from tests.integration.harness import Programs, Running, World
from tests.integration.namespaces import Host

KEPT = Path(__file__).parents[1] / "released"
#: The commits whose programs are kept, and that of the last release.
RELEASES = sorted(wheel.parent.name for wheel in KEPT.glob("*/*.whl"))
LAST_RELEASE = "d830c21a"
FAKETIME = next(Path("/usr/lib").glob("*/faketime/libfaketime.so.1"), None)


def _unpacked(commit: str) -> Path:
    """Return the folder with the package of a release. All tests share it, so it is compiled only once."""
    place = KEPT.parents[1] / "build/released" / commit
    place.parent.mkdir(parents=True, exist_ok=True)
    with place.with_suffix(".lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not place.exists():
            (wheel,) = (KEPT / commit).glob("*.whl")
            with zipfile.ZipFile(wheel) as archive:
                archive.extractall(draft := place.with_suffix(".draft"))
            draft.rename(place)
    return place


@functools.cache
def python(commit: str = LAST_RELEASE) -> tuple[str, ...]:
    """Return the command of this interpreter with the package of a release, and today's tests."""
    machine, libc = platform.machine(), platform.libc_ver()[0]
    if (machine, libc) != ("x86_64", "glibc"):
        pytest.skip(
            f"the kept wheels are for x86_64 with glibc, and this is {machine} with {libc or 'another'}"
        )
    place = _unpacked(commit)
    # -P: the current directory, where today's package is, does not come first.
    # Without bytecode each of its commands would compile all modules again.
    start = ("env", "PYTHONDONTWRITEBYTECODE=", f"PYTHONPATH={place}:{KEPT.parents[1]}", sys.executable, "-P")
    taken = subprocess.run(
        [*start, "-c", "import swarmlet; print(swarmlet.__file__)"],
        capture_output=True,
        text=True,
        check=True,
        timeout=20,
    )
    assert taken.stdout.startswith(str(place)), f"another version would be tried: {taken.stdout}"
    return start


def programs(commit: str = LAST_RELEASE) -> Programs:
    """Return the programs of a release; this interpreter and what is installed for it run them."""
    start = python(commit)
    return Programs((*start, "-m", "swarmlet.cli.cluster"), (*start, "-m", "swarmlet.cli.node"))


def unpack(sample: Path, place: Path) -> None:
    """Unpack stored data with its owners and modes."""
    place.mkdir()
    command = ["tar", "-xpzf", str(sample), "--numeric-owner", "--strip-components=1", "-C", str(place)]
    subprocess.run(command, check=True, timeout=60)


def at_another_time(ahead_s: int) -> dict[str, str]:
    """Return what lets a program believe that it is so many seconds later, where that can be had."""
    if not ahead_s or FAKETIME is None:
        return {}
    return {
        "LD_PRELOAD": str(FAKETIME),
        "FAKETIME": f"{ahead_s:+d}",
        "DONT_FAKE_MONOTONIC": "1",
        "FAKETIME_DONT_FAKE_MONOTONIC": "1",
    }


class Dated(World):
    """A world whose programs believe in another date from their start on, all in the same."""

    ahead_s = 0

    def turn_to(self, when: datetime) -> None:
        """Let programs that start from now on believe that it is ``when``."""
        self.ahead_s = round(when.timestamp() - time.time())

    def start(self, words: Sequence[str], log: str, host: Host | None = None, **env: str) -> Running:
        return super().start(words, log, host, **env, **at_another_time(self.ahead_s))
