"""Only an administrator changes or enters an application that has a privileged workload."""

from __future__ import annotations

from swarmlet.model.people import Granted
from tests.unit.coordinator.control.access.test_scopes import lab

PLAIN = {"name": "broker", "kind": "container", "image": "broker:2", "mode": "service"}
HUB = PLAIN | {"name": "hub", "image": "hub:1", "container": {"host": {"privileged": True}}}
POD = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "settings", "namespace": "home"}}


def deployment(*workloads: dict, app: str = "home", **more: object) -> tuple[str, str, dict]:
    return "POST", "/v1/deployments", {"app": app, "workloads": workloads, "privileged": True, **more}


WAYS_IN = [
    deployment(HUB | {"name": "own"}, app="mine"),
    deployment(PLAIN | {"name": "added"}),
    deployment(PLAIN | {"image": "other"}),
    deployment(PLAIN, prune=True),
    deployment(PLAIN | {"name": "hub"}, app=""),
    *(("POST", f"/v1/deployments/{part}", deployment(PLAIN)[2]) for part in ("domains", "schedule")),
    ("POST", "/v1/workloads", HUB | {"name": "own"}),
    ("POST", "/v1/workloads/dry-run", HUB | {"name": "own"}),
    ("POST", "/v1/namespaces/home/objects", {"objects": [POD], "deployment": deployment(PLAIN)[2]}),
    ("POST", "/v1/workloads/hub/update", {"action": "revert"}),
    ("POST", "/v1/workloads/hub/rollback", {"version": 1}),
    ("POST", "/v1/workloads/broker/scale", {"replicas": 2}),
    ("POST", "/v1/workloads/hub/migrate", {"node": "lab-pi"}),
    ("PUT", "/v1/workloads/hub/file", {"text": "services: {}"}),
    ("POST", "/v1/images", {"name": "docker.io/library/broker:3", "digest": "0" * 64}),
    ("DELETE", "/v1/images/hub:1", None),
    ("DELETE", "/v1/applications/home", None),
    *(
        ("POST", f"/v1/workloads/{name}/{way}", body)
        for name in ("hub", "broker")
        for way, body in (
            ("exec", {"command": ["sh"]}),
            ("files", {"path": "/"}),
            ("one-off", {}),
            ("attach", {}),
        )
    ),
]


async def test_every_way_into_a_privileged_application_is_closed_to_an_operator(tmp_path) -> None:
    async with lab(tmp_path) as one:
        admin = await one.far.token("root2", Granted.ADMIN)
        operator = await one.far.token("olga", Granted.OPERATOR, exec=True)
        for hub in (HUB, HUB | {"env": {"A": "1"}}):
            status, text = await one.say(*deployment(hub, PLAIN), admin)
            assert status == 200, text
        answers = [(way[:2], await one.say(*way, operator)) for way in WAYS_IN]
        assert [(way, text[-300:]) for way, (_, text) in answers if "SWL-554" not in text] == []
        for method, path in (("POST", "restart"), ("GET", "logs"), ("POST", "stop")):
            assert "SWL-554" not in (await one.say(method, f"/v1/workloads/hub/{path}", token=operator))[1]
        assert "SWL-554" in (await one.say(*deployment(PLAIN | {"name": "added"}), operator))[1], (
            "also stopped"
        )


async def test_a_restore_needs_the_flag_for_the_privileges_that_it_adds(tmp_path) -> None:
    def restore(**flags):
        return "POST", "/v1/restores", {"deployment": deployment(HUB, dry_run=True, **flags)[2], "trees": []}

    async with lab(tmp_path) as one:
        admin = await one.far.token("root2", Granted.ADMIN)
        assert "SWL-553" in (await one.say(*restore(privileged=False), admin))[1]
        assert (await one.say(*restore(), admin))[0] == 200


async def test_an_administrator_needs_the_flag_for_each_new_right_and_no_label(tmp_path) -> None:
    async with lab(tmp_path) as one:
        admin = await one.far.token("root2", Granted.ADMIN)
        assert "SWL-553" in (await one.say(*deployment(HUB, privileged=False), admin))[1]
        assert "SWL-554" in (await one.say(*deployment(HUB)))[1]
        assert (await one.say(*deployment(HUB), admin))[0] == 200
        assert (await one.say(*deployment(HUB | {"image": "hub:2"}, privileged=False), admin))[0] == 200
        more = HUB | {"container": {"host": {"privileged": True, "namespaces": ["pid"]}}}
        assert "SWL-553" in (await one.say(*deployment(more, privileged=False), admin))[1]
