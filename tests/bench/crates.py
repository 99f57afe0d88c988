"""Ed25519 verification beside the fastest Rust crates, in one program (``tests/bench/signatures``).

This machine's processor is timed. For ARM, qemu counts instructions, where a C compiler for the target is
installed, and Rust's library for it or the source of that. A count knows nothing of what an instruction
costs.
"""

from __future__ import annotations

import json
import os
import resource
import shutil
import statistics
import subprocess
import tempfile
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import NamedTuple

from tests.bench.measure import Figure, Plan, spread

#: A key, a message and its signature.
Triple = tuple[bytes, bytes, bytes]

_ROOT = Path(__file__).resolve().parents[2]
_OURS = "swarmlet"
_WHAT = "Ed25519 verify, single, against the fastest crate"
#: Signatures whose instructions are counted: qemu prints a line for each instruction.
_COUNTED = 9


class _Arm(NamedTuple):
    """A processor: its name here, Rust's target, Debian's prefix of its tools, and qemu with its model."""

    name: str
    target: str
    tools: str
    qemu: str
    model: str


_ARMS = (
    # graviola needs the crypto extensions, which this model has and a Raspberry Pi 4 has not.
    _Arm("arm64", "aarch64-unknown-linux-gnu", "aarch64-linux-gnu", "qemu-aarch64-static", "cortex-a72"),
    _Arm("armv7", "armv7-unknown-linux-gnueabihf", "arm-linux-gnueabihf", "qemu-arm-static", "cortex-a7"),
)


def figures(plan: Plan, signed: Sequence[Triple]) -> Iterator[Figure]:
    """Compare on this machine, and in a full run on ARM too. No signature is verified twice in a row."""
    yield _timed(plan, signed)
    if not plan.quick:
        yield from (_counted(arm, signed[:_COUNTED]) for arm in _ARMS)


def _timed(plan: Plan, signed: Sequence[Triple]) -> Figure:
    program, given = [_program()], _encoded(signed)
    names = _names(program)
    turns = [
        {name: len(signed) / _seconds([*program, name], given) for name in names}
        for _ in range(plan.pick(9, 3))
    ]
    rates = {name: statistics.median(turn[name] for turn in turns) for name in names}
    ours = rates.pop(_OURS)
    best = max(rates, key=rates.__getitem__)
    ratios = [turn[_OURS] / turn[best] for turn in turns]
    ratio = statistics.median(ratios)
    note = f"each from the bytes of its own key; {_listed(rates)} a second; {spread(ratios, 'x')}"
    return Figure(_WHAT, ours, "1/s", best, rates[best], ratio, "1x", ratio >= 1, note)


def _counted(arm: _Arm, signed: Sequence[Triple]) -> Figure:
    what = f"{_WHAT}, {arm.name}, instructions under qemu"
    missing = [tool for tool in (arm.qemu, f"{arm.tools}-gcc") if not shutil.which(tool)]
    if not (_has_library(arm) or (_of_rustc("sysroot") / "lib/rustlib/src").is_dir()):
        missing.append(f"Rust's target {arm.target}, or rust-src")
    if missing:
        return Figure(what, None, "instructions", note=f"not installed: {', '.join(missing)}")
    program = [arm.qemu, "-cpu", arm.model, "-L", f"/usr/{arm.tools}", _program(arm)]
    counts = {name: _instructions([*program, name], signed) for name in _names(program)}
    ours = counts.pop(_OURS)
    best = min(counts, key=counts.__getitem__)
    note = f"counted, not timed, as a {arm.model}: fewer are better; {_listed(counts)}"
    if best == "graviola":
        note += "; graviola needs the crypto extensions, which a Raspberry Pi 3 or 4 lacks, and a newer Rust"
    ratio = ours / counts[best]
    return Figure(what, ours, "instructions", best, counts[best], ratio, "1x", ratio <= 1, note)


def _program(arm: _Arm | None = None) -> str:
    """Compile the program, for this machine or another processor, and return where it is."""
    words = ["cargo", "build", "--quiet", "--locked", "--release", "--message-format", "json"]
    words += ["--manifest-path", str(_ROOT / "tests/bench/signatures/Cargo.toml")]
    words += ["--target-dir", os.environ.get("CARGO_TARGET_DIR", str(_ROOT / "target")) + "/signatures"]
    if arm:
        words += ["--target", arm.target, "--config", f"target.{arm.target}.linker='{arm.tools}-gcc'"]
        if not _has_library(arm):  # as wheels/build.sh does
            words = ["env", "RUSTC_BOOTSTRAP=1", *words, "-Zbuild-std"]
    made = map(json.loads, _output(words).splitlines())
    return next(one["executable"] for one in made if one.get("executable"))


def _has_library(arm: _Arm) -> bool:
    return _of_rustc("target-libdir", "--target", arm.target).is_dir()


def _of_rustc(*question: str) -> Path:
    return Path(_output(["rustc", "--print", *question]).strip())


def _output(words: list[str]) -> str:
    return subprocess.run(words, stdout=subprocess.PIPE, text=True, check=True).stdout


def _names(program: list[str]) -> list[str]:
    return _output(program).split()


def _listed(figures_by_name: dict[str, float]) -> str:
    return ", ".join(f"{name} {value:.0f}" for name, value in figures_by_name.items())


def _encoded(signed: Sequence[Triple]) -> bytes:
    return b"".join(key + signature + bytes([len(message)]) + message for key, message, signature in signed)


def _seconds(words: list[str], given: bytes) -> float:
    """Return the processor time of the program."""
    before = resource.getrusage(resource.RUSAGE_CHILDREN)
    subprocess.run(words, input=given, check=True)
    after = resource.getrusage(resource.RUSAGE_CHILDREN)
    return after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime


def _instructions(words: list[str], signed: Sequence[Triple]) -> float:
    """Return the instructions for one signature, without the start of the program and of the crate."""
    first, every = (_traced(words, _encoded(some)) for some in (signed[:1], signed))
    return (every - first) / (len(signed) - 1)


def _traced(words: list[str], given: bytes) -> int:
    # Newer versions of qemu know the second name alone.
    env = {**os.environ, "QEMU_SINGLESTEP": "1", "QEMU_ONE_INSN_PER_TB": "1", "QEMU_LOG": "exec,nochain"}
    with tempfile.TemporaryFile() as source:
        source.write(given)
        source.seek(0)
        with subprocess.Popen(words, env=env, stdin=source, stderr=subprocess.PIPE) as running:
            assert running.stderr is not None
            lines = sum(1 for _ in running.stderr)
    if running.returncode:
        raise RuntimeError(f"{words} ended with {running.returncode}")
    return lines
