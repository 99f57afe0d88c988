"""Who gets the engine's privileges, and that no forged address passes a check."""

from __future__ import annotations

import pytest
from msgspec import UNSET
from msgspec.structs import replace

from swarmlet.coordinator.control.deployments.file_marks import mark_of
from swarmlet.coordinator.feasibility.user_scopes import restrict_workload
from swarmlet.model.container_setup import JoinedNetwork
from swarmlet.model.redeploy_request import deployment_of
from swarmlet.model.spec import ContainerOptions, Isolation, Network, Privileges, Together
from swarmlet.model.workload import Kind, for_node
from swarmlet.model.workload_requests import SubmitRequest
from swarmlet.workloads.containers import exit_states
from swarmlet.workloads.containers.identity import LABEL_HELPER
from swarmlet.workloads.containers.metadata_guard import LABEL, list_sources
from swarmlet.workloads.containers.privileges import Level, choose_level
from tests.unit.workloads.samples import assignment

LIMITED = ContainerOptions(own_networks=True)
APART, OUTWARD = (Together(networks=(JoinedNetwork(name),)) for name in ("back", ""))


def requested(**fields):
    return SubmitRequest(kind=Kind.CONTAINER, image="redis", **fields).spec("web")


def test_only_a_new_deployment_of_an_unrestricted_user_gets_the_privileges_of_the_engine() -> None:
    new, earlier = requested(), requested(privileges=Privileges.REDUCED)
    assert (new.privileges, earlier.privileges) == (Privileges.ENGINE, UNSET)
    assert not requested(isolation=Isolation.STRICT).privileges
    assert not restrict_workload("shop=a", new).privileges
    for spec in (new, earlier):  # start and restore keep what it had
        assert deployment_of([spec]).workloads[0].spec("web") == spec
    assert (for_node(new), mark_of(new)) == (for_node(earlier), mark_of(earlier)), "nothing restarts for it"


@pytest.mark.parametrize(
    ("fields", "node", "level"),
    [
        ({}, {}, Level.ENGINE),
        ({}, {"allows_root": False}, Level.REDUCED),
        ({"container": ContainerOptions(never_root=True)}, {}, Level.REDUCED),
        ({"network": Network.HOST}, {}, Level.WITHOUT_RAW),
        ({"network": Network.HOST, "container": ContainerOptions(net_admin=True)}, {}, Level.ENGINE),
        ({"container": LIMITED}, {}, Level.WITHOUT_RAW),
        ({"container": LIMITED, "together": OUTWARD}, {}, Level.WITHOUT_RAW),
        ({"container": LIMITED, "together": APART}, {}, Level.ENGINE),
        ({}, {"guards_cloud": True}, Level.WITHOUT_RAW),
        ({"together": Together()}, {"guards_cloud": True}, Level.ENGINE),
    ],
)
def test_raw_sockets_are_withheld_where_an_address_is_checked(fields, node, level) -> None:
    earlier, node = assignment(image="redis", **fields), {"allows_root": True, "guards_cloud": False} | node
    assert choose_level(replace(earlier, engine_privileges=True), **node) is level
    assert choose_level(earlier, **node) is Level.REDUCED


def test_a_network_is_blocked_as_a_whole_unless_somebody_in_it_may_ask_the_cloud() -> None:
    def listed(network, address, *labels, state="running"):
        endpoint = {"IPAddress": address, "IPPrefixLen": 24}
        return {
            "Labels": dict.fromkeys(labels),
            "State": state,
            "NetworkSettings": {"Networks": {network: endpoint}},
        }

    containers = [
        listed("bridge", "172.17.0.2", LABEL),
        listed("shop", "172.18.0.2", LABEL),
        listed("shop", "172.18.0.3", LABEL_HELPER),
        listed("sync", "172.19.0.2", LABEL),
        listed("sync", "", state="created"),
        listed("ended", "172.20.0.2", LABEL, state="exited"),
    ]
    assert list_sources(containers) == {"172.17.0.2", "172.18.0.0/24", "172.19.0.2"}


def test_a_failure_names_the_missing_capability_or_the_snap() -> None:
    program = exit_states.Program("telegraf", "pi", level=Level.WITHOUT_RAW, is_in_snap=True)
    denied = b"setpriv: failed to execute telegraf: Operation not permitted\n"
    assert "cap_add: [NET_ADMIN]" in exit_states.hint(denied, program).text
    assert "snap" in exit_states.hint(b"exec /sbin/docker-init: operation not permitted\n", program).text
