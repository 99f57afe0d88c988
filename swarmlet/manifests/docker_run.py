"""Turns a ``docker run`` command into the Compose file that does the same. Pure."""

from __future__ import annotations

import csv
import json
import re
from collections import deque
from collections.abc import Callable, Iterator, Mapping
from typing import Any, Final

from swarmlet.manifests.compose.service_keys import Form, flags_for
from swarmlet.manifests.document import FaultyError
from swarmlet.manifests.pasted_script import HERE, HOME, PROMPT, commands_in
from swarmlet.model.names import to_node_name

_RUN: Final = re.compile(r"\b(?:docker|podman)\s{1,9}(?:container\s{1,9})?run\b")
#: The first line of a text that is neither empty, nor a comment, nor the fence of Markdown.
_FIRST_LINE: Final = re.compile(r"(?m)^[^\S\n]*+(?![#`~]|$)(.{1,300})")
#: The beginnings of YAML, JSON and TOML.
_DOCUMENT: Final = r"""[-{\[%"']|[^\s:]+ ?:(\s|\Z)|[\w.-]+ = |[a-z]\w*=["{\[]"""
_IMAGE: Final = r"[\w$][\w$.:/@{}?+-]*"
_SHORT: Final = {
    "a": "attach", "c": "cpu-shares", "d": "detach", "e": "env", "h": "hostname", "i": "interactive",
    "l": "label", "m": "memory", "P": "publish-all", "p": "publish", "q": "quiet", "t": "tty", "u": "user",
    "v": "volume", "w": "workdir",
}  # fmt: skip
#: Options without a value, each with its key of Compose; one without a key changes nothing in a cluster.
_FLAGS: Final = flags_for(Form.SWITCH) | {
    "detach": "",
    "quiet": "",
    "rm": "",
    "sig-proxy": "",
    "publish-all": "",
    "no-healthcheck": "healthcheck.disable",
}
#: Options of which the last one counts, and those that make a list.
_SINGLE: Final = flags_for(Form.PLAIN, Form.AMOUNT) | {
    "attach": "",
    "detach-keys": "",
    "health-interval": "healthcheck.interval",
    "health-retries": "healthcheck.retries",
    "health-start-interval": "healthcheck.start_interval",
    "health-start-period": "healthcheck.start_period",
    "health-timeout": "healthcheck.timeout",
    "log-driver": "logging.driver",
}
_LISTS: Final = flags_for(Form.LIST, Form.STRINGS, Form.PAIRS)
#: Options for the networks of the container, which ``_with_networks`` puts in their place.
_OF_NETWORKS: Final = {
    "net": "network", "network": "network", "net-alias": "aliases", "network-alias": "aliases",
    "ip": "ipv4_address", "ip6": "ipv6_address",
}  # fmt: skip
#: Options whose values may begin with the current folder or the home folder.
_PATHS: Final = frozenset({"env-file", "mount", "volume"})
_TRUTH: Final = {"": True, "1": True, "t": True, "true": True, "0": False, "f": False, "false": False}

_Service = dict[str, Any]


def is_docker_run(text: str) -> bool:
    """Return whether a text is commands of a shell among which is a ``docker run``."""
    first = _FIRST_LINE.search(text)
    line = re.sub(rf"\A{PROMPT}", "", first[1]) if first else ""
    return bool(line) and not re.match(_DOCUMENT, line) and _RUN.search(text) is not None


def to_compose(text: str) -> str:
    """Return the Compose file of a command, whose variables stay variables.

    Raises:
        FaultyError: It is not one command, or has something that cannot be read as Docker would get it.
    """
    try:
        service = _service(deque(_arguments(commands_in(text))))
    except (ValueError, csv.Error) as fault:
        raise FaultyError(1, re.sub(f"[{HERE}{HOME}]", "~", str(fault))) from None
    named = service.get("container_name") or re.split("[:@]", service["image"].rpartition("/")[2])[0]
    return "".join(_lines(to_node_name(named) or "app", service))


