"""Stand-ins for the metadata services of five providers, on loopback, after the providers' documents."""

from __future__ import annotations

import json
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Self
from urllib.parse import parse_qs, urlsplit

AZURE_RATE = 5
AZURE_VERSIONS = {"instance": "2021-02-01", "scheduledevents": "2020-07-01"}
AWS_LONGEST_SESSION_S = 21_600


class MetadataStandIn:
    """One machine's service.

    Attributes:
        fault: ``hang``, ``garbage``, ``endless``, ``error``, ``busy`` or ``no-token``.
        values: Answers in place of the usual ones, by the end of their path; ``None`` is a missing value.
        rate_s: The seconds in which Azure answers five requests, and refuses more.
        warm_up_s: The seconds by which Azure delays its answer about events.
    """

    def __init__(self, provider: str, *, zone: str = "a", spot: bool = False, number: int = 1) -> None:
        self.provider, self.zone, self.spot, self.number = provider, zone, spot, number
        self.has_notice = False
        self.fault = ""
        self.token = "AQAEAFirstToken=="
        self.values: dict[str, str | None] = {}
        self.rate_s, self.warm_up_s = 1.0, 0.0
        self._answered_s: list[float] = []
        self.requests: list[str] = []
        self.closed = threading.Event()
        self._server = ThreadingHTTPServer(("127.0.0.1", 0), _Handler)
        self._server.stand_in = self
        self.address = f"127.0.0.1:{self._server.server_port}"
        threading.Thread(target=self._server.serve_forever, args=(0.02,), daemon=True).start()

    @property
    def env(self) -> dict[str, str]:
        """The settings of an agent on this machine."""
        return {"SWARM_CLOUD": self.provider, "SWARM_CLOUD_METADATA": self.address}

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_exception: object) -> None:
        self.closed.set()
        self._server.shutdown()
        self._server.server_close()

    def answer(self, method: str, target: str, headers) -> tuple[int, str]:
        parts = urlsplit(target)
        if headers["Host"] != self.address:
            return 400, ""
        if method != ("PUT" if (self.provider, target) == ("aws", "/latest/api/token") else "GET"):
            return 405, ""
        return getattr(self, f"_{self.provider}")(method, parts.path, parse_qs(parts.query), headers)

    def _aws(self, method, path, _query, headers) -> tuple[int, str]:
        if (method, path) == ("PUT", "/latest/api/token"):
            seconds = int(headers["X-aws-ec2-metadata-token-ttl-seconds"] or 0)
            return (200, self.token) if 1 <= seconds <= AWS_LONGEST_SESSION_S else (400, "")
        if headers["X-aws-ec2-metadata-token"] != self.token:
            return 401, ""
        values = {
            "instance-id": f"i-{self.number:017x}",
            "instance-type": "t4g.small",
            "instance-life-cycle": "spot" if self.spot else "on-demand",
            "placement/region": "eu-west-1",
            "placement/availability-zone": f"eu-west-1{self.zone}",
            "autoscaling/target-lifecycle-state": "Terminated" if self.has_notice else "InService",
        }
        if self.has_notice and self.spot:
            values["spot/instance-action"] = '{"action": "terminate", "time": "2026-09-18T08:22:00Z"}'
        return self._found(values, path, "/latest/meta-data/")

    def _gcp(self, _method, path, _query, headers) -> tuple[int, str]:
        if headers["Metadata-Flavor"] != "Google":
            return 403, "Missing Metadata-Flavor:Google header."
        values = {
            "id": str(4520031799277581759 + self.number),
            "zone": f"projects/123456789/zones/europe-west4-{self.zone}",
            "machine-type": "projects/123456789/machineTypes/e2-medium",
            "scheduling/preemptible": str(self.spot).upper(),
            "preempted": str(self.has_notice).upper(),
            "maintenance-event": "NONE",
        }
        return self._found(values, path, "/computeMetadata/v1/instance/")

    def _azure(self, _method, path, query, headers) -> tuple[int, str]:
        if headers["Metadata"] != "true":
            return 400, '{"error": "Bad request. Required metadata header not specified"}'
        if query.get("api-version") != [AZURE_VERSIONS.get(path.split("/")[2])]:
            return 400, '{"error": "Bad request. api-version is invalid"}'
        now_s = time.monotonic()
        if sum(now_s - at_s < self.rate_s for at_s in self._answered_s[-AZURE_RATE:]) == AZURE_RATE:
            return 429, '{"error": "Too many requests"}'
        self._answered_s.append(now_s)
        name = f"workers_{self.number}"
        if path == "/metadata/scheduledevents":
            self.closed.wait(self.warm_up_s)
            events = [("Freeze", name), ("Preempt", "workers_999"), *([("Preempt", name)] * self.has_notice)]
            listed = [
                {"EventId": "C7061BAC", "EventType": kind, "ResourceType": "VirtualMachine",
                 "Resources": [machine], "EventStatus": "Scheduled",
                 "NotBefore": "Mon, 19 Sep 2026 18:29:47 GMT"}
                for kind, machine in events
            ]  # fmt: skip
            return 200, json.dumps({"DocumentIncarnation": len(events), "Events": listed})
        if query.get("format") != ["text"]:
            return 400, '{"error": "Bad request. Query format not supported for leaf nodes"}'
        values = {
            "vmId": f"02aab8a4-74ef-476e-8182-{self.number:012x}",
            "name": name,
            "location": "WestEurope",
            "zone": str(ord(self.zone) - ord("a") + 1),
            "vmSize": "Standard_D2s_v5",
            "priority": "Spot" if self.spot else "",
        }
        return self._found(values, path, "/metadata/instance/compute/")

    def _hetzner(self, _method, path, _query, _headers) -> tuple[int, str]:
        values = {"instance-id": str(42 + self.number), "availability-zone": "hel1-dc2"}
        return self._found(values, path, "/hetzner/v1/metadata/")

    def _digitalocean(self, _method, path, _query, _headers) -> tuple[int, str]:
        return self._found({"id": str(2756294 + self.number), "region": "nyc3"}, path, "/metadata/v1/")

    def _found(self, values: dict[str, str], path: str, below: str) -> tuple[int, str]:
        value = (values | self.values).get(path.removeprefix(below)) if path.startswith(below) else None
        return (404, "<html><title>404 - Not Found</title></html>") if value is None else (200, value)


class _Handler(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        stand_in = self.server.stand_in
        stand_in.requests.append(self.path)
        if stand_in.fault == "hang" or (stand_in.fault, self.command) == ("no-token", "PUT"):
            stand_in.closed.wait()
            return
        status, text = {
            "garbage": (200, "<html>\x1b[31mWelcome to the guest network</html>"),
            "endless": (200, "x" * 300_000),
            "error": (503, ""),
            "busy": (429, ""),
        }.get(stand_in.fault) or stand_in.answer(self.command, self.path, self.headers)
        self.send_response(status)
        self.send_header("Content-Length", str(len(text)))
        self.end_headers()
        self.wfile.write(text.encode())

    do_PUT = do_GET  # noqa: N815 - the name that the server calls

    def log_message(self, *_words: object) -> None:
        pass
