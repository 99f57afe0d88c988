"""Durations, logs and results of deployments, and advice that links to pages. The tests follow each other."""

from __future__ import annotations

import re
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

pytest.importorskip("playwright", reason="playwright is not installed")

from playwright.sync_api import Locator, Page, expect

from tests.integration.browser import CHROMIUM, Dashboard, Editor, Tab, button, chromium
from tests.integration.harness import World

pytestmark = [pytest.mark.timeout(180), pytest.mark.skipif(CHROMIUM is None, reason="there is no Chromium")]
expect.set_options(timeout=30_000)

FILE = """\
app: diary
workloads:
  web:
    command: [sh, -c, "{start}; seq 300; until [ -e data/broken ]; do sleep 0.2; done; exit 4"]
    volumes: [{{name: data, path: data}}]
    update: {{healthy_for: 2s}}
"""


@pytest.fixture(scope="module")
def world(tmp_path_factory: pytest.TempPathFactory) -> Iterator[World]:
    made = World(tmp_path_factory.mktemp("deployments"))
    try:
        made.start_coordinator()
        made.device("pi", token=made.token())
        made.wait_state("pi", "ready")
        yield made
    finally:
        made.end()


@pytest.fixture(scope="module")
def dashboard(world: World) -> Iterator[Dashboard]:
    with chromium() as browser:
        yield Dashboard(world, browser)


@pytest.fixture
def tab(dashboard: Dashboard) -> Iterator[Tab]:
    with dashboard.tab(width=1400) as opened:
        yield opened


def deploy(world: World, start: str) -> int:
    (file := world.directory / "diary.yaml").write_text(FILE.format(start=start))
    return world.stratoswarm("deploy", str(file), timeout_s=120).returncode


def durations(page: Page) -> Locator:
    return page.locator("[data-name=Duration]")


def test_the_page_times_a_deployment_that_it_follows(tab: Tab) -> None:
    page = tab.open("run/file")
    Editor(page).fill(FILE.format(start="echo one"))
    button(page, "Check")
    button(page, "Deploy")
    expect(page.get_by_role("timer")).to_have_text(re.compile(r"took \d+ s"))
    button(page, "Show logs")
    expect(page.get_by_role("log", name="Logs of version 1")).to_contain_text("300")


def test_a_deployment_that_worked_is_not_called_failed_when_the_app_breaks(world: World, tab: Tab) -> None:
    page = tab.open("apps/diary/deployments")
    (volume,) = (world.directory / "pi").glob("volumes/*/web.0.data/data")
    (volume / "broken").touch()
    expect(page.get_by_role("heading", name="diary is not working now")).to_be_visible()
    expect(page.get_by_role("region", name="Deployments").locator(".state")).to_have_text(["current"])
    expect(page.get_by_text("last update failed")).to_have_count(0)
    (volume / "broken").unlink()


def test_the_history_shows_only_recorded_durations(world: World, tab: Tab) -> None:
    started = time.monotonic()
    assert deploy(world, "echo two") == 0
    took = time.monotonic() - started
    page = tab.open("apps/diary/deployments")
    expect(durations(page)).to_have_text([re.compile(r"^\d+ s$"), "\N{EN DASH}"])
    shown = durations(page).first.inner_text()
    assert 2 <= int(shown.split()[0]) <= took + 1
    expect(page.get_by_role("timer")).to_have_text(f"took {shown}")


def test_the_log_of_a_version_can_be_expanded_and_downloaded(tab: Tab) -> None:
    page = tab.open("apps/diary/deployments")
    log = page.get_by_role("log", name="Logs of version 2")
    expect(log).to_contain_text("300")
    expect(log).not_to_contain_text("two")
    with page.expect_download() as saved:
        button(page, "Download")
    assert Path(saved.value.path()).read_text().split() == ["two", *map(str, range(1, 301))]
    button(page, "Full log")
    expect(log).to_contain_text("two")
    assert tab.findings() == []


def test_a_failed_update_marks_its_app_until_an_update_works(world: World, tab: Tab) -> None:
    assert deploy(world, "echo no database; exit 3") != 0
    page = tab.open("")
    page.get_by_role("button", name="Dismiss: The update").click()
    expect(page.get_by_text("1 dismissed")).to_be_visible()
    mark = page.get_by_role("link", name="last update failed")
    for where in ("", "apps", "apps/diary"):
        tab.open(where)
        expect(mark).to_be_visible()
        assert tab.findings() == []
    mark.click()
    expect(page.get_by_role("log", name="Logs of version 3")).to_contain_text("no database")
    expect(page.get_by_role("timer")).to_have_text(re.compile(r"after \d+"))
    assert deploy(world, "echo four") == 0
    expect(mark).to_have_count(0)


def test_an_error_links_to_a_page_in_place_of_a_command(tab: Tab) -> None:
    page = tab.open("nodes/nobody")
    expect(page.get_by_role("alert")).not_to_contain_text("stratoswarm")
    page.get_by_role("alert").get_by_role("link", name="Show nodes").click()
    expect(page.get_by_role("link", name="Add a node")).to_be_visible()


def test_a_problem_of_several_services_links_to_a_page_in_place_of_a_command(world: World, tab: Tab) -> None:
    waiting = "{command: [sleep, '600'], constraints: [name==nas]}"
    (file := world.directory / "shop.yaml").write_text(
        f"app: shop\nworkloads: {{a: {waiting}, b: {waiting}}}"
    )
    world.stratoswarm("deploy", str(file), "--detach")
    page = tab.open("")
    row = page.locator(".problem", has_text="Affected")
    expect(row).not_to_contain_text("stratoswarm why", timeout=90_000)
    row.get_by_role("link", name="Why").click()
    expect(page.get_by_role("heading", name="Why it is pending")).to_be_visible()


@pytest.mark.parametrize(
    "fields",
    [
        {"update": {"phase": "rolling", "obstacle": "trouble", "why": "no answer"}},
        {"version": 1, "update": {"phase": "settled", "failed": 2, "cause": {"kind": "no-image"}}},
        {"state": "pending", "assignments": [{"version": 2, "cause": {"kind": "error", "code": "SWL-502"}}]},
    ],
)
def test_a_pull_that_fails_is_not_shown_as_done(tab: Tab, fields: dict) -> None:
    script = (
        "async one => { const m = await import('./steps.js'); return m.STEPS[m.progressOf(2, one, 0).step] }"
    )
    assert (
        tab.open("").evaluate(script, {"version": 2, "state": "running", "assignments": []} | fields)
        == "Pull"
    )


def test_a_double_click_leaves_a_question_open(tab: Tab) -> None:
    tab.open("apps/diary").get_by_role("button", name="Remove", exact=True).dblclick()
    expect(tab.page.get_by_role("button", name="Remove diary")).to_be_visible()
