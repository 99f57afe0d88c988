"""The tree's own rules, checked: what decides must not touch the world, one owner per outside thing."""

from __future__ import annotations

import ast
import functools
import re
from pathlib import Path

import pytest

ROOT = Path(__file__).parent.parent
PACKAGE = ROOT / "swarmlet"


def says_pure(path: Path) -> bool:
    """Say whether the first lines of a file promise that it decides and touches nothing."""
    return re.match(r'"""(?:(?!""").)*\bPure\b', path.read_text(), re.DOTALL) is not None


#: Files that decide: values in, values out.
CORES = sorted(path for path in PACKAGE.rglob("*.py") if path.parent.name == "model" or says_pure(path))
WORLD = {"asyncio", "socket", "ssl", "os", "pathlib", "logging", "time", "random", "subprocess", "threading"}

#: An outside thing and the only places that may import it.
OWNERS = {
    "cryptography": {
        "coordinator/authority/api_authority.py",
        "coordinator/authority/ca.py",
        "coordinator/backups/key_encryption.py",
        "coordinator/domains/certificates.py",
        "coordinator/sealing/nodes.py",
        "coordinator/sealing/values.py",
        "dask/keys.py",
        "tokens/seed.py",
    },
    "apprise": {"coordinator/notifications/sender.py"},
    "dask": {"dask/"},
    "distributed": {"dask/"},
    "fsspec": {"dask/"},
    "docker": {"client/docker/engine_client.py"},
    "sqlite3": {"coordinator/store"},
    "psutil": {"hardware/readings.py"},
    "prometheus_client": {"report/metrics.py", "coordinator/views/metrics.py"},
    "hashlib": {"model/digest.py", "cli/admin/template_files"},
    "h11": {"coordinator/domains/proxy_client.py", "report/http.py"},
    "aiohttp": {f"coordinator/{folder}" for folder in ("api", "dashboard", "http", "kube", "peers")}
    | {"coordinator/image_supply/registry_client.py"},
    "jsonpatch": {"coordinator/kube/protocol/patches.py"},
    "cffi": {"hardware/nvml.py"},
    "yaml": {
        "cli/output/user_data.py",
        "cli/render.py",
        "manifests/document.py",
        "manifests/sizes.py",
        "manifests/written_file.py",
        "manifests/yaml_patch.py",
    },
    "segno": {"cli/admin/tokens.py"},
    "zeroconf": {"coordinator/discovery/mdns.py", "discovery/mdns.py", "link/multicast.py"},
    "dns": {"discovery/dns_txt.py"},
    "ssl": {"coordinator/domains/proxy_client.py", "link/tls.py"},
}


@functools.cache
def imports_of(path: Path, *, typing_too: bool = True) -> frozenset[str]:
    """Return the top-level names a file imports anywhere in it."""
    found: set[str] = set()
    tree = ast.parse(path.read_text())
    skipped: set[ast.AST] = set()
    if not typing_too:
        for node in ast.walk(tree):
            if isinstance(node, ast.If) and "TYPE_CHECKING" in ast.dump(node.test):
                skipped.update(ast.walk(node))
    for node in ast.walk(tree):
        if node in skipped:
            continue
        if isinstance(node, ast.Import):
            found.update(alias.name.split(".")[0] for alias in node.names)
        elif isinstance(node, ast.ImportFrom) and node.module and node.level == 0:
            found.add(node.module.split(".")[0])
    return frozenset(found)


@pytest.mark.parametrize("path", CORES, ids=lambda path: str(path.relative_to(PACKAGE)))
def test_what_decides_imports_nothing_that_touches_the_world(path: Path) -> None:
    touched = imports_of(path, typing_too=False) & WORLD
    if not re.search(r"\brandom\.(?!Random\b)", path.read_text()):
        touched -= {"random"}  # named only as the type of an argument: the caller owns the generator
    if not re.search(r"import (pathlib|.*\bPath\b)", path.read_text()):
        touched -= {"pathlib"}  # pure paths are texts
    assert not touched


@pytest.mark.parametrize("thing", OWNERS)
def test_each_outside_thing_has_one_owner(thing: str) -> None:
    offenders = [
        str(path.relative_to(PACKAGE))
        for path in PACKAGE.rglob("*.py")
        if thing in imports_of(path)
        and not any(str(path.relative_to(PACKAGE)).startswith(owner) for owner in OWNERS[thing])
    ]
    assert offenders == []


def test_only_settings_and_front_ends_read_the_environment() -> None:
    allowed = {"config/", "system/", "cli/", "client/", "dask/", "workloads/containers/logins.py"}
    offenders = [
        str(path.relative_to(PACKAGE))
        for path in PACKAGE.rglob("*.py")
        if ("os.environ" in path.read_text() or "os.getenv" in path.read_text())
        and not any(str(path.relative_to(PACKAGE)).startswith(place) for place in allowed)
    ]
    assert offenders == []


#: Requirements by number, in brackets or at the head of a docstring or section: ``(T5, N2)``, ``"""C7.``
_NUMBER = r"[CDGLMNPTUW][1-9]\d?"
_NAMED = re.compile(rf'(?:\(|"""|# ---- )({_NUMBER}(?:(?:, | and | to ){_NUMBER})*)(?=[).:, ])')


def test_every_requirement_that_is_named_is_explained() -> None:
    explained = set(
        re.findall(
            r"^\| \*\*([A-Z]\d+)\*\* \|", (ROOT / "docs/develop/requirements.md").read_text(), re.MULTILINE
        )
    )
    sources = [
        path for folder in ("swarmlet", "native", "tests") for path in (ROOT / folder).rglob("*.[pr][ys]")
    ]
    named = {
        number: path.relative_to(ROOT)
        for path in sources
        if "target" not in path.parts
        for found in _NAMED.findall(path.read_text())
        for number in re.findall(_NUMBER, found)
    }
    unknown = {number: str(path) for number, path in named.items() if number not in explained}
    assert not unknown
    assert not explained - named.keys(), "explained, and kept by nothing"


def _searched(node: ast.AST) -> list[ast.expr]:
    """Return the texts in which an expression looks for words."""
    if isinstance(node, ast.Compare) and isinstance(node.ops[0], ast.In | ast.NotIn):
        return node.comparators
    if not (isinstance(node, ast.Call) and isinstance(node.func, ast.Attribute)):
        return []
    if node.func.attr in {"search", "match", "fullmatch", "findall"}:
        return node.args[-1:]
    return [node.func.value] if node.func.attr in {"startswith", "endswith", "partition", "find"} else []


def test_no_code_decides_by_the_wording_of_a_reason() -> None:
    """Use ``cause_of`` (``model/causes.py``) instead."""
    sentences = {"reason", "pending_reason", "state_reason", "why", "obstacle", "failing", "said"}
    sentences |= {"detail", "next_step", "remedy", "summary"}
    offenders = [
        f"{path.relative_to(PACKAGE)}:{text.lineno}"
        for path in PACKAGE.rglob("*.py")
        if any(f".{name}" in path.read_text() for name in sentences)
        for node in ast.walk(ast.parse(path.read_text()))
        for text in _searched(node)
        if isinstance(text, ast.Attribute) and text.attr in sentences
    ]
    assert offenders == []
