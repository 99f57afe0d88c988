"""Tells why a device cannot run what its fleet has for it. Pure."""

from __future__ import annotations

from collections.abc import Sequence

from swarmlet.coordinator.feasibility.facts import at_best
from swarmlet.coordinator.feasibility.filters import refuse
from swarmlet.coordinator.scheduling.colocation import total_of
from swarmlet.coordinator.state.devices import DeviceView
from swarmlet.model.membership import Availability
from swarmlet.model.volumes import key_of
from swarmlet.model.workload import WorkloadSpec, own_ports


def why_unfit(view: DeviceView, specs: Sequence[WorkloadSpec], *, is_placed: bool = False) -> str:
    """Return why a device cannot run all of some workloads; devices with one trouble get one text.

    A cordon keeps changes from a device. What ``is_placed`` on it already starts all the same.
    """
    node, member = view.node, view.groups.find(view.node.node_uid)
    wanted = [(spec, spec.replicas) for spec in specs if spec.replicas]
    if member is None or not wanted:
        return ""
    if step := view.agent_of(node.node_uid).update_step:
        return f"its agent is too old for fleets: {step}"
    if lost := _find_lost(view, specs):
        return (
            f"the volume {lost} is lost: restore a backup with  stratoswarm nodes recover NODE  or start"
            f" without its data with  stratoswarm volume rm {lost} --node NODE"
        )
    usage = member[1].usage
    for record in view.live_on(node.node_uid):
        if view.workloads[record.workload_id].instance == view.instance.instance_id:
            spec = view.version(record.workload_id, record.version).spec
            usage = usage.minus(spec.resources, own_ports(spec))
    facts = at_best(member[1].facts)
    facts = facts._replace(availability=Availability.ACTIVE) if is_placed else facts
    if refusal := refuse(total_of(wanted), node, facts, usage):
        return refusal.reason
    if "ports" not in node.capabilities and any(port.publish for spec in specs for port in spec.ports):
        return "its token does not allow it to open ports: join it again with a token that has  --allow ports"
    return ""


def _find_lost(view: DeviceView, specs: Sequence[WorkloadSpec]) -> str:
    """Return a volume that a device, or the one that it replaces, has had and that is not there."""
    homes = view.homes
    for spec in specs if homes.lost() else ():
        keys = {key_of(spec, number, one) for one in spec.volumes for number in range(spec.replicas)}
        for key in sorted(keys.union(homes.lost().get(spec.name, ()))):
            if (copies := homes.copies(key)) and all(one.lost for one in copies.values()):
                return f"{spec.full_name}/{key[2]}"
    return ""
