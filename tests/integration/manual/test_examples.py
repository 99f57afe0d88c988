"""Each guide works as it is written: a reader types its commands, and gets the shown output."""

from __future__ import annotations

import contextlib
import os
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import NamedTuple

import docker
import pytest

from tests import manual
from tests.fakes.receivers import receiver
from tests.integration.data.offsite import KEYS, Estate
from tests.integration.home import Home
from tests.integration.internet import caddy_image
from tests.integration.interpreters import use_open_python
from tests.integration.manual.reader import Reader
from tests.readme import example, shows

pytestmark = [pytest.mark.netns, pytest.mark.engine, pytest.mark.timeout(300)]

TUTORIAL = "start/tutorial"


class Scene(NamedTuple):
    """What a page takes for granted, beside a coordinator on ``desk``."""

    nodes: str = "garden"
    #: The machines with Docker.
    engines: str = ""
    prepare: Callable[[Reader], object] = lambda _: None


def lose_garden(reader: Reader) -> None:
    def lose() -> None:
        reader.agents["garden"].kill()
        reader.home.host("garden").unplug()
        reader.home.wait_state("garden", "down")

    reader.before["stratoswarm nodes recover"] = lose


def provide_caddy(reader: Reader) -> None:
    with contextlib.closing(docker.APIClient(f"unix://{reader.engines['garden']}")) as engine:
        caddy_image(engine, "caddy:2.11.2")


def provide_kubectl(reader: Reader) -> None:
    if not os.environ.get("KUBECTL_NEW"):
        pytest.skip('KUBECTL_NEW is not set: eval "$(scripts/kubectl.sh)"')
    reader.stand_ins["kubectl "] = f"{os.environ['KUBECTL_NEW']} "


def provide_ntfy(reader: Reader) -> None:
    def start() -> str:
        reader.home.desk.enter()
        return reader.stack.enter_context(receiver()).address

    with ThreadPoolExecutor(1) as thread:  # only this thread enters, and it ends
        reader.stand_ins["ntfys://ntfy.sh"] = f"ntfy://{thread.submit(start).result()}"


def provide_s3(reader: Reader) -> None:
    estate = Estate(reader.home, reader.stack)
    reader.stack.callback(estate.start_s3().kill)  # it takes ten seconds to stop
    reader.engines["nas"] = estate.engine("nas")
    reader.join("nas")
    reader.type(manual.Step("nas", "swarmlet share backups=/srv/backups", ""))
    reader.stand_ins["s3:https://s3.example.com/home"] = estate.url
    reader.stand_ins |= {f"{name}=...": f'{name}="{value}"' for name, value in KEYS.items()}


#: The guides that need something else than one node without Docker.
SCENES = {
    "concepts/domains": Scene(engines="garden", prepare=provide_caddy),
    "concepts/names": Scene("garden nas", engines="garden nas"),
    "concepts/placement": Scene("garden nas"),
    "concepts/ports": Scene(engines="garden"),
    "guides/backups": Scene("garden nas", engines="garden nas", prepare=lose_garden),
    "guides/compose": Scene(engines="garden"),
    "guides/devices": Scene("nas", engines="nas"),
    "guides/fleets": Scene("shop1 shop2 nas", engines="shop1 shop2"),
    "guides/images": Scene(engines="desk garden"),
    "guides/joining": Scene(""),
    "guides/kubectl": Scene(engines="garden", prepare=provide_kubectl),
    "guides/offsite": Scene("", prepare=provide_s3),
    "guides/privileged": Scene(engines="garden"),
    "guides/rollouts": Scene(engines="garden"),
    "guides/scripts": Scene(prepare=lambda reader: use_open_python(reader.home)),
    "operate/dashboard": Scene(""),
    "operate/notifications": Scene("", prepare=provide_ntfy),
    "operate/recovery": Scene(""),
}


@pytest.fixture
def reader(home: Home, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Reader]:
    (folder := tmp_path / "folder").mkdir()
    monkeypatch.chdir(folder)
    with contextlib.ExitStack() as stack:
        yield Reader(home, stack)


@pytest.mark.parametrize("guide", sorted({*manual.GUIDES} - {*manual.NOT_TYPED, TUTORIAL}))
def test_a_guide_works_as_it_is_written(guide: str, reader: Reader) -> None:
    scene = SCENES.get(guide, Scene())
    reader.type(manual.Step("desk", "stratoswarm up --no-node", "the cluster is up..."))
    for machine in scene.engines.split():
        reader.start_engine(machine)
    scene.prepare(reader)
    for node in scene.nodes.split():
        reader.join(node)
    reader.follow(manual.text_of(guide))


@pytest.mark.core
def test_the_tutorial_works_as_it_is_written_and_prints_what_the_readme_shows(reader: Reader) -> None:
    for machine in ("kitchen", "garden"):
        reader.start_engine(machine)
    outputs = reader.follow(manual.text_of(TUTORIAL))
    assert Path("diary.tar").exists()
    assert reader.home.view("volume", "ls")["items"] == []
    _, shown = example("(curl")  # the join command ends in a join
    assert shows(outputs["sudo swarmlet join --token TOKEN"], shown)
    command, shown = example("stratoswarm deploy")
    assert shows(outputs[command], shown)
