"""Commands for all workloads of an application, and a batch that runs again."""

from __future__ import annotations

import re

from tests.fakes.ports import free_port
from tests.integration.harness import eventually
from tests.integration.home import Home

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


def test_a_batch_runs_again_and_commands_take_a_whole_application(home: Home) -> None:
    home.up()
    file = home.directory / "night.yaml"
    port = 8080 if home.desk else free_port()
    file.write_text(NIGHT.replace("PORT", str(port)))
    said = home.stratoswarm("deploy", str(file)).stderr
    assert f"watch is published at 127.0.0.1:{port}, but is not listening yet" in said
    namesake = home.directory / "evening.yaml"
    namesake.write_text(file.read_text().replace("app: night", "app: evening"))
    assert "is already published for night/watch" in home.stratoswarm("deploy", str(namesake)).stderr
    home.stratoswarm_ok("run", "-d", "--name", "other", "--", "sleep", "600")
    eventually(lambda: home.workload("report")["state"] == "succeeded", "the batch ending")
    first = home.workload("report")["workload_id"]

    assert re.search("stratoswarm trigger .*report", home.stratoswarm("deploy", str(file)).stderr)
    assert re.search("stratoswarm trigger .*report", home.stratoswarm("restart", "report").stderr)
    assert "other is still running" in home.stratoswarm("trigger", "other").stderr
    assert home.stratoswarm_ok("trigger", "report") == "report runs again\n"
    eventually(lambda: home.workload("report")["state"] == "succeeded", "the batch ending again")
    assert home.workload("report")["workload_id"] != first

    lines = ["report.0 | sesame", "watch.0  | watching"]
    eventually(lambda: sorted(home.stratoswarm_ok("logs", "--app", "night").splitlines()) == lines, "output")
    assert home.stratoswarm_ok("ps", "--app", "night", "-o", "name") == "watch\n"
    assert {item["name"] for item in home.view("ps", "-a", "--app", "night")["items"]} == {"report", "watch"}
    assert re.fullmatch("watch: .*, version 2\n", home.stratoswarm_ok("restart", "-d", "--app", "night"))
    for command in ("ps", "logs", "restart"):
        refused = home.stratoswarm(command, "--app", "day")
        assert (refused.returncode, "the running apps are night" in refused.stderr) == (2, True)
    home.stratoswarm_ok("stop", "--app", "night")
    assert lines[0] in home.stratoswarm_ok("logs", "-f", "--app", "night").splitlines()
