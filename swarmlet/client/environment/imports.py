"""Finds the modules that code imports, and tells the program's own from installed ones."""

from __future__ import annotations

import ast
import functools
import importlib.util
import os
import sys
import warnings
from collections.abc import Collection, Iterable, Iterator, Mapping
from pathlib import Path
from typing import Final, NamedTuple

from swarmlet.client.environment import plugins
from swarmlet.client.environment.plugins import is_in_sites

#: No index has the client, and its files import what only coordinators and agents need.
_CLIENT, _CLIENT_NEEDS = "swarmlet", "msgspec"
#: The functions by which code asks for its plugins.
ENTRY_POINTS: Final = frozenset({"entry_points", "iter_entry_points"})
#: The functions that take the name of a module.
BY_NAME: Final = frozenset({"__import__", "find_spec", "import_module"})
_STANDARD: Final = Path(os.__file__).parent if hasattr(os, "__file__") else Path(sys.base_prefix)


class Imports(NamedTuple):
    """What code needs.

    Attributes:
        installed: The top-level modules that are installed.
        own: The paths of the program's own top-level modules; a namespace package may have several.
        missing: The top-level modules that are not here.
        sure: Those of the installed and the missing ones that are imported in any case.
        descriptions: The files that describe the distributions of own modules, by their paths.
    """

    installed: frozenset[str]
    own: Mapping[str, tuple[Path, ...]]
    missing: frozenset[str]
    sure: frozenset[str]
    descriptions: Mapping[str, str]


class _Named(NamedTuple):
    """A module, and whether it is imported in any case."""

    name: str
    is_sure: bool


class _Search:
    """Follows imports through the program's own modules."""

    def __init__(self, beside: Path | None, *, only_beside: bool) -> None:
        self._beside, self._only_beside = beside, only_beside
        self._installed, self._missing, self._sure = set[str](), set[str](), set[str]()
        self._own: dict[str, tuple[Path, ...]] = {}
        self._seen = set[_Named]()

    def result(self, first: Iterable[_Named]) -> Imports:
        pending, descriptions = [*first], dict[str, str]()
        while pending:
            while pending:
                pending += self._follow(pending.pop())
            for one in () if self._only_beside else plugins.describing(self._own):
                descriptions |= plugins.description(one)
                pending += {_Named(name, is_sure=False) for name in plugins.plugin_modules(one)} - self._seen
        installed, missing = frozenset(self._installed), frozenset(self._missing)
        return Imports(installed, self._own, missing, (installed | missing) & self._sure, descriptions)

    def _follow(self, named: _Named) -> Iterator[_Named]:
        """Note a module, and yield those that it imports."""
        (name, is_sure), top = named, named.name.partition(".")[0]
        if named in self._seen:
            return
        self._seen.add(named)
        paths = self._paths_of(top) if top.isidentifier() and top != "__main__" else None
        if paths is None:
            return
        yield _Named(name.rpartition(".")[0], is_sure)
        self._sure.update([top] if is_sure else [])
        self._missing.update(() if paths else [top])
        if top == _CLIENT and paths and not self._only_beside:
            self._own[top] = tuple(paths)
            self._installed.add(_CLIENT_NEEDS)
            return
        own = tuple(path for path in paths if self._only_beside or not is_in_sites(path))
        self._installed.update([top] if len(own) < len(paths) else [])
        self._own |= {top: own} if own else {}
        for path in own:
            for other in _imported_by(name, path, with_plugins=not self._only_beside):
                yield _Named(other.name, is_sure and other.is_sure)

    def _paths_of(self, top: str) -> list[Path] | None:
        """Return the file of a top-level module, or the folders of a package; ``None`` for a standard one."""
        beside, is_standard = self._beside, top in sys.stdlib_module_names
        if beside is not None and (beside / top / "__init__.py").is_file():
            return [beside / top]
        if beside is not None and (beside / f"{top}.py").is_file():
            return [beside / f"{top}.py"]
        found = [] if self._only_beside else _on_path(top)
        if (
            not (found or self._only_beside) and top in sys.modules
        ):  # another module has made it, as Cython's do
            return None
        if is_standard:
            own = [path for path in found if path.suffix == ".py" or (path / "__init__.py").is_file()]
            return [path for path in own if not (path.is_relative_to(_STANDARD) or is_in_sites(path))] or None
        return found or ([beside / top] if beside is not None and any((beside / top).glob("*.py")) else [])


def resolve(modules: Iterable[str]) -> Imports:
    """Return what modules such as ``shop.prices`` need, with all that own ones import. Imports none."""
    return _Search(None, only_beside=False).result(_Named(name, is_sure=True) for name in modules)


def of_script(script: Path, *, only_beside: bool) -> Imports:
    """Return what a script needs; ``only_beside`` leaves the path of this Python out, as not the user's."""
    first = _statements(script, "", with_plugins=not only_beside)
    return _Search(script.parent, only_beside=only_beside).result(first)


def is_here(module: str) -> bool:
    """Return whether this program could import the top-level module of a name."""
    return bool(_on_path(module.partition(".")[0]))


