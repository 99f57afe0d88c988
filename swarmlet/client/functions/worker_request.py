"""Makes the request for a workload whose replicas are workers."""

from __future__ import annotations

import json
import os
from typing import Final

from msgspec.structs import replace

from swarmlet.client.api import Api
from swarmlet.client.environment.preparation import Environment, Prepared, prepare, python_request
from swarmlet.client.environment.project import Project, list_targets
from swarmlet.client.functions import worker_archive
from swarmlet.client.functions.options import WorkerOptions
from swarmlet.client.functions.worker.project import to_tree
from swarmlet.client.functions.worker.wire import KEY_VARIABLE
from swarmlet.client.reporter import Reporter
from swarmlet.model.spec import Mode

#: Libraries would each start a thread for every core, in every worker.
_THREADS: Final = ("OMP_NUM_THREADS", "OPENBLAS_NUM_THREADS", "MKL_NUM_THREADS")
#: A smaller project goes to each worker directly, which is quicker than an upload.
_ARCHIVED_BYTES: Final = 256_000


def worker_request(
    api: Api, options: WorkerOptions, environment: Environment, mode: Mode, reporter: Reporter
) -> tuple[Prepared, Project]:
    """Return the request for workers with a new key, and their project, after the uploads.

    Raises:
        SwarmletError: As :func:`~swarmlet.client.environment.preparation.prepare`, or a field is wrong,
            or the project is too large.
    """
    request = python_request(api, [worker_archive.NAME], options.fields, reporter)
    project = Project(options.places, environment.own, list_targets(request))
    cpu, is_daemon = request.resources.cpu, mode is Mode.DAEMON
    threads = (
        {} if is_daemon or request.resources.gpus else dict.fromkeys(_THREADS, str(max(1, int(cpu or 1))))
    )
    request = replace(
        request,
        mode=mode,
        command=(*request.command, json.dumps([to_tree(options.places.start), project.targets])),
        env=threads | request.env | {KEY_VARIABLE: os.urandom(32).hex()},
        one_per_core=options.workers is None and not is_daemon,
        stop_grace_s=2.0,
    )
    archives = project.archive() if project.unarchived_bytes > _ARCHIVED_BYTES else ()
    files = (*environment.files, *archives, worker_archive.archive())
    return prepare(api, request, environment._replace(files=files), reporter), project
