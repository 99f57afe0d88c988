"""Schemathesis finds no answer of a real coordinator that differs from its OpenAPI document."""

from __future__ import annotations

import os
import socket
import subprocess

import pytest

from tests.fakes.ports import free_port
from tests.fakes.waiting import eventually
from tests.integration.harness import World
from tests.readme import ROOT

#: A node that is away is no fault. Left out: answers that never end, a restart, and the loss of the
#: token or the port that the test uses.
CONFIG = """
[checks.not_a_server_error]
expected-statuses = ["2xx", "4xx", "503"]

# The default statuses, and 413 for a body above the size limit.
[checks.negative_data_rejection]
expected-statuses = [400, 401, 403, 404, 405, 406, 409, 413, 415, 422, 428, 429, "5xx"]

[parameters]
follow = "false"

[[operations]]
include-name = ["GET /v1/stream", "POST /v1/coordinators/group", "POST /v1/cluster/api"]
enabled = false

[[operations]]
include-path = ["/v1/users/{name}", "/v1/users/{name}/grant"]
parameters = { name = "ana" }

[[operations]]
include-path = "/v1/credentials/{id}"
parameters = { id = "none" }

[[operations]]
include-path-regex = "^/v1/nodes/.ref./(history|lines|metrics|labels|availability|readmit|rtt)"
parameters = { ref = "pi", other = "pi" }

[[operations]]
include-path-regex = "^/v1/(workloads|backups)/.ref."
exclude-path = "/v1/workloads/{ref}/stop"
parameters = { ref = "web" }
"""
CHECKS = (
    "not_a_server_error", "status_code_conformance", "content_type_conformance",
    "response_headers_conformance", "response_schema_conformance", "negative_data_rejection",
    "missing_required_header",
)  # fmt: skip


@pytest.mark.proof("openapi")
@pytest.mark.timeout(3600)
def test_no_answer_differs_from_the_document(world: World) -> None:
    # Random requests name random hosts and ports, and no agent may run their commands.
    assert [name for _, name in socket.if_nameindex()] == ["lo"], "it needs a network namespace of its own"
    address = f"127.0.0.1:{free_port()}"
    world.start_coordinator("--api", address)
    agent = world.device("pi", token=world.token())
    world.wait_state("pi", "ready")
    world.stratoswarm_ok("users", "token", "ana", "--role", "viewer")
    world.stratoswarm_ok("run", "--name", "web", "--", "/bin/sleep", "3600")
    eventually(lambda: world.workload("web").get("state") == "running", "a replica that runs")
    agent.stop()
    token = world.stratoswarm_ok("users", "token", "prover", "--role", "admin", "--exec").strip()
    (world.directory / "schemathesis.toml").write_text(CONFIG)
    words = [
        str(ROOT / "build/schemathesis/bin/st"), "run",
        f"https://{address}/v1/openapi.json", "--tls-verify", "false",
        "--header", f"Authorization: Bearer {token}", "--checks", ",".join(CHECKS), "--no-shrink",
        "--phases", "fuzzing", "--max-examples", os.environ.get("EXAMPLES") or "10", "--no-color",
        "--suppress-health-check", "all", "--generation-database", "none",
    ]  # fmt: skip
    assert subprocess.run(words, cwd=world.directory, check=False).returncode == 0
    assert "Traceback" not in (world.directory / "coordinator.log").read_text()
