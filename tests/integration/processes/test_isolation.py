"""Process workloads on a kernel without Landlock, as that of Raspberry Pi OS."""

from __future__ import annotations

import os
import shutil
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.fakes.kernels import refusing
from tests.integration.harness import TODAY, Running, World, eventually
from tests.integration.hostile import STRANGER, as_stranger, seen_off

pytestmark = [
    pytest.mark.timeout(240),
    pytest.mark.skipif(os.geteuid() != 0 or not shutil.which("cc"), reason="needs root and a C compiler"),
]

_SETTING = "SWARM_ALLOW_UNISOLATED=true"
_KEEPER = "echo $(cat $SWARM_SECRETS/key) | tee data/note; echo $SWARM_SECRETS/key; while :; do sleep 9; done"


class Pi(World):
    """A coordinator with a secret, and the node ``pi``."""

    def join(self, *, is_root: bool = False, has_namespaces: bool = True, **env: str) -> Running:
        token = self.directory / "token"
        token.write_text(self.token("--allow", "exec"))
        token.chmod(0o600)
        os.chown(token, *(0, 0) if is_root else (STRANGER, STRANGER))
        words = [*refusing(self.directory, namespaces=not has_namespaces), *TODAY.swarmlet, "join"]
        words += ["--token-file", str(token), "--data-dir", str(self.directory / "pi")]
        env |= {"SWARM_NODE_NAME": "pi", "SWARM_API_PORT": "0", "SWARM_DOCKER_HOST": "off"}
        agent = self.start(words if is_root else as_stranger(words), "pi.log", **env)
        eventually(lambda: "nodes ls" in agent.output, "the join")
        self.wait_state("pi", "ready")
        return agent

    def keep_secret(self) -> str:
        """Start a workload with a secret and a volume; return the path of the secret."""
        words = ("--name", "keeper", "--secret", "key", "--volume", "data:data")
        self.stratoswarm_ok("run", "-d", *words, "--", "sh", "-c", _KEEPER, "--password=hunter2")
        lines = eventually(
            lambda: self.stratoswarm("logs", "keeper").stdout.split()[1:], "the keeper's start"
        )
        assert self.stratoswarm_ok("logs", "keeper").startswith("sesame\n")
        return lines[0]

    def wait_reason(self, name: str, text: str) -> None:
        eventually(lambda: text in self.stratoswarm("why", name).stdout, f"{name} saying: {text}")


@pytest.fixture
def pi() -> Iterator[Pi]:
    with tempfile.TemporaryDirectory(dir="/srv") as place, seen_off(Pi(Path(place))) as world:
        os.chown(place, STRANGER, STRANGER)
        Path(place).chmod(0o755)
        world.start_coordinator()
        (key := Path(place, "key")).write_text("sesame")
        world.stratoswarm_ok("secret", "set", "key", "--file", str(key))
        yield world


@pytest.mark.core
@pytest.mark.parametrize("is_root", [False, True])
def test_a_process_reads_nothing_of_another_workload_or_of_its_node(pi: Pi, *, is_root: bool) -> None:
    assert _SETTING not in pi.join(is_root=is_root).output
    assert pi.node("pi")["profile"]["enforcement"]["files"] == ("own user" if is_root else "mounts")
    data = pi.directory / "pi"
    files = [pi.keep_secret(), *data.glob("volumes/*/*/data/note"), *data.glob("identity/*")]
    assert len(files) >= 4
    look = (
        f"cat {' '.join(map(str, files))} 2>/dev/null | wc -c; cat /proc/[0-9]*/cmdline | grep -c 'hunte[r]2'"
    )
    steps = ("--before", f"{look}; true", "--health-cmd", f'test "$({look})" = "$(printf \'0\\n0\')"')
    pi.stratoswarm_ok("run", "--name", "other", *steps, "--", "sh", "-c", f"{look}; exec sleep 600")
    assert pi.stratoswarm("exec", "other", "--", "sh", "-c", look).stdout == "0\n0\n"
    assert [line for line in pi.stratoswarm_ok("logs", "other").splitlines() if line.isdigit()] == ["0"] * 4


def test_a_node_that_cannot_isolate_refuses_strangers_until_its_owner_accepts_them(pi: Pi) -> None:
    agent = pi.join(has_namespaces=False)
    eventually(lambda: _SETTING in agent.output, "the warning")
    assert pi.stratoswarm("run", "--name", "alone", "--wait", "--", "true").returncode == 0
    app = "app: shop\nworkloads:\n  db: {command: [sleep, '600'], secrets: [key], volumes: ['data:data']}\n"
    (file := pi.directory / "shop.yaml").write_text(app + "  web: {command: [sleep, '600']}\n")
    pi.stratoswarm_ok("deploy", str(file))
    pi.stratoswarm_ok("run", "-d", "--name", "stranger", "--mode", "service", "--", "sleep", "600")
    pi.wait_reason("stranger", "could read the secrets of")
    assert _SETTING in pi.stratoswarm("why", "stranger").stdout

    agent.stop()
    pi.join(has_namespaces=False, SWARM_ALLOW_UNISOLATED="true")
    eventually(lambda: pi.workload("stranger").get("running"), "the stranger running")
