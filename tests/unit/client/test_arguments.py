"""The checks of the library's arguments."""

from __future__ import annotations

import inspect
import resource

import pytest

from swarmlet.client import LocalError, Swarm, UsageError, Workload, arguments
from swarmlet.client.requests import LabelsRequest


@pytest.mark.parametrize("kind", [Swarm, Workload])
def test_every_public_method_is_checked_and_every_parameter_has_a_rule(kind: type) -> None:
    names = set(arguments._OPTIONS)
    for name, method in vars(kind).items():
        if inspect.isfunction(method) and not name.startswith("_"):
            _self, *parameters = inspect.signature(method).parameters.values()
            assert hasattr(method, "__wrapped__") or not parameters, name
            names |= {one.name for one in parameters if one.kind is not one.VAR_KEYWORD}
    assert names <= arguments._RULES.keys()


@pytest.fixture
def swarm(tmp_path, monkeypatch) -> Swarm:
    """A cluster that does not run."""
    monkeypatch.setenv("STRATOSWARM_DATA_DIR", str(tmp_path))
    return Swarm()


@pytest.mark.parametrize(
    "call",
    [
        lambda swarm: swarm.api.nodes.get(5),
        lambda swarm: swarm.api.nodes.label("pi"),
        lambda swarm: swarm.api.nodes.label("pi", LabelsRequest(labels={"room": object()})),
        lambda swarm: swarm.api.secrets.list(foo=1),
        lambda swarm: swarm.workload("\udcff"),
        lambda swarm: swarm.deploy("a\0"),
        lambda swarm: swarm.deploy("shop.yaml", timeout=float("nan")),
    ],
)
def test_arguments_of_which_no_request_can_be_made_are_a_usage_error(swarm: Swarm, call) -> None:
    with pytest.raises(UsageError, match="does not accept"):
        call(swarm)


def test_a_program_without_a_free_file_descriptor_is_told_of_its_limit(swarm: Swarm) -> None:
    limits = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (0, limits[1]))
    try:
        with pytest.raises(LocalError) as caught:
            swarm.nodes()
    finally:
        resource.setrlimit(resource.RLIMIT_NOFILE, limits)
    assert "ulimit -n" in caught.value.next
