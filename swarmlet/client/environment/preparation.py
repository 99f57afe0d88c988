"""Gives a workload this program's version of Python, its packages and its own modules."""

from __future__ import annotations

import os
import re
import sys
from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path
from types import MappingProxyType
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from msgspec.structs import replace

from swarmlet.client.api import Api
from swarmlet.client.deploy import python_builds, wheel_files
from swarmlet.client.environment import imports, package_cache, places, plugins, requirement_sources
from swarmlet.client.environment.package_cache import Choice
from swarmlet.client.environment.script_needs import describe_packages, warn_of_lacking
from swarmlet.client.reporter import Reporter
from swarmlet.client.uploads import Local, Uploads, bring, look
from swarmlet.errors import Code, SwarmletError, error
from swarmlet.manifests.deploy_file.requirements import Locked, Requirements
from swarmlet.model.names import few
from swarmlet.model.uploads import InterpreterView
from swarmlet.model.workload import Kind
from swarmlet.model.workload_requests import PackagesRequest, SubmitRequest

if TYPE_CHECKING:
    from importlib.metadata import Distribution

    from swarmlet.client.environment.own_packages import OwnPackages

#: Pickled functions run only on the minor version that made them.
VERSION: Final = f"{sys.version_info.major}.{sys.version_info.minor}"
_PINNED: Final = re.compile(r"[\w.-]+(\[.*\])?==[\w.!+]+( ;.*)?")


class Environment(NamedTuple):
    """What a program needs.

    Attributes:
        requirements: Its packages.
        origin: Where they are named, in words.
        locked: Those of them that a lock names.
        named: Those of them that the user has listed.
        files: Further files for its directory, such as the descriptions of its own packages.
        imported: The other top-level modules that it imports in any case.
        stamps: For each installed requirement, a digest that changes with its files.
        own: The paths of its own top-level modules.
    """

    requirements: tuple[str, ...]
    origin: str
    locked: tuple[Locked, ...]
    named: frozenset[str]
    files: tuple[Local, ...]
    imported: frozenset[str]
    stamps: Mapping[str, str] = MappingProxyType({})
    own: Mapping[str, tuple[Path, ...]] = MappingProxyType({})

    def list_import_folders(self) -> list[str]:
        """Return the folders from which this program imports its own modules, in their order."""
        holding = (os.path.normpath(path.parent) for paths in self.own.values() for path in paths)
        return [*dict.fromkeys((*places.list_import_folders(), *holding))]

    def covers(self, other: Environment) -> bool:
        """Return whether this environment has all that another one has, in the same versions."""
        return self.has_files_of(other) and {*other.requirements} <= {*self.requirements}

    def has_files_of(self, other: Environment) -> bool:
        """Return whether this environment has the files of another, and no other state of a package."""
        has_own = {file.request for file in other.files} <= {file.request for file in self.files}
        both = {*self.requirements} & {*other.requirements}
        return has_own and all(self.stamps.get(line) == other.stamps.get(line) for line in both)


class Prepared(NamedTuple):
    """A request whose files the cluster has, the nodes that may run it, and what its packages provide."""

    request: SubmitRequest
    nodes: tuple[InterpreterView, ...]
    modules: frozenset[str] = frozenset()


def environment_of(
    modules: Iterable[str], requirements: Sequence[str] | None, reporter: Reporter
) -> Environment:
    """Return the environment for code that imports ``modules``.

    Args:
        modules: Names of modules, own and installed ones.
        requirements: The packages; ``None`` for those of the script's block, ``uv.lock`` or this Python.
        reporter: Takes warnings.

    Raises:
        SwarmletError: A list of requirements cannot be read.
    """
    modules = [*modules]
    needed = imports.resolve(modules)
    source = requirement_sources.chosen(
        requirements, main_file(), needed.installed, reporter.warn, needed.missing
    )
    distributions, stamps = _installed(source.requirements)
    if editable := _editable_modules(distributions) - needed.own.keys():
        needed = imports.resolve([*modules, *editable])._replace(sure=needed.sure)
    return Environment(*source, describe_packages(needed), needed.sure, stamps, needed.own)


def _installed(requirements: Sequence[str]) -> tuple[list[Distribution], dict[str, str]]:
    """Return the installed distributions that satisfy some requirements, and their stamps."""
    if not requirements:
        return [], {}
    from swarmlet.client.environment import installed, installed_files  # noqa: PLC0415 - only packages need it

    found = {line: one for line in requirements if (one := installed.satisfying(line)) is not None}
    return [*found.values()], {line: installed_files.Files(one).stamp() for line, one in found.items()}


def _editable_modules(found: Iterable[Distribution]) -> set[str]:
    """Return the top-level modules of the editable installs among some distributions."""
    names = (name for one in found if plugins.is_editable(one) for name in plugins.top_modules(one))
    return {name for name in names if imports.is_here(name)}


