"""What manifests say about who may connect is applied, or refused."""

from __future__ import annotations

import pytest

from tests.unit.manifests.kubernetes.objects import converted, made, service, workload

WEB = workload(container="ports: [{name: http, containerPort: 80}, {containerPort: 9090}]")


@pytest.mark.parametrize(
    ("spec", "is_refused"),
    [
        ("podSelector: {}", True),
        ("policyTypes: [Ingress, Egress], ingress: [{}]", True),
        ("ingress: [{from: [{podSelector: {}}]}]", True),
        ("ingress: [{}], egress: [{ports: [{port: 53}]}]", True),
        ("ingress: [{ports: [{port: http}]}]", True),
        ("ingress: [{ports: [{port: http}, {port: 9090}]}], egress: [{}]", False),
        ("podSelector: {matchLabels: {app: other}}, ingress: [{ports: [{port: 5432}]}]", False),
        ("ingress: [{from: [{podSelector: {}}]}, {}]", False),
    ],
)
def test_a_network_policy_is_refused_unless_it_admits_everyone(spec: str, *, is_refused: bool) -> None:
    policy = made("NetworkPolicy", "rules", f"spec: {{{spec}}}")
    assert [remark.without for remark in converted(policy, WEB).refusals] == ["NetworkPolicy"] * is_refused
    assert converted(policy, WEB, without=["NetworkPolicy"]).is_ready


@pytest.mark.parametrize(
    ("spec", "annotations", "clients"),
    [
        ("", {}, ()),
        ("loadBalancerSourceRanges: [203.0.113.0/24, '::1']", {}, ("203.0.113.0/24", "::1")),
        (
            "",
            {"service.beta.kubernetes.io/load-balancer-source-ranges": "10.0.0.1, 10.0.0.2"},
            ("10.0.0.1", "10.0.0.2"),
        ),
        ("", {"service.beta.kubernetes.io/azure-load-balancer-internal": "true"}, ("private",)),
        ("", {"networking.gke.io/load-balancer-type": "Internal"}, ("private",)),
        ("", {"service.beta.kubernetes.io/aws-load-balancer-scheme": "internet-facing"}, ()),
    ],
)
def test_a_load_balancer_admits_the_clients_that_its_service_names(spec, annotations, clients) -> None:
    balancer = service("web", spec=f"type: LoadBalancer, {spec}")
    balancer["metadata"]["annotations"] = annotations
    assert converted(balancer, WEB).is_ready
    (port,) = converted(WEB, balancer).workloads[0].ports
    assert (port.visitors or ()) == clients


def test_a_source_range_that_is_no_network_is_refused_and_publishes_nothing() -> None:
    balancer = service("web", spec="type: LoadBalancer, loadBalancerSourceRanges: [office]")
    assert "is not an IP address or network" in converted(balancer, WEB).refusals[0].text
    assert converted(WEB, balancer).workloads == ()
