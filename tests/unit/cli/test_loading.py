"""What programs import before they do anything: users wait for it at each command."""

from __future__ import annotations

import subprocess
import sys

import pytest

#: Modules of the library and packages that take as long to load as all of ours; commands do without them.
SLOW = {
    "_hashlib", "aiohttp", "asyncio", "cryptography", "docker", "email", "http.client", "inspect", "random",
    "ssl", "tarfile", "yaml",
}  # fmt: skip


#: Prints the names of all modules, and of compiled patterns in ours: each takes as long as a small module.
AT_END = """
import atexit, re, sys
def tell():
    kept = [(module, name) for module, one in [*sys.modules.items()] if module.startswith("swarmlet")
            for name, value in vars(one).items() if isinstance(value, re.Pattern)]
    print(" ".join([*sys.modules, *(f"pattern:{module}.{name}" for module, name in kept)]))
atexit.register(tell)
"""


def loaded(program: str) -> set[str]:
    """Return the modules that a program has imported at its end."""
    code = f"{AT_END}\n{program}"
    done = subprocess.run(
        [sys.executable, "-c", code], capture_output=True, text=True, check=False, timeout=60
    )
    assert done.stdout, done.stderr
    return set(done.stdout.splitlines()[-1].split())


def command(program: str, *words: str) -> set[str]:
    """Return what one of the installed programs has imported when a command has ended."""
    return loaded(f"from swarmlet import start\nsys.argv = {[program, *words]}\nstart.{program}()")


@pytest.mark.parametrize(
    ("words", "most"),
    [
        (("stratoswarm", "ps"), 173),
        (("stratoswarm", "nodes", "ls"), 177),
        (("swarmlet", "status"), 192),
        (("swarmlet", "health"), 160),
    ],
    ids=str,
)
def test_a_command_that_asks_loads_little(tmp_path, words, most):
    found = command(*words, "--data-dir", str(tmp_path))
    assert not found & SLOW
    assert len(found) <= most, sorted(found)
    assert [one for one in found if one.startswith("pattern:")] == []


def test_ps_loads_no_specification_of_workloads(tmp_path):
    found = command("stratoswarm", "ps", "--data-dir", str(tmp_path))
    assert not found & {"swarmlet.model.spec", "swarmlet.model.views", "msgspec.inspect"}


def test_a_coordinator_that_is_alone_loads_nothing_for_several():
    found = loaded("import swarmlet.coordinator.process")
    several = ("swarmlet.coordinator.peers", "swarmlet.coordinator.store.replicated_writer")
    assert not found & {"swarmlet.transfer", "yaml"}
    assert not {name for name in found if name.startswith(several)}


@pytest.mark.core  # the count depends on the version of Python
def test_a_coordinator_that_is_alone_loads_few_modules():
    found = loaded("import swarmlet.coordinator.process")
    assert len([one for one in found if not one.startswith("pattern:")]) <= 1000


def test_a_coordinator_that_nobody_asks_by_kubectl_loads_nothing_for_it():
    found = loaded("import swarmlet.coordinator.process")
    assert [name for name in found if "kube" in name] == []
