"""The checks of the library's arguments."""

from __future__ import annotations

import inspect

import pytest

from swarmlet.client import Swarm, Workload, arguments


@pytest.mark.parametrize("kind", [Swarm, Workload])
def test_every_public_method_is_checked_and_every_parameter_has_a_rule(kind: type) -> None:
    names = set(arguments._OPTIONS)
    for name, method in vars(kind).items():
        if inspect.isfunction(method) and not name.startswith("_"):
            _self, *parameters = inspect.signature(method).parameters.values()
            assert hasattr(method, "__wrapped__") or not parameters, name
            names |= {one.name for one in parameters if one.kind is not one.VAR_KEYWORD}
    assert names <= arguments._RULES.keys()
