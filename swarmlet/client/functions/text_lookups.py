"""Finds the globals that a library will look up for a function: those in a model's formula, or in SQL."""

from __future__ import annotations

import functools
import re
import sys
from collections.abc import Iterable
from types import CodeType, FunctionType
from typing import Final

from swarmlet.client.functions import bytecode
from swarmlet.client.functions.places import parts_of

_FORMULA_LIBRARIES: Final = frozenset({"formulaic", "formulae", "patsy", "statsmodels"})
_FORMULA_CALLS: Final = frozenset({
    "dmatrices", "dmatrix", "from_formula", "gee", "glm", "glmgam", "gls", "glsar", "logit", "mixedlm",
    "mnlogit", "model_matrix", "negativebinomial", "ols", "phreg", "poisson", "probit", "quantreg",
    "rlm", "wls",
})  # fmt: skip
_QUERY_LIBRARIES: Final = frozenset({"duckdb", "numexpr", "polars"})
_QUERY_CALLS: Final = frozenset({"evaluate", "execute", "query", "sql"})
#: A formula may be an input, whose words are not known in time. These are always sent: the usual modules, and
#: the names that the libraries define too, where a missing global would change the result without an error.
_OF_ANY_FORMULA: Final = frozenset({
    "math", "np", "numpy", "pd", "C", "I", "Q", "bs", "cc", "center", "cr", "cs", "exp", "exp10", "exp2",
    "hashed", "lag", "log", "log10", "log2", "poly", "scale", "standardize", "te",
})  # fmt: skip
_LONGEST_TEXT: Final = 100_000


def names_for(function: FunctionType, used: Iterable[object]) -> set[str]:
    """Return the globals that the texts of a function, or of the globals that it has ``used``, may mean."""
    code, own = function.__code__, function.__globals__
    with_formulas = _calls(code, _FORMULA_CALLS, _FORMULA_LIBRARIES)
    if not with_formulas and not _calls(code, _QUERY_CALLS, _QUERY_LIBRARIES):
        return set()
    constants = (constant for one in bytecode.codes_in(code) for constant in one.co_consts)
    parts = (part for value in (*constants, *used, *parts_of(function)) for part in (value, *parts_of(value)))
    texts = (part for part in parts if type(part) is str and part is not function.__doc__)
    words = {word for text in texts for word in re.findall(r"\b[^\W_]\w*", text[:_LONGEST_TEXT])}
    return words.union(_OF_ANY_FORMULA if with_formulas else ()).intersection(own) - {"In", "Out"}


def _calls(code: CodeType, calls: frozenset[str], libraries: frozenset[str]) -> bool:
    names = _names_in(code)
    return bool(names & calls) and any(one in sys.modules or one in names for one in libraries)


@functools.lru_cache(maxsize=1024)
def _names_in(code: CodeType) -> frozenset[str]:
    """Return the globals, attributes and imported top-level modules of some code."""
    return frozenset(name.partition(".")[0] for one in bytecode.codes_in(code) for name in one.co_names)
