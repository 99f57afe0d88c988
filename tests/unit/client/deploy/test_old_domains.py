"""A coordinator of 0.2.0 has no domains: implied ones are left out, and explicit ones are refused."""

from __future__ import annotations

from types import SimpleNamespace
from typing import Any

import pytest
from msgspec import UNSET

from swarmlet.client.api import Api
from swarmlet.client.deploy.plan import _for_coordinator
from swarmlet.errors import SwarmletError, invalid_request
from swarmlet.model.requests import DeployRequest
from tests.unit.manifests.test_loader import loaded


class OldCoordinator(Api):
    def __init__(self) -> None:
        super().__init__("/nowhere")

    def get(self, *_args: Any, **_query: Any) -> Any:
        return SimpleNamespace(items=())

    def change(self, *_args: Any, **_options: Any) -> Any:
        raise invalid_request("there is no field 'compose'", "change that")


def sent(text: str, warnings: list[str]) -> DeployRequest:
    reporter: Any = SimpleNamespace(warn=warnings.append)
    return _for_coordinator(OldCoordinator(), loaded(text).requests[0], reporter)


def test_implied_domains_are_left_out_in_silence() -> None:
    warnings: list[str] = []
    text = "services: {web: {image: web, restart: always, environment: [VIRTUAL_HOST=a.local]}}"
    assert (sent(text, warnings).workloads[0].domains, warnings) == (UNSET, [])


@pytest.mark.parametrize(
    "text",
    ["services: {web: {image: web, x-domain: a.local}}", "workloads: {web: {image: web, domain: a.local}}"],
)
def test_explicit_domains_are_refused(text: str) -> None:
    with pytest.raises(SwarmletError, match=r"too old for domains, but the file uses a\.local"):
        sent(text, [])
