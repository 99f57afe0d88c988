"""Makes a deploy file of a Compose project, with its variables and secrets, for one cluster. Pure."""

from __future__ import annotations

import functools
import posixpath
from collections.abc import Collection, Iterable, Iterator, Mapping
from pathlib import PurePath
from typing import Final

from swarmlet.manifests import document
from swarmlet.manifests.budget import Budget
from swarmlet.manifests.compose import assembly, env_files, fleet, host_access, refusals, to_deploy_file
from swarmlet.manifests.compose.interpolation import Missing
from swarmlet.manifests.compose.merge import TAGS, merge_files
from swarmlet.manifests.compose.ports import Taken
from swarmlet.manifests.compose.storage.known_paths import KnownPaths
from swarmlet.manifests.compose.to_deploy_file import PROJECT_NAME
from swarmlet.manifests.document import Fault, Value
from swarmlet.manifests.facts import ComposeFacts
from swarmlet.manifests.files import Files
from swarmlet.manifests.losses import Loss, classify
from swarmlet.manifests.options import LoadOptions
from swarmlet.manifests.values import items_of, parts_of, text_of
from swarmlet.manifests.variables import LATER, defer
from swarmlet.model.devices import asked, entries_for, find_lent, name_of
from swarmlet.model.names import few, to_node_name
from swarmlet.model.requests import MOST_SECRET
from swarmlet.model.warning_classes import Harmless
from swarmlet.model.workload import privileges_of

#: The files that Compose looks for, in its order, and those that it lays over them.
NAMES: Final = ("compose.yaml", "compose.yml", "docker-compose.yml", "docker-compose.yaml")
_OVERRIDES: Final = tuple(name.replace(".", ".override.") for name in NAMES)
#: What projects call the file from which a ``.env`` is made.
_EXAMPLES: Final = (
    ".env.example", ".env.sample", ".env.template", ".env.dist", "env.example", "example.env", "sample.env",
)  # fmt: skip
#: Most devices that one notice names.
_NAMED: Final = 6
_NOT_BUILT: Final = (
    "cannot build the image, because no container engine is available on this machine: start Docker or "
    "Podman's  podman.socket;  or build the image elsewhere, upload it with  stratoswarm image push  and "
    "set its name as  image"
)


def read_first(data: bytes, name: str, budget: Budget) -> tuple[Value, list[Fault]]:
    """Return what a deploy file or a Compose file holds, and its faults.

    Only Compose has tags, and documents that lie over each other.
    """
    try:
        root, faults = document.read(data, name, budget=budget)
    except document.FaultyError as error:
        if str(error) != document.SEVERAL_DOCUMENTS:
            raise
        documents, faults = document.read_documents(data, TAGS, budget)
        if len(documents) > assembly.MOST_FILES or not all(map(parts_of, documents)):
            raise
        root = Value(1, "", functools.reduce(merge_files, map(parts_of, documents), dict[str, Value]()))
        if not to_deploy_file.is_compose(root):
            raise
        return root, faults
    return document.read(data, name, TAGS) if faults and to_deploy_file.is_compose(root) else (root, faults)


