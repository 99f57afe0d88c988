"""Writes what was measured: docs/benchmarks.md for people, docs/benchmarks.json for programs."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path

import msgspec

from tests.bench import chart
from tests.bench.machine import Machine
from tests.bench.measure import FLOOR, Figure

_HEAD = """# Benchmarks

Written by `make bench`; do not edit. *Measured* is the result for Swarmlet's single-file programs or its
image, and *by pip* is the result for the same version installed with the system's Python. A *peer* is another
tool that does the same job. Every peer ran on the same machine in the same run, and so did the programs that
generate the load. Figures are medians.

The *ratio* is Swarmlet's figure divided by the peer's. A range follows it if the ratio is uncertain by more
than 10%. The *bar* is the target that the design sets, and every missed target is listed.
"""
#: The beginnings of the figures that people ask for first.
FIRST = (
    "outage after a power cut, at a domain",
    "outage after the coordinator is back",
    "outage after an agent is killed",
    "swarmlet join, process start",
    "stratoswarm ps",
    "submit to running",
    "500 short tasks",
    "Swarm.map, 1,000 short calls",
    "a Python workload",
    "leader killed until",
    "a crash known to all of 50",
    "memory of an idle joined agent",
    "image for linux/amd64, files",
)


class Report(msgspec.Struct, frozen=True):
    """One run: ``seconds`` by measurement, and by measurement that broke the reason (``failed``)."""

    machine: Machine
    seconds: dict[str, float]
    quick: bool
    limits: str
    figures: dict[str, list[Figure]]
    failed: dict[str, str]


def write(report: Report, directory: Path) -> None:
    """Write both files, and the chart."""
    encoded = msgspec.json.format(msgspec.json.encode(report), indent=2)
    (directory / "benchmarks.json").write_bytes(encoded + b"\n")
    (directory / "benchmarks.md").write_text(markdown(report))
    (directory / "benchmarks.svg").write_text(chart.svg(_first(report)))


def _first(report: Report) -> list[Figure]:
    every = [figure for group in report.figures.values() for figure in group]
    found = (next((one for one in every if one.what.startswith(start)), None) for start in FIRST)
    return [figure for figure in found if figure is not None]


def markdown(report: Report) -> str:
    """Return the report for people."""
    every = [figure for group in report.figures.values() for figure in group]
    judged = [figure for figure in every if figure.met is not None]
    missed = [figure for figure in judged if not figure.met]
    first = _first(report)
    lines = [_HEAD, *_table(first), "", "![How many times as fast as each peer](benchmarks.svg)", ""]
    if report.machine.extension.get("profile") != "release":
        lines += [
            "**The extension that was measured is not a release build: these are no figures to quote.**",
            "",
        ]
    lines.append(f"**{len(judged) - len(missed)} of {len(judged)} bars met.**")
    lines += [f"- missed: {one.what}: {number(one.value)} {one.unit} (bar {one.bar})" for one in missed]
    lines += [f"- broke: {name}: {why}" for name, why in report.failed.items()]
    floors = [figure for figure in every if figure.what.startswith(FLOOR)]
    lines += [
        "",
        "## Floors",
        "",
        "What is left of a figure without the rest of Swarmlet's work.",
        "",
        *_table(floors),
    ]
    lines += ["", "## All other figures", "", *_table([one for one in every if one not in first + floors])]
    lines += ["", "## How they were measured", "", *_machine(report)]
    lines += [f"- **{figure.what}**: {figure.note}." for figure in first + floors if figure.note]
    lines.append("\n`docs/benchmarks.json` has the method and the spread of every figure.")
    return "\n".join(lines) + "\n"


def _machine(report: Report) -> list[str]:
    machine = report.machine
    extension = ", ".join(f"{name} {value}" for name, value in machine.extension.items())
    facts = {
        "when": f"{machine.date}, {sum(report.seconds.values()) / 60:.0f} min"
        + (", quick run" if report.quick else ""),
        "processor": f"{machine.cpu}, {machine.cores} cores",
        "memory": f"{machine.memory_gb} GB",
        "system": f"{machine.kernel}, {machine.python}",
        "swarmlet": f"{machine.swarmlet}; extension: {extension}",
        "load average before": ", ".join(f"{one:.1f}" for one in machine.load),
        "flood limits": report.limits,
    }
    return [f"- {label}: {text}" for label, text in facts.items()]


def _table(figures: Sequence[Figure]) -> list[str]:
    lines = ["| What | Measured | By pip | Peer | Ratio | Bar | |", "|---|--:|--:|--:|--:|--:|---|"]
    for one in figures:
        peer = "" if one.peer_value is None else f"{number(one.peer_value)} {one.unit} ({one.peer})"
        ratio = "" if one.ratio is None else f"{one.ratio:.2f}x"
        ratio += " ({:.2f} to {:.2f})".format(*one.ratio_range) if one.ratio_range else ""
        by_pip = "" if one.by_pip is None else f"{number(one.by_pip)} {one.unit}"
        verdict = {None: "", True: "met", False: "**missed**"}[one.met]
        measured = "not measured" if one.value is None else f"{number(one.value)} {one.unit}"
        lines.append(f"| {one.what} | {measured} | {by_pip} | {peer} | {ratio} | {one.bar} | {verdict} |")
    return lines


def number(value: float | None) -> str:
    """Return a number as people read it: three digits that matter, thousands apart."""
    if value is None:
        return "-"
    if value == 0 or abs(value) >= 100:
        return f"{value:,.0f}"
    return f"{value:.3g}"
