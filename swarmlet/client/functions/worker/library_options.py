"""Reads the options that the client's program has set in common libraries, and sets them on a worker."""

from __future__ import annotations

import contextlib
import json
import sys
from collections.abc import Callable, Mapping
from typing import Any, Final, NamedTuple

#: Options that describe the client's screen, or name a package that nodes may lack.
_LOCAL: Final = frozenset({"backend", "backend_fallback", "interactive", "plotting.backend"})


class _Library(NamedTuple):
    """How to read the options from a library's module, and how to set one."""

    read: Callable[[Any], Mapping[str, object]]
    write: Callable[[Any, str, Any], object]


def _of_decimal(decimal: Any) -> dict[str, object]:
    context = decimal.getcontext()
    options = {name: getattr(context, name) for name in ("prec", "rounding", "Emin", "Emax", "clamp")}
    return options | {signal.__name__: is_on for signal, is_on in context.traps.items()}


def _set_decimal(decimal: Any, name: str, value: object) -> None:
    if hasattr(context := decimal.getcontext(), name):
        setattr(context, name, value)
    else:
        context.traps[getattr(decimal, name)] = value


def _of_numpy(numpy: Any) -> dict[str, object]:
    errors = {name: way for name, way in numpy.geterr().items() if way not in {"call", "log"}}
    return {**errors, **numpy.get_printoptions()}


def _set_numpy(numpy: Any, name: str, value: object) -> None:
    if _of_numpy(numpy).get(name) != value:
        (numpy.seterr if name in numpy.geterr() else numpy.set_printoptions)(**{name: value})


def _of_pandas(_pandas: Any) -> dict[str, object]:
    config, changed = vars(sys.modules["pandas._config.config"]), {}
    for name, option in config["_registered_options"].items():
        group, key = config["_get_root"](name)  # ``get_option`` would warn of each deprecated option
        if group[key] != option.defval:
            changed[name] = group[key]
    return changed


def _of_matplotlib(matplotlib: Any) -> dict[str, object]:
    options, defaults = matplotlib.rcParams, matplotlib.rcParamsDefault
    names = (name for name in options if name not in _LOCAL and options[name] != defaults[name])
    return {name: str(options[name]) if name == "axes.prop_cycle" else options[name] for name in names}


_LIBRARIES: Final = {
    "decimal": _Library(_of_decimal, _set_decimal),
    "matplotlib": _Library(_of_matplotlib, lambda module, name, value: module.rcParams.update({name: value})),
    "mpmath": _Library(
        lambda module: {"prec": module.mp.prec}, lambda module, name, value: setattr(module.mp, name, value)
    ),
    "numpy": _Library(_of_numpy, _set_numpy),
    "pandas": _Library(_of_pandas, lambda module, name, value: module.set_option(name, value)),
    "sklearn": _Library(
        lambda module: module.get_config(), lambda module, name, value: module.set_config(**{name: value})
    ),
}


def read() -> dict[str, dict[str, Any]]:
    """Return the options of the imported libraries, as far as their values are JSON."""
    found: dict[str, dict[str, Any]] = {}
    for library in _LIBRARIES.keys() & sys.modules.keys():
        with contextlib.suppress(Exception):  # another module of that name
            options = _LIBRARIES[library].read(sys.modules[library])
            for name in sorted(options.keys() - _LOCAL):
                with contextlib.suppress(TypeError):
                    found.setdefault(library, {})[name] = json.loads(json.dumps(options[name]))
    return found


def write(library: str, options: Mapping[str, object]) -> None:
    """Set the options of an imported library, and warn of those that it refuses."""
    for name, value in options.items():
        try:
            _LIBRARIES[library].write(sys.modules[library], name, value)
        except Exception as failure:  # noqa: BLE001 - the node may have another version of it
            sys.stderr.write(f"warning: cannot set the option {name} of {library} on the node: {failure}\n")
