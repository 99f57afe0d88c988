"""A service of a Compose file finds its data under every spelling of its path, or is refused."""

from __future__ import annotations

import json
from pathlib import Path
from types import SimpleNamespace

import pytest

from swarmlet.errors import SwarmletError
from swarmlet.model.folder_list import FolderView
from swarmlet.model.spec import Volume
from swarmlet.model.states import WorkloadState
from swarmlet.model.volume_paths import name_of
from swarmlet.model.workload_requests import SubmitRequest
from tests.fakes.api import FakeApi
from tests.fakes.deploy_line import requests_of


class Shop(FakeApi):
    """A project with the folder ``data`` and the file ``users.db``, and its cluster."""

    def __init__(self, root: Path) -> None:
        self.root, self.folder = root, root / "shop"
        for name in ("shop/data/rows", "shop/users.db", "media/films/list", "photos/one"):
            (root / name).parent.mkdir(parents=True, exist_ok=True)
            (root / name).write_text("data")
        (self.folder / "link").symlink_to("data")
        (root / "to-shop").symlink_to("shop")
        (root / "to-media").symlink_to("media")
        #: The volumes that the application has.
        self.stored: tuple[Volume, ...] = ()

    def get(self, _kind: type, path: str, **_: str) -> SimpleNamespace:
        spec = SimpleNamespace(
            app="shop", name="web", own_name="web", volumes=self.stored, ports=(), folders=(), container=None
        )
        items = {
            "/v1/folders": [
                FolderView(name="media", path=f"{self.root}/media", read_only=False, nodes=("a",))
            ],
            "/v1/workloads": [SimpleNamespace(spec=spec, state=WorkloadState.RUNNING, created_ms=1)],
        }
        return SimpleNamespace(items=items.get(path, []))

    def deploy(
        self, *mounts: list[object], words: tuple[str, ...] = (), **more: object
    ) -> list[SubmitRequest]:
        """Return the workloads of services with these mounts; ``more`` has keys of the file."""
        own = more.pop("service", {})
        services = {f"s{index}": {"image": "web", "volumes": one, **own} for index, one in enumerate(mounts)}
        text = (
            json.dumps({"services": services, **more})
            .replace("ROOT", str(self.root))
            .replace("NAME", self.root.name)
        )
        (self.folder / "compose.yaml").write_text(text)
        (request,) = requests_of(self, words)
        return list(request.workloads)

    def refusal(self, *mounts: list[object], **more: object) -> str:
        with pytest.raises(SwarmletError) as caught:
            self.deploy(*mounts, **more)
        return f"{caught.value.what}\n{caught.value.next}".replace(str(self.root), "ROOT")


