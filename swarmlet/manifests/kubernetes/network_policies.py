"""Refuses a NetworkPolicy that would keep pods apart, because the cluster cannot enforce it. Pure.

Many charts bring a policy that admits everyone to the ports of their pods. Such a policy is accepted.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from typing import Final

from swarmlet.manifests.kubernetes.object_reader import Part
from swarmlet.manifests.kubernetes.objects import Pod

NETWORK_POLICY: Final = "NetworkPolicy"
#: The key of the peers in the rules of each direction.
_PEERS: Final = {"ingress": "from", "egress": "to"}


def check_policy(top: Part, pods: Iterable[Pod]) -> None:
    """Refuse a policy that limits peers, outgoing connections, or a port that one of ``pods`` declares."""
    spec = top.quiet().at("spec")
    kinds = {kind.lower() for kind in spec.at("policyTypes").texts()}
    kinds = kinds or {"ingress", *(["egress"] if spec.at("egress") else [])}
    selector = spec.at("podSelector", "matchLabels").labels()
    for direction in (direction for direction in _PEERS if direction in kinds):
        rules = [rule for rule in spec.at(direction).items() if not rule.at(_PEERS[direction])]
        if any(not rule.at("ports") for rule in rules):
            continue
        open_ports = {port.at("port").text() for rule in rules for port in rule.at("ports").items()}
        has_peers = len(rules) < len(spec.at(direction).items())
        is_closed = any(open_ports.isdisjoint(names) for names in _list_ports(pods, selector))
        if direction == "egress" or has_peers or is_closed or not rules:
            top.at("spec", direction).refuse(
                "network policies are not enforced, so these pods would be open to connections that this "
                "policy denies",
                NETWORK_POLICY,
            )
            return


def _list_ports(pods: Iterable[Pod], selector: Mapping[str, str]) -> Iterator[tuple[str, str]]:
    """Yield the number and the name of each port that the pods with some labels declare."""
    for pod in (pod for pod in pods if selector.items() <= pod.labels.items()):
        for port in (port for container in pod.containers for port in container.quiet().at("ports").items()):
            yield port.at("containerPort").text(), port.at("name").text()
