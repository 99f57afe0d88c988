"""The template for sensors runs in the agent's image, on each processor. Bus and broker are simulated."""

from __future__ import annotations

import queue
import socketserver
import subprocess
import sys
import threading
from pathlib import Path

import pytest

from tests.fakes.ports import free_port
from tests.image import rootfs
from tests.image.boxes import READY, absent, fleet
from tests.integration.deploy.test_templates import PASSWORD, SENSOR, Broker, deploy

pytestmark = [pytest.mark.docker, pytest.mark.image, pytest.mark.timeout(rootfs.PATIENCE_S)]


@pytest.mark.parametrize("platform", ["linux/amd64", "linux/arm64", "linux/arm/v7"])
def test_temperatures_of_a_device_reach_a_broker(tmp_path: Path, platform: str) -> None:
    if reason := absent(platform):
        pytest.skip(reason)
    pip = (sys.executable, "-m", "pip", "download", "-q", "--no-deps", "smbus2==0.5.0", "-d", str(tmp_path))
    if subprocess.run(pip, capture_output=True, timeout=60, check=False).returncode:
        pytest.skip("no packages can be had here")
    Broker.got = queue.Queue()
    (tmp_path / "fleet").mkdir()
    with fleet(tmp_path / "fleet") as cluster, socketserver.TCPServer(("127.0.0.1", 0), Broker) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        token = cluster.secret("token", "--allow", "device")
        (cluster.directory / "password").write_text(PASSWORD)
        cluster.stratoswarm_ok(
            "secret", "set", "mqtt-password", "--file", str(cluster.directory / "password")
        )
        options = (
            *("--network", "host", "--device", "/dev/null:/dev/i2c-1"),
            *("--volume", f"{token}:/run/secrets/token", "--env", "SWARM_DEVICES=i2c"),
            *("--env", "SWARM_NODE_NAME=pi", "--env", f"SWARM_API_PORT={free_port()}"),
        )
        box = cluster.launch("join", "--token-file", "/run/secrets/token", options=options, on=platform)
        box.says(READY)
        simulated = cluster.directory / "sensor-mqtt/sensor/smbus2.py"
        place = {"MQTT_HOST": "127.0.0.1", "MQTT_PORT": f'"{server.server_address[1]}"'}
        deploy(cluster, "sensor-mqtt", before=lambda: simulated.write_text(SENSOR), **place)
        assert PASSWORD.encode() in Broker.got.get(timeout=90)
        assert Broker.got.get(timeout=60).endswith(b"home/pi/temperature-2.5")
        server.shutdown()
