"""A dry run names every machine on which a port would open, and says which addresses are public."""

from __future__ import annotations

import json
import subprocess

import pytest

from tests.integration.home import Home

PUBLIC = "93.184.216.34"


def test_the_port_of_an_app_at_home_is_shown_on_the_public_coordinator(home: Home) -> None:
    if home.desk is None:
        pytest.skip("network namespaces need root")
    home.up()
    home.device("pi", token=home.token("--allow", "ports"))
    home.wait_state("pi", "ready")
    web = {"command": ["sleep", "60"], "constraints": ["name==pi"], "domain": "shop.example.com"}
    web["ports"] = [{"publish": 8080}, {"publish": 8081, "address": "127.0.0.1"}]
    file = {"app": "shop", "workloads": {"web": web}}

    def exposed() -> dict[tuple[str, str], dict]:
        said = home.deploy(file, "--dry-run", "-o", "json")
        (item,) = json.JSONDecoder().raw_decode(said)[0]["items"]
        return {(one["what"], one["machine"]): one for one in item["exposes"]}

    desk, found = home.own_node, exposed()
    assert {key: one["public"] for key, one in found.items()} == {
        ("8080", desk): False,
        ("8080", "pi"): None,
        ("8081", desk): False,
        ("8081", "pi"): False,
        ("shop.example.com", ""): None,
    }
    assert all(one["is_new"] for one in found.values())
    assert "public address" not in home.deploy(file, "--dry-run")

    shown = subprocess.check_output(home.desk.command(["ip", "-j", "link"]))
    card = next(link["ifname"] for link in json.loads(shown) if link["link_type"] == "ether")
    subprocess.run(home.desk.command(["ip", "addr", "add", f"{PUBLIC}/32", "dev", card]), check=True)
    assert f"on {desk}, port 8080 would be open to private networks only" in home.deploy(file, "--dry-run")
    web["ports"][0]["from"] = "anyone"
    said = home.deploy(file, "--dry-run")
    assert (
        f"port 8080 would be open on {desk} at the public address {PUBLIC} (this machine is the coordinator)"
        in said
    )
    assert "8081 would" not in said
    home.deploy(file)
    assert [one["is_new"] for one in exposed().values()] == [False] * 5
