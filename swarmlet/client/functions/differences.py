"""Decides whether code has seen something else on a node than it would on this machine."""

from __future__ import annotations

import contextlib
import glob
import os
import sys
import time
from collections.abc import Collection, Iterator
from itertools import islice
from types import ModuleType

import msgspec

from swarmlet.client.environment.places import ProjectPaths
from swarmlet.client.environment.project import Project
from swarmlet.client.functions.worker import module_state, watch
from swarmlet.errors import Code, SwarmletError, error
from swarmlet.model.names import few

_NAMED, _MOST_MATCHES = 3, 100
#: Checks before a call may take so many seconds, and this share of the time since the last one.
_FREE_S, _SHARE = 0.5, 0.2


class Allowance:
    """Lets a check run before each call, but only now and then once a burst of calls has made it costly."""

    def __init__(self) -> None:
        self._left_s, self._last_s = _FREE_S, time.monotonic()

    @contextlib.contextmanager
    def spending(self) -> Iterator[bool]:
        """Yield whether the check is due, and count the time of the block."""
        began = time.monotonic()
        self._left_s = min(_FREE_S, self._left_s + _SHARE * (began - self._last_s))
        try:
            yield self._left_s > 0
        finally:
            self._last_s = time.monotonic()
            self._left_s = max(-_FREE_S, self._left_s - (self._last_s - began))


class Differences:
    """Compares the findings of workers (``worker/watch.py``) with this machine.

    Attributes:
        modules: The program's own modules whose values are compared.
        fault: The first difference. What a process has missed may live on in it, so no later result counts.
    """

    def __init__(self, paths: ProjectPaths, packages: Collection[str]) -> None:
        """Note the values in the imported modules of some own ``packages``, except those of the client."""
        packages = {*packages} - {"swarmlet"}
        loaded = [*sys.modules.items()] if packages else []
        self.modules = {
            name: one
            for name, one in loaded
            if name.partition(".")[0] in packages and type(one) is ModuleType
        }
        self._paths = paths
        self._on_nodes: dict[str, str] = {}
        self._here = self._read_values()
        self.fault: SwarmletError | None = None

    def _read_values(self) -> dict[str, str]:
        return dict(item for one in self.modules.values() for item in module_state.checksums(one).items())

    def check_values(self) -> None:
        """Note the values anew; raise ``SWL-751`` if workers have others."""
        self._here = self._read_values()
        if fault := self._compare_values({**self._on_nodes}):
            raise fault

    def check(self, body: bytes, project: Project) -> None:
        """Set ``fault`` if any of the findings in some JSON would be different here."""
        with contextlib.suppress(ValueError, OSError):
            findings = msgspec.json.decode(body, type=list[watch.Finding])
            values = {name: checksum for kind, name, checksum in findings if kind == watch.VALUE}
            self._on_nodes |= values
            faults = (
                self._check_miss(kind, name, project) for kind, name, _ in findings if kind != watch.VALUE
            )
            self.fault = self.fault or next(filter(None, faults), None) or self._compare_values(values)

    def _compare_values(self, on_nodes: dict[str, str]) -> SwarmletError | None:
        names = [name for name, checksum in on_nodes.items() if self._here.get(name, checksum) != checksum]
        if not names:
            return None
        detail = f"they import your modules anew, and so have another value for {few(names, _NAMED)}"
        return error(
            Code.NODES_DIFFER, detail=detail, hint="set it in an  initializer,  or pass it as an argument"
        )

    def _check_miss(self, kind: str, name: str, project: Project) -> SwarmletError | None:
        if kind == watch.VARIABLE:
            detail = f"your code read the environment variable {name}, which is set only on this machine"
            hint = f'pass  env={{"{name}": ...}},  or use  secret_env='
            return error(Code.NODES_DIFFER, detail=detail, hint=hint) if name in os.environ else None
        name = os.path.expanduser(name)  # noqa: PTH111 - text
        is_in_tree = kind in {watch.PATH, watch.PATTERN}
        is_pattern = kind in {watch.PATTERN, watch.OUTER_PATTERN}
        for path in islice(_list_matches(name), _MOST_MATCHES) if is_pattern else (name,):
            if not os.path.exists(path) or project.places.is_output(path):  # noqa: PTH110 - never fails
                continue
            if not is_in_tree and self._paths.has(path):
                hint = "use a relative path, or build it from  __file__"
            elif is_in_tree and not project.has(path):
                hint = "send it with  files=[...]"
            else:
                continue
            detail = f"your code looked for {path}, which exists only on this machine"
            return error(Code.NODES_DIFFER, detail=detail, hint=hint)
        return None


def _list_matches(pattern: str) -> Iterator[str]:
    """Yield the matches of a pattern; a recursive one only goes two folders deep."""
    for one in dict.fromkeys(pattern.replace(f"**{os.sep}", f"*{os.sep}" * depth, 1) for depth in range(3)):
        yield from glob.iglob(one)  # noqa: PTH207 - it is absolute
