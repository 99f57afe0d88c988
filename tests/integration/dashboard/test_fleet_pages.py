"""The pages of a fleet and of its devices, with simulated devices and, for logs and shells, real ones."""

from __future__ import annotations

import re
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager

import pytest

pytest.importorskip("playwright", reason="playwright is not installed")

from playwright.sync_api import Browser, Locator, Page, expect

from swarmlet.workloads.containers import identity
from tests.fakes.images import no_containers_left, shell_image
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
from tests.integration.dashboard.served_shops import ServedShops, serve_shops
from tests.integration.harness import World, eventually

pytestmark = [pytest.mark.timeout(180), pytest.mark.skipif(CHROMIUM is None, reason="there is no Chromium")]
expect.set_options(timeout=30_000)

MARKUP = '<img src=x onerror="console.error(1)">\n$& second line'
FILE = """\
name: kiosk
x-fleet:
  where: role==shop  # the user's own comment
  variables: [STORE]
  update: {healthy_for: 1s}
services:
  web:
    image: web:${TAG}
    ports: ["8080:80"]
    environment: {SERVICE: web, STORE_ID: "${STORE}", PLACE: "${PLACE:-none}"}
"""


@pytest.fixture(scope="module")
def browser() -> Iterator[Browser]:
    with chromium() as started:
        yield started


@contextmanager
def visit(browser: Browser, served: ServedShops, *options: str, width: int = 1400) -> Iterator[Tab]:
    with Site(browser, served.make_link(*options or ("--role", "admin"))).tab(width=width) as tab:
        yield tab


def row(page: Page, table: str, name: str) -> Locator:
    header = page.get_by_role("rowheader", name=re.compile(rf"^{name.replace('/', '.')}\b"))
    return page.get_by_role("region", name=table, exact=True).get_by_role("row").filter(has=header)


def rollout(page: Page) -> Locator:
    return page.get_by_role("region", name="Rollout")


def state(page: Page) -> Locator:
    return page.locator(".app-head .state")


def switch_off(served: ServedShops, name: str) -> None:
    served.call(served.shops.switch_off, name)
    served.call(served.shops.world.sleep, 60)


def test_a_rollout_is_followed_resumed_paused_and_rolled_back(browser: Browser) -> None:
    with serve_shops(5) as served, visit(browser, served) as tab:
        shops, first = served.shops, served.shops.images["web"]
        switch_off(served, "s5")
        served.run("nodes", "label", "s1", "ring=test")
        shops.update["healthy_for"] = "20s"
        served.call(shops.deploy, "", "--canary", "ring==test")
        page = tab.open("apps")
        expect(page.get_by_role("list", name="Apps")).to_contain_text("runs on 1 test device; 1 offline")
        page.get_by_role("link", name="kiosk").click()
        expect(page.get_by_role("list", name="Devices by revision").get_by_role("listitem")).to_have_text(
            ["Revision 2 on 1 device", "Revision 1 on 4 devices"]
        )
        devices = page.get_by_role("region", name="Devices of kiosk").get_by_role("rowheader")
        expect(devices).to_have_text(["s5", "s2", "s3", "s4", "s1"])
        assert tab.findings() == []
        page.get_by_role("link", name="3 waiting").click()
        expect(devices).to_have_text(["s2", "s3", "s4"])
        page.get_by_role("link", name="Revision 2").click()
        expect(devices).to_have_text(["s1"])
        button(page, "Resume")
        expect(devices).to_have_text(["s2", "s1"])
        button(page, "Pause")
        expect(state(page)).to_have_text("paused")
        button(page, "Roll back")
        button(page, "Roll back kiosk")
        expect(rollout(page)).to_contain_text(re.compile(r"runs on \d of 5 devices\s*done"), timeout=60_000)
        assert {shops.find_image(name) for name in ("s1", "s2", "s3", "s4")} == {first}


