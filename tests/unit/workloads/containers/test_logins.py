"""The agent finds the same logins as the ``docker`` package."""

import base64
import json

import docker.auth
import pytest

from swarmlet.errors import SwarmletError
from swarmlet.workloads.containers.logins import login_for

HELPER = """#!/bin/sh
read -r server
case $server in
  registry.example:5000) echo '{"Username": "<token>", "Secret": "renewed"}' ;;
  https://index.docker.io/v1/) echo '{"Username": "hub", "Secret": "kept"}' ;;
  localhost) echo '{"Username": "", "Secret": ""}' ;;
  locked.example) echo 'the keyring is locked'; exit 1 ;;
  *) echo 'credentials not found in native keychain'; exit 1 ;;
esac
"""
ENTRIES = {
    "https://index.docker.io/v1/": {"auth": base64.b64encode("ana:pä:ss".encode()).decode()},
    "https://other.example/v2/": {"auth": base64.b64encode(b"bot:x").decode(), "email": None},
    "registry.example:5000": {"auth": "", "identitytoken": "token"},
    "localhost": {},
}
IMAGES = ("web", "ana/web", "index.docker.io/a/web", "registry.example:5000/web", "registry.example/web",
          "other.example/a/web", "localhost/web")  # fmt: skip


@pytest.fixture
def file(tmp_path, monkeypatch):
    for name in ("HOME", "DOCKER_CONFIG", "PATH"):
        monkeypatch.setenv(name, str(tmp_path))
    (tmp_path / "docker-credential-own").write_text(HELPER)
    (tmp_path / "docker-credential-own").chmod(0o755)
    return tmp_path / "config.json"


def credentials(login):
    return {
        key.lower(): value for key, value in login.items() if key.lower() not in {"email", "serveraddress"}
    }


@pytest.mark.parametrize(
    "config",
    [
        {"currentContext": "desktop"},
        ENTRIES,
        {"auths": ENTRIES},
        {"auths": ENTRIES, "credsStore": "own"},
        {"auths": ENTRIES, "credHelpers": {"registry.example:5000": "own"}},
    ],
)
def test_each_image_gets_the_login_that_the_docker_package_finds(file, config):
    file.write_text(json.dumps(config))
    for image in IMAGES:
        theirs = docker.auth.load_config().resolve_authconfig(docker.auth.resolve_repository_name(image)[0])
        ours = json.loads(base64.urlsafe_b64decode(login_for(f"{image}:1") or "") or "{}")
        assert credentials(ours) == credentials(theirs or {}), image


def test_a_missing_or_damaged_file_has_no_logins(file):
    assert login_for("web") is None
    file.write_bytes(b"{\xff")
    assert login_for("web") is None


@pytest.mark.parametrize(
    ("helper", "said"), [("own", "keyring is locked"), ("gone", "docker-credential-gone")]
)
def test_a_helper_that_fails_is_named(file, helper, said):
    file.write_text(json.dumps({"credsStore": helper}))
    with pytest.raises(SwarmletError, match=said):
        login_for("locked.example/web")
