"""A container keeps the DNS servers of its start, which is a problem once its node has others."""

import json
import shlex

import pytest

from tests.fakes.ports import free_port
from tests.integration import own_engines as own
from tests.integration.harness import World, eventually
from tests.integration.hostile import seen_off

pytestmark = pytest.mark.timeout(240)


def test_an_old_dns_server_is_a_problem_until_the_advised_restart(tmp_path):
    own.lacking("dockerd")
    (settings := tmp_path / "resolv.conf").write_text("nameserver 192.0.2.1\n")
    mount = f"mount --bind {settings} /etc/resolv.conf"

    def problems():
        return [(one["summary"], one["next_step"]) for one in world.ask("/v1/problems")["items"]]

    def start_agent():
        inner = f'{mount} && exec "$@"'
        words = ["unshare", "--mount", "sh", "-c", inner, "-", *world.of_devices.swarmlet]
        return world.start([*words, *joining, "--data-dir", str(tmp_path / "pi")], "pi.log", **env)

    with own.cell() as cell, seen_off(World(tmp_path)) as world:
        cell.start(f"{mount}; true")
        socket = own.dockerd(cell, bridges=True)
        own.with_shell(cell, socket)
        world.start_coordinator()
        (tmp_path / "token").write_text(world.token("--allow", "docker"))
        (tmp_path / "token").chmod(0o600)
        joining = ["join", "--token-file", str(tmp_path / "token")]
        env = {"SWARM_NODE_NAME": "pi", "SWARM_API_PORT": str(free_port()), "SWARM_DOCKER_HOST": str(socket)}
        agent = start_agent()
        world.wait_state("pi", "ready")
        web = {"image": "shell", "command": ["sleep", "999"], "restart": "always", "stop_grace_period": "0s"}
        services = {"web": web, "own": web | {"dns": ["192.0.2.9"]}}
        (file := tmp_path / "compose.yaml").write_text(json.dumps({"name": "shop", "services": services}))
        world.stratoswarm_ok("deploy", str(file), timeout_s=120)

        agent.stop()  # the next agent must still know the servers of the container
        settings.write_text("nameserver 192.0.2.2\n")
        joining = ["run"]
        start_agent()
        advice = [("shop/web uses an old DNS server on pi", "stratoswarm restart shop/web")]
        eventually(lambda: problems() == advice, "the problem")
        assert "from 192.0.2.1 to 192.0.2.2" in world.stratoswarm_ok("ps")

        settings.write_text("nameserver 192.0.2.2\nnameserver 192.0.2.1\n")
        eventually(lambda: not problems(), "the return of the old server")
        settings.write_text("nameserver 192.0.2.3\n")
        eventually(lambda: problems() == advice, "the problem")
        world.stratoswarm_ok(*shlex.split(advice[0][1])[1:], timeout_s=120)
        assert not problems()
        assert "DNS" not in world.stratoswarm_ok("ps")
