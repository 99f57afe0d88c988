"""Compares the locks that name files of Debian's pool with what Debian has today, security updates included.

Usage: compare_locks.py SUITE LOCK... Prints each outdated file, and fails if there is one.
"""

from __future__ import annotations

import lzma
import re
import subprocess
import sys
import urllib.request
from collections.abc import Iterable, Iterator, Mapping
from pathlib import Path
from typing import NamedTuple

from fetch import TIMEOUT_S, parse
from mirrors import has, mirrors

#: Sources that shell.lock takes from an earlier release of Debian.
KEPT_BACK = frozenset({"original-awk"})


class Source(NamedTuple):
    """One version of a source package, with the names of its files."""

    version: str
    files: frozenset[str]


def read_sources(index: str) -> Iterator[tuple[str, Source]]:
    """Yield the packages of a ``Sources`` index, each with its name."""
    for paragraph in index.split("\n\n"):
        fields = dict(re.findall(r"^(Package|Version): (\S+)$", paragraph, re.MULTILINE))
        if len(fields) == 2:
            files = re.findall(r"^ [0-9a-f]{64} \d+ (\S+)$", paragraph, re.MULTILINE)
            yield fields["Package"], Source(fields["Version"], frozenset(files))


def choose_newest(sources: Iterable[tuple[str, Source]]) -> dict[str, Source]:
    """Return the highest version of each package, by dpkg's order."""
    newest: dict[str, Source] = {}
    for name, source in sources:
        if name not in newest or _is_higher(source.version, newest[name].version):
            newest[name] = source
    return newest


def _is_higher(version: str, other: str) -> bool:
    return subprocess.run(["dpkg", "--compare-versions", version, "gt", other], check=False).returncode == 0


def find_outdated(paths: Iterable[str], newest: Mapping[str, Source]) -> Iterator[str]:
    """Yield a sentence for each file of the pool that does not belong to the newest version of its source."""
    for path in paths:
        package, name = path.split("/")[-2:]
        if package in KEPT_BACK:
            continue
        if (source := newest.get(package)) is None:
            yield f"{name}: Debian has no package {package}"
            continue
        # A binary package has no epoch in its name, and gets a suffix when it is rebuilt.
        built = re.fullmatch(r"[^_]+_(.+?)(?:\+b\d+)?_\w+\.deb", name)
        if not (built[1] == source.version.rpartition(":")[2] if built else name in source.files):
            yield f"{name}: Debian has {package} {source.version}"


def fetch_index(archive: str, suite: str) -> str:
    """Return the index of a suite's source packages."""
    address = f"{archive}/dists/{suite}/main/source/Sources.xz"
    with urllib.request.urlopen(address, timeout=TIMEOUT_S) as answer:  # noqa: S310 - apt's own
        return lzma.decompress(answer.read()).decode()


def main(suite: str, *locks: str) -> int:
    """Print the outdated files of some locks; return 1 if there is one. Other kinds of locks are skipped."""
    archive = next(one for one in mirrors() if has(one, suite))
    indexes = fetch_index(archive, suite), fetch_index(f"{archive}-security", f"{suite}-security")
    texts = {lock: Path(lock).read_text(encoding="ascii") for lock in locks}
    paths = {
        lock: [path for _, path in parse(text).files] for lock, text in texts.items() if " pool/" in text
    }
    names = {path.split("/")[-2] for of_lock in paths.values() for path in of_lock}
    newest = choose_newest(pair for index in indexes for pair in read_sources(index) if pair[0] in names)
    outdated = [f"{lock}: {line}" for lock in paths for line in find_outdated(paths[lock], newest)]
    print("\n".join(outdated) or f"all {len(names)} packages are as new as in Debian {suite}")
    return int(bool(outdated))


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
