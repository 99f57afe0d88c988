"""Finds the capabilities that an agent which runs as root lacks for process workloads, and the fix."""

from __future__ import annotations

import re
from typing import Final, NamedTuple

#: What root needs to give each process a user of its own, with the bits of capabilities(7).
NEEDED: Final = {
    "CAP_CHOWN": 0,
    "CAP_DAC_OVERRIDE": 1,
    "CAP_FOWNER": 3,
    "CAP_KILL": 5,
    "CAP_SETGID": 6,
    "CAP_SETUID": 7,
}


class Lack(NamedTuple):
    """Why an agent can start no process, and the fix."""

    why: str
    fix: str

    def __str__(self) -> str:
        """Return both in one line."""
        return f"{self.why}.  fix: {self.fix}"


def lack_in(status: str, cgroups: str) -> Lack | None:
    """Return what a process lacks, by its files ``status`` and ``cgroup`` in ``/proc``. Pure."""
    if not re.search(r"(?m)^Uid:\t\d+\t0\t", status):
        return None
    missing = _missing(status, "CapEff")
    if not missing:
        return None
    why = f"the agent runs as root without {' and '.join(missing)}, so it cannot start processes"
    name = unit_in(cgroups)
    if not name:
        added = " ".join(f"--cap-add {name.removeprefix('CAP_')}" for name in missing)
        return Lack(
            why,
            f"start the agent with these capabilities (in a container, add  {added}),  or as another user",
        )
    # With User=root and a filter of system calls, systemd 257 takes CAP_SETUID although the bounds allow it.
    bounded = _missing(status, "CapBnd")
    line = f"CapabilityBoundingSet={' '.join(bounded)}" if bounded else "User="
    return Lack(why, f"sudo systemctl edit {name},  add  {line}  below [Service], and restart {name}")


def unit_in(cgroups: str) -> str:
    """Return the name of Swarmlet's unit of the system in a file ``cgroup``, or an empty text. Pure."""
    unit = re.search(r"(?m)/system\.slice/((?:swarmlet|stratoswarm)[^/\n]*)\.service\b", cgroups)
    return unit[1] if unit else ""


def lack_of(pid: int | str = "self") -> Lack | None:
    """Return what a running agent lacks; ``None`` also if that cannot be read."""
    return lack_in(_read(pid, "status"), _read(pid, "cgroup"))


def own_unit() -> str:
    """Return the name of Swarmlet's unit of the system that runs this process, or an empty text."""
    return unit_in(_read("self", "cgroup"))


def _read(pid: int | str, name: str) -> str:
    try:
        with open(f"/proc/{pid}/{name}", "rb") as file:  # noqa: PTH123 - pathlib costs milliseconds at every start
            return file.read().decode("latin-1")
    except OSError:
        return ""


def _missing(status: str, field: str) -> list[str]:
    found = re.search(rf"(?m)^{field}:\t([0-9a-f]+)$", status)
    return [name for name, bit in NEEDED.items() if found and not int(found[1], 16) >> bit & 1]
