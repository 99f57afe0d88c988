"""The dashboard as people use it: one cluster, one device and one browser for all tests."""

from __future__ import annotations

import json
import os
import re
import shlex
import shutil
import signal
import socket
import subprocess
from collections.abc import Iterator
from pathlib import Path

import psutil
import pytest

pytest.importorskip("playwright", reason="playwright is not installed")

from playwright.sync_api import Browser, Locator, Page, expect

from tests.fakes.ports import free_port
from tests.fakes.receivers import receiver
from tests.integration.browser import CHROMIUM, Dashboard, Editor, Site, Tab, button, chromium
from tests.integration.commands.test_contexts import Person
from tests.integration.harness import BIN, World, eventually

pytestmark = [
    pytest.mark.timeout(150),
    pytest.mark.skipif(CHROMIUM is None, reason="there is no Chromium"),
]
expect.set_options(timeout=30_000)

PAGES = (
    "", "nodes/pi", "workloads", "workloads/talker", "workloads/heavy", "run", "run/file", "events",
    "events/changes", "add", "waiting", "people", "coordinators", "nowhere", "nodes/nobody", "%E0%A4%A",
    "storage", "storage/backups", "storage/images", "storage/secrets", "events/notifications",
    "coordinators/updates", "shell/talker", "nodes", "apps", "apps/nothing",
    *(f"apps/talker/{tab}" for tab in ("", "logs", "file", "deployments", "domains", "backups")),
)  # fmt: skip
#: Where the coordinator answers other machines.
API = f"127.0.0.1:{free_port()}"
TALKER = "i=0; while :; do i=$((i+1)); echo line $i.; sleep 0.2; done"
#: What a program may write, and what must be no more than text on the page.
HOSTILE = "<img src=x onerror=alert(1)><script>alert(2)</script>"
JESTER = f"""
printf '\\033[31m{HOSTILE}\\033[0m\\n'
printf '%05000d\\n' 7
printf '\\342\\200\\256backwards\\n'
sleep 3600
"""


PASTED = """app: pasted  # a comment
workloads:
  sign:
    command: [sh, -c, "cat sign.txt; sleep 600"]
    mode: service
    files: {sign.txt: {content: "it says WORD\\n"}}
"""
MANIFEST = """apiVersion: v1
kind: ConfigMap
metadata: {name: words}
data: {word: hello}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      containers: [{name: web, image: nginx, envFrom: [{configMapRef: {name: words}}]}]
"""
DROPPED = "([as, text]) => { let it = new DataTransfer(); it.items.add(new File([text], as)); return it; }"
FIRST_MESSAGE = """async (path) => {
  const socket = (await import("./wire.js")).openSocket(path);
  return new Promise((told) => { socket.onmessage = ({ data }) => told(data); });
}"""


def begin(world: World) -> None:
    """Start the coordinator; whoever connects to it from here may be a proxy."""
    world.start_coordinator("--api", API, STRATOSWARM_API_PROXY="127.0.0.1")


@pytest.fixture(scope="module")
def world(tmp_path_factory: pytest.TempPathFactory) -> Iterator[World]:
    made = World(tmp_path_factory.mktemp("dashboard"))
    try:
        begin(made)
        made.device("pi", token=made.token("--allow", "exec"))
        made.wait_state("pi", "ready")
        for name, program in (("talker", TALKER), ("jester", JESTER)):
            made.stratoswarm_ok("run", "--name", name, "--detach", "--", "sh", "-c", program)
        made.stratoswarm_ok("run", "--name", "heavy", "--detach", "--memory", "900g", "--", "true")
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
    with dashboard.tab() as opened:
        yield opened


def menu(page: Page) -> Locator:
    return page.get_by_role("navigation", name="StratoSwarm").get_by_role("link")


def test_a_service_that_keeps_exiting_is_never_shown_as_well(world: World, tab: Tab) -> None:
    world.stratoswarm_ok(
        "run", "-d", "--name", "shaky", "--mode", "service", "--", "sh", "-c", "sleep 4; exit 1"
    )
    try:
        page = tab.open("workloads")
        row = page.get_by_role("row", name=re.compile("shaky"))
        expect(row).to_contain_text("restarting")
        expect(row).to_contain_text("1/1")  # between two exits
        assert "restarting" in row.inner_text()
        expect(tab.open("").get_by_text("shaky keeps restarting")).to_be_visible()
    finally:
        world.stratoswarm_ok("stop", "shaky")


# ---- every page


@pytest.mark.parametrize("where", PAGES)
def test_a_page_has_no_error_and_is_for_everybody(tab: Tab, where: str) -> None:
    page = tab.open(where)
    expect(page.locator(".loading")).to_have_count(0)
    for scheme, width in (("light", 1200), ("dark", 360)):
        page.emulate_media(color_scheme=scheme)
        page.set_viewport_size({"width": width, "height": 900})
        assert tab.findings() == []
        assert not tab.is_wider_than_the_window


def test_devices_can_be_read_as_a_table(tab: Tab) -> None:
    page = tab.open("nodes")
    button(page, "Table view")
    expect(page.get_by_role("row", name=re.compile("pi ready"))).to_be_visible()
    assert tab.findings() == []


def test_a_page_that_may_not_know_tokens_shows_the_command_that_makes_one(world: World, tab: Tab) -> None:
    page = tab.open("add")
    # The coordinator serves the same page to other machines, and begins sessions without that right.
    page.evaluate(
        "localStorage.stratoswarm = JSON.stringify({ session: JSON.parse(localStorage.stratoswarm).session })"
    )
    page.reload()
    page.get_by_label("Number of devices").fill("3")
    command = page.locator("code", has_text="create-join-token").inner_text().split()
    assert "swarm_join_" in world.stratoswarm_ok(*command[1:])
    world.token("--allow", "docker", "--allow", "exec")
    made = world.view("cluster", "token", "ls")["items"][:2]
    assert [(one["max_uses"], {"docker", "exec"} <= {*one["allow"]}) for one in made] == [
        (1, True),
        (3, True),
    ]


def test_the_keyboard_is_enough(tab: Tab) -> None:
    page = tab.open("nodes")
    card = page.get_by_role("link", name=re.compile("pi"))
    for _ in range(30):
        page.keyboard.press("Tab")
        if card.evaluate("link => link === document.activeElement"):
            break
    page.keyboard.press("Enter")
    expect(page.get_by_role("heading", name="pi", exact=True)).to_be_visible()
    page.keyboard.press("Tab")  # begins where the page does, behind the menu
    page.keyboard.press("Tab")
    expect(page.get_by_role("button", name="Cordon", exact=True)).to_be_focused()
    page.keyboard.press("Enter")
    expect(page.get_by_role("button", name="Uncordon", exact=True)).to_be_visible()
    page.keyboard.press("Enter")
    expect(page.get_by_role("button", name="Cordon", exact=True)).to_be_visible()