def test_a_failed_revision_says_why(browser: Browser) -> None:
    with serve_shops(3) as served, visit(browser, served) as tab:
        served.call(served.shops.deploy, "bad")
        page = tab.open("")
        page.get_by_role("link", name="Show rollout").click()
        expect(rollout(page)).to_contain_text(re.compile("Revision 2 was rolled back, because .*exit code 1"))
        page.get_by_role("link", name="last update failed").click()
        expect(row(page, "Revisions", "Revision 2")).to_contain_text("failed")


def test_one_device_is_pinned_restarted_stopped_and_gets_its_own_values(browser: Browser) -> None:
    with serve_shops(2) as served, visit(browser, served) as tab:
        shops, first = served.shops, served.shops.images["web"]
        served.call(shops.deploy)
        other = shops.list_running("s2")
        page = tab.open("apps/kiosk")
        page.get_by_role("link", name="s1", exact=True).click()
        page.get_by_role("link", name="Choose a revision").click()
        button(page, "Pin to revision 1")
        button(page, "Pin s1 to revision 1")
        expect(state(page)).to_have_text("pinned")
        page.get_by_role("navigation", name="kiosk").get_by_role("link", name="Overview").click()
        expect(row(page, "Services", "web")).to_contain_text(first)
        button(page, "Edit STORE")
        page.get_by_label("Value", exact=True).fill(MARKUP)
        button(page, "Save variable")
        expect(row(page, "Values of s1", "STORE")).to_contain_text(MARKUP)
        button(page, "Add a secret")
        page.get_by_label("Name", exact=True).fill("key")
        page.get_by_label("Value (never shown again)").fill("schlüssel")
        button(page, "Save secret")
        expect(row(page, "Values of s1", "key")).to_contain_text("hidden")
        assert tab.findings() == []
        served.call(shops.settle)
        web = shops.list_running("s1")["web"]
        assert (web.image, web.env["STORE_ID"], web.secrets) == (first, MARKUP, {"key": "schlüssel"})
        button(page, "Restart")
        eventually(lambda: shops.list_running("s1").get("web", web) is not web, "a new container")
        button(page, "Stop")
        button(page, "Stop kiosk on s1")
        expect(state(page)).to_have_text("stopped")
        button(page, "Start")
        button(page, "Unpin")
        expect(row(page, "Services", "web")).to_contain_text(shops.images["web"])
        expect(state(page)).to_have_text("running")
        assert shops.list_running("s2") == other


def test_a_device_without_a_value_has_a_page_on_which_to_set_it(browser: Browser) -> None:
    with serve_shops(1) as served, visit(browser, served) as tab:
        served.call(served.shops.world.join, ["s2"], "--label", "role=shop")
        page = tab.open("apps/kiosk@s2/logs")
        expect(state(page)).to_have_text("blocked")
        tab.open("apps/kiosk@s2")
        expect(row(page, "Values of s2", "STORE")).to_contain_text("not set")
        button(page, "Edit STORE")
        page.get_by_label("Value", exact=True).fill("2")
        button(page, "Save variable")
        expect(state(page)).to_have_text("running")


def test_a_node_shows_its_own_images_and_states(browser: Browser) -> None:
    with serve_shops(2) as served, visit(browser, served) as tab:
        shops, first = served.shops, served.shops.images["web"]
        file = shops.world.folder / "daemon.yaml"
        for tag in (1, 2):
            file.write_text(f"workloads: {{exporter: {{image: 'exporter:{tag}', mode: daemon}}}}")
            served.run("deploy", "daemon.yaml", "--detach")
            served.call(shops.world.sleep, 60)
            switch_off(served, "s2")
        served.call(shops.deploy)
        for node, word, images in (
            ("s1", "running", (shops.images["web"], "exporter:2")),
            ("s2", "down", (first, "exporter:1")),
        ):
            page = tab.open(f"nodes/{node}")
            for name, image in zip(("kiosk/web", "exporter"), images, strict=True):
                expect(row(page, "Workloads", name)).to_contain_text(re.compile(f"{word}.*{image}"))
        expect(row(page, "Fleets", "kiosk")).to_contain_text("offline for")
        assert tab.findings() == []


