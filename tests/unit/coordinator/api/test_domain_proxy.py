"""An administrator turns domains on through the API."""

from __future__ import annotations

from tests.unit.coordinator.api.test_api import api


async def test_the_node_gets_its_permission_only_on_request_and_other_options_are_kept(tmp_path) -> None:
    async with api(tmp_path, planning=False) as client:
        uid, cluster = await client.parts.join("pi"), client.parts.cluster

        async def ask(**fields: object) -> tuple[int, dict]:
            return await client.ask("POST", "/v1/domains/proxy", {"node": "pi", **fields})

        assert "nodes grant pi --allow ports" in str(await ask())
        assert (await ask(grant_ports=True, email="nobody"))[0] == 400
        assert (cluster.nodes[uid].capabilities, cluster.workloads) == ((), {})
        status, listed = await ask(grant_ports=True, program="/opt/caddy", email="a@example.com")
        assert (status, cluster.nodes[uid].capabilities) == (200, ("ports",)), listed
        assert (await ask(program="/usr/bin/caddy"))[0] == 200
        spec = cluster.whole_spec(listed["proxy"]["workload_id"])
        assert (spec.command[0], spec.proxy.email) == ("/usr/bin/caddy", "a@example.com")