def absolute(module: str, level: int, package: str) -> str:
    """Return the name that an import with ``level`` leading dots means in a module of ``package``. Pure."""
    if level and not package:
        return ""
    parents = package.split(".")[: package.count(".") + 2 - level] if level else []
    return ".".join(filter(None, (*parents, module)))


def loaded_own() -> list[str]:
    """Return the names of the program's own modules that it has imported."""
    files = (
        (name, getattr(module, "__dict__", {}).get("__file__")) for name, module in [*sys.modules.items()]
    )
    outside = (name for name, file in files if isinstance(file, str) and not is_in_sites(Path(file)))
    return [name for name in outside if name.partition(".")[0] not in {_CLIENT, *sys.stdlib_module_names}]


class Loaded:
    """The modules that the program has imported, to notice a reload and a change of its packages."""

    def __init__(self, own: Iterable[str], packages: Collection[str] = ()) -> None:
        """Watch all modules below some top-level ones of its ``own``, and the top-level ones of packages."""
        tops = {*own} - {_CLIENT}
        names = [name for name in [*sys.modules] if name.partition(".")[0] in tops] if tops else []
        self._specs = {name: _spec_of(name) for name in (*names, *sys.modules.keys() & packages)}
        watched = [path for path in sys.path if is_in_sites(Path(path))] if packages else []
        if "IPython.extensions.autoreload" in sys.modules:  # it changes functions without an import
            watched += filter(None, (getattr(self._specs[name], "origin", None) for name in names))
        self._times = {path: _time_of(path) for path in watched}

    def has_changed(self) -> bool:
        """Return whether one of them was imported anew, or a package was installed."""
        is_reloaded = any(_spec_of(name) is not spec for name, spec in self._specs.items())
        return is_reloaded or any(_time_of(path) != time for path, time in self._times.items())


def _time_of(path: str) -> int:
    try:
        return os.stat(path).st_mtime_ns  # noqa: PTH116 - for each call of an executor
    except OSError:
        return 0


def in_source(file: Path) -> Iterator[str]:
    """Yield the modules that a script may import; nothing if it is no Python."""
    return (named.name for named in _statements(file, "", with_plugins=True))


def list_imported_words(file: Path) -> set[str]:
    """Return each part of the names that a module may import, wherever it lies in its package."""
    named = _statements(file, ".".join(file.parent.parts[1:]), with_plugins=False)
    return {word for one in named for word in one.name.split(".")}


def _spec_of(name: str) -> object:
    return getattr(sys.modules.get(name), "__spec__", None)


def _statements(file: Path, package: str, *, with_plugins: bool) -> Iterator[_Named]:
    try:
        named, texts = _parsed(file.read_bytes(), package)
    except (OSError, SyntaxError, ValueError, RecursionError):
        return
    yield from named
    yield from (_Named(name, is_sure=False) for name in plugins.modules_of(texts if with_plugins else ()))


@functools.lru_cache(maxsize=512)
def _parsed(source: bytes, package: str) -> tuple[list[_Named], set[str]]:
    """Return the imports of a module, and its texts if it asks for entry points."""
    with warnings.catch_warnings(action="ignore"):
        tree = ast.parse(source)
    at_top, named, texts = {*map(id, tree.body)}, list[_Named](), set[str]()
    for node in ast.walk(tree):
        if isinstance(node, ast.Import):
            named += (_Named(alias.name, id(node) in at_top) for alias in node.names)
        elif isinstance(node, ast.ImportFrom) and (base := absolute(node.module or "", node.level, package)):
            named += (_Named(f"{base}.{alias.name}", id(node) in at_top) for alias in node.names)
        elif isinstance(node, ast.Call):
            named += _asked_by_name(node)
        elif isinstance(node, ast.Constant) and isinstance(node.value, str):
            texts.add(node.value)
    return named, texts if any(name.encode() in source for name in ENTRY_POINTS) else set()


def _asked_by_name(call: ast.Call) -> list[_Named]:
    """Return the module in a call such as ``find_spec("numba")``."""
    match call.func, call.args:
        case ast.Name(called) | ast.Attribute(_, called), [ast.Constant(str(name)), *_] if called in BY_NAME:
            return [_Named(name, is_sure=False)]
    return []


def _on_path(top: str) -> list[Path]:
    try:
        spec = importlib.util.find_spec(top)
    except (ImportError, ValueError):
        return []
    if spec is None:
        return []
    places = spec.submodule_search_locations or ([spec.origin or ""] if spec.has_location else [])
    return [*dict.fromkeys(Path(place).absolute() for place in places if place and Path(place).exists())]


def _imported_by(name: str, top_path: Path, *, with_plugins: bool) -> Iterator[_Named]:
    path, package = top_path.joinpath(*name.split(".")[1:]), name.rpartition(".")[0]
    if top_path.is_file():
        path, package = top_path, ""
    elif path.is_dir():
        path, package = path / "__init__.py", name
    else:
        path = path.with_name(f"{path.name}.py")
    return _statements(path, package, with_plugins=with_plugins)