def test_leaving_a_fleet_asks_first_and_a_removal_lists_the_shared_secrets(browser: Browser) -> None:
    with serve_shops(2) as served, visit(browser, served) as tab:
        page = tab.open("nodes/s1")
        page.get_by_label("Labels to set or remove").fill("role-")
        button(page, "Label")
        expect(page.get_by_text("This stops kiosk (db, web) on s1")).to_be_visible()
        assert "400" in tab.errors.pop()
        button(page, "Change the labels of 1 node")
        expect(page.get_by_text("No workloads run on this node")).to_be_visible()
        expect(tab.open("apps/kiosk@s1").get_by_text("s1 no longer matches role==shop")).to_be_visible()
        expect(page.get_by_role("button", name="Start")).to_have_count(0)
        tab.open("nodes/s2")
        button(page, "Remove ...")
        button(page, "Remove s2")
        expect(page.get_by_text("s2 has had these secrets of the cluster: key")).to_be_visible()
        tab.errors.clear()  # its graphs may have been asked for once more


def test_a_pasted_fleet_is_checked_deployed_and_edited(browser: Browser) -> None:
    with serve_shops(2, is_deployed=False) as served, visit(browser, served) as tab:
        shops, page = served.shops, tab.open("run/file")
        Editor(page).fill(FILE)
        page.get_by_text("Variables", exact=True).click()
        page.get_by_label("Variables in .env format").fill("TAG=1")
        button(page, "Check")
        expect(page.get_by_text("This is a fleet of 2 devices with role==shop")).to_be_visible()
        exposed = page.get_by_role("list", name="Exposed or granted").get_by_role("listitem")
        expect(exposed).to_have_text([re.compile("Port 8080.*on each device")])
        button(page, "Deploy")
        expect(rollout(page)).to_contain_text("Revision 1 runs on 2 of 2 devices")
        tab.open("apps/kiosk/file")
        Editor(page).wait_for(FILE)
        Editor(page).fill(FILE.replace("${TAG}", "2"))
        button(page, "Check")
        page.get_by_label("Deploy to test devices first").fill("name==s2")
        expect(page.get_by_role("button", name="Deploy", exact=True)).to_be_disabled()
        button(page, "Check again")
        button(page, "Deploy to test devices")
        expect(rollout(page)).to_contain_text("Revision 2 runs on 1 test device")
        running = [shops.list_running(name)["web"] for name in ("s1", "s2")]
        assert [(one.image, one.env["STORE_ID"]) for one in running] == [
            ("web:1", shops.stores["s1"]),
            ("web:2", shops.stores["s2"]),
        ]
        Editor(page).fill(FILE.replace("role==shop", "name==s2"))
        button(page, "Check")
        expect(page.get_by_role("alert")).to_contain_text("this would stop kiosk on s1")
        assert "400" in tab.errors.pop()
        page.get_by_label("stop the app on devices that no longer match").click()
        button(page, "Deploy")
        expect(rollout(page)).to_contain_text("runs on 1 of 1 device")


def test_the_file_of_a_command_leaves_the_variables_of_devices_open(browser: Browser) -> None:
    with serve_shops(1, is_deployed=False) as served, visit(browser, served) as tab:
        folder = served.shops.world.folder
        (folder / "compose.yaml").write_text(FILE)
        (folder / ".env").write_text("TAG=1\nPLACE=shop ${STORE}\n")
        served.run("deploy")
        page = tab.open("apps/kiosk/file")
        Editor(page).wait_for(FILE)
        expect(row(page, "Changes", "web")).to_contain_text("unchanged")
        expect(page.get_by_label("Variables in .env format")).to_have_value('TAG=1\nPLACE="shop ${STORE}"\n')


