"""Services with ``mode: global`` keep their order on each node, and refuse what cannot hold there."""

from __future__ import annotations

import json

import pytest

from swarmlet.errors import SwarmletError
from tests.unit.client.deploy.test_compose_project import asked

ONE = {"image": "box", "restart": "always"}
EACH = ONE | {"deploy": {"mode": "global"}}


@pytest.fixture
def folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    return tmp_path


def needs(name: str, condition: str = "service_healthy", **more) -> dict:
    return {"depends_on": {name: {"condition": condition, **more}}}


def write(folder, services: dict, **top) -> None:
    (folder / "compose.yaml").write_text(json.dumps({"name": "shop", "services": services, **top}))


@pytest.mark.parametrize("top", [{}, {"x-together": False}])
@pytest.mark.parametrize("caller", [EACH, ONE])
def test_a_service_waits_for_a_global_one_on_its_node(folder, caller, top) -> None:
    write(folder, {"my_broker": EACH, "reader": caller | needs("my_broker")}, **top)
    reader = asked()["reader"]
    assert reader.after == {"my-broker": "healthy"}
    assert not (reader.together and reader.together.after)


@pytest.mark.parametrize(
    ("services", "top", "said"),
    [
        ({"a": EACH, "b": EACH | {"network_mode": "service:a"}}, {}, "--without network_mode"),
        ({"a": EACH, "b": ONE | {"network_mode": "service:a"}}, {}, "--without network_mode"),
        ({"a": ONE, "b": EACH | {"network_mode": "service:a"}}, {}, "--without network_mode"),
        ({"a": EACH}, {"x-together": True}, "remove one of the two settings"),
        ({"a": {"image": "box"}, "b": EACH | needs("a", "service_completed_successfully")}, {}, "depends_on"),
        ({"a": EACH | needs("b"), "b": EACH | needs("a")}, {}, "depend on each other"),
        ({"a": EACH | needs("a")}, {}, "depend on each other"),
        ({"a": EACH | needs("nobody")}, {}, "there is no service nobody"),
    ],
)
def test_what_cannot_hold_on_each_node_is_refused(folder, services, top, said) -> None:
    write(folder, services, **top)
    with pytest.raises(SwarmletError) as refusal:
        asked()
    assert said in f"{refusal.value} {refusal.value.fields}"


def test_the_printed_option_gives_a_global_service_its_own_network(folder) -> None:
    write(folder, {"a": EACH, "b": ONE | {"network_mode": "service:a"}})
    assert asked("--without", "network_mode")["b"].together.network_of is None


def test_waits_and_restarts_that_do_not_happen_are_named(folder, capsys) -> None:
    write(folder, {"a": ONE, "b": EACH | needs("a"), "c": EACH | needs("b", restart=True)})
    asked()
    warnings = capsys.readouterr().err
    assert "waits only for other global services" in warnings
    assert "does not restart this service" in warnings


def test_a_deploy_file_waits_only_for_daemons(folder) -> None:
    workloads = {"a": {"command": ["serve"]}, "b": {"command": ["serve"], "after": {"a": "started"}}}
    (folder / "app.yaml").write_text(json.dumps({"app": "shop", "workloads": workloads}))
    with pytest.raises(SwarmletError, match="no workload a with  mode: daemon"):
        asked("app.yaml")
