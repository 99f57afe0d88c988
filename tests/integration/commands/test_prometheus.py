"""A real Prometheus with the files of ``deploy/prometheus`` watches a coordinator and two devices."""

from __future__ import annotations

import json
import re
import shutil
import subprocess
import urllib.parse
import urllib.request
from pathlib import Path
from typing import Any

import pytest
import yaml

from swarmlet.report.metrics import GAUGES
from tests.fakes.ports import free_port
from tests.integration.harness import World, eventually

FILES = Path(__file__).parents[3] / "deploy" / "prometheus"
#: What a board's variables stand for here.
VARIABLES = {"$node": "pi-1", "$__rate_interval": "30s"}
_SELECTOR = re.compile(r"\b(?:up|swarmlet_\w+|stratoswarm_\w+)\b(?:\{[^}]*\})?")
#: Not every machine has a sensor.
RARE = next(name for name, field, _ in GAUGES if field == "temperature_c")

pytestmark = pytest.mark.skipif(shutil.which("prometheus") is None, reason="prometheus is not installed")


def shown() -> list[str]:
    """Return every expression of the board, as it is for one device."""
    found = []
    for panel in json.loads((FILES / "grafana.json").read_text())["panels"]:
        for target in panel.get("targets", ()):
            expression = target["expr"]
            for name, value in VARIABLES.items():
                expression = expression.replace(name, value)
            found.append(expression)
    return found


def alerted() -> list[str]:
    """Return what the rules look at, whether it is well or not."""
    groups = yaml.safe_load((FILES / "alerts.yaml").read_text())["groups"]
    rules = [rule["expr"] for group in groups for rule in group["rules"]]
    return [selector for rule in rules for selector in _SELECTOR.findall(rule)]


def in_a_hurry(api: int) -> dict[str, Any]:
    """Return the configuration as a user makes it, with a question each second."""
    text = (FILES / "prometheus.yaml").read_text().replace("COORDINATOR:7947", f"127.0.0.1:{api}")
    config: dict[str, Any] = yaml.safe_load(text)
    config["global"] |= {"scrape_interval": "1s", "evaluation_interval": "1s"}
    for job in config["scrape_configs"]:
        for found in job.get("http_sd_configs", ()):
            found["refresh_interval"] = "1s"
    return config


class Watching:
    """A running Prometheus that watches the port ``api`` of a coordinator."""

    def __init__(self, world: World, api: int) -> None:
        self._port = free_port()
        place = shutil.copytree(FILES, world.directory / "prometheus")
        (place / "prometheus.yaml").write_text(yaml.safe_dump(in_a_hurry(api)))
        token = world.stratoswarm_ok("users", "token", "prometheus", "--role", "scraper")
        (place / "swarmlet-token").write_text(token)
        authority = ["curl", "-sSk", "-o", f"{place}/swarmlet-ca.pem", f"https://127.0.0.1:{api}/v1/ca"]
        subprocess.run(authority, check=True)
        words = [
            "prometheus", f"--config.file={place}/prometheus.yaml", f"--storage.tsdb.path={place}/data",
            f"--web.listen-address=127.0.0.1:{self._port}",
        ]  # fmt: skip
        world.start(words, "prometheus.log")

    def series(self, expression: str) -> list[dict[str, Any]]:
        """Return what an expression is now; nothing before it answers."""
        asked = urllib.parse.urlencode({"query": expression})
        try:
            with urllib.request.urlopen(f"http://127.0.0.1:{self._port}/api/v1/query?{asked}") as answer:
                found: list[dict[str, Any]] = json.load(answer)["data"]["result"]
        except OSError:
            return []
        return found


def test_one_configuration_watches_the_cluster_and_every_device(world: World) -> None:
    port = free_port()
    world.start_coordinator("--api", f"127.0.0.1:{port}")
    for name in ("pi-1", "pi-2"):
        world.device(name, token=world.token())
    for name in ("pi-1", "pi-2"):
        world.wait_state(name, "ready")
    world.stratoswarm_ok("nodes", "label", "pi-1", "room=lab")
    watching = Watching(world, port)
    eventually(lambda: len(watching.series("up == 1")) == 3, "three answers to Prometheus")

    rare = not watching.series(RARE)

    def missing() -> list[str]:
        expressions = [one for one in (*shown(), *alerted()) if not (rare and RARE in one)]
        return [one for one in expressions if not watching.series(one)]

    eventually(lambda: not missing(), "a series for each expression")
    (lab,) = watching.series('up{label_room="lab"}')
    assert lab["metric"] == {
        "__name__": "up", "job": "swarmlet", "instance": "pi-1", "name": "pi-1", "class": "Edge",
        "arch": world.node("pi-1")["arch"], "label_room": "lab",
    }  # fmt: skip
