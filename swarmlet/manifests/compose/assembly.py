"""Makes one Compose file of several: of ``include``, ``extends`` and files that lie over each other. Pure.

All paths are relative to the project's folder, which is that of the first file. An included project has a
folder and variables of its own: its paths are changed and its variables filled in before it becomes a part.
"""

from __future__ import annotations

import posixpath
from collections.abc import Mapping, Sequence
from typing import Final, NamedTuple, Protocol

from swarmlet.manifests.budget import MOST_DEPTH, Budget, TooLargeError
from swarmlet.manifests.compose.interpolation import Missing, fill
from swarmlet.manifests.compose.merge import merge_files, merge_services
from swarmlet.manifests.document import Fault, FaultyError, Value, spend_on
from swarmlet.manifests.values import items_of, pairs_of, parts_of, text_of

#: Most files that one project reads, each as often as it is named.
MOST_FILES: Final = 200
_RESOURCES: Final = ("services", "volumes", "networks", "configs", "secrets")
_REMOTE: Final = ("https://", "http://", "git@", "ssh://", "oci://", "git://")

#: What a context of a build begins with that is on another machine, or another image.
_ELSEWHERE: Final = ("http://", "https://", "git@", "ssh://", "docker-image://", "service:", "oci-layout://")


class Disk(Protocol):
    """Reads files of this machine."""

    @property
    def budget(self) -> Budget:
        """The counter of all that was read."""
        ...

    def read(self, path: str) -> tuple[Value, list[Fault]]:
        """Return what a Compose file holds, and its faults.

        Raises:
            ValueError: Why it cannot be read; :class:`FaultyError` with the line.
        """
        ...

    def variables(self, path: str, known: Mapping[str, str]) -> Mapping[str, str]:
        """Return what a file of variables sets; its values may refer to ``known`` ones.

        Raises:
            ValueError: Why it cannot be read.
        """
        ...

    def has(self, path: str) -> bool:
        """Return whether there is a file."""
        ...


class _Project(NamedTuple):
    """What files have in common that were named together.

    Attributes:
        folder: Where their relative paths begin.
        variables: What ``${NAME}`` stands for.
        is_own: Whether it is the project that is deployed, whose variables are filled in later.
        within: The files that include it, from the outermost on.
    """

    folder: str
    variables: Mapping[str, str]
    is_own: bool = False
    within: tuple[str, ...] = ()


class _Origin(NamedTuple):
    """Where a service stands.

    Attributes:
        path: Its file.
        services: All services of that file.
        before: Those of files that this one lies over or includes, which are complete.
        project: Where the paths of the file begin, and its variables.
    """

    path: str
    services: Mapping[str, Value]
    before: Mapping[str, Value]
    project: _Project


def assemble(
    paths: Sequence[str], disk: Disk, variables: Mapping[str, str], missing: Missing, faults: list[Fault]
) -> Value:
    """Return the one Compose file that several stand for.

    Args:
        paths: The files, from the first to the one that lies over all others.
        disk: Reads them, and what they name.
        variables: What ``${NAME}`` stands for.
        missing: Gets the variables that included files lack.
        faults: Gets what cannot be.

    Raises:
        TooLargeError: The files repeat too much.
    """
    reader = _Reader(disk, missing, faults)
    top = reader.model(paths, _Project("", variables, is_own=True), Value(1, "", None))
    top.setdefault("services", Value(1, "services", {}))
    return Value(1, "", top)


