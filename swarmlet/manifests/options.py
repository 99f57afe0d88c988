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
    project_name: str | None = None

    @property
    def for_compose(self) -> str:
        """An option that is set and needs a Compose file, as it is typed; else nothing."""
        options = {"--adopt": self.adopt, "--in-place": self.in_place, "--project-name": self.project_name}
        return next((name for name, value in options.items() if value), "")
