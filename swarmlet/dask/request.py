"""Makes the request for a Dask worker with this program's environment, and uploads its files."""

from __future__ import annotations

import inspect
import json
import os
import sys
import warnings
from collections.abc import Collection, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any, Final, NamedTuple

import cloudpickle
from msgspec.structs import replace

from swarmlet.client.api import Api
from swarmlet.client.environment import imports, installed
from swarmlet.client.environment.places import ProjectPaths
from swarmlet.client.environment.preparation import (
    Environment,
    Prepared,
    environment_of,
    prepare,
    python_request,
)
from swarmlet.client.environment.project import Project, list_targets
from swarmlet.client.functions import worker_archive
from swarmlet.client.functions.differences import Differences
from swarmlet.client.functions.options import take_places
from swarmlet.client.functions.pickler import reduced_environment
from swarmlet.client.functions.session import time_zone
from swarmlet.client.functions.worker.project import to_tree
from swarmlet.client.reporter import Reporter
from swarmlet.client.uploads import Local, from_bytes
from swarmlet.dask import node_program
from swarmlet.dask.failures import no_room, not_started
from swarmlet.errors import usage_error
from swarmlet.model.membership import Availability, NodeState
from swarmlet.model.workload import OnPartition, RestartPolicy

#: The name of ``node_program.py`` on nodes.
PROGRAM: Final = "_swarmlet_dask.py"
_LEAST_MB: Final = 100
#: The free memory that the coordinator's machine needs to be preferred for the scheduler.
_SCHEDULER_BYTES: Final = 500 * 10**6
#: Fields of a deploy file that make a workload a Dask worker, or something else.
_RESERVED: Final = frozenset({
    "command", "deadline", "image", "kind", "mode", "name", "on_partition", "parallel", "port", "ports",
    "python_version", "replicas", "restart", "retries", "schedule", "source",
})  # fmt: skip
#: Arguments of ``LocalCluster``, and their names here.
_MEANT: Final = {"dashboard_address": "dashboard", "memory_limit": "memory", "threads_per_worker": "threads"}
#: Modules that nodes always get if they are installed here. A scheduler without joblib ignores joblib's
#: tasks, and one without lz4 cannot read compressed messages.
_ALWAYS: Final = ("dask", "distributed", "joblib", "lz4")
#: Modules that Dask's collections import; they come along unless the program lists its packages.
_COLLECTIONS: Final = ("numpy", "pandas", "pyarrow")
#: Mostly the variables that Dask's nanny gives its workers. Shuffles need the same hashes on all of them.
_ENV: Final = {
    "ARROW_DEFAULT_MEMORY_POOL": "system",  # Arrow's own allocator reserves memory, which some limits count
    "MALLOC_TRIM_THRESHOLD_": "65536",
    "MKL_NUM_THREADS": "1",
    "OMP_NUM_THREADS": "1",
    "OPENBLAS_NUM_THREADS": "1",
    "PYTHONHASHSEED": "6640",
}


class Start(NamedTuple):
    """The request for a worker without its name, port and key; its project; and the judge of its findings."""

    prepared: Prepared
    project: Project
    differences: Differences


def worker_request(
    api: Api,
    fields: Mapping[str, Any],
    requirements: Sequence[str] | None,
    reporter: Reporter,
    *,
    bokeh: bool,
) -> Start:
    """Return what workers start with, after the uploads.

    Args:
        api: The cluster.
        fields: Fields of a deploy file.
        requirements: The program's packages; ``None`` to find them.
        reporter: Takes progress.
        bokeh: Whether to bring the packages of the dashboard.

    Raises:
        SwarmletError: ``SWL-400``: a field is wrong. ``SWL-568``: the user may publish no port, or no node is
            large enough. ``SWL-406``: some nodes cannot get this Python or a package.
    """
    for name in sorted(_MEANT.keys() & fields.keys()):
        raise usage_error(f"SwarmCluster has no argument {name}", f"did you mean {_MEANT[name]}?")
    if reserved := sorted(_RESERVED & fields.keys()):
        raise usage_error(f"SwarmCluster sets {', '.join(reserved)} automatically", "remove that argument")
    if scope := api.users.me().scope:
        detail = f"Dask needs published ports, but a user who is restricted to {scope} cannot publish ports"
        raise not_started(
            detail, "ask for access to the whole cluster, or use Swarm.map, which needs no port"
        )
    places, fields = take_places(fields)
    request = python_request(api, [PROGRAM], fields, reporter)
    if (request.resources.memory_mb or 0) < _LEAST_MB:
        raise usage_error(
            f"Dask itself needs {_LEAST_MB} MB in each worker",
            'give the workers more memory, as in memory="500m"',
        )
    nodes = api.deployments.interpreters(request).items
    if nodes and not any(group.room for group in nodes):
        raise no_room(request.resources)
    request = replace(
        request,
        env=_ENV | dict(request.env),
        restart=RestartPolicy.ALWAYS,
        on_partition=OnPartition.STOP,  # a node that is cut off would not hear that the client has gone
    )
    environment = _environment(requirements, reporter, bokeh=bokeh)
    project = Project(places, environment.own, list_targets(request))
    differences = Differences(ProjectPaths(places), environment.own)
    files = (*environment.files, *project.archive(), _describe_layout(project, environment, differences))
    return Start(prepare(api, request, environment._replace(files=files), reporter), project, differences)