def main_file() -> Path | None:
    """Return the user's script; ``None`` in a notebook, or under an installed program such as pytest."""
    file = getattr(sys.modules.get("__main__"), "__file__", None)
    path = Path(os.path.abspath(file) if isinstance(file, str) else "")  # noqa: PTH100 - it removes ".."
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
        from swarmlet.client.deploy.packages import without_nodes  # noqa: PLC0415 - loads what runs pip

        raise without_nodes(api, "there is no node")
    if environment.requirements:
        reporter.say(f"using {len(environment.requirements)} packages from {environment.origin}")
    for file in environment.files:
        bring(api, file)
    asked = Requirements(environment.requirements, version, locked=environment.locked)
    choice = _with_installed(api, asked, nodes, reporter)
    for name in sorted(choice.doubts.keys() - environment.named):
        hint = f"to accept that, list {name} in  requirements;  or choose other nodes with  constraints"
        raise error(Code.NO_PACKAGES, detail=choice.doubts[name], hint=hint)
    warn_of_lacking(environment.imported, choice.modules, request.files, reporter.warn)
    return Prepared(replace(request, packages=choice.bundles), nodes, choice.modules)


def _with_installed(
    api: Api, asked: Requirements, nodes: Sequence[InterpreterView], reporter: Reporter
) -> Choice:
    """Return the uploaded packages; what they need has its installed version, if all of them allow it."""
    if not asked.packages:
        return _chosen(api, asked, nodes, reporter, None)
    from swarmlet.client.environment import installed  # noqa: PLC0415 - only packages need it

    is_complete = asked.locked or all(map(installed.satisfying, asked.packages))
    if not is_complete and (preferred := installed.preferred(asked.packages)):
        try:
            return _with_own(api, asked._replace(packages=(*asked.packages, *preferred)), nodes, reporter)
        except SwarmletError as failure:
            if failure.code != Code.NO_PACKAGES:
                raise
        _with_own(api, asked, nodes, reporter)  # a fault of the requirements themselves comes first
        raise error(
            Code.NO_PACKAGES,
            detail=f"the requirements conflict with the installed version of one of {few(preferred, 8)}",
            hint="install the requirements on this machine too, or list that package in  requirements",
        )
    return _with_own(api, asked, nodes, reporter)


def _with_own(api: Api, asked: Requirements, nodes: Sequence[InterpreterView], reporter: Reporter) -> Choice:
    """Return the uploaded packages, with the pure ones that are packed here."""
    from swarmlet.client.environment.own_packages import OwnPackages  # noqa: PLC0415 - as above

    own = OwnPackages(Uploads("."))
    is_same = asked.python_version == VERSION
    for_pip, wheels = own.split(asked.packages, is_locked=bool(asked.locked), is_same_python=is_same)
    choice = _chosen(api, asked._replace(packages=for_pip), nodes, reporter, own)
    packed = [look(wheel, wheel.name) for wheel in wheels]
    for file in packed:
        bring(api, file)
    names = {wheel_files.name_of(wheel.name).name for wheel in wheels}

    def joined(bundle: PackagesRequest) -> PackagesRequest:
        others = (
            one for one in bundle.files if one.unpack or wheel_files.name_of(one.path).name not in names
        )
        return replace(bundle, files=(*others, *(file.request for file in packed)))

    return Choice(
        tuple(map(joined, choice.bundles)),
        choice.modules.union(*map(wheel_files.modules_in, wheels)),
        choice.doubts,
    )


def _chosen(
    api: Api,
    asked: Requirements,
    nodes: Sequence[InterpreterView],
    reporter: Reporter,
    own: OwnPackages | None,
) -> Choice:
    """Return the uploaded packages that pip chooses for all nodes: those of an earlier run, or new ones."""
    locked = [one for one in asked.locked if one.line in asked.packages]
    is_fixed = all(_PINNED.fullmatch(line) or package_cache.has_wheel(line) for line in asked.packages)
    is_fixed = is_fixed and not any(one.source.startswith("file:") for one in locked)
    groups = [(group.abi, group.platform, group.glibc, group.patch) for group in nodes]
    stamps = own.stamps(asked.packages) if own and is_fixed else []
    key = package_cache.key_of(
        asked.packages, locked, stamps, asked.python_version, groups, python_builds.stored()
    )
    if is_fixed and (known := package_cache.load(api, key)) is not None:
        return known
    from swarmlet.client.deploy.packages import for_nodes, modules_of  # noqa: PLC0415 - a second run needs no pip

    uploads = Uploads(".")
    bundles = for_nodes(nodes, asked, uploads, reporter.say, own)
    uploads.bring(api)
    choice = Choice(bundles, frozenset(modules_of(bundles, uploads)), own.doubts if own else {})
    if is_fixed:
        package_cache.store(key, choice)
    return choice
