"""``make proof``: runs the proofs that have not passed with these sources yet.

Usage: ``python -m tests.tiers.prove [NAME...]``. Named proofs always run. ``K`` selects among their tests as
pytest's ``-k`` does, and ``--list`` describes them.
"""

from __future__ import annotations

import hashlib
import json
import os
import shlex
import shutil
import subprocess
import sys
import time
from collections.abc import Sequence
from pathlib import Path

from tests.tiers.changes import ROOT, digest_of, tracked
from tests.tiers.proofs import PROOFS, STEPS, Proof

#: The digest of the sources with which each proof last passed.
STATE = ROOT / "build/proofs.json"
#: The image with Debian's programs, from which some proofs make theirs.
BASE = (
    "swarmlet-programs/base:"
    + hashlib.sha256((ROOT / "tests/fixtures/programs/base.sh").read_bytes()).hexdigest()[:12]
)


def lacking(proof: Proof) -> list[str]:
    """Return everything that a proof needs and this machine lacks."""
    return [
        *(["root"] if proof.root and os.geteuid() else []),
        *(tool for tool in proof.tools if shutil.which(tool) is None),
        *(
            f"{name}=FOLDER with {content}"
            for name, content in proof.inputs
            if not (os.environ.get(name) and Path(os.environ[name]).is_dir())
        ),
    ]


def files_of(name: str) -> list[str]:
    """Return the files with tests of a proof; one in a ``conftest.py`` stands for its folder."""
    marked = (
        path
        for path in sorted(ROOT.glob("tests/**/*.py"))
        if f'pytest.mark.proof("{name}")' in path.read_text()
    )
    return [str((path.parent if path.name == "conftest.py" else path).relative_to(ROOT)) for path in marked]


def script_of(name: str, proof: Proof) -> str:
    """Return the shell script that prepares and runs a proof."""
    pytest = [sys.executable, "-m", "pytest", "-q", "-s", "--proof", name, "-k", os.environ.get("K", "")]
    around = [BASE if word == "BASE" else word for word in proof.around]
    steps = (f'exports=$({STEPS[step]})\neval "$exports"' for step in proof.builds)
    return "\n".join(["set -e", *steps, shlex.join(proof.command or [*around, *pytest, *files_of(name)])])


def run(name: str) -> str:
    """Run a proof; return why it failed, or an empty text."""
    if missing := lacking(PROOFS[name]):
        return f"it needs {', '.join(missing)}"
    script = script_of(name, PROOFS[name])
    code = subprocess.run(["bash", "-c", script], cwd=ROOT, env=os.environ | {"BASE": BASE}, check=False)
    return f"it exited with {code.returncode}" if code.returncode else ""


def main(names: Sequence[str]) -> int:
    if unknown := [name for name in names if name not in PROOFS]:
        if unknown != ["--list"]:
            print(f"proof: there is no proof {', '.join(unknown)}; these exist:")
        print(*(f"  {name:<19}{proof.about}" for name, proof in PROOFS.items()), sep="\n")
        return 0 if unknown == ["--list"] else 2
    sources = digest_of(path for path in tracked() if path != "tests/tiers/passed.json")
    passed = json.loads(STATE.read_text()) if STATE.exists() else {}
    lines, has_failed = [], False
    for name in names or PROOFS:
        if not names and passed.get(name) == sources:
            lines.append(f"{name}: passed earlier")
            continue
        print(f"proof: {name}: {PROOFS[name].about}", flush=True)
        began, failure = time.monotonic(), run(name)
        lines.append(
            f"{name}: FAILED, {failure}" if failure else f"{name}: passed in {time.monotonic() - began:.0f} s"
        )
        has_failed |= bool(failure)
        if failure or not os.environ.get("K"):
            passed[name] = "" if failure else sources
            STATE.parent.mkdir(exist_ok=True)
            STATE.write_text(json.dumps(passed, indent=2))
    print(*(f"proof: {line}" for line in lines), sep="\n")
    return int(has_failed)


if __name__ == "__main__":
    try:
        sys.exit(main(sys.argv[1:]))
    except KeyboardInterrupt:
        sys.exit("proof: interrupted;  make proof  continues with the proofs that have not passed")
