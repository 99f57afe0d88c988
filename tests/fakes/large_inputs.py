"""Small files that would grow large, each with the words by which its refusal names the limit."""

from __future__ import annotations

import json
from collections.abc import Callable, Iterable
from typing import Any

Files = dict[str, str]
_SERVICE = "services:\n  a:\n    image: busybox\n"
_VALUES, _BYTES, _TEXT = "more than 100000 values", "more than 16 MiB", "larger than 1 MiB"


def listed(item: str, count: int) -> str:
    """Return a list in YAML; ``#`` in an item stands for its number."""
    return f"[{','.join(item.replace('#', str(number)) for number in range(count))}]"


def numbered(line: str, numbers: Iterable[int]) -> str:
    """Return lines in which ``#`` stands for a number, and ``+`` for the next one."""
    return "".join(line.replace("#", str(at)).replace("+", str(at + 1)) + "\n" for at in numbers)


def pod(**container: Any) -> dict[str, Any]:
    """Return a Pod with one container."""
    spec = {"containers": [{"name": "a", "image": "busybox", **container}]}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "a"}, "spec": spec}


def config_map(keys: int, size: int = 1) -> dict[str, Any]:
    """Return the ConfigMap ``c``."""
    data = {f"K{number}": "x" * size for number in range(keys)}
    return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "c"}, "data": data}


def manifests(*objects: dict[str, Any]) -> Files:
    """Return one file of manifests."""
    return {"all.json": json.dumps({"apiVersion": "v1", "kind": "List", "items": objects})}


def _pods(count: int, **container: Any) -> list[dict[str, Any]]:
    return [pod(**container) | {"metadata": {"name": f"p{number}"}} for number in range(count)]


_ALIASES = f"x-a: &a {listed('1', 200)}\nx-b: {listed('*a', 240)}\n"
_DOUBLES = "A0=xxxxxxxxxx\n" + numbered("A+=${A#}${A#}", range(40))
_MERGES = "x-0: &a0 {a: 1}\n" + numbered("x-+: &a+ {<<: [*a#, *a#]}", range(40))
_ROW = numbered("  s#: {extends: s+, profiles: [x]}", range(3000))
_FROM = {"configMapRef": {"name": "c"}}

#: By name: the files, of which a folder is deployed, and words of the refusal.
LARGE: dict[str, tuple[Callable[[], Files], str]] = {
    "aliases of a long text": (
        lambda: {"compose.yaml": f"x-a: &a {'x' * 500_000}\n{_SERVICE}    command: {listed('*a', 200)}"},
        _BYTES,
    ),
    "merge keys": (
        lambda: {"compose.yaml": _MERGES + _SERVICE},
        "more than 50000 values",
    ),
    "a long name over many values": (
        lambda: {"compose.yaml": f"{_SERVICE}x-a:\n  ? {'n' * 500_000}\n  : {listed('1', 40_000)}"},
        _BYTES,
    ),
    "deep YAML": (lambda: {"compose.yaml": _SERVICE + "x-a:\n " + "- " * 400_000}, "50 levels"),
    "included files of aliases": (
        lambda: (
            {"compose.yaml": f"include: {listed('f#.yaml', 100)}\n{_SERVICE}"}
            | {f"f{number}.yaml": f"{_ALIASES}services: {{}}" for number in range(100)}
        ),
        _VALUES,
    ),
    "doubling in .env": (lambda: {"compose.yaml": _SERVICE, ".env": _DOUBLES}, _TEXT),
    "doubling in an env_file": (lambda: {"compose.yaml": _SERVICE + "    env_file: e", "e": _DOUBLES}, _TEXT),
    "a long variable by its name alone": (
        lambda: {
            "compose.yaml": "services:\n" + numbered("  s#: {image: a, environment: [A16]}", range(200)),
            ".env": "".join(_DOUBLES.splitlines(keepends=True)[:17]),
        },
        _BYTES,
    ),
    "defaults in defaults": (
        lambda: {"compose.yaml": f'{_SERVICE}    command: "{"${A:-" * 20_000}x{"}" * 20_000}"'},
        "variable defaults are nested more than 50 levels",
    ),
    "a row of extends": (
        lambda: {"compose.yaml": f"{_SERVICE}    extends: s0\n{_ROW}"},
        "extends is nested more than 50 levels",
    ),
    "many services": (
        lambda: {"compose.yaml": "services:\n" + numbered("  s#: {image: a, depends_on: [s+]}", range(2000))},
        "but the limit is 200",
    ),
    "manifests of aliases": (
        lambda: {f"f{number}.yaml": f"apiVersion: v1\nkind: ConfigMap\n{_ALIASES}" for number in range(100)},
        _VALUES,
    ),
    "envFrom": (lambda: manifests(config_map(1000), pod(envFrom=[_FROM] * 5000)), "10000 variables"),
    "envFrom of many pods": (lambda: manifests(config_map(1900), *_pods(190, envFrom=[_FROM])), _VALUES),
    "references": (
        lambda: manifests(pod(env=[{"name": "A", "value": "x" * 50_000}], args=["$(A)" * 50_000])),
        _TEXT,
    ),
}  # fmt: skip