# ---- what people come for


@pytest.mark.core
def test_a_device_is_added_and_removed(world: World, tab: Tab) -> None:
    page = tab.open("add")
    expect(page.get_by_text("works only on the coordinator's machine")).to_be_visible()
    line = page.locator("code", has_text="swarmlet join --token")
    command = line.text_content().split()
    words = [str(BIN / command[0]), *command[1:], "--data-dir", str(world.directory / "shed")]
    world.start(words, "shed.log", SWARM_NODE_NAME="shed", SWARM_API_PORT="0")
    expect(page.get_by_role("heading", name="Joined")).to_be_visible()
    page.get_by_label("Number of devices").fill("5")
    expect(line).not_to_contain_text(command[-1])  # that one admits one
    assert world.view("cluster", "token", "ls")["items"][0]["max_uses"] == 5
    tab.open("nodes").get_by_role("link", name="shed").click()
    button(page, "Remove ...")
    button(page, "Remove shed")
    expect(page.get_by_role("heading", name="Nodes 1")).to_be_visible()


def test_a_device_that_asks_is_let_in_by_its_code(world: World, tab: Tab) -> None:
    page = tab.open("add")
    page.get_by_role("link", name="Approve it with a pairing code").click()
    button(page, "Allow join requests")
    command = page.locator("code", has_text="discover-and-join").inner_text().split()
    place = ["--cluster", f"127.0.0.1:{world.port}", "--data-dir", str(world.directory / "barn")]
    device = world.start(
        [str(BIN / command[0]), *command[1:], *place], "barn.log", SWARM_NODE_NAME="barn", SWARM_API_PORT="0"
    )
    found = eventually(lambda: re.search(r"pairing code: (\S+) ", device.output), "a code")
    expect(page.locator(".big")).to_have_text(found[1])
    button(page, "Approve")
    world.wait_state("barn", "ready")
    button(page, "Turn off join requests")
    expect(page.get_by_role("button", name="Allow join requests")).to_be_visible()
    device.stop()
    world.stratoswarm_ok("nodes", "rm", "barn")


def test_a_command_is_run_changed_and_stopped(tab: Tab) -> None:
    page = tab.open("run")
    page.get_by_label("Command", exact=True).first.check()
    page.get_by_role("textbox", name="Command").fill('for i in "a  b"; do echo "$i" $W; done\nsleep 600')
    page.get_by_label("Variables").fill("W=c d")
    page.get_by_label("Memory limit").fill("64")
    expect(page.get_by_label("Run as")).to_have_value("batch")
    page.get_by_label("Run as").select_option("service")
    page.get_by_role("textbox", name="Name").fill("clock")
    button(page, "Start")
    expect(page.get_by_role("heading", name="clock")).to_be_visible()
    output = page.get_by_role("region", name="Logs")
    expect(output).to_contain_text("a  b c d")
    page.get_by_role("spinbutton", name="Replicas").fill("2")
    button(page, "Scale")
    expect(page.get_by_text("2 of 2 replicas running")).to_be_visible()
    button(page, "Restart")
    expect(output.get_by_text("a  b c d")).to_have_count(4)
    page.get_by_role("spinbutton", name="Replicas").fill("0")
    button(page, "Scale")
    expect(page.locator(".state", has_text="idle")).to_be_visible()
    button(page, "Stop ...")
    button(page, "Stop clock")
    expect(page.get_by_text("stopped").first).to_be_visible()
    tab.open("workloads")
    expect(page.get_by_role("link", name="clock")).to_have_count(0)
    button(page, "Show finished")
    expect(page.get_by_role("link", name="clock")).to_be_visible()


def test_somebody_is_let_in_gets_another_role_and_is_removed(world: World, tab: Tab, tmp_path: Path) -> None:
    ana = Person(world, tmp_path / "ana")
    page = tab.open("people")
    page.get_by_label("Name").fill("ana")
    page.get_by_label("Role").last.select_option("operator")
    button(page, "Invite")
    line = page.locator("code", has_text="stratoswarm login").inner_text().split()
    expect(page.get_by_text("works only on the coordinator's machine")).to_be_visible()
    for width in (1280, 360):
        page.set_viewport_size({"width": width, "height": 900})
        assert has_one_line(page.get_by_role("button", name=re.compile("Copy: stratoswarm login")))
        assert not tab.is_wider_than_the_window
    ana.ok(*line[1:])
    ana.ok("nodes", "cordon", "pi")
    card = page.get_by_role("listitem").filter(has=page.get_by_role("heading", name="ana"))
    card.get_by_label("Role").select_option("viewer")
    card.get_by_role("button", name="Change the role").click()
    expect(card.get_by_role("button", name="Change the role")).to_be_disabled()
    assert "SWL-706" in ana.run("nodes", "uncordon", "pi").stderr.decode()
    assert tab.findings() == []
    card.get_by_role("button", name=re.compile("Revoke")).click()
    expect(card.get_by_role("button", name=re.compile("Revoke"))).to_have_count(0)
    assert "SWL-705" in ana.run("ps").stderr.decode()
    card.get_by_role("button", name="Remove ...").click()
    card.get_by_role("button", name="Remove ana").click()
    expect(page.get_by_text("No users yet")).to_be_visible()
    world.stratoswarm_ok("nodes", "uncordon", "pi")


def has_one_line(button: Locator) -> bool:
    """Say whether the text of a button stands on one line, as its height tells."""
    return bool(button.evaluate("one => one.clientHeight < 2 * parseFloat(getComputedStyle(one).lineHeight)"))


def test_a_program_gets_a_token_that_nobody_shows_again(world: World, tab: Tab) -> None:
    page = tab.open("people")
    page.get_by_label("A program").check()
    page.get_by_label("Name").fill("ci")
    button(page, "Create a token")
    token = page.locator("code", has_text="swarm_api_").inner_text()
    request = page.request.get(f"https://{API}/v1/me", headers={"Authorization": f"Bearer {token}"})
    assert {"name": "ci", "role": "viewer", "exec": False}.items() <= request.json().items()
    page.reload()
    expect(page.get_by_role("heading", name="ci")).to_be_visible()
    expect(page.get_by_text(token)).to_have_count(0)
    world.stratoswarm_ok("users", "rm", "ci")


