"""From one service of a Compose file to a workload of ours. Pure.

What has no counterpart is lost with a warning; what would run without something that it needs, or with more
than work may have, is refused.
"""

from __future__ import annotations

import posixpath
import re
from collections import defaultdict
from collections.abc import Container, Iterable, Mapping
from typing import Final

from swarmlet.manifests import pasted_text
from swarmlet.manifests.compose import commands
from swarmlet.manifests.compose import networks as compose_networks
from swarmlet.manifests.compose.built_values import add_host_access, build_value
from swarmlet.manifests.compose.defaults import without_defaults
from swarmlet.manifests.compose.devices import device_of, is_read_only, with_mounted_devices
from swarmlet.manifests.compose.differences import Difference
from swarmlet.manifests.compose.fields import ProjectContext
from swarmlet.manifests.compose.host_access import asked_of_host, is_seccomp_file, may_loosen
from swarmlet.manifests.compose.interpolation import Missing, fill
from swarmlet.manifests.compose.keys import misspelt_extension
from swarmlet.manifests.compose.placement import Placement
from swarmlet.manifests.compose.ports import at_address, distinct, in_short
from swarmlet.manifests.compose.secrets import is_private_mode, read_mode, secrets_of
from swarmlet.manifests.compose.service_keys import KEYS, Key
from swarmlet.manifests.document import Value, spend_on
from swarmlet.manifests.losses import classify
from swarmlet.manifests.short_forms import scratch_megabytes, scratch_of
from swarmlet.manifests.values import items_of, pairs_of, parts_of, text_of, truth_of
from swarmlet.model.compose_scalars import respelled
from swarmlet.model.names import few
from swarmlet.model.pulls import PULL
from swarmlet.model.spec import (
    ENGINE_CAPABILITIES,
    HOSTNAME,
    SAFE_SYSCTLS,
    Ulimit,
    capability_name,
    dropped_capabilities,
    is_root,
)
from swarmlet.model.warning_classes import Harmless
from swarmlet.model.workload import MOST_PORTS

_NO_DEVICE: Final = (
    "a device must be a path under /dev, or the name under which the node's owner shares it:  devices: "
    "[zigbee]"
)
#: What a container would share with its device, by the key that asks for it.
_OF_HOST: Final = {
    "cgroup": "cgroups", "ipc": "IPC namespace", "pid": "processes", "userns_mode": "users",
    "uts": "host name",
}  # fmt: skip
#: Capabilities that no container gets, and that programs do without.
_SPARE: Final = {
    "SYS_NICE": Difference.PRIORITY,
    "SYS_MODULE": Difference.MODULES,
    "SYS_TIME": Difference.CLOCK,
}
_LIMITED: Final = r"(?i)no-new-privileges(?![:=](false|f|0)\Z)"
_NO_SETTING: Final = "only the node's owner can change this kernel setting: most programs run without it"
_CONDITIONS: Final = {
    "": "started",
    "service_started": "started",
    "service_healthy": "healthy",
    "service_completed_successfully": "succeeded",
}
#: Ranges of ports as ``[ADDRESS:][PUBLISHED-PUBLISHED:]TARGET-TARGET[/PROTOCOL]``.
_PORT_RANGES: Final = (
    r"(?:(\S+:)(?=[0-9]+-[0-9]+:))?(?:([0-9]{1,5}-[0-9]{1,5}):)?([0-9]{1,5}-[0-9]{1,5})(/[a-z]+)?\Z"
)
#: A port for which any of the coordinator will do, as ``[ADDRESS::]TARGET[/PROTOCOL]``.
_ANY_PORT: Final = r"(?:(\S+:)?:)?([0-9]{1,5})(/[a-z]+)?\Z"
#: A template that Swarm fills in for each replica.
_TEMPLATE: Final = r"\{\{ *\.(Node|Service|Task)\."
_NODE_NAME: Final = r"\{\{ *\.Node\.Hostname *\}\}"
#: A range of which one port leads to the target, as ``[ADDRESS:]FIRST-LAST:TARGET[/PROTOCOL]``.
_PORT_CHOICE: Final = r"((?:\S+:)?[0-9]{1,5})-[0-9]{1,5}(:[0-9]{1,5}(?:/[a-z]+)?)\Z"


