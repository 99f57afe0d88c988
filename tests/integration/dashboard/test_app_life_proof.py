"""The whole life of a Django app and its PostgreSQL, in the dashboard alone: ``make proof ONLY=page``.

``PICTURES`` names a folder for what was seen.
"""

from __future__ import annotations

import contextlib
import http.client
import os
import re
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

pytest.importorskip("playwright", reason="playwright is not installed")

from playwright.sync_api import expect

from tests.integration.browser import Dashboard, Editor, Tab, button, chromium, save_and_deploy
from tests.integration.dashboard.test_dashboard_proof import look
from tests.integration.data.offsite import Estate, estate_in
from tests.integration.harness import Programs, eventually
from tests.integration.home import socket_on
from tests.integration.internet import caddy
from tests.tiers.prove import BASE

pytestmark = [pytest.mark.timeout(1800), pytest.mark.proof("page")]
expect.set_options(timeout=120_000)

PROGRAMS = Path(__file__).parents[2] / "fixtures/programs"
IMAGES = {"postgres:15": ("postgres", 1), "board:1": ("django", 1), "board:2": ("django", 2)}
COMPOSE = """\
name: board
x-together: false
services:
  web:
    image: board:1
    entrypoint: [sh, -c, "python3 board.py migrate && exec python3 board.py serve"]
    configs: [{source: title, target: /conf/title}]
    ports: ["8090:80"]
    depends_on:
      db: {condition: service_healthy}
    deploy:
      placement: {constraints: [node.hostname == mini]}
    restart: unless-stopped
  db:  # holds all notes
    image: postgres:15
    environment:
      PASSWORD_FILE: /password
    volumes: ["data:/var/lib/postgresql/data"]
    deploy:
      placement: {constraints: [node.hostname == nas]}
    restart: unless-stopped
configs:
  title: {content: Family board}
volumes:
  data:
"""


@contextlib.contextmanager
def two_nodes(directory: Path) -> Iterator[Estate]:
    """Yield a cluster whose nodes ``nas`` and ``mini`` have the images; ``mini`` shares a folder."""
    for name, (target, version) in IMAGES.items():
        words = f"build -q -t {name} --target {target} --build-arg BASE={BASE} --build-arg VERSION={version}"
        subprocess.run(["docker", *words.split(), "-f", "month/Dockerfile", "."], cwd=PROGRAMS, check=True)
    subprocess.run(["docker", "save", "-o", directory / "images.tar", *IMAGES], check=True)
    (directory / "backups").mkdir()
    programs = os.environ.get("STRATOSWARM")
    chosen = programs and Programs((programs,), (str(Path(programs).with_name("swarmlet")),))
    with estate_in(directory, chosen) as estate:
        estate.images.append(directory / "images.tar")
        estate.join("nas", behind_router=True)
        estate.join(
            "mini",
            SWARM_FOLDERS=f"backups={directory}/backups",
            SWARM_READABLE_DIRS=str(Path(caddy()).parent),
        )
        yield estate