def test_devices_are_backed_up_and_one_is_restored(browser: Browser) -> None:
    with serve_shops(3) as served, visit(browser, served) as tab:
        shops = served.shops
        switch_off(served, "s3")
        sales, other = shops.list_running("s1")["db"].read("data", "sale"), shops.list_running("s2")
        page = tab.open("storage")
        expect(row(page, "Data of kiosk", "s3")).to_contain_text("offline")
        page.get_by_role("link", name="Back up kiosk").click()
        button(page, "Save schedule")
        save_and_deploy(page)
        expect(page.get_by_text("keeping the last 7 backups of each device")).to_be_visible()
        button(page, "Back up now")
        expect(page.get_by_text("2 of 3 devices are backed up; s3 is offline")).to_be_visible()
        expect(row(page, "Data of kiosk", "s1")).to_contain_text("ago")
        assert tab.findings() == []
        shops.list_running("s1")["db"].append("data", "sale later")
        page.get_by_role("link", name="Backups of s1").click()
        page.get_by_role("button", name="Restore the backup of").click()
        button(page, "Restore kiosk on s1")
        expect(page.get_by_text(re.compile(r"restored kiosk-s1-\S+ on s1"))).to_be_visible()
        served.call(shops.settle)
        assert (shops.list_running("s1")["db"].read("data", "sale"), shops.list_running("s2")) == (
            sales,
            other,
        )
        (file,) = shops.world.folder.glob("nas/backups/kiosk-s2-*.tar")
        tab.open("storage/backups").get_by_label("Backup file").set_input_files(file)
        button(page, "Restore kiosk on s2")
        expect(page.get_by_text(re.compile(r"restored kiosk-s2-\S+ on s2"))).to_be_visible()
        tab.open("apps/kiosk/file")
        expect(page.get_by_role("region", name="Changes").locator(".state")).to_have_text(["unchanged"] * 2)


def test_a_replacement_recovers_the_data_of_its_device(browser: Browser) -> None:
    with serve_shops(2) as served, visit(browser, served) as tab:
        served.run("backup", "kiosk", "--folder", "backups")
        served.call(served.shops.replace, "s2")
        page = tab.open("storage")
        expect(row(page, "Data of kiosk", "s2")).to_contain_text("has lost data")
        page.get_by_role("link", name="Volumes on s2").click()
        expect(row(page, "Volumes of kiosk", "data")).to_contain_text("lost from s2")
        expect(page.get_by_role("button", name=re.compile("^Move"))).to_have_count(0)
        tab.open("apps/kiosk@s2").get_by_role("link", name="Recover s2").click()
        page.get_by_role("button", name="Recover kiosk").click()
        expect(page.get_by_role("region", name="Apps of s2")).to_contain_text(re.compile(r"restored\s*s2"))
        expect(page.get_by_text("is gone for good")).to_have_count(0)
        page.get_by_role("region", name="Apps of s2").get_by_role("link").click()
        expect(state(page)).to_have_text("running")


def test_a_whole_fleet_is_restarted_stopped_started_and_removed(browser: Browser) -> None:
    with serve_shops(2) as served, visit(browser, served) as tab:
        shops, page = served.shops, tab.open("workloads/kiosk%2Fweb")
        expect(page.get_by_text("runs on 2 of 2 devices")).to_be_visible()
        expect(page.locator("form.tools > *")).to_have_text(["Restart ...", "Edit", "Stop ..."])
        page.get_by_role("link", name="Choose a device").click()
        before = len(shops.programs)
        button(page, "Restart")
        button(page, "Restart kiosk on 2 devices")
        eventually(lambda: len(shops.programs) == before + 4, "new containers")
        button(page, "Stop")
        button(page, "Stop kiosk on 2 devices")
        expect(state(page)).to_have_text("stopped")
        button(page, "Start")
        expect(state(page)).to_have_text("running")
        button(page, "Remove")
        page.get_by_label("delete its volumes on 2 devices").check()
        button(page, "Remove kiosk and delete its data")
        expect(page.get_by_text("No apps yet")).to_be_visible()
        assert "kiosk" not in served.run("volume", "ls")


