"""Parses the text of one setting. Pure: no file, no environment, no clock.

A parser has a description of the accepted texts, and a function that either returns a value or raises
:class:`NotAcceptedError`. The function raises nothing else, whatever the text is.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping
from typing import Final, NamedTuple, TypeVar

from swarmlet.model import devices as lent
from swarmlet.model.address import is_ip, parse_address
from swarmlet.model.folders import MOST as MOST_FOLDERS
from swarmlet.model.folders import ListedFolder, why_closed
from swarmlet.model.names import is_node_name, to_node_name
from swarmlet.model.text import printable

_Number = TypeVar("_Number", int, float)

_WHOLE = r"[0-9]{1,18}\Z"
_DECIMAL = r"[0-9]{1,12}(\.[0-9]{1,9})?\Z"
_TOKEN = r"(?i)swarm_(?:join|api|user|access)_[A-Za-z0-9_=+-]{40,}"  # noqa: S105 - what tokens look like
_HIDDEN = "(a token, not shown)"
_WITH_UNIT = r"([0-9]{1,18}(?:\.[0-9]{1,12})?)\s*([A-Za-z]*)\Z"
#: Units behind a size, in bytes; short ones are decimal, as everywhere in this project.
_BYTES = {
    "k": 10**3, "m": 10**6, "g": 10**9, "t": 10**12, "ki": 2**10, "mi": 2**20, "gi": 2**30, "ti": 2**40,
}  # fmt: skip
SIZES: Final = {name + end: size for name, size in _BYTES.items() for end in ("", "b")}
#: Units behind a number, as factors for the unit of a setting; the keys are the first words of those units.
_UNITS: Final[Mapping[str, Mapping[str, float]]] = {
    "megabytes": {name: size / 10**6 for name, size in SIZES.items()},
    "gigabytes": {name: size / 10**9 for name, size in SIZES.items()},
    "milliseconds": {"ms": 1, "s": 1000, "sec": 1000, "m": 60_000, "min": 60_000},
    "cores": {"m": 0.001, "core": 1, "cores": 1, "cpu": 1, "cpus": 1},
}
_WITH_COMMA = r"[0-9]{1,12},[0-9]{1,9}\Z"
#: Addresses to listen on; a client that connects to them reaches only itself.
_NOWHERE = ("0.0.0.0", "[::]")  # noqa: S104 - refused
#: IFNAMSIZ is 16 with the final zero byte; slashes, colons and white space are refused (dev_valid_name).
_INTERFACE = r"(?!\.{1,2}\Z)[^\s/:\x00-\x1f]{1,15}\Z"
#: The name of a header in HTTP (RFC 9110, section 5.1).
_HEADER = r"[A-Za-z0-9!#$%&'*+.^_`|~-]{1,64}\Z"
#: Text that a shell would replace with a value.
_VARIABLE = r"\$(\w+|[{(][^})]*[})]?)"
_USER = r"([0-9]{1,10})(?::([0-9]{1,10}))?\Z"
#: The kernel's value for "no change" in place of a user.
NOBODY_AT_ALL = 2**32 - 1
_TRUTH = {
    "true": True, "yes": True, "on": True, "1": True,
    "false": False, "no": False, "off": False, "0": False,
}  # fmt: skip


class NotAcceptedError(ValueError):
    """A text is not a value of this setting. ``hint`` suggests a better text, if there is a similar one."""

    def __init__(self, hint: str = "") -> None:
        self.hint = hint
        super().__init__(hint)


class Parser(NamedTuple):
    """The description of the texts that a setting accepts, and the function that reads them."""

    accepts: str
    read: Callable[[str], object]
    #: All that it accepts, if that is a short list.
    choices: tuple[str, ...] = ()


def whole(low: int, high: int, noun: str) -> Parser:
    """Accept a whole number of ``noun`` within bounds, both included."""

    def read(text: str) -> int:
        if not re.match(_WHOLE, text):
            raise NotAcceptedError(_without_unit(text, noun, places=0))
        return _bounded(int(text), low, high)

    return Parser(f"a whole number of {noun}, {low} to {high}", read)


def decimal(low: float, high: float, noun: str) -> Parser:
    """Accept a number of ``noun`` within bounds, both included; fractions are written with a point."""

    def read(text: str) -> float:
        if re.match(_WITH_COMMA, text):
            raise NotAcceptedError(f"use a decimal point: {text.replace(',', '.')}")
        if not re.match(_DECIMAL, text):
            raise NotAcceptedError(_without_unit(text, noun))
        return _bounded(float(text), low, high)

    return Parser(f"a number of {noun}, {low:g} to {high:.12g}", read)


def _bounded(value: _Number, low: _Number, high: _Number) -> _Number:
    if low <= value <= high:
        return value
    raise NotAcceptedError(f"the nearest valid value is {low if value < low else high}")


def in_units(text: str, units: Mapping[str, float]) -> float | None:
    """Return a number times the factor of its unit, such as ``1.5g``; ``None`` for any other text."""
    match = re.match(_WITH_UNIT, text.strip())
    factor = None if match is None else units.get(match[2].lower())
    return None if match is None or factor is None else float(match[1]) * factor


def _without_unit(text: str, noun: str, places: int = 3) -> str:
    """Return how to write a number that has a unit, in the unit that ``noun`` begins with."""
    match = re.match(_WITH_UNIT, text)
    if match is None or not match[2]:
        return ""
    advice = "write the number alone, without a unit"
    converted = in_units(text, _UNITS.get(noun.partition(" ")[0], {}))
    if converted is None:
        return advice
    number = f"{converted:.{places}f}"
    return f"{advice}: {number.rstrip('0').rstrip('.') if places else number}"


def port(*, free: bool = False) -> Parser:
    """Accept a port; with ``free`` also 0, which means "any free port"."""
    low = 0 if free else 1

    def read(text: str) -> int:
        if text.startswith(("tcp://", "udp://")):
            # A Kubernetes Service named swarm-api puts SWARM_API_PORT=tcp://... into the pods around it.
            raise NotAcceptedError("this comes from Kubernetes service links; set enableServiceLinks: false")
        if not re.match(_WHOLE, text) or not low <= int(text) <= 65535:
            raise NotAcceptedError
        return int(text)

    return Parser("a port, 1 to 65535" + (", or 0 for any free port" if free else ""), read)


def choice(names: tuple[str, ...], aliases: Mapping[str, str] | None = None) -> Parser:
    """Accept one of ``names``, in any case; ``aliases`` are other spellings of them."""
    spellings = {name: name for name in names} | dict(aliases or {})

    def read(text: str) -> str:
        name = spellings.get(text.lower())
        if name is None:
            raise NotAcceptedError(near_miss(text.lower(), names))
        return name

    return Parser("one of " + ", ".join(names), read, names)


def user() -> Parser:
    """Accept ``uid`` or ``uid:gid`` by number, since an image without accounts has no names; return both."""

    def read(text: str) -> str:
        match = re.match(_USER, text)
        if match is None:
            raise NotAcceptedError("use numeric ids: id -u NAME and id -g NAME print them")
        uid, gid = int(match[1]), int(match[2] or match[1])
        if uid == 0:
            raise NotAcceptedError("0 is root; leave it unset to stay root")
        if max(uid, gid) >= NOBODY_AT_ALL:
            raise NotAcceptedError
        return f"{uid}:{gid}"

    return Parser("a numeric UID or UID:GID other than 0", read)


def truth() -> Parser:
    """Accept a yes or a no."""

    def read(text: str) -> bool:
        value = _TRUTH.get(text.lower())
        if value is None:
            raise NotAcceptedError
        return value

    return Parser("true or false", read)


def node_name() -> Parser:
    """Accept a node name: one DNS label. Capital letters become small ones."""

    def read(text: str) -> str:
        name = text.lower()
        if is_node_name(name):
            return name
        valid = to_node_name(text)
        raise NotAcceptedError(f"try {valid}" if valid else "")

    return Parser("a name of 1 to 63 letters a-z, digits and hyphens, with no hyphen at either end", read)


def interface() -> Parser:
    """Accept the name of a network interface."""

    def read(text: str) -> str:
        if is_ip(text):
            raise NotAcceptedError("this is an IP address; use the name of its interface instead")
        if not re.match(_INTERFACE, text):
            raise NotAcceptedError
        return text

    return Parser("the name of a network interface, such as eth0", read)


def path(noun: str) -> Parser:
    """Accept the path of a ``noun``; the loader completes a leading ``~`` and a relative path."""

    def read(text: str) -> str:
        if not text or "\x00" in text or len(text) > 4096:
            raise NotAcceptedError("the value is empty" if not text else "")
        if match := re.search(_VARIABLE, text):
            raise NotAcceptedError(f"{match[0][:40]} is not expanded: write the full path")
        return text

    return Parser(f"the path of a {noun}", read)


def rooted(value: object) -> None:
    """Refuse a path, or one of several, that depends on the directory in which the program starts."""
    for entry in value if isinstance(value, tuple) else (value,):
        if isinstance(entry, str) and entry != "-" and not entry.startswith(("/", "~")):
            raise NotAcceptedError("a relative path is not allowed: start the path with /")


def directories(most: int) -> Parser:
    """Accept up to ``most`` paths of directories with commas between them; the loader completes each path."""
    directory = path("directory")

    def read(text: str) -> tuple[object, ...]:
        parts = [part.strip() for part in text.split(",")]
        if not all(parts) or len(parts) > most:
            raise NotAcceptedError
        if any(not part.strip("/.") for part in parts):
            raise NotAcceptedError(
                "specify only the directories that workloads need, not the whole file system"
            )
        return tuple(directory.read(part) for part in parts)

    return Parser(f"1 to {most} directory paths, separated by commas", read)


def ports(most: int) -> Parser:
    """Accept up to ``most`` ports, or ranges such as ``8000-8010``, with commas between them."""

    def read(text: str) -> tuple[tuple[int, int], ...]:
        parts = [part.strip().partition("-") for part in text.split(",")]
        if len(parts) > most:
            raise NotAcceptedError
        ranges = []
        for first, dash, last in parts:
            ends = first.strip(), last.strip() if dash else first.strip()
            if not all(end.isascii() and end.isdigit() and len(end) < 6 for end in ends):
                raise NotAcceptedError
            low, high = map(int, ends)
            if not 0 < low <= high < 65536:
                raise NotAcceptedError
            ranges.append((low, high))
        return tuple(ranges)

    return Parser("ports or port ranges, such as 80,8000-8010", read)


def devices() -> Parser:
    """Accept names of devices with commas between them: known names, and others with their paths."""

    def read(text: str) -> tuple[lent.Listed, ...]:
        entries = [_device(*map(str.strip, part.partition("=")[::2])) for part in text.split(",")]
        if len(entries) > lent.MOST:
            raise NotAcceptedError(f"the limit is {lent.MOST}")
        return tuple(dict.fromkeys(entries))

    return Parser(f"{', '.join(lent.USUAL)} or NAME=/dev/PATH, separated by commas", read)


def _device(name: str, path: str) -> lent.Listed:
    if name.startswith("/dev/"):
        raise NotAcceptedError(f"give the device a name: {lent.name_of(name) or 'NAME'}={name}")
    name = name.lower()
    if not re.match(lent.NAME, name):
        raise NotAcceptedError(
            "a name may contain only lowercase letters, digits and inner hyphens" if name else ""
        )
    if not path:
        if name not in lent.USUAL:
            suggestion = near_miss(name, tuple(lent.USUAL))
            raise NotAcceptedError(suggestion or f"{name} needs a path, such as {name}=/dev/ttyUSB0")
        return lent.Listed(name)
    root, _, below = path.partition("/dev/")
    if root or {"", ".", ".."} & {*below.split("/")} or not path.isprintable():
        raise NotAcceptedError(f"the path of {name} must be inside /dev")
    return lent.Listed(name, path)


def folders() -> Parser:
    """Accept names of folders with their paths, and commas between them."""

    def read(text: str) -> tuple[ListedFolder, ...]:
        entries = [_folder(*map(str.strip, part.partition("=")[::2])) for part in text.split(",")]
        if len(entries) > MOST_FOLDERS:
            raise NotAcceptedError(f"the limit is {MOST_FOLDERS}")
        if len({entry.name for entry in entries}) < len(entries):
            raise NotAcceptedError("two folders have the same name")
        return tuple(entries)

    return Parser("NAME=/PATH, NAME=/PATH:ro or NAME=/PATH:common, separated by commas", read)


def _folder(name: str, path: str) -> ListedFolder:
    if not re.match(lent.NAME, name):
        raise NotAcceptedError(
            "a name may contain only lowercase letters, digits and inner hyphens: films=/srv/films"
        )
    read_only, common = path.endswith(":ro"), path.endswith(":common")
    path = path.removesuffix(":common" if common else ":ro").rstrip("/") or "/"
    if not path.startswith("/") or {"", ".", ".."} & {*path[1:].split("/")} - {""} or not path.isprintable():
        raise NotAcceptedError(f"{name} needs an absolute path, such as {name}=/srv/{name}")
    if closed := why_closed(path):
        raise NotAcceptedError(f"{path} cannot be shared: {closed}")
    return ListedFolder(name, path, read_only, common)


def peer() -> Parser:
    """Accept the address of a coordinator; the port may be left out."""

    def read(text: str) -> str:
        if "://" in text:
            raise NotAcceptedError("omit the scheme: HOST:PORT")
        try:
            address = parse_address(text, 0)
        except ValueError as fault:
            raise NotAcceptedError(str(fault)) from None
        host = f"[{address.host}]" if ":" in address.host else address.host
        return f"{host}:{address.port}" if address.port else host

    return Parser("HOST:PORT, or HOST for the default port", read)


def peers(most: int) -> Parser:
    """Accept up to ``most`` addresses with commas between them, at which others can reach this machine."""
    parser = peer()

    def read(text: str) -> tuple[object, ...]:
        parts = [part.strip() for part in text.split(",")]
        if not all(parts) or len(parts) > most:
            raise NotAcceptedError
        addresses = tuple(parser.read(part) for part in parts)
        if any(str(address).startswith(_NOWHERE) for address in addresses):
            raise NotAcceptedError(
                "no node can reach that address: leave the setting unset, or use this machine's address"
            )
        return addresses

    return Parser(f"1 to {most} addresses (HOST:PORT or HOST), separated by commas", read)


def local_ip() -> Parser:
    """Accept an IP address to listen on."""

    def read(text: str) -> str:
        bare = text[1:-1] if text.startswith("[") and text.endswith("]") else text
        if not is_ip(bare):
            raise NotAcceptedError
        return bare

    return Parser("an IP address of this machine, 0.0.0.0 or :: for all", read)


def listener(port: int) -> Parser:
    """Accept an IP address to listen on, and a port, by default ``port``."""

    def read(text: str) -> str:
        try:
            address = parse_address(text, port)
        except ValueError:
            raise NotAcceptedError from None
        if not is_ip(address.host):
            raise NotAcceptedError(f"use an IP address, such as 0.0.0.0:{address.port} for all addresses")
        return str(address)

    return Parser(f"an IP address of this machine, optionally with a port (default {port})", read)


def networks(most: int) -> Parser:
    """Accept up to ``most`` networks or addresses with commas between them, except 0.0.0.0/0 and ::/0."""

    def read(text: str) -> tuple[str, ...]:
        import ipaddress  # noqa: PLC0415 - as in is_ip

        parts = [part.strip() for part in text.split(",")]
        if len(parts) > most:
            raise NotAcceptedError
        try:
            allowed = [ipaddress.ip_network(part) for part in parts]
        except ValueError as fault:
            raise NotAcceptedError(str(fault) if "host bits" in str(fault) else "") from None
        if any(network.prefixlen == 0 for network in allowed):
            raise NotAcceptedError("that network includes every address")
        return tuple(map(str, allowed))

    return Parser(f"1 to {most} addresses or networks such as 10.0.0.5/32, separated by commas", read)


def public_keys(most: int) -> Parser:
    """Accept up to ``most`` Ed25519 public keys in hexadecimal digits, with commas between them."""

    def read(text: str) -> tuple[str, ...]:
        keys = tuple(part.strip().lower() for part in text.split(","))
        if len(keys) > most or not all(re.fullmatch("[0-9a-f]{64}", key) for key in keys):
            raise NotAcceptedError
        return keys

    return Parser(f"1 to {most} keys of 64 hexadecimal digits, separated by commas", read)


def header() -> Parser:
    """Accept the name of an HTTP header."""

    def read(text: str) -> str:
        if not re.match(_HEADER, text):
            raise NotAcceptedError
        return text

    return Parser("the name of an HTTP header", read)


def engine() -> Parser:
    """Accept the path of the container engine's unix socket. TCP is refused on purpose."""

    def read(text: str) -> str:
        if text.lower() in {"auto", "off"}:
            return text.lower()
        if text.startswith(("tcp://", "http://", "https://", "ssh://")):
            # Worms spread from host to host through open engine ports; no option may lead to such a port.
            raise NotAcceptedError(
                "a container engine on a network address is not allowed:"
                " anybody who can reach it controls the machine"
            )
        bare = text.removeprefix("unix://")
        if not bare.startswith("/") or "\x00" in bare or len(bare) > 107:
            raise NotAcceptedError
        return bare

    return Parser("auto, off, or the path of a unix socket such as unix:///var/run/docker.sock", read)


def optional(inner: Parser, absent: str) -> Parser:
    """Accept the texts that ``inner`` accepts, or the word ``absent``, which means ``None``."""

    def read(text: str) -> object:
        return None if text.lower() == absent else inner.read(text)

    return Parser(f"{inner.accepts}, or {absent}", read)


def looks_secret(text: str) -> bool:
    """Return whether a text holds a token and must not be shown; a path with such a name is allowed."""
    return re.search(_TOKEN, text) is not None


def without_tokens(text: str) -> str:
    """Return a message without the tokens that a user typed."""
    return re.sub(_TOKEN, _HIDDEN, text)


def redacted(text: str) -> str:
    """Return a setting's text in a form that a message can show: bounded, printable, never a token."""
    if looks_secret(text):
        return _HIDDEN
    return printable(text, 80)


def near_miss(word: str, known: tuple[str, ...], cutoff: float = 0.6) -> str:
    """Return ``did you mean ...?`` for the known word nearest to ``word``, or nothing."""
    import difflib  # noqa: PLC0415 - only a mistake needs it

    matches = difflib.get_close_matches(word[:200], known, n=1, cutoff=cutoff)
    return f"did you mean {matches[0]}?" if matches else ""
