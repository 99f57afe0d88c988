"""The health check of an image, as engines describe it."""

from __future__ import annotations

import pytest

from swarmlet.model.spec import HealthCheck, ImageHealth
from swarmlet.workloads.containers.images.health_check import check_of


def test_the_times_of_the_file_replace_those_of_the_image() -> None:
    check = {"Test": ["CMD-SHELL", "a | b"], "Interval": 5 * 10**9, "Timeout": 2 * 10**9, "Retries": 7}
    assert check_of({"Healthcheck": check, "Shell": ["bash", "-c"]}, ImageHealth(timeout_s=4)) == HealthCheck(
        command=("bash", "-c", "a | b"), every_s=5, timeout_s=4, retries=7, start_s=30, restart=False
    )


@pytest.mark.parametrize("test", [None, [], ["NONE"], ["CMD"], ["OTHER", "x"]])
def test_a_check_without_a_command_is_none(test) -> None:
    assert check_of({"Healthcheck": {"Test": test}}, ImageHealth()) is None