def test_a_link_is_for_one_screen_which_is_offered_what_its_role_may(world: World, browser: Browser) -> None:
    address = world.stratoswarm_ok("ui", "--link", "--quiet").strip()
    with Site(browser, address).tab() as tab:
        page = tab.open("workloads/talker")
        newest(page.get_by_role("region", name="Logs"))
        expect(menu(page)).to_have_text(["Overview", "Apps", "Nodes", "Storage", "Events", "Cluster"])
        expect(page.get_by_role("button", name=re.compile("Stop|Restart"))).to_have_count(0)
        tab.open("run")
        expect(page.get_by_role("heading", name="This page needs the role operator")).to_be_visible()
        assert tab.findings() == []
        with Site(browser, address).tab() as other:
            expect(other.page.get_by_role("alert")).to_contain_text("it was already used")
            other.errors.clear()  # the browser tells of each answer that is a refusal
        world.stratoswarm_ok("users", "rm", "screen-viewer")
        expect(page.get_by_text("You are not signed in")).to_be_visible()
        tab.errors.clear()


#: As in Safari behind a password, and as behind a proxy that takes a WebSocket and passes nothing on.
REFUSED_SOCKET = (
    "window.WebSocket = class { constructor() { setTimeout(() => this.onclose({ code: 1006 })); } }"
)
MUTE_SOCKET = "window.WebSocket = class { send() {} close() {} }"


@pytest.mark.parametrize("socket", ["delete window.WebSocket", MUTE_SOCKET], ids=["none", "mute"])
def test_without_a_websocket_the_page_gets_its_news_by_a_request(
    dashboard: Dashboard, tab: Tab, socket: str
) -> None:
    page = tab.page
    page.clock.install()
    page.add_init_script(socket)
    page.goto(dashboard.place)
    menu(page).first.wait_for()
    page.clock.fast_forward(4000 if socket == MUTE_SOCKET else 0)
    expect(page.get_by_role("link", name=re.compile("pi")).first).to_be_visible()
    output = tab.open("workloads/talker").get_by_role("region", name="Logs")
    expect(output).to_contain_text(f"line {newest(output) + 2}.")
    assert are_whole(output.inner_text())
    tab.errors.clear()  # of the request that asks whether the page is refused


def test_a_page_whose_news_get_through_in_no_way_says_so(dashboard: Dashboard, tab: Tab) -> None:
    tab.page.add_init_script(REFUSED_SOCKET)
    tab.page.route("**/v1/stream?*", lambda route: route.abort())
    tab.page.goto(dashboard.place)
    expect(tab.page.get_by_role("status").first).to_contain_text("Live updates do not reach the dashboard")
    tab.errors.clear()


def test_a_browser_that_cannot_read_a_script_says_that_it_is_too_old(dashboard: Dashboard, tab: Tab) -> None:
    tab.page.route(
        "**/parts.js", lambda route: route.fulfill(body="from the future", content_type="text/javascript")
    )
    tab.page.goto(dashboard.place)
    expect(tab.page.get_by_text("older than Safari 15.4")).to_be_visible()
    tab.errors.clear()


def test_whom_a_proxy_has_signed_in_needs_no_token(world: World, browser: Browser) -> None:
    world.stratoswarm_ok("users", "invite", "ana", "--role", "operator")
    with Site(browser, f"https://{API}/", {"X-Forwarded-User": "ana"}).tab() as tab:
        page = tab.open("nodes/pi")
        button(page, "Cordon")
        button(page, "Uncordon")
        expect(page.get_by_role("button", name="Cordon", exact=True)).to_be_visible()
        assert world.view("audit")["items"][0]["actor"] == "user:ana"
    with Site(browser, f"https://{API}/", {"X-Forwarded-User": "dora"}).tab() as tab:
        expect(tab.page.get_by_role("alert")).to_contain_text("you are signed in as dora")
        tab.errors.clear()
    world.stratoswarm_ok("users", "rm", "ana")


def test_somebody_with_a_label_is_offered_only_what_is_open(world: World, browser: Browser) -> None:
    world.stratoswarm_ok("nodes", "label", "pi", "room=lab")
    made = world.stratoswarm_ok("users", "token", "lab", "--role", "operator", "--exec", "--on", "room=lab")
    token = next(word for word in made.split() if word.startswith("swarm_api_"))
    with Site(browser, f"https://{API}/#t={token}").tab() as tab:
        page = tab.open("apps")
        expect(page.get_by_text("No apps yet")).to_be_visible()
        expect(menu(page)).to_have_text(["Overview", "Apps", "Nodes"])
        page = tab.open("nodes/pi")
        expect(page.get_by_text("room=lab", exact=True)).to_be_visible()
        expect(page.get_by_role("button", name="Cordon", exact=True)).to_have_count(0)
        tab.open("workloads/talker")
        expect(page.get_by_text("there is no workload talker")).to_be_visible()
        tab.open("people")
        grant = page.locator("code", has_text="users grant").inner_text().split()
    assert "lab has the role admin and may use exec, cp and port-forward" in world.stratoswarm_ok(*grant[1:])
    world.stratoswarm_ok("users", "rm", "lab", "--yes")


def test_output_can_be_searched_held_and_saved(tab: Tab) -> None:
    page = tab.open("workloads/talker")
    output = page.get_by_role("region", name="Logs")
    wanted = f"line {newest(output)}."
    page.get_by_label("Find").fill(wanted.upper())
    expect(output.locator("bdi")).to_have_text([wanted])
    page.get_by_label("Find").fill("")
    button(page, "Pause")
    held = output.inner_text()
    with page.expect_download() as saved:
        button(page, "Save")
    assert saved.value.suggested_filename == "talker.log"
    assert wanted in Path(saved.value.path()).read_text()
    assert output.inner_text() == held
    last = newest(output)
    button(page, "Pause")
    expect(output).to_contain_text(f"line {last + 2}.")


def test_who_refused_a_workload_and_what_was_refused_is_told(tab: Tab) -> None:
    page = tab.open("workloads/heavy")
    expect(page.get_by_role("heading", name="Why it is pending")).to_be_visible()
    expect(page.locator(".refused")).to_contain_text("pi")
    expect(page.locator(".refused")).to_contain_text("900000 MB requested")
    tab.open("run")
    page.get_by_label("Command", exact=True).first.check()
    page.get_by_role("textbox", name="Command").fill("true")
    page.get_by_role("textbox", name="Name").fill("talker")
    button(page, "Start")
    refused = page.get_by_role("alert")
    expect(refused).to_contain_text("talker")
    expect(refused.get_by_role("link")).to_have_text("Go to talker")
    tab.errors.clear()  # the browser tells of each answer that is a refusal


