"""The dashboard of a plain ``up``, from its first minute to 305 devices: ``make proof ONLY=page``.

Every page is looked at wide and narrow, light and dark. ``PICTURES`` names a folder for what was seen.
"""

from __future__ import annotations

import json
import os
import re
import subprocess
import time
from collections.abc import Iterator
from itertools import product
from pathlib import Path

import pytest

pytest.importorskip("playwright", reason="playwright is not installed")

from playwright.sync_api import expect

from swarmlet.model.health import Reading
from tests.bench import cluster
from tests.bench.crowd import Crowd
from tests.fakes.receivers import receiver
from tests.integration.browser import Dashboard, Editor, Tab, button, chromium
from tests.integration.harness import Programs, World, eventually
from tests.tiers.prove import BASE

pytestmark = [
    pytest.mark.timeout(1800),
    pytest.mark.proof("page"),
]

EMPTY = (
    "", "apps", "nodes", "workloads", "run", "run/file", "events", "events/changes", "events/notifications",
    "storage", "storage/images", "storage/secrets", "add", "waiting", "people", "coordinators",
    "coordinators/updates",
)  # fmt: skip
IMAGES = {
    "nginx:1.27": 'RUN echo "<h1>Welcome to nginx!</h1>" >/var/www/index.html'
    " && sed -i 's#/var/www/html#/var/www#' /etc/nginx/sites-enabled/default"
    " && ln -sf /dev/stdout /var/log/nginx/access.log && ln -sf /dev/stderr /var/log/nginx/error.log\n"
    'CMD ["nginx", "-g", "daemon off;"]',
    "redis:7": 'WORKDIR /data\nCMD ["redis-server", "--protected-mode", "no", "--appendonly", "yes"]',
    "photos:1": 'CMD ["sh", "-c", "mkdir -p /tmp/w; echo $TITLE $(redis-cli -h db incr starts)'
    ' >/tmp/w/index.html; exec python3 -m http.server -d /tmp/w 8000"]',
    "photos:2": 'CMD ["sh", "-c", "echo cannot open the database; exit 1"]',
}
COMPOSE = """name: photos
services:
  web:  # what visitors open
    image: photos:1
    environment: {TITLE: Holidays}
    ports: ["8090:8000"]
    depends_on: [db]
    restart: unless-stopped
  static:
    image: nginx:1.27
    restart: unless-stopped
  db:
    image: redis:7
    volumes: ["data:/data"]
    restart: unless-stopped
volumes:
  data:
"""


@pytest.fixture
def world(tmp_path: Path) -> Iterator[World]:
    for name, lines in IMAGES.items():
        recipe = f"FROM {BASE}\n{lines}\n"
        subprocess.run(["docker", "build", "-q", "-t", name, "-"], input=recipe.encode(), check=True)
    made = World(tmp_path)
    if program := os.environ.get("STRATOSWARM"):
        made.forks, agent = False, str(Path(program).with_name("swarmlet"))
        made.of_cluster = made.of_devices = Programs((program,), (agent,))
    try:
        up = made.start(
            [*made.of_cluster.stratoswarm, "up", "--name", "home", "--data-dir", str(made.cluster_dir)],
            "up.log",
        )
        eventually(lambda: "the cluster is up" in up.output, "the cluster", 120)
        made.coordinator = up
        yield made
    finally:
        made.end()


def look(tab: Tab, stage: str, *pages: str) -> None:
    """Check some pages, or else the one that is open."""
    for where in pages or [None]:
        page = tab.page if where is None else tab.open(where)
        expect(page.locator(".loading")).to_have_count(0)
        page.wait_for_timeout(1000)
        for width, scheme in product((390, 1400), ("dark", "light")):
            page.emulate_media(color_scheme=scheme)
            page.set_viewport_size({"width": width, "height": 900 if width > 400 else 740})
            if folder := os.environ.get("PICTURES"):
                page.wait_for_timeout(500)
                name = re.sub(r"\W", "-", where or "")[:30]
                page.screenshot(path=f"{folder}/{stage}-{name}-{width}-{scheme}.png", full_page=True)
            if (
                tab.findings() if (width > 400) is (scheme == "light") else []
            ) or tab.is_wider_than_the_window:
                tab.errors.append(f"{stage} {where} {width} {scheme}: {tab.findings() or 'too wide'}")