class _Reader:
    """Reads the files of a project, and remembers how many they were."""

    def __init__(self, disk: Disk, missing: Missing, faults: list[Fault]) -> None:
        self._disk, self._missing, self._faults = disk, missing, faults
        self._budget = disk.budget
        self._count = 0
        self._files: dict[str, dict[str, Value]] = {}

    def model(self, paths: Sequence[str], project: _Project, asked: Value) -> dict[str, Value]:
        """Return what files have at their top, the later over the earlier; ``asked`` names them."""
        top: dict[str, Value] = {}
        for path in paths:
            if path in self._files:
                spend_on(asked._replace(content=self._files[path]), self._budget)
            parts = self._read(path, asked)
            within = project._replace(within=(*project.within, path))
            for entry in items_of(parts.pop("include", None)):
                top = merge_files(top, self._included(entry, within))
            services = parts_of(parts.get("services"))
            if services:
                origin = _Origin(path, services, parts_of(top.get("services")), project)
                content = {name: self._service(name, origin, ()) for name in services}
                parts["services"] = parts["services"]._replace(content=content)
            for name in ("configs", "secrets"):
                if not project.is_own and parts_of(parts.get(name)):
                    parts[name] = self._resources(parts[name], project)
            top = merge_files(top, parts)
        return top

    def _read(self, path: str, asked: Value) -> dict[str, Value]:
        """Return what is at the top of a file; nothing when it cannot be read."""
        self._count += 1
        if self._count > MOST_FILES + 1:
            return {}
        if path in self._files and self._count <= MOST_FILES:
            return dict(self._files[path])
        try:
            if self._count > MOST_FILES:
                raise ValueError(f"the project uses more than {MOST_FILES} Compose files")  # noqa: TRY301 - told as others are
            if path.startswith(_REMOTE):
                raise ValueError(f"{path[:80]} is a remote file: download it, and use the local copy")  # noqa: TRY301
            root, faults = self._disk.read(path)
            if "workloads" in parts_of(root) or not isinstance(root.content, dict):
                raise ValueError(f"{path} is not a Compose file")  # noqa: TRY301
        except FaultyError as fault:
            self._faults.append(fault.fault)
        except ValueError as fault:
            self._faults.append(asked.fault(str(fault)))
        else:
            self._faults += faults
            self._files[path] = parts_of(root)
            return dict(parts_of(root))
        return {}

    # ---- include

    def _included(self, entry: Value, project: _Project) -> dict[str, Value]:
        """Return the resources of an included project."""
        entry = fill(entry, project.variables, self._missing, self._budget)
        parts = parts_of(entry)
        names = [text_of(path) for path in items_of(parts.get("path") if parts else entry)]
        if not names or not all(names):
            self._faults.append(
                entry.fault("the entry must specify a file, such as  - path: common/compose.yaml")
            )
            return {}
        paths = [name if name.startswith(_REMOTE) else join(project.folder, name) for name in names]
        if len(project.within) > MOST_DEPTH:
            text = (
                f"includes are nested more than {MOST_DEPTH} levels deep: include the files from one "
                "top-level file"
            )
            raise TooLargeError(text, entry.line, entry.path)
        if paths[0] in project.within:
            way = " > ".join((*project.within[project.within.index(paths[0]) :], paths[0]))
            self._faults.append(entry.fault(f"a file includes itself: {way}"))
            return {}
        folder = text_of(parts.get("project_directory"))
        folder = join(project.folder, folder) if folder else posixpath.dirname(paths[0])
        variables = self._variables(parts.get("env_file"), folder, project)
        top = self.model(paths, _Project(folder, variables, within=project.within), entry)
        return {name: value for name, value in top.items() if name in _RESOURCES}

    def _variables(self, files: Value | None, folder: str, project: _Project) -> Mapping[str, str]:
        """Return the variables of an included project: those of this one, and what its files set besides."""
        default = join(folder, ".env")
        named = [(file, join(project.folder, text_of(file))) for file in items_of(files)]
        variables = dict[str, str]()
        if not named and self._disk.has(default):
            named = [(Value(1, "include", None), default)]
        for asked, path in named:
            try:
                variables |= self._disk.variables(path, {**variables, **project.variables})
            except ValueError as fault:
                self._faults.append(asked.fault(str(fault)))
        return {**variables, **project.variables}

    def _resources(self, section: Value, project: _Project) -> Value:
        """Return the configs or secrets of an included project as if they stood in the first file."""
        entries = {
            name: move_file(self._filled(entry, project), project.folder)
            for name, entry in parts_of(section).items()
        }
        return section._replace(content=entries)

    # ---- extends

    def _service(self, name: str, origin: _Origin, seen: tuple[tuple[str, str], ...]) -> Value:
        """Return a service with the keys of those that it extends; ``seen`` are those that extend it."""
        service, project = origin.services[name], origin.project
        if seen:
            spend_on(service, self._budget)
        keys = dict(parts_of(service))
        base = keys.pop("extends", None)
        own = service._replace(content=self._placed(keys, project)) if service.content else service
        if base is None:
            return own
        if len(seen) >= MOST_DEPTH:
            text = (
                f"extends is nested more than {MOST_DEPTH} levels deep: let the services extend one common "
                "base"
            )
            raise TooLargeError(text, base.line, base.path)
        base = fill(base, project.variables, self._missing, self._budget)
        other = text_of(base) or text_of(parts_of(base).get("service"))
        file = text_of(parts_of(base).get("file"))
        if file:
            origin = self._origin(file, base, project)
        if (origin.path, other) in (*seen, (origin.path, "" if file else name)):
            self._faults.append(base.fault("the service extends itself"))
        elif other in origin.services:
            extended = self._service(other, origin, (*seen, (origin.path, other)))
            if seen:  # each link of a row merges all that lies under it again
                spend_on(extended, self._budget)
            return service._replace(content=merge_services(parts_of(extended), parts_of(own)))
        elif other in origin.before:
            spend_on(origin.before[other], self._budget)
            return service._replace(content=merge_services(parts_of(origin.before[other]), parts_of(own)))
        elif origin.services or not file:
            where = f" in {file}" if file else ""
            self._faults.append(base.fault(f"there is no service {other!r}{where}"))
        return own

    def _origin(self, file: str, asked: Value, project: _Project) -> _Origin:
        """Return where the service stands that another one extends."""
        path = file if file.startswith(_REMOTE) else join(project.folder, file)
        services = parts_of(self._read(path, asked).get("services"))
        return _Origin(path, services, {}, project._replace(folder=posixpath.dirname(path)))

    def _placed(self, keys: dict[str, Value], project: _Project) -> dict[str, Value]:
        """Return keys of a service as if they stood in the first file."""
        if project.is_own and not project.folder:
            return keys
        if not project.is_own and "environment" in keys:
            pairs = dict(pairs_of(keys["environment"]))
            for name, value in pairs.items():
                if value.content is None and name in project.variables:
                    spend_on(value._replace(content=project.variables[name]), self._budget)
                    pairs[name] = value._replace(content=project.variables[name].replace("$", "$$"))
            keys = {**keys, "environment": keys["environment"]._replace(content=pairs)}
        filled = {name: self._filled(value, project) for name, value in keys.items()}
        return move_service(filled, project.folder)

    def _filled(self, value: Value, project: _Project) -> Value:
        """Return a value with its variables, which stays the same when they are filled in again."""
        return _escaped(fill(value, project.variables, self._missing, self._budget))


