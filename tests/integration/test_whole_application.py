"""Commands for all workloads of an application, and a batch that runs again."""

from __future__ import annotations

import re

from tests.integration.harness import World, eventually, free_port

NIGHT = """
app: night
workloads:
  report:
    mode: batch
    env: {WORD: sesame}
    command: [sh, -c, "echo $WORD"]
  watch:
    ports: ["127.0.0.1:PORT:80"]
    command: [sh, -c, "echo watching; exec sleep 600"]
"""


def test_a_batch_runs_again_and_commands_take_a_whole_application(world: World) -> None:
    world.start_coordinator()
    world.device("pi-1", token=world.token())
    world.wait_state("pi-1", "ready")
    file = world.directory / "night.yaml"
    port = free_port()
    file.write_text(NIGHT.replace("PORT", str(port)))
    assert f"watch can be reached at 127.0.0.1:{port}" in world.stratoswarm("deploy", str(file)).stderr
    world.stratoswarm_ok("run", "-d", "--name", "other", "--", "sleep", "600")
    eventually(lambda: world.workload("report")["state"] == "succeeded", "the batch ending")
    first = world.workload("report")["workload_id"]

    assert re.search("stratoswarm trigger .*report", world.stratoswarm("deploy", str(file)).stderr)
    assert re.search("stratoswarm trigger .*report", world.stratoswarm("restart", "report").stderr)
    assert "other has not ended" in world.stratoswarm("trigger", "other").stderr
    assert world.stratoswarm_ok("trigger", "report") == "report runs again\n"
    eventually(lambda: world.workload("report")["state"] == "succeeded", "the batch ending again")
    assert world.workload("report")["workload_id"] != first

    lines = ["report.0 | sesame", "watch.0  | watching"]
    eventually(lambda: sorted(world.stratoswarm_ok("logs", "--app", "night").splitlines()) == lines, "output")
    assert world.stratoswarm_ok("ps", "--app", "night", "-o", "name") == "watch\n"
    assert {item["name"] for item in world.view("ps", "-a", "--app", "night")["items"]} == {"report", "watch"}
    assert re.fullmatch("watch: .*, version 2\n", world.stratoswarm_ok("restart", "-d", "--app", "night"))
    for command in ("ps", "logs", "restart"):
        refused = world.stratoswarm(command, "--app", "day")
        assert (refused.returncode, "there are night" in refused.stderr) == (2, True)
    world.stratoswarm_ok("stop", "--app", "night")
    assert lines[0] in world.stratoswarm_ok("logs", "-f", "--app", "night").splitlines()
