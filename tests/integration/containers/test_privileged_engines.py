"""A privileged container on Docker and Podman, its socket after a restart of the engine, and an operator."""

from __future__ import annotations

import json

import pytest

from tests.integration import own_engines as own
from tests.integration.harness import eventually
from tests.integration.home import Home
from tests.integration.kubectl import Kubectl, program
from tests.integration.two_engines import two_engines

pytestmark = [pytest.mark.docker, pytest.mark.netns, pytest.mark.timeout(240)]


@pytest.mark.parametrize("kind", ["dockerd", "podman"])
def test_a_privileged_container_has_the_socket_of_its_engine_also_after_a_restart(
    home: Home, kind: str
) -> None:
    own.lacking(kind, "busybox")
    with own.cell(home.host("pi")) as cell:
        path = own.dockerd(cell, bridges=True) if kind == "dockerd" else own.podman(cell, rootless=False)
        image = own.with_shell(cell, path)
        home.start_cluster()
        token = home.token("--allow", "docker,exec")
        home.device("pi", token=token, SWARM_DOCKER_HOST=str(path), SWARM_PRIVILEGED="true")
        home.wait_state("pi", "ready")
        hub = {"image": image, "command": ["sleep", "9999"], "stop_grace_period": "0s", "privileged": True}
        hub |= {"restart": "always", "volumes": ["/var/run/docker.sock:/engine.sock"]}
        home.deploy({"name": "home", "services": {"hub": hub}}, "--privileged")
        home.stratoswarm_ok("exec", "hub", "--", "sh", "-c", "mount -t tmpfs none /dev/shm")

        def has_present_socket() -> bool:
            seen = home.stratoswarm("exec", "hub", "--", "stat", "-c", "%i %h %Y", "/engine.sock").stdout
            status = path.stat()
            return seen.split() == [str(status.st_ino), "1", str(int(status.st_mtime))]

        assert has_present_socket()
        if kind == "dockerd":  # its containers outlive it
            own.restart_dockerd(cell, bridges=True)
            eventually(has_present_socket, "a container with the new socket", 60)
        home.stratoswarm_ok("stop", "--app", "home")


def test_a_rootless_engine_runs_it_with_a_warning_and_kubectl_lets_no_operator_in(tmp_path) -> None:
    kubectl = program("KUBECTL_NEW")
    with two_engines(tmp_path, STRATOSWARM_API="127.0.0.1", of_right={"SWARM_PRIVILEGED": "true"}) as home:
        usual = {"image": home.image, "command": ["sleep", "9999"], "stop_grace_period": "0s"}
        usual |= {"restart": "always", "expose": [80]}
        app = {"name": "home", "services": {"hub": usual | {"privileged": True}, "broker": usual}}
        assert "only the permissions of the engine's user" in home.deploy(app, "--privileged")
        config, rights = tmp_path / "olga.kubeconfig", ("--role", "operator", "--exec")
        home.stratoswarm_ok("kubeconfig", "--file", str(config), "--user", "olga", *rights)
        olga = Kubectl(kubectl, config, host=home.desk)

        container = {"name": "added", "image": home.image}
        pod = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "added"}}
        pod["spec"] = {"containers": [container]}
        ways = ["apply -f -", f"create deployment added --image {home.image}"]
        for name in ("hub", "broker"):
            ways += [
                f"exec {name}-0 -- id",
                f"cp {name}-0:/etc/passwd {tmp_path}/copy",
                f"set image deploy/{name} {name}=other",
                f"set env deploy/{name} LD_PRELOAD=/data/own.so",
                f"scale deploy/{name} --replicas 2",
                f"expose deploy/{name} --port 80 --name {name}-open",
            ]
        answers = {way: olga.run("-n", "home", *way.split(), stdin=json.dumps(pod)) for way in ways}
        assert {way: done.stderr for way, done in answers.items() if "SWL-554" not in done.stderr} == {}
        olga("-n", "home", "logs", "hub-0")
        olga("-n", "home", "rollout", "restart", "deploy/hub")
        home.stratoswarm_ok("stop", "--app", "home")