def test_finished_work_is_counted_and_what_failed_needs_a_look(world: World, tab: Tab) -> None:
    for name, program, state in (("fine", "true", "succeeded"), ("broken", "false", "failed")):
        world.stratoswarm_ok("run", "--name", name, "--detach", "--", program)
        eventually(lambda name=name, state=state: world.workload(name)["state"] == state, f"{name} {state}")
    world.stratoswarm_ok("run", "--name", "restless", "--mode", "service", "--detach", "--", "false")
    page = tab.open("")
    expect(page.locator(".problems li", has_text="restless")).to_contain_text("starts again in")
    world.stratoswarm_ok("stop", "restless")
    expect(page.locator(".problems li", has_text="broken")).to_contain_text("replica 0 failed")
    expect(page.get_by_role("heading", level=1)).to_have_text(re.compile(r"^\d problems$"))
    button(page, "Dismiss: broken has failed")
    expect(page.get_by_role("list", name="Problems")).not_to_contain_text("broken")
    assert "broken" not in world.stratoswarm_ok("problems")
    page.get_by_text("1 dismissed").click()
    expect(page.get_by_role("list", name="Dismissed")).to_contain_text("dismissed it")
    assert tab.findings() == []
    button(page, "Show again: broken has failed")
    expect(page.get_by_role("list", name="Problems")).to_contain_text("broken")
    (listed,) = (line for line in world.stratoswarm_ok("problems").splitlines() if "broken" in line)
    world.stratoswarm_ok("problems", "dismiss", listed.split()[0])
    expect(page.get_by_text("1 dismissed")).to_be_visible()
    world.stratoswarm_ok("stop", "broken")
    expect(page.get_by_text("1 dismissed")).to_have_count(0)
    expect(page.locator(".problems li", has_text="broken")).to_have_count(0)
    tab.open("workloads")
    button(page, "Show finished")
    expect(page.get_by_role("row", name=re.compile("^Select fine"))).to_contain_text("1/1")


def test_what_was_asked_for_is_in_words_and_its_command_can_be_pasted(world: World, tab: Tab) -> None:
    check = ("--health-cmd", "test 1 = 1", "--health-interval", "20s")
    program = ("sh", "-c", 'echo "it\'s  here"\nsleep 600')
    world.stratoswarm_ok("run", "--name", "checked", "--detach", *check, "--", *program)
    page = tab.open("workloads/checked")
    facts = page.locator(".facts")
    assert shlex.split(facts.locator("code").first.inner_text()) == list(program)
    expect(facts).to_contain_text("command /bin/sh -c 'test 1 = 1', every 20 s")
    expect(facts).not_to_contain_text("{")
    world.stratoswarm_ok("stop", "checked")


def test_a_port_is_published_and_opened_in_a_tab(world: World, tab: Tab) -> None:
    page, port = tab.open(""), free_port()
    page.get_by_role("link", name="Deploy an app").click()
    page.get_by_role("link", name="Image or command").click()
    page.get_by_label("Command", exact=True).first.check()
    page.get_by_role("textbox", name="Command").fill(f"exec python3 -m http.server {port} --bind 127.0.0.1")
    page.get_by_label("Port that the app listens on").fill(str(port))
    page.get_by_label("Published port").fill(str(free_port()))
    page.get_by_role("textbox", name="Name").fill("My Web")
    button(page, "Start")
    expect(page.get_by_role("alert")).to_contain_text("use the name my-web")
    expect(page.get_by_role("alert")).not_to_contain_text("--")
    tab.errors.clear()  # the browser tells of each answer that is a refusal
    page.get_by_role("textbox", name="Name").fill("files")
    button(page, "Start")
    with page.expect_popup() as opened:
        page.get_by_role("link", name="Open files").click()
    expect(opened.value.get_by_role("heading")).to_contain_text("Directory listing")
    world.stratoswarm_ok("stop", "files")


def test_a_pasted_file_is_checked_deployed_and_changed(world: World, tab: Tab) -> None:
    page, text = tab.open("run/file"), PASTED
    box = Editor(page)
    box.fill(text.replace("mode:", "mood:"))
    expect(page.locator(".has-error")).to_contain_text(re.compile("mood: service.*did you mean mode"))
    button(page, "Check")
    button(page, "Line 5")
    assert box.box.evaluate("box => box.CodeMirror.getSelection()") == "    mood: service"
    for key in ("Escape", "Tab", "Tab"):  # past the editor's scrolling area
        page.keyboard.press(key)
    expect(page.get_by_text("Variables", exact=True)).to_be_focused()
    expect(page.get_by_role("button", name="Deploy")).to_have_count(0)
    for word, change in (("one", "new"), ("two", "changed")):
        box.fill(text.replace("WORD", word))
        button(page, "Check")
        expect(page.get_by_role("row", name=re.compile("^sign"))).to_contain_text(change)
        assert tab.findings() == []
        button(page, "Deploy")
        expect(page.get_by_role("heading", name="Deployed pasted")).to_be_visible()
        eventually(lambda word=word: f"it says {word}" in world.stratoswarm("logs", "sign").stdout, word)
    tab.open("workloads/sign")
    expect(page.get_by_role("row", name=re.compile("^2 "))).to_contain_text("files sign.txt")
    expect(page.get_by_text("root deployed pasted: sign changes files sign.txt.")).to_be_visible()
    button(page, "Roll back: version 1")
    button(page, "Roll back to version 1")
    expect(page.get_by_role("region", name="Logs").get_by_text("it says one")).to_have_count(2)
    page.reload()
    page.get_by_role("link", name="Edit").click()
    box.wait_for(text.replace("WORD", "two"))
    expect(page.get_by_role("row", name=re.compile("^sign"))).to_contain_text("files sign.txt")
    world.stratoswarm_ok("stop", "sign")
    tab.open("run/file")
    box.fill("docker run -p 80:80 nginx")
    button(page, "Check")
    expect(box.box).to_contain_text('image: "nginx"')
    expect(page.get_by_role("alert")).to_contain_text("the node's join token did not allow docker")
    tab.errors.clear()


