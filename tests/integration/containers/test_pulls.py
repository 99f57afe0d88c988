"""``deploy`` fetches images first, and with ``--pull`` what their tags mean now."""

from __future__ import annotations

import asyncio
import base64
import contextlib
import json
import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import docker
import pytest

from swarmlet.workloads.containers import engine as engines
from swarmlet.workloads.containers.identity import LABEL_NODE
from swarmlet.workloads.containers.images import pulled_images
from swarmlet.workloads.driver_protocol import Node
from tests.fakes.images import no_containers_left
from tests.integration.harness import World, eventually
from tests.integration.registries import Registry

pytestmark = [pytest.mark.docker, pytest.mark.timeout(240)]

QUICK = {"stop_grace_period": "0s", "deploy": {"update_config": {"monitor": "1s"}}, "restart": "always"}


@contextlib.contextmanager
def one_node(world: World, engine: docker.APIClient) -> Iterator[None]:
    """Start a cluster with a node that runs containers, of which the engine keeps nothing."""
    world.start_coordinator()
    agent = world.device("pi", token=world.token("--allow", "docker"))
    label = f"{LABEL_NODE}={world.wait_state('pi', 'ready')['node_uid']}"
    with no_containers_left(label):
        yield
        agent.kill()
    for network in engine.networks(filters={"label": label}):
        engine.remove_network(network["Id"])


def compose(folder: Path, top: dict[str, Any] | None = None, **services: dict[str, Any]) -> str:
    file = folder / "compose.yaml"
    quick = {name: service | QUICK for name, service in services.items()}
    file.write_text(json.dumps({"name": "shop", "services": quick, **(top or {})}))
    return str(file)


def version(hub: Registry, word: str, *, works: bool = True) -> str:
    """Let ``latest`` mean an image that says ``word``."""
    end = ("sleep", "forever") if works else ("exit", "3")
    return hub.publish("latest", "out", word, "out", hub.image, *end)


def runs(world: World, word: str) -> str:
    """Wait until the one replica of ``web`` has said ``word`` and no update goes on; return its id."""

    def replica() -> str | None:
        web = world.workload("web")
        current = web["assignments"][0]
        if current["state"] != "running" or (web["update"] or {}).get("phase", "settled") != "settled":
            return None
        lines = world.stratoswarm("logs", "web").stdout.splitlines()
        return str(current["assignment_id"]) if lines[-2:-1] == [word] else None

    try:
        return eventually(replica, f"web running {word}")
    except AssertionError as late:
        late.add_note(f"{world.stratoswarm('logs', 'web')}\n{world.workload('web')}")
        raise


def test_missing_and_foreign_images_are_named_in_one_message_and_nothing_changes(
    world: World, tmp_path: Path, hub: Registry, engine: docker.APIClient
) -> None:
    web, other = version(hub, "one"), hub.publish("other", processor="loong64")
    hub.login = "Basic " + base64.b64encode(b"ana:made-up").decode()
    (tmp_path / "login").write_text("ana:made-up")
    login = f"registry/{web.partition('/')[0]}"
    file = compose(
        tmp_path,
        {"secrets": {"key": {"file": "login"}}},
        web={"image": web, "secrets": ["key"]},
        db={"image": f"{web}-typo"},
        cache={"image": other},
    )
    with one_node(world, engine):
        world.stratoswarm_ok("secret", "set", login, "--file", str(tmp_path / "login"))
        refused = world.stratoswarm("deploy", file)
        assert refused.returncode == 1
        assert refused.stderr.count("error SWL-") == 1
        assert re.search(f"db: {web}-typo cannot be pulled: (manifest|.*not found)", refused.stderr)
        assert f"cache: the image {other} is for loong64 processors" in refused.stderr
        assert "web:" not in refused.stderr
        assert world.view("ps", "--all")["items"] == []
        assert world.stratoswarm_ok("secret", "ls", "-o", "name").split() == [login]


def test_a_pull_updates_what_changed_and_a_revert_brings_the_earlier_image_back(
    world: World, tmp_path: Path, hub: Registry, engine: docker.APIClient
) -> None:
    name = version(hub, "one")
    (tmp_path / "web.conf").write_text("colour = green")
    file = compose(tmp_path, web={"image": name, "volumes": ["./web.conf:/web.conf:ro"]})

    def change(*words: str) -> str:
        return str(world.view("deploy", file, *words)["items"][0]["change"])

    with one_node(world, engine):
        assert change() == "create"
        version(hub, "two")
        engine.pull(name)  # somebody moves the tag on the node, too
        assert change("--pull", "--dry-run") == "update"
        assert change("--pull") == "update"
        second = runs(world, "two")
        assert world.workload("web")["spec"]["image"] == name
        assert (change("--pull"), change(), runs(world, "two")) == ("unchanged", "unchanged", second)

        world.stratoswarm_ok("update", "revert", "web")
        runs(world, "one")
        assert change() == "unchanged"

        hub.refusal = 503
        away = world.stratoswarm("deploy", file, "--pull")
        assert (away.returncode, "deploy without --pull" in away.stderr) == (1, True)


