"""The switch from a volume to a folder that was shared later: on two nodes, and in the dashboard."""

from __future__ import annotations

import os
import tempfile
from pathlib import Path

import pytest

from swarmlet.workloads.containers import identity
from tests.fakes.images import no_containers_left, shell_image
from tests.fakes.ports import free_port
from tests.integration import own_engines as own
from tests.integration.harness import World, eventually
from tests.integration.two_engines import inside, two_engines

pytestmark = [pytest.mark.docker, pytest.mark.timeout(240)]


@pytest.mark.netns
def test_the_data_is_copied_only_where_the_app_will_find_it(tmp_path: Path) -> None:
    with tempfile.TemporaryDirectory(dir="/tmp") as top, two_engines(tmp_path) as home:
        os.chown(top, own.UID, own.UID)
        (folder := Path(top, "config")).mkdir()
        os.chown(folder, own.UID, own.UID)

        def app(*constraints: str) -> dict[str, object]:
            service = {"image": home.image, "command": ["sleep", "9999"], "stop_grace_period": "0s"}
            service |= {"user": "70", "restart": "always", "volumes": [f"{folder}:/config"]}
            placement = {"deploy": {"placement": {"constraints": constraints}}}
            return {"name": "tv", "services": {"tv": service | placement}}

        home.stratoswarm_ok("image", "push", home.image)
        home.deploy(app("node.hostname == left"))
        inside(home, "tv", "echo kept > /config/note")
        home.deploy(app())
        assert home.on_right("share", str(folder)).returncode == 0
        assert "tv --to right" in home.deploy(app(), "--use-shared", code=2)
        home.stratoswarm_ok("migrate", "tv", "--to", "right", timeout_s=120)
        assert home.swarmlet("share", str(folder), "--data-dir", str(tmp_path / "left")).returncode == 0
        assert "node.hostname == right" in home.deploy(app(), "--use-shared", code=2)
        assert [*folder.iterdir()] == []
        assert f"into {folder} on right" in home.deploy(app("node.hostname == right"), "--use-shared")
        assert inside(home, "tv", "echo more >> /config/note") == ""
        assert (folder / "note").read_text() == "kept\nmore\n"
        home.deploy(app())
        assert "host folders do not move" in home.stratoswarm("nodes", "drain", "right").stderr
        backup = str(tmp_path / "tv.tar")
        home.stratoswarm_ok("stop", "--app", "tv")  # rootless Podman pauses nothing with cgroups v1
        home.stratoswarm_ok("backup", "tv", backup)
        home.stratoswarm_ok("start", "tv", timeout_s=120)
        inside(home, "tv", "echo damaged > /config/note")
        home.stratoswarm_ok("restore", backup, "--replace", timeout_s=120)
        assert inside(home, "tv", "echo last >> /config/note") == ""
        assert (folder / "note").read_text() == "kept\nmore\nlast\n"
        home.stratoswarm_ok("stop", "--app", "tv")


def test_the_dashboard_copies_for_an_administrator_and_not_for_an_operator(
    world: World, tmp_path: Path
) -> None:
    expect = pytest.importorskip("playwright.sync_api").expect
    from tests.integration.browser import Dashboard, Editor, Site, chromium  # noqa: PLC0415 - needs playwright

    def checked(tab):
        page = tab.open("run/file")
        Editor(page).fill(file.read_text())
        page.get_by_role("button", name="Check").click()
        expect(page.get_by_text("still uses its volume")).to_be_visible(timeout=30_000)
        return page

    world.start_coordinator("--api", f"127.0.0.1:{free_port()}")
    world.device("nas", token=world.token("--allow", "docker,exec"))
    label = f"{identity.LABEL_NODE}={world.wait_state('nas', 'ready')['node_uid']}"
    folder, file = tmp_path / "srv/config", tmp_path / "compose.yaml"
    with shell_image() as image, no_containers_left(label), chromium() as browser:
        service = f"image: '{image}', command: [sleep, '999'], stop_grace_period: 0s, restart: always"
        file.write_text(f"name: tv\nservices:\n  tv: {{{service}, volumes: ['{folder}:/config']}}\n")
        world.stratoswarm_ok("deploy", str(file))
        world.stratoswarm_ok("exec", "tv", "--", "sh", "-c", "echo kept > /config/note")
        assert world.swarmlet("share", str(folder), "--data-dir", str(tmp_path / "nas")).returncode == 0
        link = world.stratoswarm_ok("ui", "--link", "--quiet", "--role", "operator").strip()
        with Site(browser, link).tab() as tab:
            checked(tab).get_by_label(f"copy its data into {folder}").click()
            expect(tab.page.get_by_role("alert")).to_contain_text("only an administrator", timeout=30_000)
            tab.errors.clear()  # the browser tells of each answer that is a refusal
            tab.page.get_by_label(f"Use {folder} as it is").click()
            expect(tab.page.get_by_text("and is not copied")).to_be_visible(timeout=30_000)
        with Dashboard(world, browser).tab() as tab:
            page = checked(tab)
            page.get_by_label(f"copy its data into {folder}").click()
            expect(page.get_by_role("row", name="tv")).to_contain_text("folders", timeout=30_000)
            assert tab.findings() == []
            page.get_by_role("button", name="Deploy").click()
            expect(page.get_by_text(f"into {folder} on nas")).to_be_visible(timeout=90_000)
        assert (folder / "note").read_text() == "kept\n"
        eventually(
            lambda: world.stratoswarm("exec", "tv", "--", "touch", "/config/new").returncode == 0, "tv"
        )
        assert (folder / "new").exists()
        world.stratoswarm_ok("rm", "tv", "--volumes", "--yes")
