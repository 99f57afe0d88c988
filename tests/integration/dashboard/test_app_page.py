"""The page of an app, with two services on two nodes. The tests follow each other."""

from __future__ import annotations

import re
import signal
from collections.abc import Iterator
from pathlib import Path

import pytest

pytest.importorskip("playwright", reason="playwright is not installed")

from playwright.sync_api import Browser, Locator, Page, expect

from tests.fakes.ports import free_port
from tests.integration.browser import (
    CHROMIUM,
    Dashboard,
    Editor,
    Site,
    Tab,
    button,
    chromium,
    save_and_deploy,
)
from tests.integration.harness import World, eventually

pytestmark = [pytest.mark.timeout(180), pytest.mark.skipif(CHROMIUM is None, reason="there is no Chromium")]
expect.set_options(timeout=30_000)

PORT = free_port()
FILE = f"""\
app: diary  # the user's own comment
workloads:
  db:
    command: [sh, -c, "echo started >>data/starts; echo db is up; exec sleep 600"]
    volumes: [{{name: data, path: data}}]
    constraints: [name==pi]
    update: {{healthy_for: 1s}}
  web:
    command: [sh, -c, "echo web one is up; exec python3 -m http.server $SWARM_PORT --bind 127.0.0.1"]
    ports: [{{publish: {PORT}}}]
    update: {{healthy_for: 1s}}
"""


@pytest.fixture(scope="module")
def world(tmp_path_factory: pytest.TempPathFactory) -> Iterator[World]:
    made = World(tmp_path_factory.mktemp("app-page"))
    try:
        made.start_coordinator("--api", f"127.0.0.1:{free_port()}")
        (folder := made.directory / "backups").mkdir()
        folder.chmod(0o777)
        made.device("pi", token=made.token())
        made.nas = made.device("nas", token=made.token(), SWARM_FOLDERS=f"backups={folder}")
        for name in ("pi", "nas"):
            made.wait_state(name, "ready")
        (file := made.directory / "diary.yaml").write_text(FILE)
        made.stratoswarm_ok("deploy", str(file))
        yield made
    finally:
        made.end()


@pytest.fixture(scope="module")
def browser() -> Iterator[Browser]:
    with chromium() as started:
        yield started


@pytest.fixture(scope="module")
def dashboard(world: World, browser: Browser) -> Dashboard:
    return Dashboard(world, browser)


@pytest.fixture
def tab(dashboard: Dashboard) -> Iterator[Tab]:
    with dashboard.tab(width=1400) as opened:
        yield opened


def state(page: Page) -> Locator:
    return page.locator(".app-head .state")


def starts(world: World) -> int:
    (file,) = (world.directory / "pi").glob("volumes/*/db.0.data/data/starts")
    return len(file.read_text().split())


def test_the_logs_of_all_services_are_together_and_can_be_filtered(tab: Tab) -> None:
    page = tab.open("")
    page.get_by_role("list", name="Apps").get_by_role("link", name="diary", exact=True).click()
    expect(state(page)).to_have_text("running")
    expect(page.get_by_role("row", name=re.compile("^db running"))).to_contain_text(
        re.compile(r"pi.*\d [kM]B")
    )
    page.get_by_role("link", name="Logs", exact=True).click()
    logs = page.get_by_role("region", name="Logs")
    for line in ("db is up", "web one is up"):
        expect(logs).to_contain_text(line)
    page.get_by_label("Service").select_option("web")
    expect(logs).not_to_contain_text("db is up")
    expect(logs).to_contain_text("web one is up")


def test_the_file_of_a_command_is_edited_and_a_failed_update_shows_its_logs(tab: Tab) -> None:
    page = tab.open("apps/diary/file")
    editor = Editor(page)
    editor.wait_for(FILE)
    expect(page.get_by_role("row", name="web")).to_contain_text("unchanged")
    expect(page.get_by_role("list", name="Exposed or granted")).to_contain_text(f"Port {PORT}")
    for new, title in (("web two is up", "Deployed diary"), ("FATAL no database; exit 3", "diary failed")):
        editor.fill(FILE.replace("web one is up", new))
        button(page, "Check")
        button(page, "Deploy")
        expect(page.get_by_role("heading", name=title)).to_be_visible(timeout=90_000)
    expect(page.get_by_role("log", name="Logs of version 3").locator(".severe").first).to_contain_text(
        "no database"
    )
    expect(page.get_by_role("list", name="Steps")).to_contain_text("Rolled back to version 2")
    assert tab.findings() == []