def test_a_node_removes_the_images_that_it_fetched_once_no_workload_needs_them(
    world: World, tmp_path: Path, hub: Registry, engine: docker.APIClient
) -> None:
    names = [hub.publish(tag, "out", tag, "out", hub.image, "sleep", "forever") for tag in "abcd"]
    engine.pull(names[0])  # the owner's

    def present() -> str:
        try:
            tags = {tag for image in engine.images() for tag in image["RepoTags"] or ()}
        except docker.errors.NotFound:  # Docker's list fails if an image is removed meanwhile
            return "?"
        return "".join(name[-1] for name in names if name in tags)

    with one_node(world, engine):
        for name in names:
            world.stratoswarm_ok("deploy", compose(tmp_path, web={"image": name}))
        eventually(lambda: present() == "acd", "the removal of the version before the last two")
        world.stratoswarm_ok("stop", "--app", "shop")
        world.stratoswarm_ok("rm", "shop")
        eventually(lambda: present() == "a", "the removal of the images of a removed app")


def test_a_pull_returns_the_new_image_while_an_earlier_update_is_cleaned_up(
    hub: Registry, monkeypatch: pytest.MonkeyPatch
) -> None:
    asyncio.run(pull_during_a_cleanup(hub, monkeypatch))


async def pull_during_a_cleanup(hub: Registry, monkeypatch: pytest.MonkeyPatch) -> None:
    engine, name = engines.Engine("auto", Node("cluster", "uid", "pi")), version(hub, "one")
    old = await engine.pull_anew(name, None, keeps_tag=True)
    await pulled_images.mark(engine, name, old)
    digest = (await pulled_images.describe(engine, name, old)).digests[0]
    version(hub, "two")
    new = await engine.pull_anew(name, None, keeps_tag=True)  # as a dry run does
    await pulled_images.mark(engine, name, new)
    cleanup = pulled_images.tidy(engine, name, [digest], digest)
    assert (await pull_beside(engine, name, cleanup, monkeypatch)).identity == new.identity


async def pull_beside(engine: engines.Engine, name: str, cleanup, monkeypatch: pytest.MonkeyPatch):
    """Pull an image again, and start a cleanup at the moment when its tag means the new image."""
    pull, cleanups = engines.watch_pull, []

    async def pull_then_clean_up(*arguments) -> None:
        await pull(*arguments)
        cleanups.append(asyncio.ensure_future(cleanup))
        await asyncio.wait(cleanups, timeout=2)

    monkeypatch.setattr(engines, "watch_pull", pull_then_clean_up)
    image = await engine.pull_anew(name, None, keeps_tag=True)
    await cleanups[0]
    return image


@pytest.mark.parametrize("cleaned_tag", ["step", "latest"])
def test_a_cleanup_during_a_pull_keeps_the_image_that_a_rollback_finds_by_its_tag(
    hub: Registry, monkeypatch: pytest.MonkeyPatch, cleaned_tag: str
) -> None:
    async def check() -> None:
        engine, name = (
            engines.Engine("auto", Node("cluster", "uid", "pi")),
            hub.publish("step", "out", "first"),
        )
        old = await engine.pull_anew(name, None, keeps_tag=True)
        await pulled_images.mark(engine, name, old)
        hub.publish("step", "out", "second")
        cleanup = pulled_images.tidy(engine, f"{name.rpartition(':')[0]}:{cleaned_tag}", [], "")
        assert (await pull_beside(engine, name, cleanup, monkeypatch)).identity != old.identity
        assert (await engine.image(name)).identity == old.identity

    asyncio.run(check())