def _escaped(value: Value) -> Value:
    if isinstance(value.content, dict):
        return value._replace(content={name: _escaped(entry) for name, entry in value.content.items()})
    if isinstance(value.content, list):
        return value._replace(content=[_escaped(entry) for entry in value.content])
    return value if value.content is None else value._replace(content=value.content.replace("$", "$$"))


# ---- relative paths


def join(folder: str, path: str) -> str:
    """Return a path that is relative to ``folder``, relative to what ``folder`` is relative to."""
    return path if path.startswith(("/", "~")) else posixpath.normpath(posixpath.join(folder, path))


def move_service(keys: Mapping[str, Value], folder: str) -> dict[str, Value]:
    """Return the keys of a service whose paths were relative to ``folder``."""
    moved = dict(keys)
    if "env_file" in keys:
        files = [_moved_part(entry, "path", folder) for entry in items_of(keys["env_file"])]
        moved["env_file"] = keys["env_file"]._replace(content=files)
    if "volumes" in keys:
        volumes = [_moved_volume(entry, folder) for entry in items_of(keys["volumes"])]
        moved["volumes"] = keys["volumes"]._replace(content=volumes)
    if "build" in keys and keys["build"].content is not None:
        build = keys["build"]
        parts = {"context": build._replace(content="."), **parts_of(build)}
        moved["build"] = _moved_part(
            build._replace(content=parts) if parts_of(build) else build, "context", folder
        )
    return moved


def move_file(resource: Value, folder: str) -> Value:
    """Return a config or a secret whose ``file`` was relative to ``folder``."""
    return _moved_part(resource, "file", folder) if "file" in parts_of(resource) else resource


def _moved_part(value: Value, name: str, folder: str) -> Value:
    """Return a value whose path is its text, or its part ``name``."""
    parts = parts_of(value)
    if parts:
        return (
            value._replace(content={**parts, name: _moved_part(parts[name], "", folder)})
            if name in parts
            else value
        )
    text = text_of(value)
    return value if not text or text.startswith(_ELSEWHERE) else value._replace(content=_dotted(folder, text))


def _moved_volume(value: Value, folder: str) -> Value:
    parts = parts_of(value)
    if parts:
        is_path = text_of(parts.get("type")) == "bind" or text_of(parts.get("source")).startswith(".")
        return _moved_part(value, "source", folder) if is_path else value
    source, colon, rest = text_of(value).partition(":")
    return value._replace(content=_dotted(folder, source) + colon + rest) if source.startswith(".") else value


def _dotted(folder: str, path: str) -> str:
    """Return a joined path that cannot be taken for a name."""
    joined = join(folder, path)
    return joined if joined.startswith(("/", ".", "~")) else f"./{joined}"