def test_a_technician_sees_and_changes_only_the_devices_of_their_shop(browser: Browser) -> None:
    with serve_shops(2) as served:
        served.run("nodes", "label", "s1", "shop=s1")
        with visit(browser, served, "--role", "operator", "--on", "shop=s1", width=390) as tab:
            page, heard = tab.page, []

            def hear(text: str) -> None:
                heard.append(text)

            page.on("websocket", lambda socket: socket.on("framereceived", hear))
            page.reload()
            for where, shown in (
                ("apps/kiosk", "Revision 1 runs on 1 of 1 device"),
                ("apps/kiosk/deployments", "newest"),
                ("workloads/kiosk%2Fweb", "runs on 1 of 1 device"),
            ):
                main = tab.open(where).get_by_role("main")
                expect(main).to_contain_text(shown)
                expect(main.get_by_role("button").filter(has_not_text="Copy")).to_have_count(0)
                assert not tab.is_wider_than_the_window
            expect(row(tab.open("nodes/s1"), "Workloads", "kiosk/web")).to_contain_text("running")
            row(page, "Fleets", "kiosk").get_by_role("link").click()
            tabs = page.get_by_role("navigation", name="kiosk").get_by_role("link")
            expect(tabs).to_have_text(["Overview", "Logs", "Revisions"])
            button(page, "Edit STORE")
            page.get_by_label("Value", exact=True).fill("115")
            button(page, "Save variable")
            expect(row(page, "Values of s1", "STORE")).to_contain_text("115")
            assert not tab.is_wider_than_the_window
            served.call(served.shops.settle)
            web = served.shops.list_running("s1")["web"]
            button(page, "Restart")
            eventually(lambda: served.shops.list_running("s1").get("web", web) is not web, "a new container")
            assert heard
            assert not [text for text in heard if re.search(r"\bs2\b", text)]
            expect(tab.open("apps/kiosk@s2").get_by_role("alert")).to_contain_text("no node")


@pytest.mark.docker
def test_the_logs_and_the_shell_are_those_of_one_device(world: World, browser: Browser) -> None:
    world.start_coordinator()
    with ExitStack() as stack:
        image = stack.enter_context(shell_image())
        for name in ("s1", "s2"):
            world.device(name, token=world.token("--allow", "docker,exec", "--label", "role=shop"))
            uid = world.wait_state(name, "ready")["node_uid"]
            stack.enter_context(no_containers_left(f"{identity.LABEL_NODE}={uid}"))
            world.stratoswarm_ok("nodes", "set", name, f"STORE=<b>{name}</b>")
        tab = stack.enter_context(Dashboard(world, browser).tab(width=1400))
        page = tab.open("run/file")
        command = (
            """command: [sh, -c, 'echo "open: $$STORE_ID"; exec sleep 999']\n    stop_grace_period: 0s"""
        )
        Editor(page).fill(FILE.replace("web:${TAG}", image).replace('ports: ["8080:80"]', command))
        button(page, "Check")
        button(page, "Deploy")
        expect(rollout(page)).to_contain_text("runs on 2 of 2 devices", timeout=90_000)
        page.get_by_role("link", name="Show devices").click()
        page.get_by_role("link", name="Logs of s2").click()
        logs = page.get_by_role("region", name="Logs")
        expect(logs).to_contain_text("open: <b>s2</b>")
        expect(logs).not_to_contain_text("s1")
        tab.open("apps/kiosk@s2").get_by_role("link", name="Shell in web").click()
        page.locator(".xterm").click()
        page.keyboard.type('echo "in $STORE_ID"\n')
        expect(page.locator(".xterm-rows")).to_contain_text("in <b>s2</b>")
        world.stratoswarm_ok("rm", "kiosk")
