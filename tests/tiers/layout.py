"""Assigns each test to a tier, by its folder and its marks. Pure."""

from __future__ import annotations

from collections.abc import Collection

QUICK, CORE, PROOF = "quick", "core", "proof"

#: The folder of each area. The areas with long files come first, so that no worker is left with one.
AREAS = {
    name: f"tests/{name}" if name in {"bench", "image"} else f"tests/integration/{name}"
    for name in (
        "journeys", "bench", "dashboard", "node", "coordinators", "upgrade", "data", "network", "image",
        "manual", "compose", "containers", "commands", "joining", "kube", "python", "processes", "deploy",
    )
}  # fmt: skip
CORE_PATHS = ("tests/budgets", "tests/native")
QUICK_PATHS = ("tests/sim", "tests/contract", "tests/wheels", "tests/test_architecture.py", "tests/unit")
#: A test with one of these marks is too slow for ``make test``, or needs what that may not ask for.
NOT_QUICK = frozenset({"core", "docker", "engine", "image", "netns"})


def is_below(path: str, *folders: str) -> bool:
    """Return whether a path is one of ``folders``, or inside one."""
    return any(f"{path}/".startswith(f"{folder}/") for folder in folders)


def area_of(path: str) -> str | None:
    """Return the area that a test file is in."""
    return next((name for name, folder in AREAS.items() if is_below(path, folder)), None)


def tier_of(path: str, marks: Collection[str] = ()) -> str | None:
    """Return ``quick``, ``core``, ``proof`` or an area for a test; ``None`` if no target would run it."""
    if "proof" in marks:
        return PROOF
    if "smoke" in marks or is_below(path, *QUICK_PATHS):
        return QUICK if NOT_QUICK.isdisjoint(marks) else CORE
    if is_below(path, *CORE_PATHS):
        return CORE
    area = area_of(path)
    return CORE if area and "core" in marks else area
