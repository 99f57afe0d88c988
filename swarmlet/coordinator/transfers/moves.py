"""Moves replicas to another node with their volumes, and back if they do not get well there.

The volumes are copied and written while they run. They then stop, what changed follows, and one command makes
the new node theirs. The earlier volumes are removed once they are well, on a node that still answers and has
an exact copy. The way back takes what they wrote meanwhile. A new leader goes on from that command.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Mapping
from typing import Final

import msgspec
from msgspec.structs import replace

from swarmlet.coordinator.apps.runner import Job
from swarmlet.coordinator.scheduling.updates.failures import MOST_RESTARTS
from swarmlet.coordinator.state.replicas import ENDED_ITSELF, is_in_place, is_live
from swarmlet.coordinator.transfers.application_lookup import volumes_on
from swarmlet.coordinator.transfers.backups import why_incomplete
from swarmlet.coordinator.transfers.images import bring_images, pin_images
from swarmlet.coordinator.transfers.job_reruns import find_reruns_of_move
from swarmlet.coordinator.transfers.move_plans import Unit, unit_of
from swarmlet.coordinator.transfers.steps import Replica, Steps
from swarmlet.errors import Code, SwarmletError, error
from swarmlet.link.stream_targets import (
    DraftTarget,
    ExportTarget,
    Installed,
    InstallTarget,
    MarkTarget,
    Passes,
    ReceiveTarget,
    VolumesTarget,
)
from swarmlet.model.backup_layout import VOLUMES
from swarmlet.model.digest import sha256_hex
from swarmlet.model.membership import NodeState
from swarmlet.model.records import AssignmentRecord, NodeRecord
from swarmlet.model.sizes import amount
from swarmlet.model.states import AssignmentState
from swarmlet.model.volumes import Kept
from swarmlet.model.warning_classes import Harmless
from swarmlet.model.workload import ends_by_itself

#: Seconds to wait for a node whose connection ended: while the replicas run, and while they are stopped.
_RUNNING_S, _STOPPED_S = 300.0, 30.0
#: Seconds in which the scheduler places a replica that fits.
_PLACE_S: Final = 30.0
#: Seconds to wait for the removal of a draft.
_DROP_S: Final = 5.0
#: Failures for which trying again does not help.
_WITH_ADVICE: Final = frozenset({Code.COPY_NOT_EXACT, Code.IMAGE_DIFFERS})


class PlannedMove(msgspec.Struct, frozen=True):
    """A ``Unit`` with ids in place of records, and the uid of the node that it goes to."""

    name: str
    replicas: tuple[Replica, ...]
    resting: tuple[tuple[str, int], ...]
    source: str
    target: str

    @classmethod
    def of_unit(cls, unit: Unit, target: NodeRecord) -> PlannedMove:
        """Return the move of a unit to a node."""
        replicas = tuple((row.workload_id, number) for row, number in unit.members)
        return cls(unit.name, replicas, unit.resting, unit.source.node_uid, target.node_uid)


class MovePlan(msgspec.Struct, frozen=True):
    """The moves of one request that are left; the first one is under way.

    Attributes:
        moves: The moves.
        drains: The uid of the node that is drained after them, if one is.
        epochs: Those of the replicas that were well before the first move, and have to be well after it.
        trouble: Why the first move is being taken back, if it is.
    """

    moves: tuple[PlannedMove, ...]
    drains: str = ""
    epochs: tuple[tuple[Replica, int], ...] = ()
    trouble: str = ""


class Move:
    """The first move of a plan."""

    def __init__(self, steps: Steps, plan: MovePlan, job: Job) -> None:
        """Look up the records of the move.

        Raises:
            SwarmletError: ``SWL-576``: its workloads or one of its nodes are gone.
        """
        self._steps, self._plan, self._job = steps, plan, job
        cluster, move = steps.cluster, plan.moves[0]
        members = tuple((row, n) for key, n in move.replicas if (row := cluster.workloads.get(key)))
        if not (members and cluster.nodes.keys() >= {move.source, move.target}):
            raise error(Code.TRANSFER_FAILED, detail=f"{move.name} was changed during the move")
        self._cluster, self._source, self._target = (
            cluster,
            cluster.nodes[move.source],
            cluster.nodes[move.target],
        )
        self._unit = unit = Unit(move.name, members, self._source, move.resting)
        # The same replicas have the same transfer, so that a later move goes on with an interrupted one.
        self._transfer = "move-" + sha256_hex(repr(unit.replicas).encode())[:16]
        self._has_draft = False

    async def run(self) -> None:
        """Carry the move out.

        Raises:
            SwarmletError: ``SWL-578``, which says where the replicas and their data are.
        """
        source, target = self._source, self._target
        try:
            await self._send_ahead()
            well = (
                one for one in self._steps.records(self._unit.replicas) if is_live(one) and self._is_well(one)
            )
            epochs = tuple(((one.workload_id, one.replica), one.epoch) for one in well)
            self._plan = replace(self._plan, epochs=epochs)
            await self._exchange(source, target)
            self._has_draft = False
        except SwarmletError as failure:
            refusal = self._failed(failure.what, f"it stays on {source.name}, with its data")
            if failure.code in _WITH_ADVICE:
                refusal.fields["instead"] = failure.next
            raise refusal from failure
        finally:
            if self._has_draft:
                await self._drop_draft()
        await self._judge()

    async def resume(self) -> None:
        """Go on after the commit, under another leader; raise as :meth:`run`."""
        source, target = self._source, self._target
        is_back, uids = bool(self._plan.trouble), (source.node_uid, target.node_uid)
        await self._steps.until(lambda: all(map(self._cluster.has_said_hello, uids)), _STOPPED_S)
        if self._job.is_holding:
            left, reached = (target, source) if is_back else (source, target)
            async with self._holding(reached):
                await self._settle(left, reached)
        await (self._end_way_back() if is_back else self._judge())

    async def _judge(self) -> None:
        """Delete the earlier volumes once the replicas are well on the target, or else move them back."""
        name, source, target = self._unit.name, self._source, self._target
        self._job.report(f"{name} is starting on {target.name}")
        reason = await self._why_unwell(dict(self._plan.epochs))
        if not reason:
            await self._remove_volumes(source)
            self._job.report(f"{name} runs on {target.name}, with its data")
            return
        if self._silence():
            raise self._failed(reason, self._while_silent())
        try:
            self._job.report(f"{name} is moving back to {source.name}: {reason}")
            self._plan = replace(self._plan, trouble=reason)
            await self._exchange(target, source)
        except SwarmletError as failure:
            state = f"it stays on {target.name} and cannot move back ({failure.what})"
            raise self._failed(
                reason, f"{state}; {source.name} still has the data from before the move"
            ) from failure
        await self._end_way_back()

    async def _end_way_back(self) -> None:
        await self._remove_volumes(self._target)
        state = f"it moved back to {self._source.name}, with all the data that it wrote in the meantime"
        raise self._failed(self._plan.trouble, state)

    def _holding(self, target: NodeRecord) -> contextlib.AbstractAsyncContextManager[None]:
        return self._steps.holding(
            self._job, self._unit.replicas, f"its data is being moved to {target.name}"
        )

    def _volumes_on(self, node: NodeRecord) -> list[Kept]:
        return volumes_on(self._cluster.nodes[node.node_uid], self._unit.owners)

    def _failed(self, reason: str, state: str) -> SwarmletError:
        return error(
            Code.DATA_MOVE_FAILED, name=self._unit.name, node=self._target.name, reason=reason, state=state
        )

    async def _send_ahead(self) -> None:
        """Bring images and content to the target while the replicas run."""
        unit, target = self._unit, self._target
        rows = {row.workload_id: row for row, _ in unit.members if row.spec.kind.needs_engine}
        if rows:
            self._job.report(f"pulling the images of {unit.name} on {target.name}")
        digests = await bring_images(self._steps, rows.values(), self._source, target)
        size = sum(volume.size for volume in self._volumes_on(self._source))
        about = f" (about {amount(size)})" if size else ""
        self._job.report(f"copying the data of {unit.name}{about} to {target.name} while it keeps running")
        if any(map(is_live, self._steps.records(unit.replicas))):
            await self._write_draft()
        await self._copy(self._source, target, Passes.AHEAD, _RUNNING_S)
        first, number = unit.members[0]
        current = self._cluster.workloads.get(first.workload_id)
        now = None if current is None else unit_of(self._cluster, current, number)
        is_same = now is not None and (now.replicas, now.source.node_uid) == (
            unit.replicas,
            unit.source.node_uid,
        )
        if now is None or not is_same or any(row.changing for row, _ in now.members):
            raise error(Code.TRANSFER_FAILED, detail=f"{unit.name} was changed during the move")
        await pin_images(self._steps, digests)
        for row in map(rows.__getitem__, digests):
            self._job.warn(
                Harmless.AS_BEFORE.note(
                    f"{row.spec.own_name} keeps its current image, although {row.spec.image} now refers to a"
                    " different image; to update it, use  deploy --pull"
                )
            )

    async def _write_draft(self) -> None:
        """Let the target write the volumes as they are now, so that it later writes only their changes."""
        await self._copy(self._source, self._target, Passes.DRAFT, _RUNNING_S)
        self._has_draft = True
        with contextlib.suppress(SwarmletError):  # the move does not depend on it
            draft = DraftTarget(self._transfer, VOLUMES, self._unit.owners)
            await self._steps.ask(self._target.node_uid, draft, Installed)

    async def _drop_draft(self) -> None:
        """Free the room of a draft that is not needed; a silent target does that after a day."""
        with contextlib.suppress(SwarmletError, TimeoutError):
            async with asyncio.timeout(_DROP_S):
                await self._steps.ask(self._target.node_uid, DraftTarget(self._transfer), Installed)

    async def _copy(self, source: NodeRecord, target: NodeRecord, passes: Passes, patience_s: float) -> None:
        owners = self._unit.owners
        sender = self._steps.opener(source.node_uid, ExportTarget(owners, VOLUMES, passes))
        receiver = ReceiveTarget(self._transfer, similar=owners if target is self._source else ())
        await self._steps.copy(sender, target.node_uid, receiver, patience_s=patience_s)

    async def _exchange(self, source: NodeRecord, target: NodeRecord) -> None:
        """Stop the replicas, copy their volumes, and let them begin on ``target``."""
        steps, unit = self._steps, self._unit
        is_back = target is self._source
        async with self._holding(target):
            if not is_back:
                self._job.report(f"{unit.name} has stopped; copying the data that changed meanwhile")
            await steps.send_to(dict.fromkeys(self._followers(), source.node_uid))
            await self._copy(source, target, Passes.LAST, _STOPPED_S)
            try:
                await steps.change_volumes(
                    target.node_uid, InstallTarget(self._transfer, VOLUMES, unit.owners, exact=True)
                )
                if any(map(is_live, steps.records(unit.replicas))):
                    raise error(
                        Code.TRANSFER_FAILED, detail=f"{unit.name} may still be running on {source.name}"
                    )
            except SwarmletError:
                if not is_back:
                    await self._remove_volumes(target)
                raise
            commit = steps.seal_plan(self._job, self._plan)
            await steps.send_to(dict.fromkeys(self._followers(), target.node_uid), commit)
            await self._settle(source, target)

    async def _settle(self, source: NodeRecord, target: NodeRecord) -> None:
        """Make the new copy count, and release the replicas with the jobs that they need on their node."""
        steps, unit = self._steps, self._unit
        oldest = min(self._volumes_on(source), key=lambda one: one.backed_up_ms, default=Kept("", 0, ""))
        mark = MarkTarget(unit.owners, oldest.backed_up_ms, steps.clock.wall_ms(), oldest.verified or None)
        with contextlib.suppress(SwarmletError):  # until now the copy counted as one that nobody needs
            await steps.change_volumes(target.node_uid, mark)
        together = next((row for row, _ in unit.members if row.spec.together), None)
        if together and (instance := self._cluster.apps.instances.get(together.instance)):
            reruns = find_reruns_of_move(self._cluster, instance)
            await steps.run_jobs(self._job, instance, reruns, is_restore=False)
        else:
            await steps.put(self._job.make_record())

    def _followers(self) -> list[Replica]:
        """Return the replicas that have volumes, or begin again; an ended task does neither."""
        ended = {
            (record.workload_id, record.replica)
            for record in self._steps.records(self._unit.replicas)
            if record.state in ENDED_ITSELF
            and record.version == self._cluster.workloads[record.workload_id].version
        }
        members = ((row, (row.workload_id, number)) for row, number in self._unit.members)
        return [replica for row, replica in members if row.spec.volumes or replica not in ended]

    # ---- on the new node

    def _is_well(self, record: AssignmentRecord) -> bool:
        spec = self._cluster.version(record.workload_id, record.version).spec
        is_done = record.state is AssignmentState.SUCCEEDED and ends_by_itself(spec)
        return is_done or is_in_place(record, spec, self._cluster.nodes.get(record.node_uid))

    async def _why_unwell(self, epochs: Mapping[Replica, int]) -> str:
        """Return why replicas that were well do not get well on the target; empty once they have been."""
        policies = [row.spec.update for row, _ in self._unit.members]
        steady_s = max(policy.healthy_for_s for policy in policies)
        deadline_s = max(policy.deadline_s for policy in policies)
        began = well_since = self._steps.clock.boot()
        while True:
            now = self._steps.clock.boot()
            self._refuse_if_elsewhere(epochs)
            reason, is_final = self._trouble(epochs, is_late=now - began > _PLACE_S)
            if silence := self._silence():
                reason, is_final = silence, False
                self._job.report(f"{silence}; {self._while_silent()}")
            if not reason and now - well_since >= steady_s and not (reason := await self._why_unconfirmed()):
                return ""
            if reason and (is_final or now - began > deadline_s):
                return reason
            if reason:
                well_since = now
            await asyncio.sleep(0.2)

    def _silence(self) -> str:
        """Return that the target does not answer; empty while it does."""
        node = self._cluster.nodes.get(self._target.node_uid)
        return "" if node and node.state is NodeState.READY else f"{self._target.name} does not respond"

    def _while_silent(self) -> str:
        """Return where the data is while the target does not answer, and the way back to the earlier data."""
        name, source = self._unit.name, self._source.name
        is_together = any(row.spec.together for row, _ in self._unit.members)
        way_back = f"nodes rm {self._target.name}" if is_together else f"migrate {name} --to {source}"
        return (
            f"{name} starts on that node when the node is back; if the node is gone permanently, continue on"
            f" {source} with the data from before the move:  stratoswarm {way_back} --leave-volumes"
        )

    def _refuse_if_elsewhere(self, epochs: Mapping[Replica, int]) -> None:
        """End the move, with all volumes where they are, if a user has sent a replica to another node."""
        for record in self._steps.records(epochs):
            is_new = record.epoch != epochs[record.workload_id, record.replica]
            if is_new and record.node_uid != self._target.node_uid:
                reason = f"it was reassigned to {self._cluster.called(record.node_uid)} during the move"
                raise self._failed(
                    reason, "no volume was removed; to list the volumes, run  stratoswarm volume ls"
                )

    async def _why_unconfirmed(self) -> str:
        """Ask the target for its volumes: a node that has just died still counts as ready for a while."""
        try:
            await self._steps.change_volumes(self._target.node_uid, VolumesTarget())
        except SwarmletError as failure:
            return failure.what
        return why_incomplete(self._cluster, self._unit.members)

    def _trouble(self, epochs: Mapping[Replica, int], *, is_late: bool) -> tuple[str, bool]:
        """Return what is wrong with one of the replicas, and whether waiting does not help."""
        troubles = [("", False)]
        for record in self._steps.records(epochs):
            row = self._cluster.workloads.get(record.workload_id)
            if row is None or row.stopping or record.replica not in row.numbers:
                continue
            if record.epoch == epochs[record.workload_id, record.replica]:
                troubles.append(
                    (f"{row.spec.own_name} does not start on that node: {row.pending_reason}", is_late)
                )
            elif not self._is_well(record):
                has_failed = record.state is AssignmentState.FAILED or record.restarts >= MOST_RESTARTS
                troubles.append(
                    (f"{row.spec.own_name}: {record.reason or 'it does not get well'}", has_failed)
                )
        return max(troubles, key=lambda trouble: (trouble[1], bool(trouble[0])))

    async def _remove_volumes(self, node: NodeRecord) -> None:
        """Remove the volumes that the replicas no longer use; those of a node that is away stay."""
        with contextlib.suppress(SwarmletError):
            await self._steps.change_volumes(node.node_uid, InstallTarget(self._transfer))
            for volume in self._volumes_on(node):
                await self._steps.change_volumes(node.node_uid, VolumesTarget(volume.key))
