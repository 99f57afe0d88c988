"""Finds the areas that have changed since their tests last passed.

``passed.json`` has a digest of each area's files from its last successful ``make test-all``. Digests, unlike
commits, survive a rebase and a shallow clone.
"""

from __future__ import annotations

import functools
import hashlib
import json
import re
import shutil
import subprocess
from collections.abc import Iterable, Mapping
from pathlib import Path

from tests.tiers.layout import AREAS, area_of, is_below

ROOT = Path(__file__).parents[2]
PASSED = Path(__file__).with_name("passed.json")

_EVERY = " ".join(AREAS)
#: The areas that test each part of the repository; the longest matching path counts. Parts that everything
#: uses name no area, because the core tests cover them.
SOURCES = {
    "swarmlet/__init__.py": "upgrade",
    "swarmlet/_native.pyi": "",
    "swarmlet/agent": "node joining",
    "swarmlet/agent/voting": "coordinators",
    "swarmlet/boot": "node commands",
    "swarmlet/cli": "commands manual",
    "swarmlet/cli/admin": "commands deploy manual",
    "swarmlet/cli/device": "commands node joining",
    "swarmlet/cli/server": "commands coordinators",
    "swarmlet/client": "python deploy",
    "swarmlet/client/api": "python",
    "swarmlet/client/deploy": "deploy compose python journeys",
    "swarmlet/client/docker": "compose containers",
    "swarmlet/client/domains.py": "network",
    "swarmlet/model/proxy_options.py": "network",
    "swarmlet/client/offsite.py": "data",
    "swarmlet/client/recovery_sheet.py": "data",
    "swarmlet/client/restores.py": "data journeys",
    "swarmlet/client/environment": "python",
    "swarmlet/client/functions": "python",
    "swarmlet/client/streams": "processes",
    "swarmlet/clock.py": "node",
    "swarmlet/config": "node",
    "swarmlet/coordinator": "coordinators",
    "swarmlet/coordinator/api": "dashboard commands",
    "swarmlet/coordinator/apps": "deploy data upgrade",
    "swarmlet/coordinator/authority": "joining coordinators",
    "swarmlet/coordinator/control": "deploy commands",
    "swarmlet/coordinator/control/offsite": "data",
    "swarmlet/coordinator/control/restores": "data journeys",
    "swarmlet/coordinator/dashboard": "dashboard",
    "swarmlet/coordinator/discovery": "joining",
    "swarmlet/coordinator/domains": "network",
    "swarmlet/coordinator/downloads": "joining",
    "swarmlet/coordinator/feasibility": "deploy",
    "swarmlet/coordinator/http": "dashboard commands",
    "swarmlet/coordinator/image_supply": "containers",
    "swarmlet/coordinator/joining": "joining",
    "swarmlet/coordinator/kube": "kube",
    "swarmlet/coordinator/mesh": "node",
    "swarmlet/coordinator/nodes": "node processes",
    "swarmlet/coordinator/notifications": "dashboard journeys",
    "swarmlet/coordinator/port_checks.py": "network journeys",
    "swarmlet/coordinator/port_proxy.py": "network",
    "swarmlet/coordinator/proxy_start.py": "network",
    "swarmlet/coordinator/scheduling": "deploy journeys",
    "swarmlet/coordinator/service_relay.py": "network",
    "swarmlet/coordinator/state": "deploy network",
    "swarmlet/coordinator/store": "coordinators upgrade",
    "swarmlet/coordinator/transfers": "data journeys",
    "swarmlet/coordinator/updating": "upgrade image",
    "swarmlet/coordinator/views": "dashboard commands journeys manual",
    "swarmlet/dask": "python",
    "swarmlet/decoding.py": "",
    "swarmlet/discovery": "joining",
    "swarmlet/doctor": "commands",
    "swarmlet/errors.py": "",
    "swarmlet/hardware": "node",
    "swarmlet/identity": "joining node",
    "swarmlet/imports.py": "",
    "swarmlet/join": "joining",
    "swarmlet/link": "",
    "swarmlet/manifests": "deploy",
    "swarmlet/manifests/compose": "compose",
    "swarmlet/manifests/kubernetes": "kube",
    "swarmlet/mesh": "node",
    "swarmlet/model": "",
    "swarmlet/model/offsite_workload.py": "data",
    "swarmlet/published.py": "joining",
    "swarmlet/py.typed": "",
    "swarmlet/report": "node",
    "swarmlet/signals.py": "node",
    "swarmlet/start.py": "commands image",
    "swarmlet/system": "node",
    "swarmlet/system/installation.py": "node upgrade",
    "swarmlet/system/waiter.py": "upgrade",
    "swarmlet/tokens": "joining",
    "swarmlet/transfer": "data",
    "swarmlet/updates": "upgrade image",
    "swarmlet/workers.py": "",
    "swarmlet/workloads": "processes containers journeys",
    "swarmlet/workloads/containers": "containers compose",
    "swarmlet/workloads/network": "network",
    "swarmlet/workloads/processes": "processes python",
    "swarmlet/workloads/resources": "data compose processes",
    "swarmlet/workloads/streams": "data processes",
    "native": "",
    "native/host": "processes node",
    "native/link": "network node",
    "native/quorum": "coordinators",
    "native/socket_helper": "network",
    "Cargo.lock": "network node processes coordinators",
    "Dockerfile.multiarch": "image",
    "README.md": "commands manual python",
    "deploy": "deploy commands",
    "docs/concepts": "manual",
    "docs/guides": "manual",
    "docs/guides/functions.md": "python",
    "docs/guides/library.md": "python",
    "docs/guides/results.md": "manual processes",
    "docs/operate": "manual",
    "docs/start/tutorial.md": "manual",
    "image": "image",
    "requirements.lock": _EVERY,
    "scripts/demo.py": "commands",
    "scripts/engines.sh": "containers",
    "scripts/install.sh": "joining",
    "tests/fixtures/compose": "compose",
    "tests/fixtures/oracle": "compose",
    "tests/fixtures/programs": "network",
    "tests/released": "upgrade data",
    "wheels/agent": "joining upgrade",
}
#: What every test loads, and the server that starts its programs.
_SHARED = ("tests/conftest.py", "tests/integration/conftest.py", "tests/launching/server.py")
_PROOF = re.compile(r"^pytestmark = (\[[^]]*?)?pytest\.mark\.proof\(", re.MULTILINE)
_IMPORT = re.compile(r"^\s*from (tests[\w.]*) import (\([^)]*\)|.*)", re.MULTILINE)