def _arguments(commands: list[list[str]]) -> list[str]:
    """Return the arguments of the one ``docker run``; others may only prepare what Compose creates."""
    runs = []
    for command in commands:
        match command[1:] if command[0] == "sudo" else command:
            case ["docker" | "podman", "run", *rest] | ["docker" | "podman", "container", "run", *rest]:
                runs.append(rest)
            case ["docker" | "podman", "pull", _] | ["docker" | "podman", "volume" | "network", "create", _]:
                pass
            case ["mkdir", *_]:
                pass
            case ["export", entry, *_] | [entry, *_] if variable := re.match(r"(\w+)=", entry):
                raise ValueError(
                    f"the text sets the variable {variable[1]}: move that line to Variables, without  export"
                )
            case ["docker" | "podman", "volume" | "network" as kind, "create", *_]:
                raise ValueError(
                    f"the options of  docker {kind} create  are not supported: write a Compose file instead"
                )
            case _ if runs and (command[0].startswith("-") or len(command) == 1):
                raise ValueError("the command continues after a line that does not end in \\")
            case _:
                raise ValueError(
                    f"only docker run commands are supported: remove  {' '.join(command[:3])[:60]}"
                )
    if len(runs) != 1:
        raise ValueError(
            f"the text contains {len(runs)} docker run commands: paste exactly one, or write a Compose file"
        )
    return runs[0]


def _service(words: deque[str]) -> _Service:
    service, networks = _Service(), dict[str, list[str]]()
    for option, typed in _options(words):
        value = _path(option, typed)
        if option in _OF_NETWORKS:
            networks.setdefault(_OF_NETWORKS[option], []).append(value)
        elif option == "env-file":  # Docker keeps quotation marks, # and $ in such a file
            service.setdefault("env_file", []).append({"path": value, "format": "raw"})
        elif option in _LISTS:
            service.setdefault(_LISTS[option], []).append(value)
        elif option in _READERS:
            _READERS[option](service, value)
        elif option in _SINGLE:
            _put(service, _SINGLE[option], value)
        else:
            _flag(service, option, value)
    if not words:
        raise ValueError("the command does not specify an image")
    image, *command = (_path("", word) for word in words)
    if not re.fullmatch(_IMAGE, image, re.ASCII):
        raise ValueError(f"expected an image name, but found {image[:60]!r}")
    return _with_networks({"image": image, **service, **({"command": command} if command else {})}, networks)


def _options(words: deque[str]) -> Iterator[tuple[str, str]]:
    """Take the options from the beginning of ``words``; yield each by its long name, with its value."""
    while words and words[0].startswith("-"):
        typed = words.popleft()
        if typed == "--":
            return
        if typed.startswith("--"):
            option, has_value, value = typed[2:].partition("=")
        else:
            start = 1
            while start + 1 < len(typed) and _SHORT.get(typed[start]) in _FLAGS and typed[start + 1] != "=":
                yield _SHORT[typed[start]], ""  # as in -it
                start += 1
            typed = f"-{typed[start:]}"
            option, value = _SHORT.get(typed[1:2], ""), typed[2:].removeprefix("=")
            has_value = typed[2:]
        if not any(option in table for table in (_FLAGS, _SINGLE, _LISTS, _OF_NETWORKS, _READERS)):
            shown = typed.partition("=")[0][:40]
            key = "volumes_from  between services of one Compose file" if option == "volumes-from" else ""
            raise ValueError(f"the option {shown} is not supported: remove it{key and f', or write  {key}'}")
        if option not in _FLAGS and not has_value:
            if not words:
                raise ValueError(f"the option {typed} has no value")
            value = words.popleft()
        yield option, value


def _path(option: str, value: str) -> str:
    """Return a value with the current folder and the home folder as Compose writes them."""
    if option in _PATHS:
        start = r"(\A|(?<=source=)|(?<=src=))"
        value = re.sub(rf"{start}\$(HOME|\{{HOME\}})(?=[/:,]|\Z)", HOME, value)
        value = re.sub(rf"{start}{HOME}", "~", re.sub(rf"{start}{HERE}(?=[/:,]|\Z)", ".", value))
    if HERE in value or HOME in value:
        raise ValueError(
            f"the folder in {value[:60]} can only be expanded by a shell: write its absolute path"
        )
    return value


def _put(service: _Service, key: str, value: object) -> None:
    """Set a key, which may lie in a map: ``healthcheck.test``."""
    outer, _, inner = key.rpartition(".")
    if key:
        (service.setdefault(outer, {}) if outer else service)[inner] = value


def _flag(service: _Service, option: str, value: str) -> None:
    if value.lower() not in _TRUTH:
        raise ValueError(f"--{option} must be true or false, not {value[:40]!r}")
    if option == "publish-all" and _TRUTH[value.lower()]:
        raise ValueError("the option -P is not supported: publish each port explicitly, such as -p 8080:80")
    _put(service, _FLAGS[option], _TRUTH[value.lower()])


def _fields(value: str) -> dict[str, str]:
    """Return the pairs in ``type=bind,source=/a,readonly``."""
    pairs = (field.partition("=") for field in next(csv.reader([value]), []))
    return {name.lower(): text for name, _, text in pairs}


