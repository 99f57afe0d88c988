"""Reads ``backup`` of a file and of its workloads. Pure."""

from __future__ import annotations

from swarmlet.manifests.document import Fault, Value
from swarmlet.model import cron


def for_all(top: Value | None, faults: list[Fault]) -> Value | None:
    """Return what ``backup`` at the top of a file gives to every workload; add its faults to ``faults``."""
    if top is None:
        return None
    if not isinstance(top.content, dict):
        faults.append(
            top.fault('the value must be a mapping, such as {schedule: "0 3 * * *", folder: backups}')
        )
        return None
    fields = dict(top.content)
    if command := fields.pop("command", None):
        faults.append(
            command.fault(
                "a backup command runs inside one workload: move it to the backup settings of that workload"
            )
        )
    return top._replace(content=fields)


def with_backup(workload: Value, top: Value | None) -> Value:
    """Return a workload with the fields of ``backup`` at the top of its file, unless it has its own."""
    if not isinstance(workload.content, dict) or (own := workload.content.get("backup", top)) is None:
        return workload
    if isinstance(own.content, dict):
        shared = top.content if top is not None and isinstance(top.content, dict) else {}
        fields = {name: _written_out(name, value) for name, value in (shared | own.content).items()}
        own = own._replace(content=fields)
    return workload._replace(content={**workload.content, "backup": own})


def _written_out(name: str, value: Value) -> Value:
    """Return a field in full: a command that is one text runs in a shell, and a word stands for its times."""
    text = value.content
    if not isinstance(text, str) or not text.strip():
        return value
    if name == "command":
        words = ("/bin/sh", "-c", text)
        return value._replace(content=[value._replace(content=word, quoted=True) for word in words])
    return value._replace(content=cron.WORDS.get(text.lower(), text)) if name == "schedule" else value
