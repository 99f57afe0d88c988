"""A Python program with its packages runs in the agent's image, which has no Docker and no package index."""

from __future__ import annotations

import os
import zipfile
from pathlib import Path

import pytest

from tests.fakes.ports import free_port
from tests.image.boxes import NATIVE, absent, fleet
from tests.integration.deploy.test_cut_files import cutting
from tests.integration.harness import eventually
from tests.integration.python.test_python import SCRIPT, make_wheel

pytestmark = [pytest.mark.docker, pytest.mark.engine, pytest.mark.image, pytest.mark.timeout(300)]


def test_a_script_runs_with_its_packages_over_a_line_that_is_cut_ten_times(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    if reason := absent(NATIVE):
        pytest.skip(reason)
    index = tmp_path / "index"
    index.mkdir()
    for name, value in (("CONFIG_FILE", os.devnull), ("NO_INDEX", "1"), ("FIND_LINKS", str(index))):
        monkeypatch.setenv(f"PIP_{name}", value)
    make_wheel(index, "native", "py3-none-any")
    make_wheel(index, "plain", "py3-none-any", needs="native")
    with zipfile.ZipFile(index / "plain-1.0-py3-none-any.whl", "a") as wheel:
        wheel.writestr("plain_data/big", os.urandom(12_000_000))
    script = tmp_path / "climate.py"
    script.write_text(SCRIPT)
    (tmp_path / "fleet").mkdir()
    with fleet(tmp_path / "fleet") as cluster:
        assert cluster.coordinator is not None
        cluster.coordinator.stop()
        with cutting(cluster.port, cuts=10) as line:
            cluster.start_coordinator("--advertise", f"127.0.0.1:{line.port}")
            cluster.member("pi", "--env", f"SWARM_API_PORT={free_port()}")
            run = ("run", "-d", "--name", "climate", "--python", str(script), "--requirements", "plain")
            cluster.stratoswarm_ok(*run, "--", "--fast")
            eventually(lambda: cluster.workload("climate").get("state") == "succeeded", "its end", 200)
            assert line.cuts == 0
            told = eventually(lambda: cluster.stratoswarm("logs", "climate").stdout, "what it wrote")
            assert told == "plain 1.0 native 1.0 ['--fast'] /usr/bin/python3\n"