def _mount(service: _Service, value: str) -> None:
    keys = {
        "type": "type", "source": "source", "src": "source", "target": "target", "destination": "target",
        "dst": "target", "readonly": "read_only", "ro": "read_only", "consistency": "",
        "bind-propagation": "bind.propagation", "volume-nocopy": "volume.nocopy",
        "volume-subpath": "volume.subpath", "tmpfs-size": "tmpfs.size",
    }  # fmt: skip
    mount: _Service = {"type": "volume"}
    for name, text in _fields(value).items():
        is_switch = name in {"readonly", "ro", "volume-nocopy"}
        if name not in keys or (is_switch and text.lower() not in _TRUTH):
            raise ValueError(f"{name[:40]} in --mount is not supported with this value: remove it")
        _put(mount, keys[name], _TRUTH[text.lower()] if is_switch else text)
    if "target" not in mount:
        raise ValueError("--mount needs a target")
    service.setdefault("volumes", []).append(mount)


def _gpus(service: _Service, value: str) -> None:
    fields = _fields(value)
    request: _Service = {"capabilities": ["gpu"]}
    if "device" in fields:
        request["device_ids"] = fields["device"].split(",")
    else:
        request["count"] = fields.get("count") or next(
            (name for name, text in fields.items() if not text), "1"
        )
    service["deploy"] = {"resources": {"reservations": {"devices": [request]}}}


def _ulimit(service: _Service, value: str) -> None:
    if not (found := re.fullmatch(r"([a-z]+)=(-?[0-9]{1,19})(?::(-?[0-9]{1,19}))?", value)):
        raise ValueError(f"--ulimit {value[:40]} must have the form nofile=1024:4096")
    _put(service, f"ulimits.{found[1]}", {"soft": int(found[2]), "hard": int(found[3] or found[2])})


def _log_option(service: _Service, value: str) -> None:
    name, _, text = value.partition("=")
    service.setdefault("logging", {}).setdefault("options", {})[name] = text


#: Options whose values have another form in Compose.
_READERS: Final[Mapping[str, Callable[[_Service, str], None]]] = {
    "entrypoint": lambda service, value: _put(service, "entrypoint", [value] if value else []),
    "gpus": _gpus,
    "health-cmd": lambda service, value: _put(service, "healthcheck.test", ["CMD-SHELL", value]),
    "log-opt": _log_option,
    "mount": _mount,
    "stop-timeout": lambda service, value: _put(service, "stop_grace_period", f"{value}s"),
    "ulimit": _ulimit,
}


def _with_networks(service: _Service, options: Mapping[str, list[str]]) -> _Service:
    names = [name for name in options.get("network", ()) if name != "default"]
    modes = [name for name in names if name in {"host", "none", "bridge"} or ":" in name]
    details = {
        key: values if key == "aliases" else values[-1] for key, values in options.items() if key != "network"
    }
    if any("=" in name for name in names) or (modes and len(names) > 1):
        raise ValueError("this form of --network is not supported: give each --network one network name")
    if details and (modes or not names):
        raise ValueError("--network-alias and --ip require a user-defined --network")
    if modes or not names:
        return service | ({"network_mode": modes[0]} if modes else {})
    return service | {"networks": {name: {} for name in names} | {names[0]: details} if details else names}


def _lines(name: str, service: _Service) -> Iterator[str]:
    yield f"name: {_quoted(name)}\nservices:\n  {_quoted(name)}:\n"
    for key, value in service.items():
        if value and isinstance(value, list):
            yield f"    {key}:\n" + "".join(f"      - {_quoted(item)}\n" for item in value)
        else:
            yield f"    {key}: {_quoted(value)}\n"
    if volumes := dict.fromkeys(filter(None, map(_volume_of, service.get("volumes", ())))):
        yield "volumes:\n" + "".join(f"  {_quoted(volume)}:\n" for volume in volumes)
    if networks := dict.fromkeys(service.get("networks", ())):
        yield "networks:\n" + "".join(f"  {_quoted(network)}:\n    external: true\n" for network in networks)


def _volume_of(mount: str | _Service) -> str:
    """Return the name of the volume that an entry of ``volumes`` mounts; empty for anything else."""
    if isinstance(mount, dict):
        return str(mount.get("source", "")) if mount["type"] == "volume" else ""
    found = re.match(r"(\w[\w.-]*):", mount)
    return found[1] if found else ""


def _quoted(value: object) -> str:
    return json.dumps(value, ensure_ascii=False)