def test_an_administrator_allows_a_privileged_service_by_a_checkbox(tab: Tab) -> None:
    page = tab.open("run/file")
    box, allow = Editor(page), page.get_by_label("Grant the privileges")
    box.fill("docker run --privileged --name hub nginx")
    button(page, "Check")
    expect(allow).not_to_be_checked()
    assert tab.findings() == []
    allow.check()
    expect(page.get_by_role("alert")).to_contain_text("no node can")
    box.fill(box.text + "\n")
    expect(allow).to_have_count(0)
    tab.errors.clear()


def test_pasted_manifests_are_checked_and_stored(world: World, tab: Tab) -> None:
    page = tab.open("run/file")
    Editor(page).fill(MANIFEST)
    page.get_by_label("App name").fill("kube")
    button(page, "Check")
    expect(page.get_by_role("heading", name="What would change in kube")).to_be_visible()
    button(page, "Deploy")
    expect(page.get_by_role("heading", name="The deployment of kube is waiting")).to_be_visible()
    stored = world.ask("/v1/namespaces/kube/objects")["items"]
    expect(tab.open("events/changes").get_by_text("Deployment web")).to_be_visible()
    assert [one["data"] for one in stored if one["kind"] == "ConfigMap"] == [{"word": "hello"}]
    world.stratoswarm_ok("stop", "--app", "kube")


def test_each_template_passes_its_check_and_a_dropped_file_fills_the_box(tab: Tab) -> None:
    page = tab.open("run/file")
    box = Editor(page)
    for number in range(page.locator("button.card").count()):
        page.locator("button.card").nth(number).click()
        files = page.evaluate_handle(DROPPED, [".env", "PASSWORD=secret"])
        box.box.dispatch_event("drop", {"dataTransfer": files})
        expect(page.get_by_label("Variables in .env format")).to_have_value("PASSWORD=secret")
        with page.expect_response("**/translation") as answer:
            button(page, "Check")
        assert answer.value.json()["faults"] == []
        box.fill("")
    tab.errors.clear()  # this device runs no containers


def test_what_the_command_line_started_is_edited_as_a_file(world: World, tab: Tab) -> None:
    options = "--name edited --mode service --memory 64m -e WORD=one --stop-grace 2s"
    world.stratoswarm_ok("run", *options.split(), "--", "sh", "-c", "echo $WORD; exec sleep 600")
    page = tab.open("workloads/edited")
    page.get_by_role("link", name="Edit", exact=True).click()
    box, row = Editor(page), page.get_by_role("row", name="edited")
    expect(row).to_contain_text("unchanged")
    box.fill(box.text.replace("one", "two"))
    button(page, "Check")
    expect(row).to_contain_text("env WORD")
    button(page, "Deploy")
    eventually(lambda: "two" in world.stratoswarm("logs", "edited").stdout, "the new value")
    tab.open("workloads").get_by_label("Select edited").check()
    button(page, "Restart")
    eventually(lambda: world.workload("edited")["version"] == 3, "a restart")
    button(page, "Stop ...")
    button(page, "Stop 1 workload")
    tab.open("events/changes")
    for words in (
        "root stopped edited.",
        "root restarted edited.",
        "root deployed: edited changes env WORD.",
    ):
        expect(page.get_by_text(words)).to_be_visible()
    expect(page.get_by_text("plan-assignments")).to_have_count(0)


def test_a_shell_has_a_terminal_with_colours_and_keys(tab: Tab) -> None:
    page = tab.open("workloads/talker")
    expect(page.get_by_role("region", name="Replicas")).to_contain_text(re.compile(r"\d %"))
    page.get_by_role("link", name="Shell in replica 0").click()
    screen = page.locator(".xterm-rows")
    expect(page.get_by_label("Terminal input")).to_be_focused()
    page.keyboard.type("yes\n")
    expect(screen.get_by_text("y", exact=True).first).to_be_visible()
    button(page, "Ctrl")
    page.keyboard.type("c")
    page.keyboard.type("clear; printf '\\033[38;2;255;200;0m%s\\033[0m\\n' $((6*7))x; stty size\n")
    expect(screen.get_by_text("42x")).to_have_css("color", "rgb(255, 200, 0)")
    expect(screen).to_contain_text(re.compile(rf"{screen.locator('> div').count()} 1\d\d"))
    page.keyboard.press("Shift+Tab")
    expect(page.get_by_role("button", name="Right")).to_be_focused()
    screen.click()
    page.keyboard.type("exit 3\n")
    expect(page.get_by_text("The shell has exited with code 3")).to_be_visible()
    button(page, "Open a new shell")
    expect(screen).not_to_contain_text("42x")


def test_a_shell_from_another_machine_needs_its_right_and_ends_with_it(
    world: World, browser: Browser
) -> None:
    address = world.stratoswarm_ok("ui", "--link", "--quiet", "--role", "operator").strip()
    with Site(browser, address).tab() as tab:
        page = tab.open("shell/talker")
        assert "SWL-706" in page.evaluate(FIRST_MESSAGE, "/v1/workloads/talker/shell")
        world.stratoswarm_ok(*page.locator("code", has_text="users grant").inner_text().split()[1:])
        page.reload()
        expect(page.get_by_label("Terminal input")).to_be_focused()
        page.keyboard.type("echo $((6*7))x\n")
        expect(page.locator(".xterm-rows")).to_contain_text("42x")
        world.stratoswarm_ok("users", "rm", "screen-operator")
        expect(page.get_by_text("You are not signed in")).to_be_visible()
        tab.errors.clear()


def test_a_port_that_is_not_published_is_opened_for_me(world: World, tab: Tab) -> None:
    port = str(free_port())
    server = ("python3", "-m", "http.server", port, "--bind", "127.0.0.1")
    world.stratoswarm_ok("run", "--name", "hidden", "--mode", "service", "--port", port, "--", *server)
    eventually(lambda: any(one.laddr.port == int(port) for one in psutil.net_connections()), "the server")
    page = tab.open("workloads/hidden")
    button(page, "Port forward ...")
    button(page, "Forward port")
    with page.expect_popup() as opened:
        page.get_by_role("link", name="Open 127.0.0.1").click()
    expect(opened.value.get_by_role("heading")).to_contain_text("Directory listing")
    assert f":{port}" not in opened.value.url
    world.stratoswarm_ok("stop", "hidden")