def keep_environment_here() -> None:
    """Make Dask pickle ``os.environ`` by name, as ``map`` does."""

    def reduce(value: object) -> object:
        return reduced_environment(value) or value.__reduce_ex__(2)

    cloudpickle.Pickler.dispatch_table[type(os.environ)] = reduce


def _describe_layout(project: Project, environment: Environment, differences: Differences) -> Local:
    places, (zone, zone_file) = project.places, time_zone()
    own = (places.start, places.repository, *places.named, *places.outputs)
    layout = node_program.Layout(
        start=to_tree(places.start),
        targets=project.targets,
        roots=[to_tree(one) for one in own if one],
        import_folders=[*map(to_tree, environment.list_import_folders())],
        own_names=[*environment.own],
        own_modules=[*differences.modules],
        time_zone=zone,
        zone_file=zone_file.hex(),
    )
    return from_bytes(json.dumps(layout).encode(), node_program.LAYOUT)


def scheduler_node(api: Api, candidates: Collection[str]) -> str:
    """Return a node among some that is ready and has memory for the scheduler; empty if there is none."""
    for node in api.nodes.list().items if candidates else ():
        is_ready = node.state is NodeState.READY and node.availability is Availability.ACTIVE
        free = (node.memory_total or 0) - (node.memory_used or 0)
        if node.name in candidates and is_ready and free >= _SCHEDULER_BYTES:
            return node.name
    return ""


def _environment(requirements: Sequence[str] | None, reporter: Reporter, *, bokeh: bool) -> Environment:
    """Return the program's environment, with Dask and the program for nodes."""
    modules = {name for name in _used_modules() if name.partition(".")[0] != "swarmlet"}
    always = [*_ALWAYS, *_warning_modules()]
    own = environment_of([*modules, *always, *_COLLECTIONS], requirements, reporter)
    named = {installed.name_of(line) for line in own.requirements}
    of_dask = installed.pinned(installed.providers([*always, *(["bokeh"] if bokeh else [])]))
    further = (line for line in of_dask if installed.name_of(line) not in named)
    files = from_bytes(Path(node_program.__file__).read_bytes(), PROGRAM), worker_archive.archive()
    return own._replace(
        requirements=(*own.requirements, *further), files=(*own.files, *files), imported=frozenset()
    )


def _warning_modules() -> set[str]:
    """Return the modules of filtered warnings, such as IPython's; scikit-learn sends them with every task."""
    names = {getattr(one[2], "__module__", "builtins").partition(".")[0] for one in warnings.filters}
    return names - sys.stdlib_module_names - {"__main__"} if imports.is_here("sklearn") else set()


def _used_modules() -> Iterator[str]:
    """Yield the modules that the main script names, or that a notebook has imported so far."""
    yield from imports.loaded_own()
    main = vars(sys.modules["__main__"])
    if isinstance(file := main.get("__file__"), str) and "site-packages" not in file:
        yield from imports.in_source(Path(file))
    for name, value in [*main.items()]:
        if name.startswith("_") or name == "get_ipython":
            continue
        if inspect.ismodule(value):
            yield value.__name__
        elif inspect.isclass(value) or inspect.isfunction(value):
            yield value.__module__ or ""
