"""Gives a workload this program's version of Python, its packages and its own modules."""

from __future__ import annotations

import re
import sys
from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path
from typing import Any, Final, NamedTuple

from msgspec.structs import replace

from swarmlet.client.api import Api
from swarmlet.client.deploy import python_builds
from swarmlet.client.environment import imports, own_files, package_cache, requirement_sources
from swarmlet.client.environment.script_needs import needs_of
from swarmlet.client.reporter import Reporter
from swarmlet.client.uploads import Local, Uploads, bring
from swarmlet.errors import Code, error
from swarmlet.manifests.deploy_file.requirements import Requirements
from swarmlet.model.interpreter import is_requirements_file
from swarmlet.model.uploads import InterpreterView
from swarmlet.model.workload import Kind
from swarmlet.model.workload_requests import SubmitRequest

#: Pickled functions run only on the minor version that made them.
VERSION: Final = f"{sys.version_info.major}.{sys.version_info.minor}"
_PINNED: Final = re.compile(r"[\w.-]+(\[.*\])?==[\w.!]+( ;.*)?")


class Environment(NamedTuple):
    """The requirements of a program, their origin in words, and its own modules."""

    requirements: tuple[str, ...]
    origin: str
    files: tuple[Local, ...]

    def covers(self, other: Environment) -> bool:
        """Return whether this environment has all that another one has, in the same versions."""
        has_files = {file.request for file in other.files} <= {file.request for file in self.files}
        return has_files and {*other.requirements} <= {*self.requirements}


class Prepared(NamedTuple):
    """A request whose files the cluster has, and the nodes that may run it."""

    request: SubmitRequest
    nodes: tuple[InterpreterView, ...]


def environment_of(
    modules: Iterable[str], requirements: Sequence[str] | None, reporter: Reporter
) -> Environment:
    """Return the environment for code that imports ``modules``.

    Args:
        modules: Names of modules, own and installed ones.
        requirements: The packages; ``None`` for those of the script's block, ``uv.lock`` or this Python.
        reporter: Takes warnings.

    Raises:
        SwarmletError: An own module or a list of requirements cannot be read.
    """
    needed = imports.resolve(modules)
    source = requirement_sources.chosen(requirements, _main_file(), needed.installed, reporter.warn)
    return Environment(*source, tuple(own_files.packed(needed.own, reporter.warn)))


def _main_file() -> Path | None:
    """Return the user's script; ``None`` in a notebook, or under an installed program such as pytest."""
    file = getattr(sys.modules.get("__main__"), "__file__", None)
    path = Path(file).absolute() if isinstance(file, str) else Path()
    is_installed = "site-packages" in path.parts or path.parent == Path(sys.executable).parent
    return path if path.is_file() and not is_installed else None


def python_request(
    api: Api, command: Sequence[str], fields: Mapping[str, Any], reporter: Reporter
) -> SubmitRequest:
    """Return the request for a Python workload with further fields of a deploy file; upload what they name.

    Raises:
        SwarmletError: ``SWL-400`` with the faults of the fields.
    """
    if not fields:
        return SubmitRequest(kind=Kind.PYTHON, command=tuple(command))
    from swarmlet.client.deploy.single import request_of  # noqa: PLC0415 - loads the readers of files

    return request_of(api, {**fields, "kind": "python", "command": [*command]}, reporter)


def with_needs_of(
    api: Api, request: SubmitRequest, script: Path, fields: Mapping[str, Any], reporter: Reporter
) -> SubmitRequest:
    """Return the request for a script with the modules and packages that it imports, and upload them.

    Raises:
        SwarmletError: As :func:`prepare`.
    """
    taken, has_requirements = [file.path for file in request.files], "requirements" in fields
    files, packages = needs_of(
        script, taken, reporter.warn, has_requirements=has_requirements, is_library=True
    )
    if packages is not None:  # their versions are known to have wheels only for this Python
        version = str(fields.get("python_version", VERSION))
        return prepare(api, request, Environment(*packages, files), reporter, version).request
    for file in files:
        bring(api, file)
    return replace(request, files=(*request.files, *(file.request for file in files)))


def prepare(
    api: Api, request: SubmitRequest, environment: Environment, reporter: Reporter, version: str = VERSION
) -> Prepared:
    """Add an environment to a request, and upload what the cluster lacks.

    Args:
        api: The cluster.
        request: A Python workload.
        environment: What it needs.
        reporter: Takes progress.
        version: The minor version of Python that it needs.

    Raises:
        SwarmletError: ``SWL-406``: no node fits, or some can get no such Python or no wheel of a package.
    """
    request = replace(request, files=(*request.files, *(file.request for file in environment.files)))
    nodes = api.deployments.interpreters(request).items
    if not nodes:
        hint = "join one, or change the constraints;  stratoswarm nodes ls -o wide  shows the nodes"
        raise error(Code.NO_PACKAGES, detail="there is no node that this could run on", hint=hint)
    if environment.requirements:
        reporter.say(f"takes {len(environment.requirements)} packages from {environment.origin}")
    for file in environment.files:
        bring(api, file)
    bundles = _bundles(api, Requirements(environment.requirements, version), nodes, reporter)
    return Prepared(replace(request, packages=bundles), nodes)


def _bundles(
    api: Api, asked: Requirements, nodes: Sequence[InterpreterView], reporter: Reporter
) -> package_cache.Bundles:
    """Return the uploaded packages for all nodes: those of an earlier run, or new ones.

    A pure package of which the indexes have no wheel is packed from its installed files.
    """
    uploads = Uploads(".")
    lines = [_local_wheel(line, uploads, if_from_elsewhere=True) or line for line in asked.packages]
    is_fixed = all(_PINNED.fullmatch(line) or line.endswith(".whl") for line in lines)
    key = package_cache.key_of(
        [
            Path(line).read_bytes() if line.endswith(".whl") and Path(line).is_file() else line
            for line in lines
        ],
        asked.python_version,
        [(group.abi, group.platform, group.glibc) for group in nodes],
        python_builds.stored(),
    )
    if is_fixed and (known := package_cache.load(api, key)) is not None:
        return known
    from swarmlet.client.deploy.packages import for_nodes  # noqa: PLC0415 - a second run needs no pip

    asked = asked._replace(packages=tuple(lines))
    bundles = for_nodes(nodes, asked, uploads, reporter.say, lambda line: _local_wheel(line, uploads))
    uploads.bring(api)
    if is_fixed:
        package_cache.store(key, bundles)
    return bundles


def _local_wheel(line: str, uploads: Uploads, *, if_from_elsewhere: bool = False) -> str:
    """Return the path of a wheel of the installed package that satisfies a requirement, or nothing."""
    if is_requirements_file(line):
        return ""
    from swarmlet.client.environment import installed  # noqa: PLC0415 - only packages need it

    name = installed.name_of(line)
    if not installed.satisfies(line) or (if_from_elsewhere and not installed.is_from_elsewhere(name)):
        return ""
    return str(installed.as_wheel(name, uploads.temporary_folder()) or "")
