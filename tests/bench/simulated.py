"""The mesh beside foca, another implementation of SWIM, in one simulated network with the same seeds.

``native/core/benches/mesh`` measures; times are of the simulation, costs are of this machine's processor.
"""

from __future__ import annotations

import contextlib
import json
import os
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

from tests.bench.measure import FLOOR, Figure, Plan

_ROOT = Path(__file__).resolve().parents[2]
#: Parts that tell simulated times, the last of which a trial leaves out, and those that tell this machine's.
_SIMULATED = ("storm", "events", "crash", "pauses")
_COSTS = "memory,cost,sealed,sockets"
_PEER = "foca"


class _Bar(NamedTuple):
    """What a ratio to the peer has to be: at most, or at least, so much."""

    ratio: float
    at_least: bool

    def holds(self, ours: float, theirs: float) -> bool:
        return ours >= self.ratio * theirs if self.at_least else ours <= self.ratio * theirs


_CIPHER = "the cipher alone"
_BARS = {
    "alarms about healthy members while others pause": _Bar(0.02, at_least=False),
    "gossip packets a CPU second, 10000 members, nothing new": _Bar(10.0, at_least=True),
    "gossip packets a CPU second, 10000 members, all new": _Bar(10.0, at_least=True),
    "sealed gossip packets a CPU second, 1000 members": _Bar(1.8, at_least=True),
    "sealed gossip packets a CPU second, 10000 members": _Bar(8.0, at_least=True),
}
_NOTES = {
    "alarms": "60 members for 200 s, of whom half pause for 0.5 to 30 s; 1 and 10 % loss, 5 runs each",
    "gossip packets": "a ping with 4 statements, taken and answered; without encryption on both sides",
    "sealed gossip packets": "a ping with 4 statements that are known, opened, taken, the answer sealed; the "
    "peer under the same cipher, with one key for all where ours has one for each pair. A statement of ours "
    "has 119 bytes with its signature, one of the peer 9",
    _CIPHER: "our pings opened and our answers sealed, and nothing else, beside the "
    "peer's whole work with 100 members",
    "packets through sockets": "the same sealed pings on the loopback interface, 64 at a time, with the "
    "kernel's time; our engine receives and sends in batches, the peer one datagram at a time",
    "an event": "simulated for 10 s after each",
    "memory": "state of the mesh alone",
}


def figures(plan: Plan) -> Iterator[Figure]:
    """Run the simulation and pass on what it tells."""
    sizes = (plan.pick(100, 100, 10), plan.pick(500, 100, 10))
    parts, program = _SIMULATED[: plan.pick(4, 4, 3)], _program(plan)
    with contextlib.ExitStack() as stack:
        # Simulated times are the same on a busy machine, so these share its cores.
        running = [stack.enter_context(_part(program, part, sizes)) for part in parts]
        told = [part.communicate()[0] for part in running]
    if not plan.trial:
        with _part(program, _COSTS, sizes) as part:
            told.append(part.communicate()[0])
        running.append(part)
    if any(part.returncode for part in running):
        raise RuntimeError(f"the simulation failed: {[part.returncode for part in running]}")
    seed = told[0].split("SWARMLET_SEED=", 1)[1].split()[0]
    for line in dict.fromkeys("".join(told).splitlines()):
        if line.startswith("figure\t"):
            _, what, unit, ours, theirs = line.split("\t")
            yield _figure(what, unit, ours, theirs, seed)


def _program(plan: Plan) -> str:
    """Compile the simulation and return where it is; a trial takes what the Rust tests have compiled."""
    words = ["cargo", "bench", "--quiet", "--locked", "--workspace", "--bench", "mesh", "--no-run"]
    words += ["--message-format", "json", *(["--profile", "dev"] if plan.trial else [])]
    done = subprocess.run(words, cwd=_ROOT, stdout=subprocess.PIPE, text=True, check=True)
    made = map(json.loads, done.stdout.splitlines())
    return next(one["executable"] for one in made if one.get("target", {}).get("kind") == ["bench"])


@contextlib.contextmanager
def _part(program: str, part: str, sizes: tuple[int, int]) -> Iterator[subprocess.Popen[str]]:
    """Run a part of the simulation; end it if the block ends early."""
    env = {**os.environ, "SWARMLET_BENCH": part, "SWARMLET_FIGURES": "1"}
    with subprocess.Popen([program, *map(str, sizes)], env=env, stdout=subprocess.PIPE, text=True) as running:
        try:
            yield running
        finally:
            running.kill()


def _figure(what: str, unit: str, ours: str, theirs: str, seed: str) -> Figure:
    bar = _BARS.get(what)
    mine, peers = _number(ours), _number(theirs)
    note = next((note for begin, note in _NOTES.items() if what.startswith(begin)), "")
    if mine is None or (peers is None and theirs):
        raise ValueError(f"{what}: {ours!r} and {theirs!r} are no figures")
    if peers is None and not what.startswith("memory"):
        note = f"{_PEER}: never; {note}".rstrip("; ")
    return Figure(
        f"{FLOOR}sealed gossip packets, {_CIPHER}" if what.startswith(_CIPHER) else what,
        mine,
        unit,
        peer=_PEER if peers is not None else "",
        peer_value=peers,
        ratio=mine / peers if peers else None,
        bar=f"{bar.ratio:g}x" if bar else "",
        met=bar.holds(mine, peers) if bar and peers is not None else None,
        note=note if "sockets" in what else f"simulated, seed {seed}; {note}".rstrip("; "),
    )


def _number(text: str) -> float | None:
    return float(text) if text else None
