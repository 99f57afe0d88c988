"""``nodes reboot`` asks first, and waits for another boot."""

from __future__ import annotations

import argparse
import io
from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from swarmlet.cli.admin import node_root
from swarmlet.errors import Code, SwarmletError, UnreachableError
from swarmlet.model.membership import NodeState
from swarmlet.model.requests import RebootRequest


def view(boot_id: str, state: NodeState = NodeState.READY) -> SimpleNamespace:
    return SimpleNamespace(
        name="pi", node_uid="54a44460-b945-4f82-b116-2954f5f5c9ff", boot_id=boot_id, state=state
    )


def reboot(api: Mock, **options: object) -> None:
    given = {"node": "pi", "yes": True, "detach": False, "timeout": "1m"} | options
    node_root.reboot(argparse.Namespace(**given), api, Mock())


@pytest.fixture
def api(monkeypatch) -> Mock:
    monkeypatch.setattr(node_root, "_POLL_S", 0.01)
    return Mock(context="", **{"nodes.get.return_value": view("old")})


def test_it_waits_until_the_node_is_ready_with_another_boot_id(api: Mock) -> None:
    away = UnreachableError(Code.NODE_UNREACHABLE, node="pi", detail="no coordinator")
    seen = [view("old"), view("old"), away, view("new", NodeState.DOWN), view("new")]
    api.nodes.get.side_effect = seen
    reboot(api)
    assert api.nodes.get.call_count == len(seen)
    api.nodes.reboot.assert_called_once_with(view("").node_uid, RebootRequest(boot_id="old"))


def test_a_node_that_keeps_its_boot_id_is_not_back(api: Mock) -> None:
    reboot(api, detach=True)
    with pytest.raises(SwarmletError, match="has not shut down"):
        reboot(api, timeout="1s")


@pytest.mark.parametrize("options", [{"yes": False}, {"timeout": "0s"}, {"timeout": "soon"}])
def test_nothing_reboots_without_a_yes_or_with_a_wrong_option(api: Mock, monkeypatch, options) -> None:
    monkeypatch.setattr("sys.stdin", io.StringIO())
    with pytest.raises(SwarmletError):
        reboot(api, **options)
    api.nodes.reboot.assert_not_called()