class Service(Placement):
    """Turns the keys of one service into fields of ours."""

    def __init__(self, name: str, service: Value, context: ProjectContext, *, ends: bool) -> None:
        """Begin with nothing; ``ends`` says that another service waits for its end."""
        super().__init__(service, context, ends=ends)
        self._name = name
        #: The key that is being converted.
        self._key = ""
        self._has_host_network = False
        self._scratch_sizes: list[float] = []
        self._is_privileged, self._without = context.privileged, context.without
        self._is_privileged_too = name in context.privileged_too
        #: Its entry of ``volumes`` with the engine's socket, if it gets that.
        self.socket: Value | None = None
        #: Further names under which services find each other, by service.
        self.names: defaultdict[str, list[str]] = defaultdict(list)
        #: Those of them that are no aliases, and so hold in all networks; each after its service.
        self.plain_names = set[tuple[str, str]]()
        #: The networks that it shares with other applications, each with its further names there.
        self.shared: dict[str, list[str]] = {}
        #: The networks that it joins, by their keys in the file.
        self.joined: dict[str, compose_networks.Joined] = {}
        #: Gets the notices about it.
        self.lost = context.lost
        self._has_privileged_hook = self._has_root_hook = False
        #: Its ports whose connections begin with a header of the PROXY protocol.
        self.proxied: list[Value] = []
        #: The services that have to come first, each with how far.
        self.after: dict[str, Value] = {}
        #: Those of them that may be missing.
        self.optional: set[str] = set()
        #: Those with which it restarts, and the services of its ``links``.
        self.restart_with: dict[str, Value] = {}
        self.links: dict[str, Value] = {}
        #: The times for the health check of its image; ``None`` if that does not count.
        self.image_health: Value | None = None if ends else service._replace(content={})
        #: The service or container whose network it has.
        self.network_of: Value | None = None
        #: The ports for which the file names no port of the coordinator (``ports.py``).
        self.free_ports: list[Value] = []
        #: The variables that Compose spells otherwise than the file.
        self.unquoted: tuple[str, ...] = ()
        # Compose starts programs as process 1, which some have to be.
        self._part("container", service, init="false")

    def workload(self, keys: Mapping[str, Value]) -> dict[str, Value]:
        """Return the fields; what is lost or refused is added to the lists."""
        keys = self._without_built_image(keys)
        is_pulled = text_of(keys.get("image")) != ""
        keys_filled = {
            # Most such images are pulled, so a variable that only the build needs may be missing.
            name: fill(value, self._variables, Missing([], []), self._budget)
            if name == "build" and is_pulled
            else self._filled(value)
            for name, value in keys.items()
        }
        keys_filled = self._with_host_access(without_defaults(keys_filled))
        self._has_host_network = text_of(keys_filled.get("network_mode")) == "host"
        for name in keys_filled.keys() & {"command", "entrypoint"}:
            keys_filled[name] = self._words(keys_filled[name])
        if "env_file" in keys_filled or "environment" in keys_filled:
            self._environment(keys_filled.pop("env_file", None), keys_filled.pop("environment", None))
        for name, value in keys_filled.items():
            if name == "build" and is_pulled:
                self._fields["build"] = value
            else:
                self._convert(KEYS.get(name) or Key(name, silent=name.startswith("x-")), value)
        self._settle_restart()
        self._settle_network(keys_filled)
        self._drop_capabilities(keys_filled)
        self._settle_privileges(keys_filled)
        ports = items_of(self._fields.get("ports"))
        self._lost += (
            Difference.MAIL.at(port) for port in ports if text_of(port).endswith((":25", ":25/tcp"))
        )
        return self._fields

    def _convert(self, key: Key, value: Value) -> None:
        outer, _, field = key.to.rpartition(".")
        if key.method:
            self._key = key.name
            getattr(self, key.method)(value)
        elif outer:
            self._part(outer, value, **{field: value})
        elif field:
            self._fields[field] = value
        elif key.silent:
            self._lost += (
                classify(Harmless.ADVICE, value.fault(one)) for one in misspelt_extension(key.name)
            )
        else:
            self._lose(value)

    def _with_host_access(self, keys: dict[str, Value]) -> dict[str, Value]:
        """Take what a privileged service asks of its host; return the other keys."""
        if (self._is_privileged or self._is_privileged_too) and (
            asked := asked_of_host(keys, always=self._is_privileged_too)
        ):
            self._part("container", self._where, host=self._where._replace(content=asked.host))
            self._lost += asked.lost
            self.socket = asked.socket
            if asked.read_only:
                self._part(
                    "container", self._where, read_only_devices=build_value(self._where, asked.read_only)
                )
            if asked.socket and "COMPOSE_PROJECT_NAME" in dict(pairs_of(keys.get("environment"))):
                self._lost.append(Difference.SOCKET_LABELS.at(asked.socket, key="labels"))
            return asked.rest
        return keys if "volumes" in self._without else with_mounted_devices(keys)

    def _settle_privileges(self, keys: Mapping[str, Value]) -> None:
        options = parts_of(self._fields.get("container"))
        is_limited = any(re.match(_LIMITED, text_of(one)) for one in items_of(keys.get("security_opt")))
        if is_limited:
            self._part("container", self._where, no_new_privileges="true")
        if "host" in options:  # it can take the rights to its network anyway
            self.asks.clear()
        elif ("net_admin" in options or self._has_root_hook) and not is_limited:
            # Without that, root gets no capabilities in a container that began as another user.
            self._part("container", self._where, file_capabilities="true")
        if self._has_privileged_hook:
            self._fields["container"] = add_host_access(self._fields["container"], hooks=True)

    def _words(self, value: Value) -> Value:
        """Return a command in one string as a list; one with a fault stays, for the reader of workloads."""
        if not isinstance(value.content, str):
            return value
        command = pasted_text.restored_command(value.content)
        if pasted_text.dashed_option(command) or pasted_text.web_escape(command):
            return value
        try:
            words, end = commands.split(command)
        except ValueError as wrong:
            self._refuse(value, str(wrong))
            return value
        if end:
            self._lost.append(Difference.SHELL_SIGN.at(value, end))
        return value._replace(content=[value._replace(content=word, quoted=True) for word in words])

    def _settle_network(self, keys: Mapping[str, Value]) -> None:
        """Publish ports only where Docker would, and warn of what its networks would do besides."""
        networks = [] if "network_mode" in keys else compose_networks.networks_of(keys, self._networks)
        self._lost += compose_networks.unkept(keys, networks)
        self.joined = compose_networks.list_joined(keys, self._networks, self._where)
        self.shared = compose_networks.shared(keys, self._networks)
        self.proxied = items_of(keys.get("x-proxy_protocol") or keys.get("x-proxy-protocol"))
        for key in keys.keys() & {"dns", "dns_opt", "dns_search"} if self.network_of else ():
            self._refuse(keys[key], "a service uses the DNS settings of the service whose network it has")
        why = ""
        if text_of(self._fields.get("network")) == "host":
            why = "with host networking, the service uses the node's ports directly"
        elif text_of(self._fields.get("network")) == "none":
            why = "the service has no network"
        elif networks and all(map(compose_networks.is_internal, networks)):
            why = (
                "the service's networks are all internal, and Docker does not publish ports on internal "
                "networks"
            )
        if why:
            self.free_ports.clear()
            if ports := self._fields.pop("ports", None):
                self._lost.append(classify(Harmless.AS_ORIGINAL, ports.fault(f"is ignored: {why}")))
        elif address := compose_networks.binding_address(networks):
            self.free_ports[:] = at_address(self.free_ports, address)
            if ports := self._fields.get("ports"):
                self._fields["ports"] = ports._replace(content=at_address(items_of(ports), address))

    def _drop_capabilities(self, keys: Mapping[str, Value]) -> None:
        drop, add = (map(text_of, items_of(keys.get(key))) for key in ("cap_drop", "cap_add"))
        if names := dropped_capabilities(drop, add):
            value = keys["cap_drop"]
            entries = [value._replace(content=name) for name in names]
            self._part("container", value, cap_drop=value._replace(content=entries))

    # ---- what it runs and with what

    def _without_built_image(self, keys: Mapping[str, Value]) -> Mapping[str, Value]:
        """Return the keys without ``image``, if ``pull_policy`` says that it is built."""
        policy = text_of(self._filled(keys["pull_policy"])) if "pull_policy" in keys else ""
        is_built = policy == "build" and "build" in keys
        return {name: value for name, value in keys.items() if name != "image" or not is_built}

    def _on_build(self, value: Value) -> None:
        """Keep ``build`` for whoever converts the file: the image gets its name when it is built."""
        self._fields |= {"build": value, "image": value._replace(content="built")}

    def _on_pull_policy(self, value: Value) -> None:
        if re.search(PULL, text_of(value)):
            self._fields["pull"] = value
        elif text_of(value) not in {"", "missing", "if_not_present", "build"}:
            self._lose(value, Difference.PULL_POLICY)

    def _environment(self, files: Value | None, environment: Value | None) -> None:
        variables: dict[str, Value] = {}
        for entry in items_of(files):
            path = parts_of(entry).get("path", entry)
            try:
                loaded = self._load(str(path.content), text_of(parts_of(entry).get("format")) == "raw")
            except ValueError as fault:
                if truth_of(parts_of(entry).get("required")) is not False:
                    is_env = posixpath.normpath(text_of(path)) == ".env"
                    self._missing.needed(path, ".env" if is_env else "", str(fault))
                continue
            self._budget.spend(values=len(loaded), size=sum(map(len, (*loaded, *loaded.values()))))
            variables |= {
                name: Value(path.line, path.path, text, quoted=True) for name, text in loaded.items()
            }
        plain = {name: text_of(value) for name, value in pairs_of(environment) if not value.quoted}
        self.unquoted = tuple(name for name, text in plain.items() if respelled(text) != text)
        source = environment or files or self._where
        of_node = [name for name, value in pairs_of(environment) if re.fullmatch(_NODE_NAME, text_of(value))]
        variables |= self._variables_of(environment, without=of_node)
        self._fields["env"] = source._replace(content=variables)
        if of_node:
            names = [source._replace(content=name) for name in of_node]
            self._part("container", source, node_name_env=source._replace(content=names))

    def _variables_of(self, environment: Value | None, without: Container[str] = ()) -> dict[str, Value]:
        variables: dict[str, Value] = {}
        for name, value in pairs_of(environment):
            if name in without:
                continue
            if value.content is not None:
                variables[name] = value
                if re.search(_TEMPLATE, text_of(value)):
                    self._lose(value, Difference.VARIABLE_TEMPLATE)
            elif name in self._variables:  # a name alone stands for the variable around the program
                variables[name] = value._replace(content=self._variables[name])
                spend_on(variables[name], self._budget)
        return variables

    def _on_pre_start(self, value: Value) -> None:
        steps = []
        for entry in items_of(value):
            step: dict[str, Value] = {}
            for key, part in parts_of(entry).items():
                if key in _OF_STEPS:
                    step[_OF_STEPS[key]] = part
                elif key == "environment":
                    step["env"] = part._replace(content=self._variables_of(part))
                elif key == "privileged" and truth_of(part) is not False:
                    self._on_privileged(part)
                elif key not in {"per_replica", "privileged"}:
                    self._lose(part)
            steps.append(entry._replace(content=step))
        self._fields["before"] = value._replace(content=steps)

    def _on_hooks(self, value: Value) -> None:
        hooks = []
        for entry in items_of(value):
            hook: dict[str, Value] = {}
            for key, part in without_defaults(parts_of(entry)).items():
                if key in _OF_HOOKS:
                    hook[_OF_HOOKS[key]] = self._words(part) if key == "command" else part
                elif key == "environment":
                    hook["env"] = part._replace(content=self._variables_of(part))
                elif key == "privileged" and self._is_privileged:
                    hook["privileged"], self._has_privileged_hook = part, True
                elif key == "privileged":
                    self._refuse(part, "a privileged hook is allowed only for privileged apps")
                elif not key.startswith("x-"):
                    self._lose(part, Difference.UNKNOWN)
            self._has_root_hook |= "user" in hook and is_root(text_of(hook["user"]))
            hooks.append(entry._replace(content=hook))
        self._part("container", value, **{self._key: value._replace(content=hooks)})

    def _on_list(self, value: Value) -> None:
        """Accept one string or a list for the field of the container that has the name of the key."""
        words = [entry._replace(quoted=True) for entry in items_of(value) if text_of(entry)]
        self._part("container", value, **{self._key: value._replace(content=words)})

    def _on_tmpfs(self, value: Value) -> None:
        paths = []
        for entry in items_of(value):
            path, size, unkept = scratch_of(text_of(entry))
            paths.append(entry._replace(content=path))
            if size:
                self._add_scratch_size(entry._replace(content=size))
            if unkept:
                self._lost.append(Difference.SCRATCH_OPTIONS.at(entry, few(unkept, 4)))
        scratch = self._fields.get("scratch", value._replace(content=[]))
        self._fields["scratch"] = scratch._replace(content=[*items_of(scratch), *paths])

    def _add_scratch_size(self, value: Value) -> None:
        if (size := self._bytes(value)) is not None:
            self._scratch_sizes.append(size)
            self._part("container", value, scratch_mb=str(scratch_megabytes(self._scratch_sizes)))

    def _on_volumes(self, value: Value) -> None:
        """Keep the entries for ``storage/volumes.py``, which sees those of all services."""
        volumes = []
        for entry in items_of(value):
            parts = parts_of(entry)
            if text_of(parts.get("type")) == "tmpfs" and "target" in parts:
                self._on_tmpfs(parts["target"])
                if (size := parts_of(parts.get("tmpfs")).get("size")) and text_of(size) != "0":
                    self._add_scratch_size(size)
            elif subpath := parts_of(parts.get("volume")).get("subpath"):
                self._refuse(
                    subpath,
                    "mounting a subfolder of a volume is not supported: use a separate volume for each "
                    "folder",
                )
            elif (kind := text_of(parts.get("type"))) in {"cluster", "image", "npipe"}:
                self._refuse(
                    parts["type"],
                    f"mounts of type {kind} are not supported: use a volume, a folder, or files in the image",
                )
            else:
                volumes.append(entry)
        self._fields["volumes"] = value._replace(content=volumes)

    def _on_volumes_from(self, value: Value) -> None:
        """Keep the entries for ``storage/volumes_from.py``."""
        self._fields["volumes_from"] = value

    def _on_configs(self, value: Value) -> None:
        files: dict[str, Value] = {}
        for entry in items_of(value):
            parts = parts_of(entry)
            name = text_of(entry) or text_of(parts.get("source"))
            file = self._file(entry, name)
            if text_of(parts.get("mode")).endswith(("5", "7", "1")):
                file["executable"] = entry._replace(content="true")
            if parts.keys() & {"uid", "gid"} or is_private_mode(parts.get("mode")):
                owner = {key: text_of(parts.get(key)) or "0" for key in ("uid", "gid")}
                file["access"] = build_value(entry, {**owner, "mode": read_mode(parts.get("mode"))})
            files[text_of(parts.get("target")) or name] = entry._replace(content=file)
        self._fields["files"] = value._replace(content=files)

    def _file(self, entry: Value, name: str) -> dict[str, Value]:
        """Return a file of the top of the file as one of ours."""
        if name not in self._configs:
            self._refuse(entry, f"the config {name!r} is not defined in the top-level configs")
            return {"content": entry._replace(content="")}
        spend_on(self._configs[name], self._budget)
        parts = parts_of(self._filled(self._configs[name]))
        if "template_driver" in parts:
            self._lose(parts["template_driver"], Difference.TEMPLATE)
        variable = text_of(parts.get("environment"))
        if variable in self._variables:
            self._budget.spend(size=len(self._variables[variable]))
            return {"content": entry._replace(content=self._variables[variable])}
        content = {key: item for key, item in parts.items() if key in {"file", "content"}}
        if not content:
            self._refuse(entry, f"the config {name} must have a file or a content key in this Compose file")
        return content or {"content": entry._replace(content="")}

    def _on_secrets(self, value: Value) -> None:
        self._fields |= secrets_of(value, self._secrets, self._faults, self._lose)

    def _on_expose(self, value: Value) -> None:
        """Take the first port as that of the workload; Compose opens none of them either."""
        first = (items_of(value) or [value])[0]
        self._fields["port"] = first._replace(content=re.split("[-/]", text_of(first))[0])

    def _on_ports(self, value: Value) -> None:
        """Take both forms: ``8080:80``, and a map of ``target`` and ``published``."""
        ports: list[Value] = []
        for entry in map(in_short, items_of(value)):
            if match := re.match(_PORT_RANGES, text_of(entry)):
                (ports if match[2] else self.free_ports).extend(self._each_port(entry, match))
            elif match := re.match(_PORT_CHOICE, text_of(entry)):
                ports.append(entry._replace(content=match[1] + match[2]))
                self._lose(entry, Difference.PORT_CHOICE)
            elif match := re.match(_ANY_PORT, text_of(entry)):
                address, target, kind = (text or "" for text in match.groups())
                self.free_ports.append(entry._replace(content=f"{address}{target}:{target}{kind}"))
            else:
                ports.append(entry)
        if ports:
            self._fields["ports"] = value._replace(content=distinct(ports))

    def _each_port(self, entry: Value, ranges: re.Match[str]) -> list[Value]:
        """Return an entry for each port of ``8000-8002:80-82``."""
        address, published, target, kind = (text or "" for text in ranges.groups())
        first, last = (int(port) for port in target.split("-"))
        begin, end = (int(port) for port in (published or target).split("-"))
        if not 0 <= last - first == end - begin < MOST_PORTS:
            self._refuse(entry, f"both port ranges must have the same length, of at most {MOST_PORTS} ports")
            return []
        self._budget.spend(values=end - begin)
        pairs = zip(range(begin, end + 1), range(first, last + 1), strict=True)
        return [entry._replace(content=f"{address}{outer}:{inner}{kind}") for outer, inner in pairs]

    # ---- the other services

    def _on_depends_on(self, value: Value) -> None:
        """Take both forms: a list of services, and a map with a condition for each."""
        needed = parts_of(value) or {text_of(entry): entry for entry in items_of(value)}
        for name, entry in needed.items():
            condition = text_of(parts_of(entry).get("condition"))
            if condition not in _CONDITIONS:
                self._refuse(
                    entry,
                    f"unknown condition {condition[:40]!r}: use one of "
                    f"{', '.join(filter(None, _CONDITIONS))}",
                )
            self.after[name] = entry._replace(content=_CONDITIONS.get(condition, "started"), quoted=True)
            if truth_of(parts_of(entry).get("required")) is False:
                self.optional.add(name)
            if truth_of(parts_of(entry).get("restart")):
                self.restart_with[name] = entry

    def forget(self, services: Iterable[str]) -> None:
        """Stop waiting for services that are left out."""
        for name in services:
            self.after.pop(name, None)
            self.restart_with.pop(name, None)
            self.optional.discard(name)
            self.links.pop(name, None)

    def _on_fleet(self, value: Value) -> None:
        self._refuse(value, "this applies to the whole app: move it to the top of the file")

    def _on_container_name(self, value: Value) -> None:
        self._add_name(self._name, text_of(value), value)

    def _on_networks(self, value: Value) -> None:
        """Keep the aliases; ``networks.py`` finds the networks of all services together."""
        for network in parts_of(value).values():
            for alias in items_of(parts_of(network).get("aliases")):
                self._add_name(self._name, text_of(alias), alias, is_alias=True)

    def _on_links(self, value: Value) -> None:
        """Depend on other services, and give them the names that this one calls them."""
        for entry in items_of(value):
            service, _, name = text_of(entry).partition(":")
            self.links[service] = entry
            if name:
                self._add_name(service, name, entry)

    def _add_name(self, service: str, name: str, value: Value, *, is_alias: bool = False) -> None:
        if re.search(HOSTNAME, name):
            self.names[service].append(name)
            if not is_alias:
                self.plain_names.add((service, name))
        else:
            self._lose(value, Difference.HOST_NAME)

    # ---- how long it lives

    def _on_healthcheck(self, value: Value) -> None:
        parts = dict(parts_of(value))
        test = parts.pop("test", None)
        times = {"interval": "every_s", "timeout": "timeout_s", "start_period": "start_s"}
        self.image_health = None
        if truth_of(parts.pop("disable", None)):
            return
        if test is None or test.content in (None, []):
            asked = {times[name]: self._time(parts[name]) for name in times if text_of(parts.get(name))}
            retries = {"retries": parts["retries"]} if text_of(parts.get("retries")) else {}
            self.image_health = value._replace(content=asked | retries)
            return
        command = self._asking(test)
        if not command:
            return
        self._part("health", value, command=value._replace(content=command))
        # Compose asks every 30 s and waits as long for an answer, unless the file says another time. It never
        # restarts a service for its answer: databases take longer to begin than the file's checks do.
        self._part(
            "health",
            value,
            every_s="30",
            timeout_s="30",
            retries=parts.pop("retries", None),
            restart="false",
        )
        for name, entry in parts.items():
            if name in times:
                seconds = self._time(entry)
                if name == "interval" and float(text_of(seconds)) < 1:
                    self._lose(entry, Difference.QUICK_CHECK)
                    seconds = seconds._replace(content="1")
                self._part("health", value, **{times[name]: seconds})
            elif name != "start_interval":
                self._lose(entry)

    def _asking(self, test: Value) -> list[Value]:
        """Return the command of a health check; nothing when there is to be none."""
        form, words = "CMD-SHELL", items_of(test)
        if isinstance(test.content, list):
            form, words = text_of(words[0]), words[1:]
        if form == "CMD-SHELL":
            return [test._replace(content=word, quoted=True) for word in ("/bin/sh", "-c")] + words
        if form not in {"CMD", "NONE"}:
            self._refuse(test, "the test must begin with CMD, CMD-SHELL or NONE")
        return words if form == "CMD" else []

    # ---- how it starts

    def _on_entrypoint(self, value: Value) -> None:
        self._part("container", value, entrypoint=value, no_entrypoint=None if value.content else "true")

    def _on_tty(self, value: Value) -> None:
        self._part("container", value, stdin=value)  # an open input keeps a shell running, as a terminal does
        self._lose(value)

    def _on_hostname(self, value: Value) -> None:
        if re.search(_TEMPLATE, text_of(value)):
            self._lose(value, Difference.TEMPLATE)
        else:
            self._part("container", value, hostname=value)

    def _on_shm_size(self, value: Value) -> None:
        if size := self._megabytes(value):
            self._part("container", value, shm_mb=size)

    def _on_extra_hosts(self, value: Value) -> None:
        """Accept ``[name:address]``, ``[name=address]`` and ``{name: address}``, also with a list."""
        pairs = [(name, entry) for name, listed in parts_of(value).items() for entry in items_of(listed)]
        for entry in [] if pairs else items_of(value):
            name, address = re.split("[:=]", f"{text_of(entry)}:", maxsplit=1)
            if not address.rstrip(":"):
                self._refuse(entry, "the entry must be a host name and an address, such as nas:192.168.1.2")
            pairs.append((name, entry._replace(content=address.removesuffix(":"))))
        hosts: dict[str, Value] = {}
        for name, entry in pairs:
            if name in hosts:
                self._lose(hosts[name], Difference.SECOND_ADDRESS)
            hosts[name] = entry._replace(content=text_of(entry).strip("[]") or entry.content)
        self._part("container", value, hosts=value._replace(content=hosts))

    # ---- what is shared with the device

    def _on_devices(self, value: Value) -> None:
        """Accept devices by the names that owners lend them under, and by paths below ``/dev``."""
        devices, read_only = dict[str, Value](), list[str]()
        for entry in items_of(value):
            device = device_of(entry)
            if device is None:
                self._refuse(entry, _NO_DEVICE)
            else:
                devices[device] = entry._replace(content=device, quoted=True)
                if is_read_only(entry):
                    read_only.append(device)
        if read_only:
            earlier = items_of(parts_of(self._fields["container"]).get("read_only_devices"))
            self._part("container", value, read_only_devices=build_value(value, [*earlier, *read_only]))
        self._fields["devices"] = value._replace(content=list(devices.values()))

    def _on_cap_add(self, value: Value) -> None:
        """Accept the capabilities that a container has anyway; judge each by itself."""
        for entry in items_of(value):
            name = capability_name(text_of(entry))
            if name == "NET_ADMIN" or (name == "NET_RAW" and self._has_host_network):
                self._ask(entry, "net-admin", "changes its network settings")
                self._part("container", value, net_admin="true")
            elif name in _SPARE:
                self._lose(entry, _SPARE[name])
            elif name not in ENGINE_CAPABILITIES:
                self._refuse(
                    entry,
                    f"the capability {name[:40]} is allowed only for privileged apps: most programs run "
                    "without it",
                )

    def _on_sysctls(self, value: Value) -> None:
        settings = dict(pairs_of(value))
        for name in [name for name in settings if not name.startswith("net.")]:
            self._refuse(settings.pop(name), _NO_SETTING)
        if settings.keys() - SAFE_SYSCTLS:
            self._ask(value, "net-admin", "changes its network settings")
        if settings:
            self._part("container", value, sysctls=value._replace(content=settings))

    def _on_ulimits(self, value: Value) -> None:
        """Accept limits of processes, each one number or ``soft`` and ``hard``."""
        hard, soft = dict[str, Value](), dict[str, Value]()
        for name, limit in parts_of(value).items():
            if name not in {*Ulimit}:
                self._lose(limit, Difference.ULIMITS)
                continue
            hard[name] = parts_of(limit).get("hard", limit)
            if (lower := parts_of(limit).get("soft")) and lower.content != hard[name].content:
                soft[name] = lower
        self._part(
            "container",
            value,
            ulimits=value._replace(content=hard),
            soft_ulimits=value._replace(content=soft),
        )

    def _on_network_mode(self, value: Value) -> None:
        if text_of(value) == "none":
            self._fields["network"] = value
        elif text_of(value) == "host":
            self._ask(value, "host-network", "uses the host network and can reach every port of its node")
            self._fields["network"] = value
        elif text_of(value).startswith(("service:", "container:")):
            self.network_of = value._replace(content=text_of(value).partition(":")[2], quoted=True)
        elif text_of(value) not in {"bridge", "default"}:
            self._lose(value)

    def _on_device_cgroup_rules(self, value: Value) -> None:
        self._refuse(
            value,
            "access to whole classes of devices is allowed only for privileged apps: most programs need "
            "only the entries in  devices",
        )

    def _on_privileged(self, value: Value) -> None:
        self._refuse(
            value,
            "the service requests full access to its node: most programs need only the entries in  devices",
        )

    def _on_namespace(self, value: Value) -> None:
        if text_of(value) == "host":
            shared = _OF_HOST.get(value.path.rpartition(".")[2], "namespaces")
            self._refuse(
                value,
                f"sharing the host's {shared} is allowed only for privileged apps: most programs run "
                "without that",
            )
        elif text_of(value).startswith(("service:", "container:")):
            self._refuse(
                value,
                "services can share only networks and volumes, not this namespace: most programs run "
                "without it",
            )
        else:
            is_usual = text_of(value) in {"private", "shareable"}
            self._lose(value, Difference.NAMESPACES if is_usual else Difference.OTHER_NAMESPACE)

    def _on_runtime(self, value: Value) -> None:
        if text_of(value) not in {"runc", "crun", "default"}:
            self._lose(value)

    def _on_logging(self, value: Value) -> None:
        driver = parts_of(value).get("driver")
        if driver is not None and text_of(driver) not in {"json-file", "local", "journald"}:
            self._lose(driver, Difference.NO_LOG if text_of(driver) == "none" else Difference.LOG_DRIVER)

    def _on_security_opt(self, value: Value) -> None:
        for entry in items_of(value):
            if is_seccomp_file(entry):
                self._lose(entry, Difference.SECCOMP_FILE)
            elif may_loosen(entry):
                self._refuse(
                    entry, "this option can loosen the sandbox, and is allowed only for privileged apps"
                )


#: Keys of a step of ``pre_start``, with their names here.
_OF_STEPS: Final = {"command": "command", "image": "image", "user": "user", "working_dir": "directory"}
#: Keys of a hook, with their names here.
_OF_HOOKS: Final = {"command": "command", "user": "user", "working_dir": "directory"}
