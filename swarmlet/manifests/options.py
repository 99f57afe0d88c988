"""The options that change what files ask for."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple


class LoadOptions(NamedTuple):
    """Those options of ``stratoswarm deploy`` that the loader needs, by the same names."""

    prune: bool = False
    without: Sequence[str] = ()
    namespace: str | None = None
    together: bool = False
    spread: bool = False
    adopt: bool = False
    in_place: bool = False
    privileged: bool = False
    build: bool = False
    use_shared: bool = False
    no_copy: Sequence[str] = ()

    @property
    def for_compose(self) -> str:
        """An option that is set and needs a Compose file, as it is typed; else nothing."""
        return "--adopt" if self.adopt else "--in-place" if self.in_place else ""