def test_the_history_marks_the_failure_and_rolls_back_only_what_changed(world: World, tab: Tab) -> None:
    page = tab.open("apps/diary/deployments")
    history = page.get_by_role("region", name="Deployments")
    expect(history.locator(".state")).to_have_text(["failed", "current", "replaced"])
    history.get_by_role("button", name="Roll back to").click()
    expect(page.get_by_text("This deploys version 1 of web again")).to_be_visible()
    button(page, "Roll back diary")
    expect(page.get_by_role("heading", name="Deployed diary")).to_be_visible()
    assert "web one" in str(world.workload("web")["spec"]["command"])
    assert starts(world) == 1


def test_a_new_schedule_does_not_undo_a_rollback(world: World, tab: Tab) -> None:
    page, version = tab.open("apps/diary/backups"), world.workload("web")["version"]
    button(page, "Save schedule")
    save_and_deploy(page)
    expect(page.get_by_text("keeping the last 7 backups")).to_be_visible()
    assert world.workload("web")["version"] == version
    expect(tab.open("apps/diary/file").get_by_text("The app may differ from this file")).to_be_visible()
    world.stratoswarm_ok("deploy", str(world.directory / "diary.yaml"))


def test_backups_are_scheduled_made_downloaded_and_restored(world: World, tab: Tab) -> None:
    page = tab.open("apps/diary/backups")
    page.get_by_label("Backups to keep").fill("3")
    button(page, "Save schedule")
    save_and_deploy(page)
    expect(page.get_by_text("keeping the last 3 backups")).to_be_visible()
    expect(page.get_by_text("Copy this change from the File tab")).to_have_count(0)  # deploy keeps it
    button(page, "Back up now")
    expect(page.get_by_role("region", name="Backups")).to_contain_text("verified")
    with page.expect_download() as saved:
        page.get_by_role("button", name="Download").click()
    (file,) = (world.directory / "backups").glob("*.tar")
    assert Path(saved.value.path()).read_bytes() == file.read_bytes()
    assert (starts(world), tab.findings()) == (1, [])

    button(page, "Restart")
    eventually(lambda: starts(world) == 2 and world.workload("db")["update"]["phase"] == "settled", "db")
    page.get_by_role("button", name="Restore the backup").click()
    button(page, "Restore diary")
    expect(page.get_by_text(re.compile(r"restored diary-\S+ on pi"))).to_be_visible()
    expect(state(page)).to_have_text("running")
    eventually(lambda: starts(world) == 2, "one start on the data of the backup")


def test_an_app_finds_backups_whose_file_names_differ_from_its_own(world: World, tab: Tab) -> None:
    file = world.directory / "notes.yaml"
    file.write_text(FILE.partition("  web:")[0].replace("diary", "My_Notes").replace("  db:", "  store:"))
    world.stratoswarm_ok("deploy", str(file))
    button(page := tab.open("apps/My_Notes/backups"), "Back up now")
    page.get_by_role("button", name="Restore the backup").click()
    button(page, "Restore my-notes")
    expect(page.get_by_text(re.compile(r"restored my-notes-\S+ on pi"))).to_be_visible()
    world.stratoswarm_ok("rm", "My_Notes", "--volumes", "--yes")


def test_a_domain_is_written_into_the_file_and_removed_from_it(world: World, tab: Tab) -> None:
    page = tab.open("apps/diary/domains")
    expect(page.get_by_text("Domains are off for this cluster")).to_be_visible()
    page.get_by_role("textbox", name="Domain", exact=True).fill("https://Diary.local/")
    button(page, "Add domain")
    save_and_deploy(page)
    expect(page.get_by_role("region", name="Domains")).to_contain_text("diary.local")
    assert tab.findings() == []
    expect(Editor(tab.open("apps/diary/file")).box).to_contain_text(re.compile("own comment.*diary.local"))
    button(tab.open("apps/diary/domains"), "Remove diary.local")
    save_and_deploy(page)
    expect(page.get_by_text("No domains yet")).to_be_visible()
    assert not world.workload("web")["spec"].get("domains")


def test_check_warns_of_a_draft_that_is_older_than_the_saved_file(tab: Tab) -> None:
    editor = Editor(page := tab.open("apps/diary/file"))
    expect(editor.box).to_contain_text("own comment")
    editor.fill(f"{editor.text}# a draft\n")
    page.get_by_role("link", name="Domains", exact=True).click()
    page.get_by_role("textbox", name="Domain", exact=True).fill("draft.local")
    button(page, "Add domain")
    save_and_deploy(page)
    expect(page.get_by_role("region", name="Domains")).to_contain_text("draft.local")
    page.get_by_role("link", name="File", exact=True).click()
    button(page, "Check")
    expect(page.get_by_text("The saved file has changed since you began editing")).to_be_visible()
    button(page, "Discard changes")
    expect(editor.box).to_contain_text("draft.local")
    button(tab.open("apps/diary/domains"), "Remove draft.local")
    save_and_deploy(page)
    expect(page.get_by_text("No domains yet")).to_be_visible()


