"""``deploy`` saves its file, and the dashboard gets it back with whether it can be deployed from there."""

from __future__ import annotations

import asyncio
from pathlib import Path

import pytest
from msgspec.structs import replace

from swarmlet.client.api import Api
from swarmlet.client.deploy.options import DeployOptions
from swarmlet.client.deploy.plan import apply, plan
from swarmlet.client.log_reporter import LogReporter
from swarmlet.errors import SwarmletError
from swarmlet.model.pasted_file import DomainEdit, EditRequest, FileView, PastedFile
from swarmlet.model.versions import RollbackRequest
from tests.fakes.records import AGENT, profile
from tests.unit.coordinator.api.test_api import api

COMPOSE = """\
# my shop, with ${UNUSED}
services:
  web:
    image: "shop:${TAG:-${UNUSED}}"
    environment: [WORD, "ODD=${ODD}"]
    volumes: [./data:/data]
    restart: always
"""
SHELL = {"TAG": "1", "WORD": "two words", "ODD": 'it\'s \\ "$x"\n', "UNUSED": "hunter2"}
POD = """\
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  selector: {matchLabels: {app: web}}
  template: {metadata: {labels: {app: web}}, spec: {containers: [{name: web, image: "shop:1"}]}}
"""
SECRET = "apiVersion: v1\nkind: Secret\nmetadata: {name: key}\nstringData: {a: hunter2}\n---\n"


class Project:
    """A folder ``shop``, and a client of the coordinator."""

    def __init__(self, folder: Path, client: Api) -> None:
        self.folder, self.api = folder, client

    def deploy(self, files: dict[str, str], environment: dict[str, str] = SHELL, **options) -> FileView:
        for name, text in files.items():
            (self.folder / name).write_text(text)
        given = DeployOptions(environment=environment, detach=True, **options)
        apply(plan(self.api, [str(self.folder / next(iter(files)))], given, LogReporter()))
        return self.file()

    def file(self) -> FileView:
        return self.api.deployments.file_of("web")

    def request_of(self, text: str, variables: str = ""):
        found = self.api.deployments.translate(PastedFile(text=text, variables=variables, project="shop"))
        assert not found.faults
        return found.request


async def in_project(tmp_path: Path, steps) -> None:
    (folder := tmp_path / "shop").mkdir()
    async with api(tmp_path, planning=False) as client:
        uid = await client.parts.join("pi", capabilities=("docker",), profile=profile("pi", engine="docker"))
        client.parts.cluster.put_agent(uid, AGENT)
        await asyncio.to_thread(steps, Project(folder, Api(client.path)))


async def test_the_saved_file_has_only_its_own_variables_and_checks_as_unchanged(tmp_path) -> None:
    def steps(shop: Project) -> None:
        file = shop.deploy({"compose.yaml": COMPOSE, ".env": "OTHER=hunter2\n"})
        assert (file.text, file.source, file.read_only, file.note) == (COMPOSE, "command", "", "")
        assert "hunter2" not in file.variables
        trial = replace(shop.request_of(file.text, file.variables), dry_run=True)
        assert [item.change for item in shop.api.deployments.apply(trial).items] == ["unchanged"]
        assert shop.deploy({"compose.yaml": COMPOSE}).kept_ms == file.kept_ms

    await in_project(tmp_path, steps)


async def test_the_file_outlasts_a_stop_and_a_rollback_and_warns_of_a_deployment_without_it(tmp_path) -> None:
    def steps(shop: Project) -> None:
        file = shop.deploy({"compose.yaml": COMPOSE})
        shop.api.workloads.stop("web")
        shop.api.deployments.start("shop")
        assert shop.file() == file
        shop.deploy({"compose.yaml": COMPOSE}, SHELL | {"TAG": "2"})
        shop.api.workloads.roll_back("web", RollbackRequest(version=1))
        assert (shop.file().read_only, "rolled back" in shop.file().note) == ("", True)
        file = shop.deploy({"compose.yaml": COMPOSE}, SHELL | {"TAG": "3"})
        shop.api.deployments.apply(shop.request_of(file.text, "TAG=4"))
        assert (shop.file().read_only, "out of date" in shop.file().note) == ("", True)

    await in_project(tmp_path, steps)


async def test_an_app_without_a_saved_file_gets_no_generated_one(tmp_path) -> None:
    def steps(shop: Project) -> None:
        shop.api.deployments.apply(shop.request_of("x-together: false\nservices: {web: {image: shop}}"))
        with pytest.raises(SwarmletError, match="has no file for shop"):
            shop.file()

    await in_project(tmp_path, steps)


WEB = "services:\n  web:\n    image: shop\n"


@pytest.mark.parametrize(
    ("files", "options", "why", "shown"),
    [
        ({"compose.yaml": WEB + "    env_file: .env\n", ".env": "A=1\nB='$x'\n"}, {}, "", "env_file"),
        ({"app.yaml": "workloads: {web: {command: [sleep, '9']}}\n"}, {}, "", "sleep"),
        ({"compose.yaml": WEB + "secrets: {a: {environment: UNUSED}}\n"}, {}, "", WEB),
        ({"web.yaml": POD}, {"namespace": "shop"}, "", POD),
        ({"web.yaml": SECRET + POD}, {}, "Kubernetes Secrets", POD),
        ({"compose.yaml": WEB, "compose.override.yaml": WEB}, {}, "2 files", "# compose.override.yaml\n"),
        ({"compose.yaml": WEB + "    volumes: [./a.conf:/a:ro]\n", "a.conf": "a"}, {}, "(a.conf)", WEB),
        ({"compose.yaml": WEB + "    env_file: a.env\n", "a.env": "A=hunter2"}, {}, "(a.env)", WEB),
        ({"compose.yaml": WEB + "  db: {image: db}\n"}, {"without": ["db"]}, "--without db", WEB),
        (
            {"compose.yaml": WEB + "    secrets: [a]\nsecrets: {a: {environment: UNUSED}}\n"},
            {},
            "secrets",
            WEB,
        ),
    ],
)
async def test_a_file_that_needs_the_command_is_shown_read_only_and_without_secrets(
    tmp_path, files: dict[str, str], options: dict, why: str, shown: str
) -> None:
    def steps(shop: Project) -> None:
        file = shop.deploy(files, **options)
        assert (why in file.read_only, bool(file.read_only), shown in file.text) == (True, bool(why), True)
        assert "hunter2" not in file.text + file.variables

    await in_project(tmp_path, steps)


async def test_a_dry_run_warns_of_a_domain_that_an_edit_takes_away(tmp_path) -> None:
    def steps(shop: Project) -> None:
        file = shop.deploy({"compose.yaml": WEB + "    env_file: .env\n", ".env": "VIRTUAL_HOST=old.local\n"})
        edit = EditRequest(text=file.text, service="web", add_domain=DomainEdit(name="new.local", port=80))
        text = shop.api.deployments.edit(edit).text
        view = shop.api.deployments.apply(replace(shop.request_of(text, file.variables), dry_run=True))
        assert any("web loses old.local" in warning for warning in view.warnings)
        exposed = [(one.kind, one.what, one.is_new) for one in view.items[0].exposes]
        assert exposed == [("domain", "new.local", True)]

    await in_project(tmp_path, steps)
