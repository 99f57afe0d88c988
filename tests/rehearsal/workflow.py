"""Reads ``release.yml`` and all that it calls, and decides which of its steps a rehearsal runs."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator, Mapping
from pathlib import Path
from typing import Any, NamedTuple

import yaml

ROOT = Path(__file__).parents[2]
#: What expressions can name, as in ``{"needs.version.outputs.version": "1.0.0"}``.
Context = Mapping[str, str]

_PUBLISHES = "it publishes, or works on what was published"
_RUNNER = "it sets up GitHub's machine with downloads from the internet"
#: The jobs, as ``FILE/JOB``, and the steps, as ``FILE/JOB: TITLE``, that a rehearsal leaves out, and why.
LEFT_OUT = {
    "ci/check: Install Rust": _RUNNER,
    "ci/check: Install micromamba": _RUNNER,
    "ci/check: Lint the workflows": "pip downloads actionlint from GitHub",
    "ci/check: Lint, build the image within its budget, test": "it is .ci/run",
    "wheels/wheel: Register an emulator": _RUNNER,
    "wheels/wheel: Build and use the wheel": "cibuildwheel pulls its images from quay.io",
    "images/push: docker/setup-buildx-action": _RUNNER,
    "images/push: docker/login-action": _PUBLISHES,
    "images/push: Push by digest": _PUBLISHES,
    "images/push: Hold what was pushed to its budget, and start it": _PUBLISHES,
    "images/push: Keep the digest": _PUBLISHES,
    "images/publish": _PUBLISHES,
    "release/pypi: Publish": _PUBLISHES,
    "release/github: Attest where they come from": _PUBLISHES,
    "release/github: Make the release": _PUBLISHES,
}
#: The scripts that make what later steps need from a step that is left out.
INSTEAD = {
    "wheels/wheel: Build and use the wheel": """
        platform=$(wheels/build.sh --list | grep "^${ONLY:6:9}_.*_${ONLY#*linux_}$")
        make wheels "PLATFORM=$platform" && mkdir out && mv wheels/swarmlet-*-"$platform".whl out
    """,
    "images/push: docker/setup-buildx-action": "scripts/buildx.sh && scripts/image_base.sh",
}
#: How the rows of a matrix and the tags of wheels name each processor.
_PROCESSORS = {"x86_64": "x86_64|amd64", "arm64": "aarch64|arm64", "armv7": "arm/?v7"}


class Job(NamedTuple):
    """A job for one row of its matrix. ``caller`` is the job of ``release.yml`` that calls its workflow."""

    name: str
    body: dict[str, Any]
    row: dict[str, str]
    caller: dict[str, Any]


class Step(NamedTuple):
    """A step. ``caller`` is the step that uses the action of this repository to which it belongs."""

    name: str
    body: dict[str, Any]
    caller: dict[str, Any]

    @property
    def action(self) -> str:
        """The action that it uses, without the version; empty for a script."""
        return str(self.body.get("uses", "")).partition("@")[0]


def list_jobs(file: str = ".github/workflows/release.yml", caller: dict[str, Any] | None = None) -> list[Job]:
    """Return the jobs that a tag starts, in the order of their files."""
    found = []
    given = (caller or {}).get("with", {})
    for name, body in _load(file)["jobs"].items():
        if "uses" in body:
            found += list_jobs(body["uses"], body)
        elif is_wanted(body, prefix_names("inputs", given)):
            rows = body["strategy"]["matrix"]["include"] if "strategy" in body else [{}]
            found += [Job(f"{Path(file).stem}/{name}", body, row, caller or {}) for row in rows]
    return found


def list_steps(job: Job) -> Iterator[Step]:
    """Yield the steps of a job; an action of this repository yields its own steps."""
    for outer in job.body["steps"]:
        is_ours = outer.get("uses", "").startswith("./")
        for body in _load(f"{outer['uses']}/action.yml")["runs"]["steps"] if is_ours else [outer]:
            title = body.get("name") or body.get("id") or body.get("uses", "").partition("@")[0]
            yield Step(f"{job.name}: {title}", body, outer if is_ours else {})


def list_needs(job: dict[str, Any]) -> list[str]:
    """Return the names of the jobs that a job waits for."""
    needs = job.get("needs", [])
    return [needs] if isinstance(needs, str) else needs


def fits_processors(text: str, processors: Collection[str]) -> bool:
    """Return whether a text names no processor but these."""
    return not any(re.search(words, text) for name, words in _PROCESSORS.items() if name not in processors)


def evaluate(expression: str, context: Context) -> str:
    """Return the value of ``NAME``, ``!NAME`` or ``NAME != 'TEXT'``.

    Raises:
        ValueError: It has another form.
        KeyError: The name has no value. GitHub would take an empty text, which only a matrix relies on.
    """
    match = re.fullmatch(r"(!)?([\w.-]+)(?: != '([^']*)')?", expression)
    if match is None:
        raise ValueError(f"the rehearsal cannot evaluate {expression!r}")
    negated, name, other = match.groups()
    value = context.get(name, "") if name.startswith("matrix.") else context[name]
    if other is not None:
        return str(value != other).lower()
    return str(not value).lower() if negated else value


def expand_values(values: Mapping[str, Any], context: Context) -> dict[str, str]:
    """Return a table such as ``env`` with each ``${{ }}`` replaced by its value."""
    return {
        name: re.sub(r"\$\{\{ (.*?) \}\}", lambda match: evaluate(match[1], context), str(value))
        for name, value in values.items()
    }


def is_wanted(body: Mapping[str, Any], context: Context) -> bool:
    """Return whether the condition of a job or step holds."""
    condition = body.get("if", "").removeprefix("${{ ").removesuffix(" }}")
    return not condition or evaluate(condition, context) not in {"", "false"}


def prefix_names(prefix: str, values: Mapping[str, str]) -> dict[str, str]:
    """Return values under the names by which expressions refer to them."""
    return {f"{prefix}.{name}": value for name, value in values.items()}


def _load(file: str) -> Any:
    return yaml.safe_load((ROOT / file).read_text())
