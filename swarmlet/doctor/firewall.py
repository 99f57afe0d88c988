"""Finds the ports that the firewall of this machine blocks, from the text of its rules.

It does not follow packets through chains. Where input is dropped by default, a port counts as open if a rule
of that table accepts it by number.
"""

from __future__ import annotations

import re
import subprocess
from collections.abc import Collection, Iterator
from typing import Final

#: The programs that print the rules. ufw and Docker bring iptables, but not nft.
_COMMANDS: Final = (
    ("nft", "-n", "list", "ruleset"),
    ("iptables-nft-save", "-t", "filter"),
    ("iptables-legacy-save", "-t", "filter"),
)
_PATH: Final = {"PATH": "/usr/sbin:/usr/bin:/sbin:/bin"}
_INPUT_CHAIN: Final = re.compile(r"hook input[^\n]*\n(.*?)^\t\}", re.MULTILINE | re.DOTALL)
_DROPS_REST: Final = re.compile(r"^\s*(counter packets \d+ bytes \d+ )?(drop|reject)\b", re.MULTILINE)
_DROPS_BY_DEFAULT: Final = re.compile(
    r"hook input.*policy drop|^:INPUT DROP|^-A INPUT -j (DROP|REJECT)", re.MULTILINE
)
_PORTS: Final = re.compile(r"(?:tcp|th) dport (\{[^}]*\}|\S+)|-p tcp .*--dports? (\S+)")


def read_rules() -> str | None:
    """Return the rules of this machine; ``None`` if this user cannot read them."""
    texts: list[str] = []
    for command in _COMMANDS:
        try:
            done = subprocess.run(command, capture_output=True, env=_PATH, timeout=5, check=True)
        except (OSError, subprocess.SubprocessError):
            continue
        texts.append(done.stdout.decode(errors="replace"))
    return "\n".join(texts) if texts else None


def blocked_ports(rules: str, ports: Collection[int]) -> list[int]:
    """Return those of some TCP ports that a table drops, by default or by number, and does not accept."""
    blocked = set[int]()
    for table in re.split(r"^(?=table |\*filter)", rules, flags=re.MULTILINE):
        if table.startswith(("table ip6 ", "table bridge ")) or not re.search("hook input|:INPUT", table):
            continue
        is_closed = _DROPS_BY_DEFAULT.search(table) or any(
            map(_DROPS_REST.search, _INPUT_CHAIN.findall(table))
        )
        accepted, dropped = ([*_ranges(table, verdict)] for verdict in ("accept|jump", "drop|reject"))
        for port in (port for port in ports if not any(port in numbers for numbers in accepted)):
            if is_closed or any(port in numbers for numbers in dropped):
                blocked.add(port)
    return sorted(blocked)


def _ranges(table: str, verdict: str) -> Iterator[range]:
    """Yield the TCP ports of the rules that have one of some verdicts."""
    for line in table.splitlines():
        if (found := _PORTS.search(line)) and re.search(rf"\b({verdict})\b", line, re.IGNORECASE):
            ports = found[1] or found[2]
            if ports.startswith("@"):  # a named set
                listed = re.search(rf"set {re.escape(ports[1:])} \{{[^}}]*elements = (\{{[^}}]*)", table)
                ports = listed[1] if listed else ""
            for first, last in re.findall(r"([0-9]{1,5})(?:[-:]([0-9]{1,5}))?", ports):
                yield range(int(first), int(last or first) + 1)