def test_a_failed_update_is_on_the_first_page_and_one_message(world: World, tab: Tab) -> None:
    file, page = world.directory / "shop.yaml", tab.open("events/notifications")
    with receiver() as server:
        page.get_by_label("URL").fill(f"ntfy://{server.address}/home")
        button(page, "Add and send a test message")
        expect(page.get_by_text("ntfy received the test message.")).to_be_visible()
        assert tab.findings() == []
        tab.open("")
        for script, code in (("exec sleep 600", 0), ("echo no database; exit 3", 1)):
            file.write_text(json.dumps({"workloads": {"shop": {"command": ["sh", "-c", script]}}}))
            assert world.stratoswarm("deploy", str(file)).returncode == code
        expect(page.get_by_text("The update of shop failed")).to_be_visible()
        eventually(
            lambda: any("The update of shop failed" in one.text for one in server.received), "the message"
        )
        page.get_by_role("link", name="The update of shop failed").click()
        expect(page.get_by_role("log", name="Logs of version 2")).to_contain_text("no database")
        assert "failed: " in world.stratoswarm_ok("update", "history", "shop")
        expect(tab.open("events").get_by_text("could not be updated")).to_be_visible()
        assert world.stratoswarm_ok("notify", "test") == "sent a test message to ntfy\n"
    assert sum("shop" in one.text for one in server.received) == 1
    assert "Connection refused" in world.stratoswarm("notify", "test").stderr
    tab.open("events/notifications")
    button(page, "Remove ntfy ...")
    button(page, "Remove ntfy")
    expect(page.get_by_role("row")).to_have_count(0)
    world.stratoswarm_ok("stop", "shop")


def test_a_phone_is_let_in_and_a_switch_shuts_it_out(world: World, browser: Browser, tab: Tab) -> None:
    page = tab.open("people")
    page.get_by_label("My phone").check()
    page.get_by_label("Name").fill("phone")
    button(page, "Create sign-in link")
    expect(page.get_by_role("img", name="QR code")).to_be_visible()
    with Site(browser, page.locator("code", has_text="#i=").inner_text()).tab() as phone:
        expect(phone.page.locator(".card", has_text="pi")).to_be_visible()
        page.get_by_role("switch").click()
        button(page, "Turn off remote access")
        expect(page.get_by_role("switch")).not_to_be_checked()
        expect(page.get_by_text("STRATOSWARM_API")).to_be_visible()
        expect(phone.page.get_by_text("is not responding")).to_be_visible()
        assert API in world.stratoswarm_ok("cluster", "api", "on", API)
        expect(phone.page.get_by_text("is not responding")).to_have_count(0)
        phone.errors.clear()
    world.stratoswarm_ok("users", "rm", "phone")


def test_ticked_devices_are_changed_together(world: World, tab: Tab) -> None:
    page, before = tab.open("?table=1&find=talker"), world.node("pi")["labels"]
    page.get_by_label("All 1").check()
    for words, labels in (("city=bonn old=1", {"city": "bonn", "old": "1"}), ("city- old-", {})):
        page.get_by_label("Labels to set or remove").fill(words)
        button(page, "Label")
        expect(page.get_by_label("Labels to set or remove")).to_have_value("")
        assert world.node("pi")["labels"] == before | labels
    for title, state in (("Cordon", "cordoned"), ("Uncordon", "ready")):
        expect(page.get_by_text("Changed 1 node.")).to_be_visible()
        button(page, title)
        expect(page.get_by_role("row", name=re.compile(f"pi {state}"))).to_be_visible()
    assert tab.findings() == []


def test_a_replica_shows_its_memory(tab: Tab) -> None:
    page = tab.open("workloads/talker")
    expect(page.locator("td[data-name=Memory]").first).to_have_text(re.compile(r"[\d.]+ [kM]B"))


def test_a_secret_is_set_and_removed(world: World, tab: Tab) -> None:
    page, value = tab.open("storage/secrets"), "s\u00e9same\nouvre"
    page.get_by_label("Name").fill("door")
    page.get_by_label("Value").fill(value)
    button(page, "Save secret")
    expect(page.get_by_text("door was saved.")).to_be_visible()
    expect(page.get_by_label("Value")).to_have_value("")
    said = world.stratoswarm_ok(
        "run", "--attach", "--secret", "door", "--", "sh", "-c", "cat $SWARM_SECRETS/door"
    )
    assert said == value
    page.get_by_label("Name").fill("spare")
    page.get_by_label("Value").fill("x")
    button(page, "Save secret")
    button(page, "Remove spare ...")
    button(page, "Remove spare")
    expect(page.get_by_role("row", name=re.compile("^spare"))).to_have_count(0)


def test_a_volume_is_backed_up_moved_removed_restored_and_recovered(world: World, tab: Tab) -> None:
    (folder := world.directory / "lent").mkdir(mode=0o777)
    folder.chmod(0o777)
    world.device("nas", token=world.token(), SWARM_FOLDERS=f"backups={folder}")
    world.wait_state("nas", "ready")
    world.stratoswarm_ok("nodes", "cordon", "nas")
    script = "echo kept >>data/file; exec sleep 600"
    world.stratoswarm_ok(
        "run", "--name", "db", "--mode", "service", "-v", "data:data", "--", "sh", "-c", script
    )
    world.stratoswarm_ok("nodes", "uncordon", "nas")
    page = tab.open("storage")
    row = page.get_by_role("row", name=re.compile("^data"))
    for verb, result in (("Back up", " ago"), ("Move", "nas")):
        button(page, f"{verb} db ...")
        assert tab.findings() == []
        button(page, verb)
        expect(row.filter(has_text=result)).to_be_visible()
    assert any(folder.rglob("*.tar*"))
    world.stratoswarm_ok("stop", "db")
    button(page, "Remove data of db on nas ...")
    button(page, "Remove data of db on nas")
    expect(page.get_by_text("No app has a volume yet")).to_be_visible()

    page.get_by_role("link", name="Backups").click()
    for is_over_data in (False, True):
        page.get_by_role("button", name=re.compile("^Restore db of")).click()
        expect(page.get_by_text("Its current data on nas will be deleted permanently")).to_have_count(
            int(is_over_data)
        )
        assert tab.findings() == []
        page.get_by_label("Restore on node").select_option("pi")
        expect(page.get_by_text("will be deleted permanently")).to_have_count(0)
        expect(page.get_by_text("Its data on nas is kept")).to_have_count(int(is_over_data))
        page.get_by_label("Restore on node").select_option("nas")
        button(page, "Restore db")
        expect(page.get_by_text(re.compile(r"restored \S+ on nas"))).to_have_count(1 + is_over_data)
        (file,) = (world.directory / "nas").glob("volumes/*/db.0.data/data/file")
        eventually(lambda file=file: file.read_text() == "kept\n" * 2, "one start on the data of the backup")

    page.get_by_label("Backup file").set_input_files(next(folder.glob("*.tar")))
    page.get_by_label("Restore as a copy named").fill("twin")
    page.get_by_label("Restore on node").select_option("nas")
    button(page, "Check without restoring")
    expect(page.get_by_text("can be restored")).to_be_visible()
    assert not world.workload("twin").get("spec")
    button(page, "Restore twin")
    eventually(lambda: world.workload("twin").get("running"), "the copy running")
    world.stratoswarm_ok("rm", "twin", "--volumes", "--yes")

    lost = world.device("old", token=world.token())
    world.wait_state("old", "ready")
    world.stratoswarm_ok("migrate", "db", "--to", "old")
    lost.kill()
    world.wait_state("old", "down")
    page = tab.open("")
    page.get_by_role("link", name="Recover old ...").click()
    page.get_by_label("Restore on").select_option("nas")
    expect(page.get_by_role("row", name=re.compile("^db.*will be restored.*nas"))).to_be_visible()
    assert tab.findings() == []
    button(page, "Recover db")
    expect(page.get_by_text("recovered db")).to_be_visible()
    eventually(
        lambda: file.exists() and file.read_text() == "kept\n" * 2, "one start on the data of the backup"
    )
    world.stratoswarm_ok("stop", "db")
    for name in ("old", "nas"):
        world.stratoswarm_ok("nodes", "rm", name, "--leave-volumes")


