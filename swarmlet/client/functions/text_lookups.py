"""Finds the globals that a library will look up for a function: in a formula, an expression or SQL."""

from __future__ import annotations

import contextlib
import functools
import re
import sys
from collections.abc import Collection, Iterable, Iterator
from itertools import islice
from types import CodeType, FunctionType
from typing import Any, Final

from swarmlet.client.functions import bytecode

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
_LONGEST_TEXT, _MOST_ITEMS = 100_000, 30


def names_for(function: FunctionType, used: Collection[object]) -> set[str]:
    """Return the globals that the strings of a function, or of the globals that it has ``used``, may mean."""
    code, names = function.__code__, set[str]()
    lookups = bytecode.lookups_of(code)
    if lookups.any_name or (lookups.expressions and "pandas" in sys.modules):
        names.update(_matches(r"(?<!\w)@(\w+)", used))
    with_formulas = _calls(code, _FORMULA_CALLS, _FORMULA_LIBRARIES)
    if with_formulas or _calls(code, _QUERY_CALLS, _QUERY_LIBRARIES):
        constants = (constant for one in bytecode.codes_in(code) for constant in one.co_consts)
        values = (one for one in (*constants, *used, *_list_parts(function)) if one is not function.__doc__)
        words = {*_matches(r"\b[^\W_]\w*", values)} - {"In", "Out"}
        names.update(words, _OF_ANY_FORMULA if with_formulas else ())
    return names & function.__globals__.keys()


def _matches(pattern: str, values: Iterable[object]) -> Iterator[str]:
    """Yield the matches in the strings among some values and their first parts."""
    texts = (part for value in values for part in (value, *_list_parts(value)) if type(part) is str)
    return (match for text in texts for match in re.findall(pattern, text[:_LONGEST_TEXT]))


def _list_parts(value: Any) -> list[object]:
    """Return the first items or attributes of a value, or the defaults and enclosed values of a function."""
    with contextlib.suppress(Exception):  # an object without attributes, or an empty cell
        if isinstance(value, FunctionType):
            enclosed = (cell.cell_contents for cell in value.__closure__ or ())
            return [value.__defaults__, value.__kwdefaults__, *enclosed]
        if isinstance(value, list | tuple | set | dict):
            values = value.values() if isinstance(value, dict) else ()
            return [*islice(values, _MOST_ITEMS), *islice(value, _MOST_ITEMS)]
        return [one for name, one in islice(vars(value).items(), _MOST_ITEMS) if not name.startswith("_")]
    return []


def _calls(code: CodeType, calls: frozenset[str], libraries: frozenset[str]) -> bool:
    names = _names_in(code)
    return bool(names & calls) and any(one in sys.modules or one in names for one in libraries)


@functools.lru_cache(maxsize=1024)
def _names_in(code: CodeType) -> frozenset[str]:
    """Return the globals, attributes and imported top-level modules of some code."""
    return frozenset(name.partition(".")[0] for one in bytecode.codes_in(code) for name in one.co_names)
