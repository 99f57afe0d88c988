"""Turns the ``HEALTHCHECK`` of an image into a health check. Pure."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

from swarmlet.model.spec import HealthCheck, ImageHealth

#: Docker's interval and timeout. Here it is the start period too, in which checks come sooner.
_DEFAULT_S: Final = 30.0
_RETRIES: Final = 3
_SHELL: Final = ("/bin/sh", "-c")


def check_of(config: Mapping[str, Any], asked: ImageHealth) -> HealthCheck | None:
    """Return the check in the configuration of an image, with the asked times; ``None`` without one."""
    check = config.get("Healthcheck") or {}
    form, *words = check.get("Test") or ["NONE"]
    if form not in {"CMD", "CMD-SHELL"} or not words:
        return None

    def seconds(name: str) -> float:
        return max(float(check.get(name) or 0), 0) / 1e9 or _DEFAULT_S

    return HealthCheck(
        command=(*(config.get("Shell") or _SHELL if form == "CMD-SHELL" else ()), *words),
        every_s=max(1.0, asked.every_s or seconds("Interval")),
        timeout_s=asked.timeout_s or seconds("Timeout"),
        retries=asked.retries or max(int(check.get("Retries") or 0), 0) or _RETRIES,
        start_s=asked.start_s or seconds("StartPeriod"),
        restart=False,
    )