def test_a_search_has_several_words_and_is_kept_in_the_address(tab: Tab) -> None:
    page = tab.open("nodes")
    page.get_by_role("searchbox").wait_for()
    page.keyboard.press("/")
    page.keyboard.type("state:ready talker")
    page.locator(".card", has_text="pi").click()
    expect(page.get_by_role("heading", name="pi", exact=True)).to_be_visible()
    page.go_back()
    expect(page.get_by_role("searchbox")).to_have_value("state:ready talker")
    page.get_by_role("searchbox").fill("pi hot")
    expect(page.get_by_text("No node matches your search")).to_be_visible()


def test_a_command_with_an_open_quote_and_a_line_for_docker_are_not_sent(tab: Tab) -> None:
    page = tab.open("run")
    image = page.get_by_role("textbox", name="Image")
    image.fill("docker run -d -p 8080:80 nginx")
    button(page, "Start")
    expect(page.get_by_role("alert")).to_contain_text("one word")
    image.fill("nginx")
    command = page.get_by_role("textbox", name="Command")
    command.fill('sh -c "echo hi; sleep 1000')
    button(page, "Start")
    expect(page.get_by_role("alert")).to_contain_text('a quotation mark " that is not closed')
    expect(command).to_be_focused()
    command.fill("echo boom; exit 1")
    button(page, "Start")
    expect(page.get_by_role("alert")).to_contain_text("does not run in a shell")


# ---- what must not happen


def test_what_others_wrote_is_text(world: World, tab: Tab) -> None:
    page = tab.open("workloads/jester")
    output = page.get_by_role("region", name="Logs")
    expect(output).to_contain_text(HOSTILE)
    expect(output).not_to_contain_text("[31m")
    expect(output).to_contain_text("0" * 4999 + "7")
    assert not tab.is_wider_than_the_window
    assert output.locator("img, script").count() == 0
    world.stratoswarm_ok("events", "--send", HOSTILE)
    tab.open("events")
    expect(page.get_by_role("list", name="What happened")).to_contain_text(HOSTILE)
    expect(page.locator("main img, main script")).to_have_count(0)


def test_an_address_works_once_and_its_session_in_every_tab(
    dashboard: Dashboard, browser: Browser, tab: Tab
) -> None:
    page = tab.open("workloads")
    page.reload()
    expect(page.get_by_role("link", name="talker")).to_be_visible()
    other = page.context.new_page()
    other.goto(page.url)
    expect(other.get_by_role("link", name="talker")).to_be_visible()
    with browser.new_context() as stranger:
        elsewhere = stranger.new_page()
        for address in (dashboard.address, dashboard.place, f"{dashboard.place}#t=made-up"):
            elsewhere.goto(address)
            expect(elsewhere.get_by_text("Your session has expired")).to_be_visible()


def test_a_page_goes_on_after_its_coordinator_was_away(world: World, tab: Tab) -> None:
    page = tab.open("workloads")
    page.get_by_role("link", name="talker").click()
    output = page.get_by_role("region", name="Logs")
    newest(output)
    with tab.page.context.new_page() as other, tab.page.context.new_page() as first:
        first.goto(page.url.partition("#")[0])
        expect(first.get_by_role("heading", level=1)).to_contain_text("problem")
        other.goto(page.url.rpartition("/")[0])
        other.get_by_role("link", name="talker").click()
        other.get_by_role("link", name="Users").wait_for()
        assert world.coordinator is not None
        world.coordinator.kill()
        expect(page.get_by_role("status")).to_contain_text("No connection to the coordinator")
        expect(first.get_by_role("heading", level=1)).to_have_text("Status unknown")
        other.go_back()
        expect(other.get_by_role("row", name=re.compile("talker"))).to_be_visible()
        other.reload()
        expect(other.get_by_role("heading", name="No connection")).to_be_visible()
        expect(other.get_by_role("status")).not_to_contain_text("may be out of date")
        expect(other.get_by_role("link", name="Users")).to_be_visible()
    begin(world)
    expect(page.get_by_role("status")).to_be_empty()
    expect(output).to_contain_text(f"line {newest(output) + 5}.")
    assert are_whole(output.inner_text())
    tab.errors[:] = [one for one in tab.errors if "502" not in one]  # of what the page asks at set times


def test_a_tab_that_nobody_saw_for_long_goes_on_where_it_was(tab: Tab) -> None:
    page = tab.page
    page.clock.install()
    with page.expect_websocket() as stream:
        tab.open("workloads/talker")
    output = page.get_by_role("region", name="Logs")
    newest(output)
    with stream.value.expect_event("close"):
        look(page, "hidden")
        page.clock.fast_forward("10:00")
    last = newest(output)
    look(page, "visible")
    expect(output).to_contain_text(f"line {last + 5}.")
    assert are_whole(output.inner_text())


def look(page: Page, how: str) -> None:
    """Have the browser say that a tab is hidden or visible: one without a screen never hides any."""
    page.evaluate(
        "how => { Object.defineProperty(document, 'hidden', { value: how === 'hidden', configurable: true });"
        " document.dispatchEvent(new Event('visibilitychange')); }",
        how,
    )


