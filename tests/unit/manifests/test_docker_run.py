"""A ``docker run`` becomes the Compose file that does the same, or a fault."""

from __future__ import annotations

import contextlib

import pytest
import yaml
from hypothesis import given
from hypothesis import strategies as st

from swarmlet.manifests.docker_run import is_docker_run, to_compose
from swarmlet.manifests.document import FaultyError


def test_options_become_keys_and_named_volumes_and_networks_are_declared() -> None:
    command = """$ sudo docker run -dit --rm --name=My_DB -p5432:5432 -p 53:53/udp --init=false \\
      -v data:/var/lib -v "$(pwd)/conf":/etc/x:ro --network proxy -e A=1 -e B postgres:17 -c 'a b'\n"""
    assert is_docker_run(command)
    assert yaml.safe_load(to_compose(command)) == {
        "name": "my-db",
        "services": {
            "my-db": {
                "image": "postgres:17",
                "stdin_open": True,
                "tty": True,
                "init": False,
                "container_name": "My_DB",
                "ports": ["5432:5432", "53:53/udp"],
                "volumes": ["data:/var/lib", "./conf:/etc/x:ro"],
                "environment": ["A=1", "B"],
                "networks": ["proxy"],
                "command": ["-c", "a b"],
            }
        },
        "volumes": {"data": None},
        "networks": {"proxy": {"external": True}},
    }


@pytest.mark.parametrize(
    ("typed", "written"),
    [("A=$B", "A=$B"), ('"A=${B};"', "A=${B};"), ("'A=$2y$x'", "A=$$2y$$x"), ("\"A=\\$B'$C'\"", "A=$$B'$C'")],
)
def test_a_variable_stays_one_where_a_shell_would_replace_it(typed: str, written: str) -> None:
    services = yaml.safe_load(to_compose(f"docker run -e {typed} ghcr.io/a/web:1"))["services"]
    assert services["web"]["environment"] == [written]


@pytest.mark.parametrize(
    ("rest", "why"),
    [
        ("--gpus=all web", "the option --gpus is not known"),
        ("-P web", "the option -P is not known"),
        ("-d -p", "has no value"),
        ("-d", "names no image"),
        ("web 'sh", "not closed"),
        ("web && docker logs web", "goes on after &"),
        ("-d\n web", "a line that does not end in"),
    ],
)
def test_what_cannot_be_the_same_is_a_fault(rest: str, why: str) -> None:
    with pytest.raises(FaultyError, match=why):
        to_compose(f"docker run {rest}")


@given(st.lists(st.sampled_from([*"-=$'\"\\\n :#ä", "-e", "-it", "--name", "--net", "-v", "web"])))
def test_any_command_gives_yaml_with_one_service_or_a_fault(pieces: list[str]) -> None:
    with contextlib.suppress(FaultyError):
        assert len(yaml.safe_load(to_compose("docker run " + "".join(pieces)))["services"]) == 1


def test_a_word_of_very_many_short_options_is_read_in_one_pass() -> None:
    service = yaml.safe_load(to_compose(f"docker run -{'it' * 200_000}p80:80 web"))["services"]["web"]
    assert (service["tty"], service["ports"]) == (True, ["80:80"])
