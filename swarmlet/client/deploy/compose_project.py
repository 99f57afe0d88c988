"""Finds the Compose files that a deployment means, as Compose does, and reads what they name."""

from __future__ import annotations

import contextlib
import functools
import os
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Final, NamedTuple

from swarmlet.client.api import Api
from swarmlet.client.deploy.compose_paths import KnownPaths
from swarmlet.client.deploy.options import DeployOptions
from swarmlet.client.inputs import descriptor_of, open_input
from swarmlet.config.text_decoding import MOST_BYTES, UnclearError, text_of
from swarmlet.errors import usage_error
from swarmlet.manifests import document
from swarmlet.manifests.budget import VALUES_OF_ENTRY, Budget, TooLargeError
from swarmlet.manifests.compose import assembly, convert, leniency, refusals
from swarmlet.manifests.compose.interpolation import Missing
from swarmlet.manifests.compose.merge import TAGS
from swarmlet.manifests.compose.ports import Taken
from swarmlet.manifests.compose.values import items_of, parts_of
from swarmlet.manifests.compose.values import text_of as value_text
from swarmlet.manifests.document import Fault, Value
from swarmlet.manifests.variables import raw_variables, variables_in
from swarmlet.model.devices import asked, find_lent, name_of
from swarmlet.model.names import few, to_node_name
from swarmlet.model.requests import MOST_SECRET
from swarmlet.model.views import NodeView

#: The files that Compose looks for, in its order, and those that it lays over them.
_NAMES: Final = ("compose.yaml", "compose.yml", "docker-compose.yml", "docker-compose.yaml")
_OVERRIDES: Final = tuple(name.replace(".", ".override.") for name in _NAMES)
#: What projects call the file from which a ``.env`` is made.
_EXAMPLES: Final = (
    ".env.example", ".env.sample", ".env.template", ".env.dist", "env.example", "example.env", "sample.env",
)  # fmt: skip
#: Most devices that one notice names.
_NAMED: Final = 6
_NOT_BUILT: Final = (
    "no container engine here can build it: build it elsewhere,  stratoswarm image push  it, and name it as"
    "  image;  or start Docker, or Podman's  podman.socket"
)


class Chosen(NamedTuple):
    """The files to deploy: each lies over those before.

    Attributes:
        paths: Their names, at least one.
        is_found: Whether nobody named the first file.
        is_whole: Whether no file beside the first lies over it, unless it is named.
    """

    paths: Sequence[str]
    is_found: bool = False
    is_whole: bool = False


def choose(names: Sequence[str], environment: Mapping[str, str]) -> Chosen:
    """Return the files that a command line means.

    A folder, or nothing, means what ``docker compose`` finds there: ``COMPOSE_FILE``, or a usual name.

    Raises:
        SwarmletError: ``SWL-400`` when there is none.
    """
    if len(names) > 1:
        return Chosen(names, is_whole=True)
    if names and not (names[0] != "-" and Path(names[0]).expanduser().is_dir()):
        return Chosen(names)
    folder = Path(names[0]).expanduser() if names else Path()
    settings = _settings(folder, environment) | ({} if names else dict(environment))
    if files := settings.get("COMPOSE_FILE"):
        separator = settings.get("COMPOSE_PATH_SEPARATOR") or os.pathsep
        return Chosen([str(folder / name) for name in files.split(separator)], is_found=True, is_whole=True)
    for place in (folder, *([] if names else Path.cwd().parents)):
        for name in _NAMES:
            if (place / name).is_file():
                return Chosen([str(place / name)], is_found=True)
    where = f"the folder {names[0]} has" if names else "this folder has"
    raise usage_error(f"{where} no compose.yaml, and no file was named", "stratoswarm deploy FILE")


def has_project(folder: Path, environment: Mapping[str, str]) -> bool:
    """Return whether :func:`choose` finds a Compose file in a folder that was named."""
    return bool(_settings(folder, environment).get("COMPOSE_FILE")) or any(
        (folder / name).is_file() for name in _NAMES
    )


def _env_files(environment: Mapping[str, str]) -> list[str] | None:
    """Return the files that Compose reads in place of ``.env``; ``None`` if it reads that."""
    if names := environment.get("COMPOSE_ENV_FILES"):
        return [str(Path.cwd() / name) for name in names.split(",")]
    return [] if environment.get("COMPOSE_DISABLE_ENV_FILE", "").lower() in {"1", "t", "true"} else None