@pytest.fixture
def shop(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Shop:
    made = Shop(tmp_path)
    monkeypatch.chdir(made.folder)
    monkeypatch.setenv("PWD", str(made.folder))
    monkeypatch.setenv("HOME", str(tmp_path))
    return made


SPELLINGS = [
    "${PWD}/data", "ROOT/shop/data/", "./a/../data", "../shop/data", "./link",
    "ROOT/to-shop//data", "~/shop/data", "~/../NAME/shop/data",
]  # fmt: skip


@pytest.mark.parametrize("path", SPELLINGS)
def test_every_spelling_of_a_folder_has_its_data(shop: Shop, path: str) -> None:
    [alone] = shop.deploy([f"{path}:/data"])
    assert alone.volumes[0].initial.most_bytes == len("data")
    [reader] = shop.deploy([f"{path}:/data/:ro"])
    assert [file.path for file in reader.files] == ["data"]
    first, second = shop.deploy(["./data:/data"], [f"{path}:/other"])
    assert (second.volumes[0].name, second.volumes[0].of) == (first.volumes[0].name, "s0")


@pytest.mark.parametrize("path", [*SPELLINGS, "./data"])
def test_a_volume_stays_in_use_when_its_path_is_spelled_anew(shop: Shop, path: str) -> None:
    for name in ("data", name_of(str(shop.folder / "data"))):
        shop.stored = (Volume(name, "/data"),)
        assert shop.deploy([f"{path}:/data"])[0].volumes[0].name == name


def bound(device: str, **options: str) -> dict[str, object]:
    return {"kept": {"driver_opts": {"type": "none", "o": "bind", "device": device, **options}}}


def test_a_volume_that_is_bound_to_a_folder_is_that_folder(shop: Shop) -> None:
    assert shop.deploy(["kept:/data"], volumes=bound("${PWD}/data"))[0].volumes[0].initial
    assert shop.deploy(["kept:/data"], volumes=bound("ROOT/media/"))[0].folders[0].name == "media"
    assert "swarmlet share ROOT/photos " in shop.refusal(["kept:/data"], volumes=bound("ROOT/photos"))
    shop.stored = (Volume("kept", "/data"),)
    assert "would hide its data" in shop.refusal(["kept:/data"], volumes=bound("ROOT/photos"))
    [web] = shop.deploy(["kept:/data"], volumes=bound("ROOT/photos"), words=("--without", "driver_opts"))
    assert web.volumes[0].name == "kept"


def test_a_share_does_not_hide_the_local_volume_that_stood_in_for_it(shop: Shop) -> None:
    share = bound(":/export/films", type="nfs", o="addr=nas")
    shop.stored = (Volume("kept", "/data"),)
    assert "/export/films would hide its data" in shop.refusal(
        ["kept:/data"], volumes=share, words=("--privileged",)
    )


def test_a_folder_elsewhere_is_lent_or_refused(shop: Shop) -> None:
    assert shop.deploy(["ROOT/to-media/:/media"])[0].folders[0].name == "media"
    for path in ("media/films", "media/on-another-device", "photos"):
        assert f"swarmlet share ROOT/{path}  on the node that has the folder" in shop.refusal(
            [f"ROOT/{path}:/data"]
        )
    shop.stored = (Volume(name_of(f"{shop.root}/photos"), "/data"),)
    assert shop.deploy(["ROOT/photos:/data"])[0].volumes == (
        Volume(shop.stored[0].name, "/data", host_path=f"{shop.root}/photos"),
    )


@pytest.mark.parametrize(
    "mounts",
    [
        ["ROOT/photos:/photos", "/var/run/docker.sock:/var/run/docker.sock"],
        ["data:/data", "other:/data"],
        ["data:/data", "./data:/tmp/conf:ro"],
        [{"type": "volume", "source": "data", "target": "/data", "volume": {"subpath": "a"}}],
    ],
)
def test_no_data_is_left_out(shop: Shop, mounts: list[object]) -> None:
    text = shop.refusal(mounts, words=("--without", "volumes"))
    assert "--without" not in text
    assert "--without" not in shop.refusal(mounts) or "fix the other errors" in shop.refusal(mounts)


def test_nobody_is_advised_to_run_without_the_volumes_of_another_service(shop: Shop) -> None:
    assert "--without" not in shop.refusal([], service={"volumes_from": ["db"]})
    assert "--without" not in shop.refusal(["ROOT/photos:/photos:ro"])


def test_a_file_that_may_be_written_is_one_volume_with_its_mode(shop: Shop) -> None:
    (shop.folder / "users.db").chmod(0o600)
    long = {"type": "bind", "source": "${PWD}/users.db", "target": "/db", "read_only": True}
    [written], [read] = (workload.volumes for workload in shop.deploy(["./users.db:/users.db"], [long]))
    assert (written.file.mode, written.initial.size) == (0o600, len("data"))
    assert (read.name, read.of, read.read_only, read.file) == (written.name, "s0", True, written.file)
    shop.stored = (Volume("state", "/state", file=written.file),)
    assert "was a file at the last deployment" in shop.refusal(["./state:/state"])


@pytest.mark.parametrize(
    "keys",
    [
        {"service": {"deploy": {"update_config": {"order": "start-first"}}}},
        {"service": {"deploy": {"replicas": 2}}, "x-together": False},
    ],
)
def test_a_file_that_cannot_keep_what_is_written_needs_an_option(
    shop: Shop, keys: dict[str, object], capsys: pytest.CaptureFixture[str]
) -> None:
    assert "--without volumes" in shop.refusal(["./users.db:/users.db"], **keys)
    [web] = shop.deploy(["./users.db:/users.db"], words=("--without", "volumes"), **keys)
    assert ([file.path for file in web.files], web.volumes) == (["users.db"], ())
    assert "does not keep changes that the app writes" in capsys.readouterr().err
