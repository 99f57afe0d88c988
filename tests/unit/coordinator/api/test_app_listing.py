"""The list of one app's workloads has no others, and shows a restricted user nothing that is hidden."""

from __future__ import annotations

from swarmlet.model.people import Granted
from tests.unit.coordinator.api.test_api import WORK
from tests.unit.coordinator.control.access.test_scopes import lab


async def test_the_workloads_of_one_app_are_listed_alone(tmp_path) -> None:
    async with lab(tmp_path) as one:
        token = await one.far.token("bo", Granted.OPERATOR)
        for app in ("shop", "shop-2"):
            body = {"app": app, "workloads": [WORK | {"name": f"{app}-{name}"} for name in ("a", "b")]}
            assert (await one.say("POST", "/v1/deployments", body, token))[0] == 200

        async def list_apps(app: str, token: str) -> list[str]:
            async with one.far.request("GET", f"/v1/workloads?all=true&app={app}", token) as answer:
                return [item["spec"]["app"] for item in (await answer.json())["items"]]

        assert await list_apps("shop", token) == ["shop", "shop"]
        assert await list_apps("other", token) == []
        assert await list_apps("shop", one.token) == []