def test_one_domain_changes_at_a_time_while_the_file_has_other_ones(world: World, tab: Tab) -> None:
    saved, file = world.ask("/v1/workloads/web/file")["text"], world.directory / "domains.yaml"
    for number, names in enumerate(("[old.local, kept.local]", "[new.local, later.local]")):
        file.write_text(saved.replace("  web:\n", f"  web:\n    env: {{N: {number}}}\n    domain: {names}\n"))
        world.stratoswarm_ok("deploy", str(file))
    world.stratoswarm_ok("rollback", "diary")
    page = tab.open("apps/diary/domains")

    def save(change: str, *names: str) -> None:
        expect(page.get_by_role("region", name="Confirm the change")).to_contain_text(change)
        save_and_deploy(page)
        expect(page.get_by_role("region", name="Domains").get_by_role("rowheader")).to_have_text(names)

    button(page, "Remove old.local")
    save("(removes old.local)", "kept.local")
    for names in (("new.local",), ("new.local", "more.local")):
        page.get_by_role("textbox", name="Domain", exact=True).fill(names[-1])
        button(page, "Add domain")
        save(f"(adds {names[-1]})", "kept.local", *names)
    file.write_text(saved)
    world.stratoswarm_ok("deploy", str(file))


def test_a_viewer_is_offered_no_change(world: World, browser: Browser) -> None:
    with Site(browser, world.stratoswarm_ok("ui", "--link", "--quiet").strip()).tab() as tab:
        page = tab.open("apps/diary/deployments")
        tabs = page.get_by_role("navigation", name="diary").get_by_role("link")
        expect(tabs).to_have_text(["Overview", "Logs", "Deployments", "Domains"])
        expect(page.get_by_role("region", name="Deployments")).to_be_visible()
        expect(page.get_by_role("main").get_by_role("button")).to_have_text(
            ["Hide logs", "Full log", "Download"]
        )


def test_a_restore_goes_on_after_a_restart_of_the_coordinator(world: World, tab: Tab) -> None:
    page = tab.open("apps/diary/backups")
    page.get_by_role("button", name="Restore the backup").click()
    world.nas.process.send_signal(signal.SIGSTOP)  # it has the backup
    try:
        button(page, "Restore diary")
        expect(page.get_by_role("button", name="Cancel the restore of diary")).to_be_visible()
        world.coordinator.kill()
    finally:
        world.nas.process.send_signal(signal.SIGCONT)
    world.start_coordinator()
    expect(page.get_by_text(re.compile(r"restored diary-\S+ on pi"))).to_be_visible()
    for name in ("pi", "nas"):
        world.wait_state(name, "ready")
    tab.errors.clear()  # of the time without a coordinator


def test_a_stopped_app_stays_listed_and_its_removal_asks_about_the_data(world: World, tab: Tab) -> None:
    page = tab.open("apps/diary")
    button(page, "Stop")
    button(page, "Stop diary")
    expect(state(page)).to_have_text("stopped")
    row = tab.open("apps").get_by_role("list", name="Apps").get_by_role("listitem")
    expect(row).to_contain_text(re.compile("diary.*stopped"))
    row.get_by_role("link").click()
    button(page, "Start")
    expect(state(page)).to_have_text("running")
    eventually(lambda: starts(world) == 3, "a start on the same data")
    history = tab.open("apps/diary/deployments").get_by_role("region", name="Deployments")
    history.get_by_role("row", name="web version 2 ").get_by_role("button", name="Roll back to").click()
    button(page, "Roll back diary")
    eventually(lambda: "web two" in str(world.workload("web")["spec"]["command"]), "the rollback")
    assert world.workload("db")["spec"]["backup"]["keep"] == 3
    button(page, "Remove")
    page.get_by_label(re.compile(r"delete \d.* of data in 1 volume: db/data on pi")).check()
    page.get_by_role("button", name="Remove diary and delete").click()
    expect(page.get_by_text("No apps yet")).to_be_visible()
    assert world.view("volume", "ls")["items"] == []
    tab.errors.clear()  # the page may ask about the app while it is being removed
