"""The check of a fleet shows what its devices would download."""

from __future__ import annotations

import random
import re

import pytest

pytest.importorskip("playwright", reason="playwright is not installed")

from playwright.sync_api import expect

from tests.fakes.images import shell_tar
from tests.fakes.tls_registry import make_image, make_layer
from tests.integration import own_engines as own
from tests.integration.browser import CHROMIUM, Dashboard, Editor, button, chromium
from tests.integration.harness import World
from tests.integration.metered_device import connect_device

pytestmark = [
    pytest.mark.docker,
    pytest.mark.netns,
    pytest.mark.timeout(180),
    pytest.mark.skipif(CHROMIUM is None, reason="there is no Chromium"),
]


def test_the_check_of_a_fleet_has_its_price(world: World) -> None:
    own.lacking("dockerd")
    noise = random.Random(1).randbytes(2_000_000)
    with connect_device(world) as device, chromium() as browser:
        old, new = (
            device.registry.publish(str(at), make_image([shell_tar(), make_layer({"a": noise[at:]})], at))
            for at in (1, 2)
        )
        device.update(old)
        services = f"  web: {{image: '{new}'}}\n  queue: {{image: '{new}-missing'}}\n"
        with Dashboard(world, browser).tab(width=390) as tab:
            page = tab.open("run/file")
            Editor(page).fill(f"name: till\nx-fleet: {{where: name==shop}}\nservices:\n{services}")
            button(page, "Check")
            rows = page.get_by_role("list", name="Downloads").get_by_role("listitem")
            price = re.compile(r"\d\.\d kB for shop \(2\.0 MB without deltas\)")
            unknown = re.compile(r"web:2-missing from its registry.*404", re.DOTALL)
            expect(rows).to_have_text([price, unknown], timeout=30_000)
            assert not tab.is_wider_than_the_window