def _settings(folder: Path, environment: Mapping[str, str]) -> dict[str, str]:
    """Return what the ``.env`` of a folder sets, or the files in its place, as far as they can be read."""
    env_files, settings = _env_files(environment), dict[str, str]()
    for path in [".env"] if env_files is None else env_files:
        with contextlib.suppress(ValueError, TooLargeError):
            settings |= _variables(folder / path, environment, Budget())
    return settings


def _variables(
    path: Path,
    known: Mapping[str, str],
    budget: Budget,
    unset: set[str] | None = None,
    *,
    is_raw: bool = False,
) -> dict[str, str]:
    """Return what a file of variables sets.

    Raises:
        ValueError: Why it cannot be read.
        TooLargeError: Its values grow too long.
    """
    try:
        with path.open("rb") as file:
            text = text_of(file.read(MOST_BYTES + 1))
        budget.spend(values=VALUES_OF_ENTRY * (text.count("\n") + 1), size=len(text))
        return raw_variables(text, known) if is_raw else variables_in(text, known, unset, budget)
    except TooLargeError as error:
        raise error.at(document.Line(1, str(path).removeprefix(f"{Path.cwd()}/"))) from None
    except UnclearError as fault:
        raise ValueError(f"the file {path} {fault}") from None
    except OSError as fault:
        raise ValueError(f"the file {path} cannot be read: {(fault.strerror or '').lower()}") from None


def _can_build() -> bool:
    from swarmlet.client.docker.builds import find_builder  # noqa: PLC0415 - few files need it

    return find_builder() is not None


def environment_of(options: DeployOptions) -> Mapping[str, str]:
    """Return the variables that a deployment begins with."""
    return os.environ if options.environment is None else options.environment


def folder_of(path: str) -> str:
    """Return the folder of a file, from which its relative paths begin."""
    return "." if descriptor_of(path) is not None else os.path.dirname(os.path.expanduser(path))  # noqa: PTH111, PTH120 - a text


def read_bytes(path: str) -> bytes:
    """Return the beginning of a file, one byte more than it may have at most.

    Raises:
        OSError, ValueError: It cannot be read.
    """
    with open_input(path) as file:
        return file.read(document.MOST_BYTES + 1)


def read_first(data: bytes, name: str, budget: Budget | None = None) -> tuple[Value, list[Fault]]:
    """Return what a deploy file or a Compose file holds, and its faults; standard input has no name.

    Raises:
        FaultyError: It cannot be read.
    """
    root, faults = document.read(data, name, budget=budget)
    return document.read(data, name, TAGS) if faults and convert.is_compose(root) else (root, faults)


