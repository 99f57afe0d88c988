"""An engine that does not answer cannot show that Compose has no data."""

from __future__ import annotations

import socket
from types import SimpleNamespace

import pytest

from swarmlet.client.docker import compose_data_check
from swarmlet.errors import SwarmletError
from swarmlet.model.requests import DeployRequest

EMPTY_CLUSTER = SimpleNamespace(workloads=SimpleNamespace(list=lambda **_: SimpleNamespace(items=())))
SHOP = DeployRequest(app="shop", workloads=())


def test_a_silent_engine_stops_a_first_deployment_and_a_missing_one_does_not(tmp_path, monkeypatch) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("DOCKER_HOST", "unix://engine.sock")
    monkeypatch.setattr(compose_data_check, "_PATIENCE_S", 0.05)
    compose_data_check.refuse_left_data(EMPTY_CLUSTER, SHOP)
    with socket.socket(socket.AF_UNIX) as engine:
        engine.bind("engine.sock")
        compose_data_check.refuse_left_data(EMPTY_CLUSTER, SHOP)  # the socket of an engine that has ended
        engine.listen()
        with pytest.raises(
            SwarmletError, match="whether Docker Compose has data of shop: timed out"
        ) as refusal:
            compose_data_check.refuse_left_data(EMPTY_CLUSTER, SHOP)
    assert "--no-adopt" in refusal.value.next