class Life:
    def __init__(self, estate: Estate, tab: Tab) -> None:
        self._estate, self._home, self._tab, self._page = estate, estate.home, tab, tab.page

    def visit(self, note: str = "", name: str = "board.local") -> str:
        """Return the page that a visitor of the domain gets, who may leave a note."""
        with (
            socket_on(self._home.desk) as connection,
            contextlib.suppress(OSError, http.client.HTTPException),
        ):
            connection.settimeout(15)
            connection.connect((self._home.host("mini").address, 80))
            client = http.client.HTTPConnection(name)
            client.sock = connection
            client.request("POST" if note else "GET", "/", note or None)
            with client.getresponse() as answer:
                return answer.read().decode()
        return ""

    def shows(self, *texts: str) -> None:
        eventually(lambda: all(text in self.visit() for text in texts), f"a page with {texts}", 90)

    def deploy(self, text: str, stage: str, result: str = "Deployed board") -> None:
        Editor(self._page).fill(text)
        button(self._page, "Check")
        self._page.get_by_role("button", name="Deploy").wait_for()
        expect(self._page.get_by_role("list", name="Exposed or granted")).to_contain_text("Port 8090")
        look(self._tab, f"{stage}-check")
        button(self._page, "Deploy")
        expect(self._page.get_by_role("heading", name=result)).to_be_visible()
        look(self._tab, stage)

    def add_domain(self) -> None:
        page = self._tab.open("apps/board/domains")
        page.get_by_label("Node for ports 80 and 443").select_option("mini")
        page.get_by_label("Path of Caddy").fill(caddy())
        button(page, "Turn on domains")
        expect(page.get_by_text("Domains are served by")).to_be_visible()
        page.get_by_role("textbox", name="Domain", exact=True).fill("board.local")
        button(page, "Add domain")
        save_and_deploy(page)
        expect(page.get_by_role("row", name=re.compile("board.local.*served.*valid until"))).to_be_visible()
        self.shows("Family board 1")
        self.visit("buy milk")

    def schedule_backups(self, times: str) -> None:
        page = self._tab.open("apps/board/backups")
        page.get_by_label("How often").select_option("Custom")
        page.get_by_label("Cron schedule").fill(times)
        button(page, "Save schedule")
        save_and_deploy(page)

    def update(self, old: str, new: str, stage: str, result: str = "Deployed board") -> None:
        editor = Editor(self._tab.open("apps/board/file"))
        expect(editor.box).to_contain_text("holds all notes")
        self.deploy(editor.text.replace(old, new), stage, result)

    def roll_back(self) -> None:
        page = self._tab.open("apps/board/deployments")
        page.get_by_role("button", name="Roll back to").last.click()
        button(page, "Roll back board")
        self.shows("Family board 1", "buy milk")
        expect(page.get_by_role("heading", name="Deployed board")).to_be_visible()

    def recover(self) -> None:
        expect(self._tab.open("apps/board/backups").get_by_text("verified").first).to_be_visible()
        self._estate.destroy("nas")
        page = self._tab.open("apps/board")
        page.get_by_role("link", name="Recover nas").wait_for(timeout=120_000)
        look(self._tab, "lost")
        page.get_by_role("link", name="Recover nas").click()
        button(page, "Recover board")
        expect(page.get_by_text("recovered board")).to_be_visible()
        self.shows("buy milk")

    def use_a_copy(self) -> None:
        page = self._tab.open("apps/board/backups")
        page.get_by_role("button", name="Restore the backup").first.click()
        page.get_by_label("Restore as a copy named").fill("copy")
        button(page, "Restore copy")
        page.get_by_role("link", name="Go to copy").click()
        self._tab.open("apps/copy/domains").get_by_role("textbox", name="Domain", exact=True).fill(
            "copy.local"
        )
        button(page, "Add domain")
        save_and_deploy(page)
        eventually(lambda: "buy milk" in self.visit(name="copy.local"), "the notes of the copy", 90)
        button(self._tab.open("apps/copy/backups"), "Save schedule")
        save_and_deploy(page)
        expect(page.get_by_text("keeping the last 7 backups")).to_be_visible()
        Editor(self._tab.open("apps/copy/file")).fill(COMPOSE)
        button(page, "Check")
        expect(page.get_by_text("This file is for the app board, not for copy")).to_be_visible()
        look(self._tab, "copy")
        self._tab.errors[:] = [
            one for one in self._tab.errors if "status of 400" not in one
        ]  # those refusals

    def remove(self) -> None:
        button(self._tab.open("apps/board"), "Remove")
        expect(self._page.get_by_label("Also permanently delete")).to_be_disabled()
        self._page.get_by_role("link", name="remove the node nas").click()
        button(self._page, "Remove ...")
        button(self._page, "Remove nas")
        self._page.get_by_role("heading", name="Nodes 1").wait_for()
        page = self._tab.open("apps/board")
        button(page, "Remove")
        page.get_by_label("Also permanently delete").check()
        page.get_by_role("button", name="Remove board and delete").click()
        expect(page.get_by_role("list", name="Apps")).not_to_contain_text("board")
        assert [one for one in self._home.view("volume", "ls")["items"] if one["app"] == "board"] == []


def test_an_app_lives_its_whole_life_in_the_dashboard(tmp_path: Path) -> None:
    with (
        two_nodes(tmp_path) as estate,
        chromium() as browser,
        Dashboard(estate.home, browser).tab(width=1400) as tab,
    ):
        life = Life(estate, tab)
        tab.open("").get_by_role("link", name="Deploy an app").click()
        life.deploy(COMPOSE, "first")
        life.add_domain()
        life.schedule_backups("* * * * *")
        life.update("board:1", "board:2", "update")
        life.shows("Family board 2", "buy milk")
        life.update("board.py migrate", "boards.py migrate", "failed", "The deployment of board failed")
        expect(tab.page.get_by_role("log")).to_contain_text("No such file or directory")
        life.roll_back()
        look(tab, "life", *(f"apps/board/{one}" for one in ("", "logs", "deployments", "domains", "backups")))
        life.recover()
        life.schedule_backups("0 3 * * *")
        life.shows("buy milk")
        life.use_a_copy()
        life.remove()