def opened_text(tab: Tab, link: str | re.Pattern) -> str:
    with tab.page.expect_popup() as opened:
        tab.page.get_by_role("link", name=link).first.click()
    with opened.value as other:
        return other.locator("body").inner_text()


def first_minute(tab: Tab) -> None:
    """Open nginx in four clicks."""
    page = tab.open("")
    page.get_by_role("link", name="Run an app").click()
    expect(page.get_by_role("textbox", name="Image")).to_be_focused()
    page.keyboard.type("nginx:1.27")
    page.get_by_label("Port that the app listens on").click()
    page.keyboard.type("80")
    button(page, "Start")
    assert "Welcome to nginx!" in opened_text(tab, "Open nginx")


def application(world: World, tab: Tab, received: list) -> None:
    page = tab.open("run/file")
    box = Editor(page)

    def deploy(text: str, result: str = "Deployed photos") -> None:
        box.fill(text)
        button(page, "Check")
        page.get_by_role("button", name="Deploy").wait_for()
        look(tab, "checked")
        button(page, "Deploy")
        expect(page.get_by_role("heading", name=result)).to_be_visible(timeout=120_000)

    def shows(title: str) -> None:
        eventually(lambda: world.workload("photos%2Fweb")["running"], "web", 90)
        eventually(
            lambda: (
                (world.workload("photos%2Fweb").get("update") or {"phase": "settled"})["phase"] == "settled"
            ),
            "the update",
            90,
        )
        assert title in opened_text(tab, re.compile("Open .*web at"))

    deploy(COMPOSE)
    shows("Holidays 1")
    web = f"workloads/{world.workload('photos%2Fweb')['workload_id']}"
    tab.open(web).get_by_role("link", name="Edit", exact=True).click()
    box.wait_for(COMPOSE)
    deploy(COMPOSE.replace("Holidays", "Winter"))
    shows("Winter 2")
    tab.open("storage")
    button(page, "Back up photos ...")
    button(page, "Back up")
    expect(page.get_by_role("row", name=re.compile("^data"))).to_contain_text(" ago", timeout=120_000)
    tab.open(web)
    button(page, "Roll back: version 1")
    button(page, "Roll back to version 1")
    eventually(lambda: world.workload("photos%2Fweb")["version"] == 3, "the way back")
    shows("Holidays 3")
    tab.open("storage/backups").get_by_role("button", name=re.compile("^Restore photos of")).click()
    look(tab, "restore")
    button(page, "Restore photos")
    expect(page.get_by_text(re.compile(r"restored \S+ on "))).to_be_visible(timeout=120_000)
    tab.open(web)
    shows("Winter 3")  # the version and the count of the backup, and one start
    page.get_by_role("link", name="Edit", exact=True).click()
    expect(page.get_by_role("button", name="Deploy")).to_be_visible()
    deploy(COMPOSE.replace("photos:1", "photos:2"), "The deployment of photos failed")
    began = time.monotonic()
    expect(tab.open("").get_by_text(re.compile("The update of .*web failed"))).to_be_visible(timeout=120_000)
    shown = time.monotonic() - began
    eventually(lambda: any("The update of" in one.text for one in received), "the message")
    print(f"a failed update: shown after {shown:.1f} s, received after {time.monotonic() - began:.1f} s")
    page.get_by_role("link", name="Logs").click()
    expect(page.get_by_role("log", name="Logs of version 5")).to_contain_text("cannot open the database")
    page.get_by_role("link", name="Shell", exact=True).click()
    expect(page.get_by_label("Terminal input")).to_be_focused()
    page.keyboard.type("redis-cli -h db get starts; ls --color /\n")
    expect(page.locator(".xterm-rows")).to_contain_text("usr")
    look(tab, "shell")
    look(tab, "six", *EMPTY, web, "nodes/pi-garden", "apps/photos")


