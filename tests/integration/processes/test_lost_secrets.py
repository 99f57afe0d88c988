"""A service whose secrets were removed from memory, as logind does at a logout, gets them again."""

from __future__ import annotations

import asyncio
import re
import shutil
from contextlib import aclosing
from pathlib import Path

import pytest

from swarmlet.coordinator.sealing.nodes import sealed_for
from swarmlet.link.stream_messages import SecretSent
from swarmlet.model.log_lines import Range
from swarmlet.model.spec import Secret
from swarmlet.model.workload import RestartPolicy
from swarmlet.workloads.resources import secrets
from tests.integration.harness import World
from tests.integration.workload_node import workload_node
from tests.unit.workloads.samples import assignment

PASSWORD = Secret("password", 1)
READ = "echo $SWARM_SECRETS; while :; do cat $SWARM_SECRETS/password; sleep 0.2; done"


@pytest.mark.timeout(45)
@pytest.mark.parametrize("restart", list(RestartPolicy))
def test_a_service_starts_again_and_a_job_is_told(
    restart: RestartPolicy, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(secrets, "LOOK_S", 0.05)

    async def act() -> None:
        async with workload_node(tmp_path / "data", engine="off") as node:
            sealed = node.supervisor.contents.sealed

            def answer() -> None:
                for want in sealed.next_requests():
                    value = sealed_for(want.key, PASSWORD.about(node.uid), b"canary\n")
                    sealed.accept(SecretSent(want.name, want.version, value))

            node.supervisor.subscribe(answer)
            await node.run(assignment(command=("/bin/sh", "-c", READ), secrets=(PASSWORD,), restart=restart))
            folder = (await node.until_said("canary")).splitlines()[0]
            await node.until(lambda: "running" in str(node.seen()), "it did not run")
            shutil.rmtree(Path(folder).parent)
            wanted = b"enable-linger" if restart is RestartPolicy.NEVER else b"restarted.*canary"
            seen = b""
            async with aclosing(node.supervisor.output("w.0.1", Range(follow=True), lines=True)) as parts:
                while not re.search(wanted, seen, re.DOTALL):
                    seen += await anext(parts)
            await node.supervisor.stop_all("the test ends")

    asyncio.run(act())


def test_the_secrets_are_not_blamed_for_a_failure(world: World) -> None:
    world.start_coordinator()
    world.device("pi-1", token=world.token())
    world.wait_state("pi-1", "ready")
    world.stratoswarm_ok("secret", "set", "password", "--file", __file__)
    script = "cat $SWARM_SECRETS/password; exit 1"
    done = world.stratoswarm(
        "run", "--name", "job", "--wait", "--secret", "password", "--", "sh", "-c", script
    )
    assert (done.returncode, world.workload("job")["reason"]) == (1, "replica 0 failed: exit code 1")
