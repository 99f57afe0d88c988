"""Takes one step of a journey by the library, or by the requests that the dashboard sends.

Usage: ``python -m tests.integration.journeys.front_ends library|dashboard STEP ARGUMENT...``
"""

from __future__ import annotations

import sys
import time
from functools import partial
from pathlib import Path

from msgspec import UNSET

from swarmlet.client import Swarm
from swarmlet.client.wait import is_over
from swarmlet.errors import SwarmletError, error
from swarmlet.model.backups import (
    BackupRequest,
    FolderRestoreRequest,
    MoveRequest,
    RecoverRequest,
    TransferList,
)
from swarmlet.model.pasted_file import PastedFile
from swarmlet.model.requests import MigrateRequest, ScaleRequest, SteerRequest, UpdateAction


def is_privileged(file: str) -> bool:
    return '"privileged"' in Path(file).read_text()


def paste(swarm: Swarm, file: str, *, use_shared: bool = False) -> None:
    deployments = swarm.api.deployments
    options = {"privileged": is_privileged(file) or UNSET, "use_shared": use_shared or UNSET}
    found = deployments.translate(PastedFile(text=Path(file).read_text(), **options))
    assert found.request, found.faults
    for digest, content in found.contents.items():
        deployments.upload(digest, iter([content]), len(content), offset=0, size=len(content))
    if found.request.copies:
        until_transferred(swarm, deployments.apply_with_copies(found.request))
    else:
        deployments.apply(found.request)


def until_transferred(swarm: Swarm, begun: TransferList) -> None:
    ours, ids = begun.items, {one.id for one in begun.items}
    while not all(one.ended for one in ours):
        time.sleep(0.5)
        ours = [one for one in swarm.api.volumes.transfers().items if one.id in ids]
    for one in ours:
        if one.code:
            raise error(one.code, **one.fields)


def stop_app(swarm: Swarm, app: str, *, waits: bool) -> None:
    workloads = swarm.api.workloads
    ours = [one.workload_id for one in workloads.list().items if one.spec.app == app]
    for one in ours:
        swarm.workload(one).stop() if waits else workloads.stop(one)
    while not all(is_over(workloads.get(one)) for one in ours):
        time.sleep(0.5)


def take_with_backup(swarm: Swarm, step: str, words: list[str], *, waits: bool) -> None:
    api = swarm.api
    match step, *words:
        case "backup", app:
            until_transferred(swarm, api.volumes.back_up(app, BackupRequest(folder="backups")))
        case "restore" | "restore-as", app, *node:
            options = {"folder": "backups", "to": "".join(node)}
            options |= {"replace": True} if step == "restore" else {"name": "copy"}
            if waits:
                swarm.restore(app, **options)
            else:
                until_transferred(swarm, api.volumes.restore_backup(app, FolderRestoreRequest(**options)))
        case "restore-file", file, *node:
            swarm.restore(file, to="".join(node), replace=True)
        case "recover", node, to:
            swarm.recover(node, to=to) if waits else until_transferred(
                swarm, api.volumes.recover(node, RecoverRequest(to=to))
            )


def take(swarm: Swarm, step: str, words: list[str], *, waits: bool) -> None:
    api = swarm.api
    match step, *words:
        case "deploy" | "use-shared", file:
            deploy = partial(swarm.deploy, privileged=is_privileged(file)) if waits else partial(paste, swarm)
            deploy(file, use_shared=step == "use-shared")
        case "revert", name:
            api.workloads.steer_update(name, SteerRequest(action=UpdateAction.REVERT))
        case "scale", name, count:
            swarm.workload(name).scale(int(count)) if waits else api.workloads.scale(
                name, ScaleRequest(replicas=int(count))
            )
        case "stop", app:
            stop_app(swarm, app, waits=waits)
        case "migrate", name, node:
            if (begun := api.volumes.move(MoveRequest(node=node, workload=name))).items:
                until_transferred(swarm, begun)
            else:  # it has no data
                api.workloads.migrate(name, MigrateRequest(node=node, replica=0))
        case "start", app:
            swarm.start(app, wait=waits)
        case "remove", app:
            swarm.remove(app, volumes=True)
        case ("look",):
            print(*(one.name for one in swarm.workloads()), len(api.cluster.problems().items))
            if waits:
                assert swarm.run(["true"]).wait(timeout=60) == 0
        case _:
            take_with_backup(swarm, step, words, waits=waits)


if __name__ == "__main__":
    front, step, *arguments = sys.argv[1:]
    try:
        with Swarm() as cluster:
            take(cluster, step, arguments, waits=front == "library")
    except SwarmletError as failure:
        print(f"error {failure}\nnext: {failure.next}")
        sys.exit(failure.exit_code)
