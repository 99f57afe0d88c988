"""Prometheus takes the files of ``deploy/prometheus``, and the rules tell what they should."""

from __future__ import annotations

import itertools
import json
import shutil
import subprocess
from pathlib import Path

import pytest

pytestmark = pytest.mark.core

ROOT = Path(__file__).parents[2]
FILES = ROOT / "deploy" / "prometheus"
#: The panels that Grafana has without plugins.
CORE = {"row", "stat", "table", "timeseries"}


def promtool(*words: str | Path) -> None:
    if shutil.which("promtool") is None:
        pytest.skip("promtool is not installed")
    done = subprocess.run(["promtool", *words], capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr


def test_the_configuration_is_valid_with_its_token_and_certificate_beside_it(tmp_path: Path) -> None:
    place = shutil.copytree(FILES, tmp_path / "prometheus")
    for name in ("swarmlet-token", "swarmlet-ca.pem"):
        (place / name).touch()
    promtool("check", "config", place / "prometheus.yaml")


def test_the_rules_are_valid_and_tell_what_they_should() -> None:
    promtool("check", "rules", FILES / "alerts.yaml")
    promtool("test", "rules", ROOT / "tests" / "fixtures" / "alerts.yaml")


def test_the_board_has_only_panels_that_every_grafana_has_and_none_hides_another() -> None:
    panels = json.loads((FILES / "grafana.json").read_text())["panels"]
    assert {panel["type"] for panel in panels} == CORE
    assert len({panel["id"] for panel in panels}) == len(panels)
    for one, other in itertools.combinations([panel["gridPos"] for panel in panels], 2):
        beside = one["x"] + one["w"] <= other["x"] or other["x"] + other["w"] <= one["x"]
        assert beside or one["y"] + one["h"] <= other["y"] or other["y"] + other["h"] <= one["y"]