def areas_of_source(path: str) -> list[str] | None:
    """Return the areas that test a file; ``None`` if the table does not have it."""
    matches = [part for part in SOURCES if is_below(path, part)]
    return SOURCES[max(matches, key=len)].split() if matches else None


def tracked() -> list[str]:
    """Return the files of the checkout, with new ones and without ignored ones."""
    words = ["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard"]
    listed = subprocess.run(words, cwd=ROOT, capture_output=True, text=True, check=True).stdout
    return sorted({path for path in listed.split("\0") if (ROOT / path).is_file()})


def copy_checkout(folder: Path) -> None:
    """Copy the checkout as it is now, without what was built in it."""
    for path in tracked():
        (folder / path).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy2(ROOT / path, folder / path, follow_symlinks=False)


@functools.cache
def _imported_by(path: str) -> list[str]:
    """Return the files below ``tests/`` that a file imports."""
    found = _IMPORT.findall((ROOT / path).read_text()) if path.endswith(".py") else []
    modules = (f"{module}.{name}" for module, names in found for name in ("", *re.findall(r"\w+", names)))
    files = (module.rstrip(".").replace(".", "/") + ".py" for module in modules)
    return [file for file in files if (ROOT / file).is_file() and not is_below(file, "tests/tiers")]


def _is_proof(path: str) -> bool:
    """Return whether all tests of a file belong to a proof."""
    return bool(area_of(path) and path.endswith(".py") and _PROOF.search((ROOT / path).read_text()))


def files_of(area: str, files: Iterable[str]) -> set[str]:
    """Return the sources of an area, its tests, and the helpers that those import."""
    chosen = {path for path in files if area_of(path) == area or area in (areas_of_source(path) or ())}
    chosen = {path for path in chosen if not _is_proof(path)}
    waiting = [*_SHARED, *(path for path in chosen if is_below(path, "tests"))]
    while waiting:
        chosen.add(path := waiting.pop())
        waiting += (helper for helper in _imported_by(path) if helper not in chosen)
    return chosen


def digest_of(files: Iterable[str]) -> str:
    """Return a digest of the names and contents of some files."""
    digest = hashlib.sha256()
    for path in sorted(files):
        digest.update(path.encode() + hashlib.sha256((ROOT / path).read_bytes()).digest())
    return digest.hexdigest()[:16]


def digests() -> dict[str, str]:
    """Return the current digest of each area."""
    files = tracked()
    return {area: digest_of(files_of(area, files)) for area in AREAS}


def changed(current: Mapping[str, str]) -> list[str]:
    """Return the areas whose tests have not passed with these digests."""
    passed = _passed()
    return [area for area in AREAS if passed.get(area) != current[area]]


def record(passed: Mapping[str, str]) -> None:
    """Note that the tests of some areas passed with these digests."""
    PASSED.write_text(json.dumps(_passed() | dict(passed), indent=2, sort_keys=True) + "\n")


def _passed() -> dict[str, str]:
    return json.loads(PASSED.read_text()) if PASSED.exists() else {}
