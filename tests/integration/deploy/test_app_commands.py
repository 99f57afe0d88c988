"""The commands that users guess: ``apps``, ``rollback``, ``backup`` and ``restore``."""

from __future__ import annotations

import json
from functools import partial

import pytest

from tests.fakes.ports import free_port
from tests.integration.data.test_backups import cluster, says
from tests.integration.data.test_recovery import deploy, service
from tests.integration.harness import World, eventually

pytestmark = pytest.mark.timeout(240)


def states(world: World) -> dict[str, str]:
    return {one["name"]: one["state"] for one in world.view("apps")["items"]}


def test_a_rollback_undoes_only_the_last_update_of_an_app(world: World) -> None:
    names = ("db", "api", "shop")

    def release(*words: str) -> None:
        plain = service("a", data=False)
        deploy(world, "shop", **{name: plain | {"env": {"V": words[at]}} for at, name in enumerate(names)})

    def after_rollback(*words: str) -> str:
        world.stratoswarm_ok("rollback", *words)
        return " ".join(world.workload(name)["spec"]["env"]["V"] for name in names)

    cluster(world, "a")
    release("old", "old", "old")
    assert "no earlier version" in world.stratoswarm("rollback", "shop").stderr
    release("new", "old", "old")
    release("new", "new", "new")
    assert after_rollback("shop") == "new old old"
    assert after_rollback("shop") == "new new new"
    assert after_rollback("shop/shop") == "new new old"
    assert after_rollback("shop") == "new new new", "that was the last change of the app"
    assert after_rollback("shop", "--to", "1") == "new new old", "only the service of that name"
    assert after_rollback("api", "--to", "1") == "new old old"
    assert after_rollback("db", "--to", "1") == "old old old"
    assert world.stratoswarm("rollback", "nothing").returncode == 5


def test_apps_shows_the_true_state_from_deployment_to_restore(world: World) -> None:
    cluster(world, "a")
    assert "no apps yet" in world.stratoswarm("apps").stderr
    file = deploy(world, "git", db=service("a"), old=service("a", data=False))
    file.write_text(file.read_text().replace('"old"', '"web"'))
    world.stratoswarm_ok("deploy", str(file), "--prune")
    world.stratoswarm_ok("run", "--wait", "--", "true")
    assert "git/SERVICE --to 1" in world.stratoswarm("rollback", "git", "--to", "1").stderr
    assert world.stratoswarm_ok("apps").split()[6:] == ["git", "running", "2/2", "a", "-", "-"]
    world.stratoswarm_ok("backup", "git", backup := str(world.directory / "git.tar"))
    world.stratoswarm_ok("stop", "web")
    assert states(world) == {"git": "partly-stopped"}
    world.stratoswarm_ok("stop", "--app", "git")
    assert states(world) == {"git": "stopped"}
    world.stratoswarm_ok("rm", "git", "--volumes", "--yes")
    assert states(world) == {}
    world.stratoswarm_ok("restore", backup)
    says(world, "db", "starts: a a.")
    world.stratoswarm_ok("run", "-d", "--name", "crash", "--restart", "always", "--", "false")
    eventually(lambda: states(world) == {"crash": "restarting", "git": "running"}, "the crash shows")


def test_a_restricted_user_lists_and_rolls_back_only_her_own_apps(world: World) -> None:
    cluster(world, "a")
    deploy(world, "git", db=service("a"))
    world.stratoswarm_ok("nodes", "label", "a", "team=a")
    world.stratoswarm_ok("cluster", "api", "on", f"127.0.0.1:{free_port()}")
    access = world.stratoswarm_ok("users", "token", "bo", "--role", "operator", "--on", "team=a", "--access")
    as_bo = partial(world.stratoswarm, admin=False, STRATOSWARM_ACCESS=access.strip())
    file = world.directory / "blog.yaml"
    for word in ("old", "new"):
        web = service("a", data=False) | {"env": {"V": word}}
        file.write_text(json.dumps({"app": "blog", "workloads": {"web": web, "api": web}}))
        assert as_bo("deploy", str(file)).returncode == 0
    assert as_bo("apps", "-o", "name").stdout == "blog\n"
    assert as_bo("rollback", "blog").stdout.count("version 1") == 2
    assert as_bo("rollback", "git").returncode == 5


def test_a_job_on_a_node_that_left_a_scope_is_reported_and_cannot_be_triggered(world: World) -> None:
    cluster(world, "a")
    world.stratoswarm_ok("nodes", "label", "a", "team=a")
    world.stratoswarm_ok("cluster", "api", "on", f"127.0.0.1:{free_port()}")
    access = world.stratoswarm_ok("users", "token", "bo", "--role", "operator", "--on", "team=a", "--access")
    as_bo = partial(world.stratoswarm, admin=False, STRATOSWARM_ACCESS=access.strip())
    assert as_bo("run", "--name", "job", "--schedule", "0 4 * * *", "--", "true").returncode == 0
    assert "warning" not in world.stratoswarm("nodes", "label", "a", "room=lab").stderr
    assert "job will stay on a" in world.stratoswarm("nodes", "label", "a", "team=b").stderr
    refused = as_bo("trigger", "job")
    assert (refused.returncode, "a node that you may no longer use" in refused.stderr) == (2, True)


def test_a_service_is_reached_by_name_after_its_first_deployment_failed(world: World) -> None:
    cluster(world, "a")
    file = world.directory / "shop.json"
    visit = "until busybox wget -qO- http://$SWARM_SERVICE_WEB/passwd; do sleep 1; done; exec sleep 999"
    for shell, code in (("no-such-shell", 1), ("sh", 0)):
        web = {"command": [shell, "-c", "exec busybox httpd -f -p 127.0.0.1:$SWARM_PORT -h /etc"]}
        workloads = {"web": web | {"port": free_port()}, "visitor": {"command": ["sh", "-c", visit]}}
        file.write_text(json.dumps({"app": "shop", "workloads": workloads}))
        assert world.stratoswarm("deploy", str(file)).returncode == code
    eventually(lambda: "root:" in world.stratoswarm("logs", "visitor").stdout, "an answer from web")
