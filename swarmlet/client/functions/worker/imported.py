"""Acts right after an import: sets a library's options, or notes the values in one of the user's modules."""

from __future__ import annotations

import sys
from collections.abc import Collection, Mapping, Sequence
from importlib.machinery import ModuleSpec, SourceFileLoader
from types import ModuleType

from . import library_options, module_state, watch


class Imported:
    """A finder of modules that leaves the finding to the others.

    Args:
        options: The client's options for each library.
        own: The user's modules that the client has imported.
    """

    def __init__(self, options: Mapping[str, Mapping[str, object]], own: Collection[str]) -> None:
        self._options, self._own = options, frozenset(own)
        self._fresh: list[tuple[ModuleType, dict[str, str]]] = []
        self._finding = set[str]()
        for library in options.keys() & sys.modules.keys():
            library_options.write(library, options[library])
        sys.meta_path.insert(0, self)

    def find_spec(
        self, name: str, path: Sequence[str] | None, target: ModuleType | None = None
    ) -> ModuleSpec | None:
        """Return what the other finders find, with a loader that reports back."""
        if (name not in self._options and name not in self._own) or name in self._finding:
            return None
        self._finding.add(name)
        try:
            finders = (one for one in sys.meta_path if hasattr(one, "find_spec"))
            spec = next(filter(None, (one.find_spec(name, path, target) for one in finders)), None)
        finally:
            self._finding.discard(name)
        if spec is not None and type(loader := spec.loader) is SourceFileLoader:

            def exec_module(module: ModuleType) -> None:
                vars(loader).pop("exec_module", None)
                loader.exec_module(module)
                if name in self._own:
                    self._fresh.append((module, module_state.checksums(module)))
                else:
                    library_options.write(name, self._options[name])

            vars(loader)["exec_module"] = exec_module
        return spec

    def findings(self) -> list[watch.Finding]:
        """Return the values in new modules, except those that an initializer or a call has set since."""
        fresh, self._fresh = self._fresh, []
        return [
            (watch.VALUE, name, checksum)
            for module, first in fresh
            for name, checksum in sorted(first.items() & module_state.checksums(module).items())
        ]
