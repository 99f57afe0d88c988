"""The proxy as a container, of Docker and of rootless Podman, for containers on both nodes."""

from __future__ import annotations

import contextlib
import subprocess
import uuid

import docker
import pytest

from tests.fakes.images import remove_image
from tests.fakes.waiting import MANY_CONTAINERS_S
from tests.integration.harness import World, eventually
from tests.integration.internet import Visitor, caddy, caddy_image
from tests.integration.registries import registry
from tests.integration.two_engines import two_engines

pytestmark = [pytest.mark.docker, pytest.mark.netns, pytest.mark.timeout(400)]

SERVER = "echo -n $SWARM_NODE_NAME >/tmp/index.html; httpd -p 8000 -h /tmp; trap exit TERM; sleep 999 & wait"


def test_labels_and_run_give_domains_which_outlive_the_agent_and_a_move(
    tmp_path, engine: docker.APIClient
) -> None:
    caddy()
    image = f"swarmlet-test-caddy-{uuid.uuid4().hex[:12]}:2"
    copies = f"localhost/swarmlet/{image.partition(':')[0]}"
    with contextlib.ExitStack() as stack:
        caddy_image(engine, image)
        stack.callback(remove_image, engine, image)
        stack.callback(
            lambda: [engine.remove_image(one, force=True) for one in engine.images(copies, quiet=True)]
        )
        home = stack.enter_context(two_engines(tmp_path))
        home.stratoswarm_ok("image", "push", image)
        home.stratoswarm_ok("domains", "on", "left", "--image", image)
        web = {"image": home.image, "command": ["sh", "-c", SERVER.replace("$", "$$")]}
        web["labels"] = ["traefik.http.routers.web.rule=Host(`shop.home.arpa`)"]
        web["deploy"] = {"placement": {"constraints": ["node.hostname==left"]}}
        assert "http://shop.home.arpa is served" in home.deploy({"name": "shop", "services": {"web": web}})
        alone = "--name", "alone", "--constraint", "name==right", "--domain", "alone.internal", home.image
        home.stratoswarm_ok("run", *alone, "--", "sh", "-c", SERVER)
        root = home.stratoswarm_ok("domains", "root")

        def answers(node: str) -> list[bytes]:
            visitor = Visitor(home.host(f"r{node}"), home.host(node).address, root)
            with contextlib.suppress(OSError):
                return [visitor.ask(f"https://{name}").body for name in ("shop.home.arpa", "alone.internal")]
            return []

        def until_served(node: str, what: str) -> None:
            eventually(lambda: answers(node) == [b"left", b"right"], what, MANY_CONTAINERS_S)

        until_served("left", "both domains")
        home.left.kill()
        home.device("left")
        until_served("left", "both domains under the next agent")
        assert home.stratoswarm("port-forward", "domains", "0:2019").returncode
        home.stratoswarm_ok("ui", "--domain", "dash.internal")
        visitor = Visitor(home.host("rleft"), home.host("left").address, root)
        assert [visitor.ask(f"https://dash.internal{path}").status for path in ("/", "/v1/nodes")] == [
            200,
            401,
        ]

        moved = home.stratoswarm("domains", "on", "right", timeout_s=200)
        assert "SWL-551" in moved.stderr
        assert "on right port 80 is not allowed for the agent's user" in moved.stderr
        allow = ["sysctl", "-qw", "net.ipv4.ip_unprivileged_port_start=80"]
        subprocess.run(home.host("right").command(allow), check=True)
        until_served("right", "both domains, by the same authority")
        home.stratoswarm_ok("stop", "web", "alone", "domains")


def test_a_proxy_whose_image_cannot_be_had_is_not_deployed(world: World, tmp_path) -> None:
    world.start_coordinator()
    world.device("gate", token=world.token("--allow", "docker,ports"))
    world.wait_state("gate", "ready")
    with registry(tmp_path, 404) as empty:
        done = world.stratoswarm("domains", "on", "--image", empty.image)
    assert ("SWL-529" in done.stderr, "--program PATH" in done.stderr) == (True, True), done.stderr
    assert world.view("ps", "-a")["items"] == []
