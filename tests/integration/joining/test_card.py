"""``create-join-token --card`` keeps the owner's user data, or leaves the card as it is."""

from __future__ import annotations

import os
import re
import subprocess
import sys
from pathlib import Path

import pytest
import yaml

from tests.integration.harness import World
from tests.integration.joining.test_one_line import Device, cluster, device  # noqa: F401 - fixtures

# ruff: noqa: F811 - as above

#: With the keys that Raspberry Pi Imager sets.
OWNERS = """\
#cloud-config
hostname: gärtnerei
packages:
- avahi-daemon
users:
- name: owner
  lock_passwd: false
  passwd: $y$j9T$salt$hash
  ssh_authorized_keys:
    - ssh-ed25519 AAAA owner@laptop
write_files: [{path: /etc/motd, permissions: '0644', content: "a\\nb"}]
runcmd:
  - [ rfkill, unblock, wifi ]
"""


def make_card(folder: Path, data: bytes) -> Path:
    (card := folder / "bootfs").mkdir(exist_ok=True)
    (card / "meta-data").touch()
    (card / "user-data").write_bytes(data)
    return card


def list_files(card: Path) -> dict[str, bytes]:
    return {file.name: file.read_bytes() for file in card.iterdir()}


def list_usable(cluster: World) -> list[dict]:
    return [token for token in cluster.ask("/v1/tokens")["items"] if token["state"] == "usable"]


@pytest.mark.parametrize(
    "data",
    [OWNERS.encode(), OWNERS.replace("\n", "\r\n").encode("utf-8-sig"), OWNERS.encode("utf-16")],
    ids=["plain", "notepad", "powershell"],
)
def test_the_join_is_added_once_and_the_rest_stays(cluster: World, tmp_path: Path, data: bytes) -> None:
    card, before = make_card(tmp_path, data), list_usable(cluster)
    for path in (card, card / "user-data"):
        cluster.stratoswarm_ok("cluster", "create-join-token", "--allow", "docker", "--card", str(path))
    text = (card / "user-data").read_bytes().decode()
    merged = yaml.safe_load(text)
    assert (text.split("\n")[0], len(merged.pop("bootcmd"))) == ("#cloud-config", 1)
    assert "apt-get install -qq docker.io" in merged["runcmd"].pop()
    assert merged == yaml.safe_load(OWNERS)
    assert (card / "user-data.before-swarmlet").read_bytes() == data
    (token,) = (one for one in list_usable(cluster) if one not in before)
    assert (token["max_uses"], round((token["expires_ms"] - token["created_ms"]) / 86_400_000)) == (1, 7)


def test_the_card_gives_root_access_only_on_request(cluster: World, tmp_path: Path) -> None:
    card = make_card(tmp_path, OWNERS.encode())
    for options in (["--privileged"], []):
        cluster.stratoswarm_ok("cluster", "create-join-token", "--card", str(card), *options)
        calls = re.findall(r"join_cluster \S+ \S+( --privileged)?", (card / "user-data").read_text())
        assert [call.split() for call in calls] == [options, options]


def test_the_device_joins_and_erases_its_token(cluster: World, device: Device, tmp_path: Path) -> None:
    card = make_card(tmp_path, b"#cloud-config\n# hostname: raspberrypi\n")
    cluster.stratoswarm_ok("cluster", "create-join-token", "--card", str(card))
    (script,) = yaml.safe_load((card / "user-data").read_text())["runcmd"]
    for place in ("/boot/firmware", "/boot", "/var/lib/cloud", "/run/cloud-init"):
        script = script.replace(place, str(card))
    (card / "obj.pkl").write_bytes((card / "user-data").read_bytes())
    device.give("curl")
    (device.bin / "python3").symlink_to(os.path.realpath(sys.executable))
    assert device.paste("sync() { :; }; touch() { :; }\n" + script).returncode == 0
    assert re.match(r"swarm_join_\S{200}", (device.notes / "token").read_text())
    assert [name for name, data in list_files(card).items() if re.search(rb"swarm_join_\w", data)] == []
    assert yaml.safe_load((card / "user-data").read_text())["runcmd"]


@pytest.mark.parametrize(
    ("data", "words"),
    [
        (b"#!/bin/sh\necho", "its first line is not #cloud-config"),
        (b"#cloud-config\nusers:\n\t- a", "line 3 is not valid YAML"),
        (b"#cloud-config\nruncmd: reboot", "its runcmd is not a list"),
        (b"#cloud-config\n- a", "not a mapping"),
        (b"#cloud-config\nhostname: g\xe4rtnerei", "not UTF-8"),
        (None, "not a boot partition"),
    ],
)
def test_a_card_that_cannot_be_used_stays_unchanged(cluster: World, tmp_path: Path, data, words) -> None:
    card = make_card(tmp_path, data) if data else tmp_path
    files, tokens = list_files(card), list_usable(cluster)
    done = cluster.stratoswarm("cluster", "create-join-token", "--card", str(card))
    assert (done.returncode, words in done.stderr) == (2, True), done.stderr
    assert (list_files(card), list_usable(cluster)) == (files, tokens)


@pytest.mark.skipif(os.geteuid(), reason="mounts a file system")
@pytest.mark.parametrize(("options", "words"), [("size=8k", "No space left"), ("ro", "Read-only")])
def test_a_full_or_locked_card_stays_unchanged(cluster: World, tmp_path: Path, options, words) -> None:
    (card := tmp_path / "bootfs").mkdir()
    subprocess.run(["mount", "-t", "tmpfs", "card", card], check=True)
    try:
        files, tokens = list_files(make_card(tmp_path, OWNERS.encode())), list_usable(cluster)
        subprocess.run(["mount", "-o", f"remount,{options}", card], check=True)
        done = cluster.stratoswarm("cluster", "create-join-token", "--card", str(card))
        assert (done.returncode, words in done.stderr) == (2, True), done.stderr
        assert (list_files(card), list_usable(cluster)) == (files, tokens)
    finally:
        subprocess.run(["umount", card], check=True)
