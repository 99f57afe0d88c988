"""Turns a ``docker run`` command into the Compose file that does the same. Pure."""

from __future__ import annotations

import json
import re
from collections import deque
from collections.abc import Iterator
from typing import Final

from swarmlet.manifests import shell_words
from swarmlet.manifests.document import FaultyError
from swarmlet.model.names import to_node_name

_BEGINNING: Final = re.compile(r"\s*(?:\$ +)?(?:sudo +)?(?:docker|podman) +(?:container +)?run\b")
#: What a shell reads in a way of its own: a text without variables, an escape, the current folder, and the
#: end of a command. Texts in double quotes are skipped, but for what ``_IN_QUOTES`` finds there.
_SHELL: Final = re.compile(
    r"""'[^']*'|"(?:[^"\\]++|\\.)*+"|\\\r?\n|\\.|\$\(pwd\)|\$PWD\b|\$\{PWD\}|[;&|<>`\n]""", re.DOTALL
)
_IN_QUOTES: Final = re.compile(r"\\.|\$\(pwd\)|\$PWD\b|\$\{PWD\}", re.DOTALL)
_SHORT: Final = {
    "d": "detach", "e": "env", "h": "hostname", "i": "interactive", "l": "label", "m": "memory",
    "p": "publish", "t": "tty", "u": "user", "v": "volume", "w": "workdir",
}  # fmt: skip
#: Options without a value, each with its key of Compose; one without a key changes nothing in a cluster.
_FLAGS: Final = {
    "detach": "", "rm": "", "init": "init", "interactive": "stdin_open", "privileged": "privileged",
    "read-only": "read_only", "tty": "tty",
}  # fmt: skip
#: Options of which the last one counts, and those that make a list.
_SINGLE: Final = {
    "cpus": "cpus", "hostname": "hostname", "ipc": "ipc", "memory": "mem_limit", "name": "container_name",
    "net": "network_mode", "network": "network_mode", "pid": "pid", "platform": "platform",
    "pull": "pull_policy", "restart": "restart", "runtime": "runtime", "shm-size": "shm_size",
    "stop-signal": "stop_signal", "user": "user", "workdir": "working_dir",
}  # fmt: skip
_LISTS: Final = {
    "add-host": "extra_hosts", "cap-add": "cap_add", "cap-drop": "cap_drop", "device": "devices",
    "dns": "dns", "entrypoint": "entrypoint", "env": "environment", "env-file": "env_file",
    "expose": "expose", "group-add": "group_add", "label": "labels", "publish": "ports",
    "security-opt": "security_opt", "sysctl": "sysctls", "tmpfs": "tmpfs", "volume": "volumes",
}  # fmt: skip

_Service = dict[str, str | bool | list[str]]


def is_docker_run(text: str) -> bool:
    """Return whether a text begins as such a command."""
    return _BEGINNING.match(text) is not None


def to_compose(command: str) -> str:
    """Return the Compose file of a command, whose variables stay variables.

    Raises:
        FaultyError: It is not one command, or has an option that is not known here.
    """
    rest = _BEGINNING.sub("", command, count=1).rstrip()
    try:
        words = deque(shell_words.split(_SHELL.sub(_for_compose, rest)))
    except ValueError as fault:
        raise FaultyError(1, str(fault)) from None
    service, lists = _Service(), dict[str, list[str]]()
    for option, value in _options(words):
        if option in _LISTS:
            lists.setdefault(_LISTS[option], []).append(value)
        elif key := _SINGLE.get(option) or _FLAGS[option]:
            service[key] = value if option in _SINGLE else value != "false"
    if not words:
        raise FaultyError(1, "it names no image")
    image = words.popleft()
    name = to_node_name(str(service.get("container_name") or re.split("[:@]", image.rpartition("/")[2])[0]))
    return "".join(_lines(name or "app", {"image": image, **service, **lists}, [*words]))


def _for_compose(found: re.Match[str]) -> str:
    """Return a piece of a command so that Compose finds variables where a shell would."""
    piece = found[0]
    if piece[0] == '"':
        return _IN_QUOTES.sub(_for_compose, piece)
    if piece[0] == "'":
        return piece.replace("$", "$$")
    if piece[0] == "\\":
        return "" if piece[-1] == "\n" else "$$" if piece == "\\$" else piece
    if piece[0] == "$":
        return "."
    where = "a line that does not end in \\" if piece == "\n" else piece
    raise ValueError(f"it goes on after {where}, and only one command can be read")


def _options(words: deque[str]) -> Iterator[tuple[str, str]]:
    """Take the options from the beginning of ``words``; yield each by its long name, with its value."""
    while words and words[0].startswith("-"):
        typed = words.popleft()
        if typed.startswith("--"):
            option, has_value, value = typed[2:].partition("=")
        else:
            start = 1
            while start + 1 < len(typed) and _SHORT.get(typed[start]) in _FLAGS and typed[start + 1] != "=":
                yield _SHORT[typed[start]], ""  # as in -it
                start += 1
            typed = f"-{typed[start:]}"
            option, value = _SHORT.get(typed[1:2], ""), typed[2:].removeprefix("=")
            has_value = value
        if not any(option in table for table in (_FLAGS, _SINGLE, _LISTS)):
            shown = typed.partition("=")[0][:40]
            raise FaultyError(
                1, f"the option {shown} is not known here: leave it out, and add it to the result"
            )
        if option not in _FLAGS and not has_value:
            if not words:
                raise FaultyError(1, f"the option {typed} has no value")
            value = words.popleft()
        yield option, value


def _lines(name: str, service: _Service, command: list[str]) -> Iterator[str]:
    network, mounts = str(service.get("network_mode", "")), service.get("volumes")
    is_named = network and network not in {"host", "none", "bridge"} and ":" not in network
    if is_named:
        del service["network_mode"]
        service["networks"] = [network]
    yield f"name: {json.dumps(name)}\nservices:\n  {json.dumps(name)}:\n"
    for key, value in (service | ({"command": command} if command else {})).items():
        if isinstance(value, list):
            yield f"    {key}:\n" + "".join(f"      - {_quoted(item)}\n" for item in value)
        else:
            yield f"    {key}: {_quoted(value)}\n"
    named = (re.match(r"(\w[\w.-]*):", mount) for mount in (mounts if isinstance(mounts, list) else ()))
    if volumes := dict.fromkeys(found[1] for found in named if found):
        yield "volumes:\n" + "".join(f"  {_quoted(volume)}:\n" for volume in volumes)
    if is_named:
        yield f"networks:\n  {_quoted(network)}:\n    external: true\n"


def _quoted(value: str | bool) -> str:
    return json.dumps(value, ensure_ascii=False)