class Project:
    """A Compose file with all that belongs to it."""

    def __init__(  # noqa: PLR0913, PLR0917 - what the loader is given, and what it has read
        self,
        files: Files,
        first: tuple[Value, list[Fault]],
        budget: Budget,
        environment: Mapping[str, str],
        facts: ComposeFacts,
        options: LoadOptions,
    ) -> None:
        """Begin with the first file, which was read already; the rest is as for ``loader.load``."""
        self._first, self.budget = first, budget
        self._folder, self._facts = files.folder, facts
        self._places = KnownPaths(files.folder, facts, options)
        self.options = options
        self._contents = {self._relative(path): data for path, data in files.contents.items()}
        self._loaded: dict[tuple[str, bool], Mapping[str, str]] = {}
        #: The Compose files that were read, by their paths in the folder.
        self.texts = {self._relative(files.paths[0]): files.contents[files.paths[0]]}
        self.paths = [*files.paths]
        if not files.is_whole and files.paths[0] != "-":
            self.paths += self._override(PurePath(files.paths[0]))
        if options.project_name:
            environment = {**environment, PROJECT_NAME: options.project_name}
        #: What the owner of a device has to allow first.
        self.asks: list[Fault] = []
        #: Devices that no node lends.
        self.unlent: list[Fault] = []
        self._spare: Mapping[Fault, bool] = {}
        self._assemble(environment)
        if deferred := {name: defer(name) for name in fleet.list_variables(self.root)}:
            self._assemble({**environment, **deferred})

    def _assemble(self, environment: Mapping[str, str]) -> None:
        """Read ``.env`` and all Compose files, with some variables that go before those of ``.env``."""
        dotenv = env_files.read_dotenv(self._folder, environment, self.budget)
        self._environment = {**dotenv.variables, **environment}
        self._is_named_by_dotenv = PROJECT_NAME not in environment and bool(
            dotenv.variables.get(PROJECT_NAME)
        )
        self._advice = self._advise() if dotenv.is_missing else ""
        self._lost, self._faults = dotenv.notices, dotenv.faults
        #: The files that the project's own files name, and that were read.
        self.named = dotenv.paths
        relative = [self._relative(path) for path in self.paths]
        missing = Missing(self._lost, self._faults)
        self.root = assembly.assemble(relative, self, self._environment, missing, self._faults)
        missing.report()

    @property
    def environment(self) -> Mapping[str, str]:
        """All variables that the files may use."""
        return self._environment

    @property
    def is_named_by_folder(self) -> bool:
        """Whether neither the file nor a variable or option names the app."""
        return "name" not in parts_of(self.root) and not self._environment.get(PROJECT_NAME)

    @property
    def overridden_name(self) -> str:
        """The ``name`` of the file, if ``.env`` names the project too."""
        return text_of(parts_of(self.root).get("name")) if self._is_named_by_dotenv else ""

    @property
    def env_files(self) -> dict[str, Mapping[str, str]]:
        """The variables of each ``env_file`` that was read, by its path."""
        return {path: variables for (path, _), variables in self._loaded.items()}

    def _override(self, path: PurePath) -> list[str]:
        """Return the file that overrides the first one without being named."""
        usual = (f"{path.stem}.override.yaml", f"{path.stem}.override.yml")
        names = _OVERRIDES if path.name in NAMES else usual
        return [str(path.with_name(name)) for name in names if self.has(name)][:1]

    def _advise(self) -> str:
        """Return what makes the missing ``.env``."""
        example = next((name for name in _EXAMPLES if self.has(name)), None)
        target = posixpath.join(self._folder.typed, ".env")
        if example is None:
            return f"create {target} with a line  NAME=VALUE  for each variable"
        return f"cp {posixpath.join(self._folder.typed, example)} {target}  creates one from the example"

    # ---- what ``assembly.Disk`` asks for

    def has(self, path: str) -> bool:
        """Return whether there is a file."""
        return self._folder.is_file(path)

    def variables(self, path: str, known: Mapping[str, str], *, is_raw: bool = False) -> dict[str, str]:
        """Return what a file of variables sets.

        Raises:
            ValueError: Why it cannot be read.
        """
        self.named.append(path)
        return env_files.read_variables(self._folder, path, known, self.budget, self._lost, is_raw=is_raw)

    def read(self, path: str) -> tuple[Value, list[Fault]]:
        """Return what a Compose file holds, and its faults.

        Raises:
            ValueError: Why it cannot be read; ``FaultyError`` with the line.
        """
        if path == self._relative(self.paths[0]):
            return self._first
        if path not in map(self._relative, self.paths):
            self.named.append(path)
        name = path if path == "-" else posixpath.normpath(posixpath.join(self._folder.typed, path))
        try:
            is_given = path in self._contents
            data = self._contents[path] if is_given else self._folder.read(path, document.MOST_BYTES + 1)
        except OSError as fault:
            raise ValueError(f"the file {name} cannot be read: {(fault.strerror or '').lower()}") from None
        self.texts[path] = data
        return document.read_further(data, name, TAGS, self.budget)

    def _relative(self, path: str) -> str:
        return path if path == "-" else self._folder.relative(path)

    # ---- all of it

    def converted(self) -> to_deploy_file.Converted:
        """Return the deploy file that the project stands for.

        Where one service is privileged, the others need no further permission for the host's network or its
        devices: the app has root there anyway. Those that lack such a permission become privileged too, and
        stay so.
        """
        converted = self._converted()
        lacking = refusals.services_with(self.root, [*self.asks, *self.unlent], self.options.without)
        if lacking and not converted.is_privileged and host_access.KEYS.isdisjoint(self.options.without):
            deployed = self._places.deployed(text_of(parts_of(converted.root).get("app")))
            privileged = {spec.own_name for spec in deployed if privileges_of(spec)}
            lacking = frozenset(name for name in lacking if to_node_name(name) in privileged)
        elif not converted.is_privileged:
            lacking = frozenset()
        return self._converted(lacking) if lacking else converted

    def _converted(self, privileged_too: Collection[str] = ()) -> to_deploy_file.Converted:
        lost, faults = list[Loss](), [*self._faults]
        missing = Missing(lost, faults, self._advice)
        name = PurePath(self._folder.absolute(".")).name
        converted = to_deploy_file.convert(
            self.root,
            self._environment,
            self._load,
            to_node_name(name) or "compose",
            missing=missing,
            paths=self._places,
            taken=self._taken,
            privileged=self._is_privileged,
            privileged_too=privileged_too,
            without=self.options.without,
        )
        needed = [build for build in converted.builds.values() if self.options.build or not build.image]
        if needed and not self._facts.can_build:
            faults += (build.where.fault(_NOT_BUILT) for build in needed)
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
            several = (
                f"and other devices are not shared by any node ({paths}):  --without devices  deploys "
                "without them"
            )
            notice = (
                several
                if self.unlent[1:]
                else "is not shared by any node:  --without devices  deploys without the device"
            )
            entries = entries_for(dict.fromkeys(fault.text for fault in self.unlent[:_NAMED]))
            notice += (
                f". To share the hardware, add {entries} to SWARM_DEVICES on {self._node}, and restart the "
                "agent on that node"
            )
            lost.append(classify(Harmless.FAILS_OPENLY, self.unlent[0]._replace(text=notice)))
        return converted._replace(lost=self._lost + lost + converted.lost, faults=faults + converted.faults)

    def _is_privileged(self, app: str) -> bool:
        """Return whether the user says so, or else the application is privileged and keeps its privileges."""
        if self.options.privileged or not host_access.KEYS.isdisjoint(self.options.without):
            return self.options.privileged
        return any(map(privileges_of, self._places.deployed(app)))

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
        if not entries or not self._facts.nodes:
            return
        lent = [device for node in self._facts.nodes for device in node.profile.devices]
        for entry in entries:
            source = asked(text_of(entry)).source
            if not any(find_lent(lent, name) for name in (source, name_of(source)) if name):
                yield entry.fault(source)

    def _taken(self, app: str) -> Taken:
        """Return the published ports of all workloads that are not of an application."""
        return {
            (port.publish, port.is_udp): workload.name
            for workload in self._facts.workloads
            for port in workload.spec.ports
            if port.publish and workload.spec.app != app
        }

    @functools.cached_property
    def _allowed(self) -> frozenset[str]:
        """Return what the owner of any node allows."""
        return frozenset(right for node in self._facts.nodes for right in node.capabilities)

    @property
    def _node(self) -> str:
        """Return the name of the only node, or what stands for one of several."""
        return self._facts.nodes[0].name if len(self._facts.nodes) == 1 else "NODE"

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
        path, variable = (text_of(parts.get(name)) for name in ("file", "environment"))
        if variable:
            if variable not in self._environment:
                raise ValueError(f"the variable {variable} is not set")
            if LATER in self._environment[variable]:
                raise ValueError(
                    f"each device has its own {variable}: write  external: true  here, and give each device"
                    " its value with  stratoswarm secret set NAME --node NODE"
                )
            value, source = self._environment[variable].encode(), f"the variable {variable}"
        else:
            source = f"the file {path}"
            self.named.append(path)
            try:
                value = self._folder.read(path, MOST_SECRET + 1)
            except OSError as fault:
                raise ValueError(f"{source} cannot be read: {(fault.strerror or '').lower()}") from None
        if not 0 < len(value) <= MOST_SECRET:
            raise ValueError(f"{source} {'is too large for a secret' if value else 'is empty'}")
        return value

    def leave_out(self, faults: Iterable[Fault], keys: Collection[str]) -> bool:
        """Leave refused values of some keys out of the project; return whether there were any."""
        self.root, notices = refusals.leave_out(self.root, faults, keys, self._spare)
        self._lost += notices
        return bool(notices)

    def refused_keys(self, faults: Iterable[Fault]) -> tuple[list[str], bool]:
        """Return the refused keys without which the project may run, and whether these are all faults."""
        return refusals.refused_keys(self.root, faults, self._spare)
