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