def test_a_cleanup_with_no_tag_to_move_does_not_undo_a_build_at_the_same_moment(
    hub: Registry, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def check() -> None:
        engine, name = engines.Engine("auto", Node("cluster", "uid", "pi")), version(hub, "one")
        deployed = await engine.pull_anew(name, None, keeps_tag=True)
        digest = (await pulled_images.describe(engine, name, deployed)).digests[0]
        built = await engine.pull_anew(hub.publish("built", "out", "two"), None, keeps_tag=True)
        inspect = engine.image

        async def inspect_then_build(wanted: str):
            image = await inspect(wanted)
            if wanted == name:
                await engine.tag(built.identity, name)
            return image

        monkeypatch.setattr(engine, "image", inspect_then_build)
        await pulled_images.tidy(engine, name, [digest], digest)
        assert (await inspect(name)).identity == built.identity

    asyncio.run(check())


def test_a_new_image_for_another_processor_restarts_nothing_and_keeps_the_way_back(
    world: World, tmp_path: Path, hub: Registry, engine: docker.APIClient
) -> None:
    name = version(hub, "one")
    hub.add_processor("latest", "a")
    file = compose(tmp_path, web={"image": name})

    def change() -> str:
        return str(world.view("deploy", file, "--pull")["items"][0]["change"])

    with one_node(world, engine):
        world.stratoswarm_ok("deploy", file)
        version(hub, "two")
        hub.add_processor("latest", "a")
        engine.pull(name)  # the image that runs loses its tag
        assert change() == "update"
        second = runs(world, "two")
        hub.add_processor("latest", "b")
        assert (change(), runs(world, "two")) == ("unchanged", second)
        hub.refusal = 503
        world.stratoswarm_ok("update", "revert", "web")
        runs(world, "one")


def test_the_status_of_the_cluster_warns_of_a_pull_that_went_back(
    world: World, tmp_path: Path, hub: Registry, engine: docker.APIClient
) -> None:
    file = compose(tmp_path, web={"image": version(hub, "one")})
    with one_node(world, engine):
        world.stratoswarm_ok("deploy", file, "--every", "night")
        version(hub, "two", works=False)
        assert world.stratoswarm("deploy", file, "--pull").returncode == 1
        status = world.stratoswarm("cluster", "status")
        assert "the last update of shop/web failed" in status.stderr
        assert "to list them, run  stratoswarm problems" in status.stdout
        version(hub, "three")
        world.stratoswarm_ok("deploy", file, "--pull")
        assert "failed" not in world.stratoswarm("cluster", "status").stderr


def test_a_restored_copy_does_not_pull_by_itself(
    world: World, tmp_path: Path, hub: Registry, engine: docker.APIClient
) -> None:
    web = {"image": version(hub, "one"), "volumes": ["data:/data"]}
    file, backup = compose(tmp_path, {"volumes": {"data": {}}}, web=web), str(tmp_path / "shop.tar")
    with one_node(world, engine):
        world.stratoswarm_ok("deploy", file, "--every", "night")
        world.stratoswarm_ok("volume", "backup", "shop", backup)
        world.stratoswarm_ok("volume", "restore", backup, "--as", "copy")
        pulls = ["at 0 4 * * *" in world.stratoswarm_ok("inspect", f"{app}/web") for app in ("shop", "copy")]
        for app in ("shop", "copy"):
            world.stratoswarm_ok("stop", "--app", app)
            world.stratoswarm_ok("volume", "rm", f"{app}/web/data", "--yes")
        assert pulls == [True, False]


def test_the_image_of_a_step_is_fetched_first_and_pulled_with_that_of_its_workload(
    world: World, tmp_path: Path, hub: Registry, engine: docker.APIClient
) -> None:
    file, step = tmp_path / "shop.yaml", hub.publish("step", "out", "first")
    web = {"image": version(hub, "one"), "stop_grace": "0s", "update": {"healthy_for": "1s"}}

    def write(image: str) -> str:
        workloads = {"web": web | {"before": [{"image": image}]}}
        file.write_text(json.dumps({"app": "shop", "together": True, "workloads": workloads}))
        return str(file)

    def change(*words: str) -> str:
        return str(world.view("deploy", write(step), *words)["items"][0]["change"])

    def step_said() -> str:
        runs(world, "one")
        return world.stratoswarm_ok("logs", "web").splitlines()[-3]

    with one_node(world, engine):
        assert (
            f"web: {step}-typo cannot be pulled" in world.stratoswarm("deploy", write(f"{step}-typo")).stderr
        )
        assert (change(), change("--pull"), step_said()) == ("create", "unchanged", "first")
        hub.publish("step", "out", "second")
        assert (change("--pull"), step_said()) == ("update", "second")
        assert (change(), change("--pull")) == ("unchanged", "unchanged")
        engine.pull(step)  # the tag on the node now means the second image
        world.stratoswarm_ok("update", "revert", "web")
        assert step_said() == "first"