def newest(output: Locator) -> int:
    """Return the number of the talker's last line, once there is one."""
    return int(output.get_by_text(re.compile(r"^line \d+\.$")).last.inner_text().strip("line ."))


def are_whole(output: str) -> bool:
    """Say whether of the talker's lines none is missing and none is there twice."""
    numbers = [int(one) for one in re.findall(r"line (\d+)\.", output)]
    return numbers == list(range(numbers[0], numbers[0] + len(numbers)))


def test_other_pages_and_hosts_are_refused(dashboard: Dashboard) -> None:
    own = dashboard.place.split("/")[2]
    port = own.partition(":")[2]
    upgrade = (
        "Upgrade: websocket\r\nConnection: Upgrade\r\nSec-WebSocket-Version: 13\r\n"
        "Sec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n"
    )

    def ask(path: str, host: str, more: str = "", until: bytes = b"\r\n") -> bytes:
        """Send a request and return the beginning of its answer."""
        told = b""
        with socket.create_connection(("127.0.0.1", int(port)), timeout=20) as connection:
            connection.sendall(f"GET {path} HTTP/1.1\r\nHost: {host}\r\n{more}\r\n".encode())
            while until not in told:
                part = connection.recv(4096)
                assert part, told
                told += part
        return told

    assert b" 200 " in ask("/", own)
    assert b" 200 " in ask("/", f"localhost:{port}")
    assert b" 403 " in ask("/", f"elsewhere.example:{port}")
    assert b" 401 " in ask("/v1/nodes", own)
    for path in ("/", "/v1/stream"):
        assert b" 403 " in ask(path, own, f"Origin: http://elsewhere.example\r\n{upgrade}")
    assert b" 101 " in ask("/v1/stream", own, upgrade, until=b"no session")  # it never says whose it is


# ---- the command


def test_ctrl_c_ends_the_server_and_its_page_says_so(world: World, browser: Browser) -> None:
    dashboard = Dashboard(world, browser, "--quiet")
    assert dashboard.server.output.strip() == dashboard.address
    with dashboard.tab() as tab:
        page = tab.open("workloads/talker")
        dashboard.server.process.send_signal(signal.SIGINT)
        assert dashboard.server.process.wait(10) == 0
        expect(page.get_by_role("status")).to_contain_text("is not responding")
        tab.errors.clear()  # the browser tells of each try


def test_a_port_that_cannot_be_had_is_told(world: World, dashboard: Dashboard) -> None:
    taken = dashboard.place.split(":")[2].strip("/")
    refused = world.stratoswarm("ui", "--port", taken)
    assert (refused.returncode, "SWL-304" in refused.stderr) == (1, True)
    assert world.stratoswarm("ui", "--port", "70000").returncode == 2


@pytest.mark.skipif(os.geteuid() != 0, reason="needs root, which gives up its right to low ports")
def test_a_low_port_needs_root(world: World) -> None:
    words = ["setpriv", "--bounding-set=-net_bind_service", str(BIN / "stratoswarm"), "ui", "--port", "80"]
    done = subprocess.run(
        [*words, "--data-dir", str(world.cluster_dir)],
        capture_output=True,
        text=True,
        timeout=60,
        check=False,
    )
    assert done.returncode == 2
    assert "only root may use ports below 1024" in done.stderr


def test_it_serves_without_standard_input_and_tells_how_to_reach_it_over_ssh(world: World) -> None:
    words = f"exec {BIN / 'stratoswarm'} ui --data-dir {world.cluster_dir} <&-"
    server = world.start(
        ["sh", "-c", words], "closed.log", SSH_CONNECTION="1", DISPLAY="", WAYLAND_DISPLAY=""
    )
    eventually(lambda: "ssh -L " in server.output, "how to reach it")
    assert "Traceback" not in server.output
    server.process.send_signal(signal.SIGINT)
    assert server.process.wait(10) == 0


@pytest.mark.skipif(shutil.which("nginx") is None, reason="nginx is not installed")
def test_behind_a_proxy_the_page_works_in_a_folder_and_says_that_it_needs_https(
    world: World, browser: Browser, tmp_path: Path
) -> None:
    secure, plain = free_port(), free_port()
    key = "openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=localhost -keyout key.pem -out cert.pem"
    subprocess.run(key.split(), cwd=tmp_path, check=True, capture_output=True)
    folders = "".join(
        f"{kind}_temp_path {tmp_path};" for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi")
    )
    (tmp_path / "nginx.conf").write_text(f"""
daemon off; master_process off; pid nginx.pid; events {{}}
http {{ access_log off; {folders} server {{
  listen 127.0.0.1:{secure} ssl; listen 127.0.0.1:{plain};
  ssl_certificate cert.pem; ssl_certificate_key key.pem;
  location /bare {{
    rewrite ^/bare/?(.*) /$1 break; proxy_pass https://{API}; proxy_ssl_protocols TLSv1.3;
    proxy_set_header X-Forwarded-User bea;
  }}
  location /swarm/ {{
    proxy_pass https://{API}/; proxy_ssl_protocols TLSv1.3;
    proxy_set_header X-Forwarded-User bea; proxy_set_header Host $http_host;
    proxy_http_version 1.1; proxy_set_header Upgrade $http_upgrade; proxy_set_header Connection upgrade;
}} }} }}""")
    world.stratoswarm_ok("users", "invite", "bea", "--role", "operator")
    proxy = world.start(["nginx", "-p", str(tmp_path), "-e", "stderr", "-c", "nginx.conf"], "nginx.log")
    eventually((tmp_path / "nginx.pid").exists, "the proxy listening")
    for folder in ("swarm/", "bare"):  # the second has no slash, no WebSocket, another Host and HTTP/1.0
        with Site(browser, f"https://127.0.0.1:{secure}/{folder}").tab() as tab:
            page = tab.page
            page.get_by_role("link", name=re.compile("pi")).first.click()
            button(page, "Cordon")
            button(page, "Uncordon")
            expect(page.get_by_role("button", name="Cordon", exact=True)).to_be_visible()
            if folder == "bare":
                tab.errors.clear()
    with Site(browser, f"http://127.0.0.1:{plain}/swarm/").tab() as tab:
        expect(tab.page.get_by_role("alert")).to_contain_text("a reverse proxy must accept HTTPS")
        tab.page.route("**/main.js", lambda route: route.abort())
        tab.page.reload()
        expect(tab.page.get_by_text("script has not started")).to_be_visible()
        tab.errors.clear()
    proxy.stop()
    world.stratoswarm_ok("users", "rm", "bea")