def hourly_cost(tab: Tab, crowd: Crowd) -> int:
    """Return the bytes of an hour's messages to a page, from a minute in which all loads change."""
    devtools, sizes = tab.page.context.new_cdp_session(tab.page), []
    devtools.send("Network.enable")
    crowd.engine.set_reading(Reading(memory_total=1 << 30))  # the size of the memory is told once
    tab.page.wait_for_timeout(12_000)
    devtools.on(
        "Network.webSocketFrameReceived", lambda frame: sizes.append(len(frame["response"]["payloadData"]))
    )
    devtools.on("Network.loadingFinished", lambda answer: sizes.append(answer["encodedDataLength"]))
    for second in range(60):
        crowd.engine.set_reading(
            Reading(cpu_permille=10 * second, memory_used=second << 20, memory_total=1 << 30)
        )
        tab.page.wait_for_timeout(1000)
    return 60 * sum(sizes)


def outage(world: World, tab: Tab, received: list) -> None:
    token = cluster.token(world, uses=1000)
    steady, failing = (Crowd("127.0.0.1:7946", token, cluster.profile()) for _ in range(2))
    try:
        for crowd, first, count in ((steady, 0, 202), (failing, 202, 97)):
            crowd.join(crowd.make(first + count)[first:], at_once=50, deadline_s=120)
        page = tab.open("")
        expect(page.locator(".cell")).to_have_count(305)
        cost = hourly_cost(tab, steady)
        print(f"an open first page of 305 devices: {cost / 1e6:.2f} MB an hour")
        assert cost < 1e6
        before, began = len(received), time.monotonic()
        failing.close()
        expect(page.get_by_text("97 nodes are down")).to_be_visible(timeout=120_000)
        shown = time.monotonic() - began
        eventually(lambda: len(received) > before, "the message", 120)
        print(
            f"97 devices: one row after {shown:.1f} s, at the receiver after {time.monotonic() - began:.1f} s"
        )
        look(tab, "many", "", "nodes", "nodes?table=1", "events", "coordinators/updates")
        about_devices = [one.text for one in received[before:] if "nodes" in one.text or "device" in one.text]
        assert [json.loads(text)["title"] for text in about_devices] == ["home: 97 nodes are down"]
    finally:
        steady.close()


def test_from_the_first_minute_to_305_devices(world: World) -> None:
    (lent := world.directory / "lent").mkdir()
    lent.chmod(0o777)
    with chromium() as browser, Dashboard(world, browser).tab(width=1400) as tab, receiver() as server:
        look(tab, "empty", *EMPTY)
        first_minute(tab)
        page = tab.open("events/notifications")
        page.get_by_label("URL").fill(f"ntfy://{server.address}/home")
        button(page, "Add and send a test message")
        expect(page.get_by_text("ntfy received the test message.")).to_be_visible()
        tab.open("people").get_by_role("switch").click()
        expect(page.get_by_role("switch")).to_be_checked()
        world.stratoswarm_ok("users", "invite", "ana", "--role", "operator")
        world.stratoswarm_ok("image", "push", "redis:7", timeout_s=300)
        for name in ("nas", "laptop", "pi-garden", "pi-kitchen", "pi-shed"):
            world.device(
                name, token=world.token(), **({"SWARM_FOLDERS": f"backups={lent}"} if name == "nas" else {})
            )
            world.wait_state(name, "ready")
        world.stratoswarm_ok(
            "run",
            "--name",
            "sensor",
            "--mode",
            "daemon",
            "--constraint",
            "name==pi-*",
            "--",
            "sh",
            "-c",
            "while :; do date; sleep 5; done",
        )
        world.stratoswarm_ok("run", "--name", "report", "--schedule", "0 3 * * *", "--", "date")
        application(world, tab, server.received)
        outage(world, tab, server.received)
        assert sum("The update of" in one.text for one in server.received) == 1