class Project:
    """A Compose file with all that belongs to it."""

    def __init__(
        self,
        chosen: Chosen,
        first: tuple[Value, list[Fault]],
        budget: Budget,
        api: Api,
        options: DeployOptions,
    ) -> None:
        """Begin with the first file, which was read already; the rest is for :class:`KnownPaths`."""
        self._first, self.budget = first, budget
        self._loaded: dict[tuple[str, bool], Mapping[str, str]] = {}
        #: The files that the project's own files name, and that were read.
        self.named: list[Path] = []
        self._typed = folder_of(chosen.paths[0])
        self._api, self._places = api, KnownPaths(self._typed, api, adopts=options.adopt)
        self._folder = Path(os.path.abspath(self._typed))  # noqa: PTH100 - a link to a folder keeps its name
        self.paths = [*chosen.paths]
        if not chosen.is_whole and chosen.paths[0] != "-":
            self.paths += self._override(Path(chosen.paths[0]))
        self._given = dict(environment_of(options))
        self._environment = dict(self._given)
        env_files = _env_files(self._environment)
        self._advice = self._advise() if env_files is None else ""
        self._lost, self._faults = list[Fault](), list[Fault]()
        #: What the owner of a device has to allow first.
        self.asks: list[Fault] = []
        #: Devices that no node lends.
        self.unlent: list[Fault] = []
        self._spare: Mapping[Fault, bool] = {}
        if not self._advice:
            self._load_variables([".env"] if env_files is None else env_files)
        relative = [self._relative(path) for path in self.paths]
        missing = Missing(self._lost, self._faults)
        self.root = assembly.assemble(relative, self, self._environment, missing, self._faults)
        missing.report()

    def _load_variables(self, paths: Sequence[str]) -> None:
        """Add the variables of files; a later file goes before an earlier one, the environment before all."""
        for path in paths:
            unset = set[str]()
            try:
                self._environment |= self.variables(path, self._environment, unset) | self._given
            except ValueError as fault:
                self._faults.append(Fault(1, "", str(fault)))
            if unset:
                names = few([f"${name}" for name in sorted(unset)], _NAMED)
                notice = (
                    f"has nothing for {names}, which is not set:  single quotation marks keep a $ as it is"
                )
                self._lost.append(Fault(1, Path(path).name, notice))

    def _override(self, path: Path) -> list[str]:
        """Return the file that lies over the first one without being named."""
        usual = (f"{path.stem}.override.yaml", f"{path.stem}.override.yml")
        names = _OVERRIDES if path.name in _NAMES else usual
        return [str(path.with_name(name)) for name in names if self.has(name)][:1]

    def _advise(self) -> str:
        """Return what makes a ``.env``, where there is none."""
        if self.has(".env"):
            return ""
        example = next((name for name in _EXAMPLES if self.has(name)), None)
        target = os.path.join(self._typed, ".env")  # noqa: PTH118 - a text
        if example is None:
            return f"write {target} with a line  NAME=VALUE  for each"
        return f"cp {os.path.join(self._typed, example)} {target}  begins one"  # noqa: PTH118

    # ---- what ``compose_files.Disk`` asks for

    def has(self, path: str) -> bool:
        """Return whether there is a file."""
        return (self._folder / path).is_file()

    def variables(
        self, path: str, known: Mapping[str, str], unset: set[str] | None = None, *, is_raw: bool = False
    ) -> dict[str, str]:
        """Return what a file of variables sets.

        Raises:
            ValueError: Why it cannot be read.
        """
        self.named.append(self._folder / Path(path).expanduser())
        try:
            return _variables(
                self._folder / Path(path).expanduser(), known, self.budget, unset, is_raw=is_raw
            )
        except ValueError as fault:
            raise ValueError(str(fault).replace(f"{self._folder}/", "", 1)) from None

    def read(self, path: str) -> tuple[Value, list[Fault]]:
        """Return what a Compose file holds, and its faults.

        Raises:
            ValueError: Why it cannot be read; ``FaultyError`` with the line.
        """
        if path == self._relative(self.paths[0]):
            return self._first
        if path not in map(self._relative, self.paths):
            self.named.append(self._folder / Path(path).expanduser())
        name = path if path == "-" else os.path.normpath(os.path.join(self._typed, path))  # noqa: PTH118
        try:
            data = read_bytes(path if path == "-" else str(self._folder / Path(path).expanduser()))
        except OSError as fault:
            raise ValueError(f"the file {name} cannot be read: {(fault.strerror or '').lower()}") from None
        return document.read_further(data, name, TAGS, self.budget)

    def _relative(self, path: str) -> str:
        return path if path == "-" else os.path.relpath(os.path.expanduser(path), self._folder)  # noqa: PTH111

    # ---- all of it

    def converted(self) -> convert.Converted:
        """Return the deploy file that the project stands for."""
        lost, faults = [*self._lost], [*self._faults]
        missing = Missing(lost, faults, self._advice)
        name = self._environment.get("COMPOSE_PROJECT_NAME", self._folder.name)
        converted = convert.convert(
            self.root,
            self._environment,
            self._load,
            to_node_name(name) or "compose",
            missing=missing,
            paths=self._places,
            taken=self._taken,
        )
        if converted.builds and not _can_build():
            faults += (build.where.fault(_NOT_BUILT) for build in converted.builds.values())
        missing.report()
        self.asks = [
            ask.fault._replace(text=ask.fault.text.replace(" NODE ", f" {self._node} "))
            for ask in converted.asks
            if ask.right not in self._allowed
        ]
        faults += self.asks
        self._spare = converted.spare
        self.unlent = [*self._unlent(converted.root)]
        if self.unlent:
            paths = few([fault.text for fault in self.unlent], _NAMED)
            several = f"and others are lent by no node ({paths}):  --without devices  leaves them out"
            notice = several if self.unlent[1:] else "is lent by no node:  --without devices  leaves it out"
            lost.append(self.unlent[0]._replace(text=notice))
        return converted._replace(lost=lost + converted.lost, faults=faults + converted.faults)

    def _load(self, path: str, is_raw: bool) -> Mapping[str, str]:
        """Return the variables of an ``env_file``, which is read once for all services."""
        if (path, is_raw) not in self._loaded:
            self._loaded[path, is_raw] = self.variables(path, self._environment, is_raw=is_raw)
        return self._loaded[path, is_raw]

    def _unlent(self, root: Value) -> Iterator[Fault]:
        """Yield the devices that no node lends, unless there is no node yet."""
        entries = [
            entry
            for workload in parts_of(parts_of(root).get("workloads")).values()
            for entry in items_of(parts_of(workload).get("devices"))
        ]
        if not entries or not self._nodes:
            return
        lent = [device for node in self._nodes for device in node.profile.devices]
        for entry in entries:
            source = asked(value_text(entry)).source
            if not any(find_lent(lent, name) for name in (source, name_of(source)) if name):
                yield entry.fault(source)

    def _taken(self, app: str) -> Taken:
        """Return the published ports of all workloads that are not of an application."""
        return {
            (port.publish, port.is_udp): workload.name
            for workload in self._api.workloads.list().items
            for port in workload.spec.ports
            if port.publish and workload.spec.app != app
        }

    @functools.cached_property
    def _allowed(self) -> frozenset[str]:
        """Return what the owner of any node allows."""
        return frozenset(right for node in self._nodes for right in node.capabilities)

    @property
    def _node(self) -> str:
        """Return the name of the only node, or what stands for one of several."""
        return self._nodes[0].name if len(self._nodes) == 1 else "NODE"

    @functools.cached_property
    def _nodes(self) -> tuple[NodeView, ...]:
        return self._api.nodes.list().items

    def values_of(self, secrets: Mapping[str, Value], faults: list[Fault]) -> dict[str, bytes]:
        """Return the values of secrets from their files and variables; add to ``faults`` what has none."""
        values = {}
        for name, secret in secrets.items():
            try:
                values[name] = self._value_of(secret)
            except ValueError as fault:
                faults.append(secret.fault(str(fault)))
        return values

    def _value_of(self, secret: Value) -> bytes:
        """Return the value of a secret.

        Raises:
            ValueError: Why it has none; the message has nothing of the value.
        """
        parts = parts_of(secret)
        path, variable = (value_text(parts.get(name)) for name in ("file", "environment"))
        if variable:
            if variable not in self._environment:
                raise ValueError(f"the variable {variable} is not set")
            value, source = self._environment[variable].encode(), f"the variable {variable}"
        else:
            source = f"the file {path}"
            self.named.append(self._folder / Path(path).expanduser())
            try:
                with (self._folder / Path(path).expanduser()).open("rb") as file:
                    value = file.read(MOST_SECRET + 1)
            except OSError as fault:
                raise ValueError(f"{source} cannot be read: {(fault.strerror or '').lower()}") from None
        if not 0 < len(value) <= MOST_SECRET:
            raise ValueError(f"{source} {'has too much for a secret' if value else 'is empty'}")
        return value

    def leave_out(self, faults: Iterable[Fault], keys: Collection[str]) -> bool:
        """Leave refused values of some keys out of the project; return whether there were any."""
        self.root, notices = refusals.leave_out(self.root, faults, keys, self._spare)
        self._lost += notices
        return bool(notices)

    def leave_out_lenient(self, faults: Iterable[Fault]) -> bool:
        """Leave out refused values that stop no deployment; return whether there were any."""
        self.root, notices = leniency.leave_out(self.root, faults)
        self._lost += notices
        return bool(notices)

    def refused_keys(self, faults: Iterable[Fault]) -> tuple[list[str], bool]:
        """Return the refused keys without which the project may run, and whether these are all faults."""
        return refusals.refused_keys(self.root, faults, self._spare)
