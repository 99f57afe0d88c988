"""Writes the app of a journey as a Compose file, for the journeys that need a path of the host. Pure."""

from __future__ import annotations

from typing import Any

Object = dict[str, Any]


def compose_file(document: Object, data: str) -> Object:
    """Return the equivalent of a deploy file with containers; its volume is the path ``data``."""
    services = {name: _service(fields, data) for name, fields in document["workloads"].items()}
    return {"name": document["app"], "x-together": document.get("together", False), "services": services}


def _service(fields: Object, data: str) -> Object:
    constraints = (one.replace("name==", "node.hostname==") for one in fields["constraints"])
    service = {
        "image": fields["image"],
        "command": _escaped(fields["command"]),
        "environment": fields.get("env", {}),
        "working_dir": "/tmp",
        "restart": "no" if fields.get("mode") == "batch" else "always",
        "privileged": "host" in fields.get("container", {}),
        "ports": [f"{one['publish']}:{one['port']}" for one in fields.get("ports", ())],
        "volumes": [f"{data}:{one['path']}" for one in fields.get("volumes", ())],
        "deploy": {"placement": {"constraints": [*constraints]}},
    }
    if fields.get("mode") != "batch":
        service["expose"] = [fields["port"]]
    if check := fields.get("health"):
        service["healthcheck"] = {"test": ["CMD", *_escaped(check["command"])], "interval": check["every"]}
    if "together" in fields:
        done = {"condition": "service_completed_successfully"}
        service["depends_on"] = dict.fromkeys(fields["together"]["after"], done)
    service |= {f"x-{key}": fields[key] for key in ("domain", "secret_env") if key in fields}
    return {key: value for key, value in service.items() if value}


def _escaped(words: list[str]) -> list[str]:
    return [word.replace("$", "$$") for word in words]
