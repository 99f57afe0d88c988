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
    [
        ("A=$B", "A=$B"),
        ('"A=${B};"', "A=${B};"),
        ("'A=$2y$x'", "A=$$2y$$x"),
        ("\"A=\\$B'$C'\"", "A=$$B'$C'"),
        ('A="$B"c', "A=${B}c"),
        ("A=5$", "A=5$$"),
    ],
)
def test_a_variable_stays_one_where_a_shell_would_replace_it(typed: str, written: str) -> None:
    services = yaml.safe_load(to_compose(f"docker run -e {typed} ghcr.io/a/web:1"))["services"]
    assert services["web"]["environment"] == [written]


@pytest.mark.parametrize(
    ("rest", "why"),
    [
        ("--blkio-weight=3 web", "the option --blkio-weight is not supported"),
        ("-dP web", "publish each port explicitly, such as -p"),
        ('-e KEY="$(openssl rand -hex 9)" web', r"\$\(openssl rand -hex 9\) needs a shell"),
        ("-e KEY=`date` web", "`date` needs a shell"),
        ("--user $(id -u):1 web", "needs a shell"),
        ("-e A=${B%/*} web", "needs a shell"),
        ("-e A=pa$$word web", "needs a shell"),
        ("-e A=$'a\\tb' web", "plain quotation marks"),
        ("-e A=$PWD web", "can only be expanded by a shell"),
        ("-e A=~/x web", "can only be expanded by a shell"),
        ("-v $PWD:$PWD web", "can only be expanded by a shell"),
        ("-e A=<your key> web", "replace the placeholder"),
        ("-p 80{80,81}:80 web", "several words"),
        ("\u2013name a web", "en dash"),
        ("-e A=\u201cb web", "quotation mark"),
        ("--init=perhaps web", "true or false"),
        ("--mount src=a,dst=/a,volume-opt=type=nfs web", "volume-opt in --mount"),
        ("--network-alias db web", "require a user-defined --network"),
        ("web\ndocker run db", "2 docker run commands"),
        ("web | tee log", "continues after |"),
        ("-d -p", "has no value"),
        ("-d", "the command does not specify an image"),
        ("web 'sh", "not closed"),
        ("web && docker logs web", "remove  docker logs web"),
        ("-v $D:/c web; export D=/srv", "the text sets the variable D: move that line to Variables"),
        ("web; docker volume create --opt o=bind x", "options of  docker volume create"),
        ("-d\n web", "a line that does not end in"),
    ],
)
def test_what_cannot_be_the_same_is_a_fault(rest: str, why: str) -> None:
    with pytest.raises(FaultyError, match=why):
        to_compose(f"docker run {rest}")


@pytest.mark.parametrize(
    "text",
    [
        "# Don't forget the port.\ndocker run -p 80:80 -e A=b web  # it's up\n# Open it now.\n",
        "#!/bin/sh\r\ndocker run \\\r\n -p 80:80 -e A=b web\r\n",
        "```sh\ndocker run -p 80:80 -e A=b web\n```\n",
        "mkdir -p x; docker volume create x && docker pull web\nsudo docker run -p 80:80 -e A=b web",
        "ana@nas:~/apps $ docker run -p 80:80 -e A=b web",
        "[root@nas ~]# docker run -p 80:80 -e A=b web",
        "docker run \\ -p 80:80 \\ -e A=b \\ web",
        "docker run \\ \n\n -p 80:80 `#optional` \\ # the port\n\u00a0\u00a0-e \u201cA=b\u201d we\\\nb",
    ],
)
def test_what_pages_and_terminals_put_around_a_command_is_left_out(text: str) -> None:
    assert is_docker_run(text)
    assert to_compose(text) == to_compose("docker run -p 80:80 -e A=b web")


@pytest.mark.parametrize(
    "text",
    [
        "# from: docker run web\nservices:\n  a: {image: web}",
        "---\nworkloads: {a: {command: docker run web}}",
        '{"services": {"a": {"command": "docker run web"}}}',
        '[workloads.a]\ncommand = "docker run web"',
    ],
)
def test_a_file_that_only_mentions_the_command_is_a_file(text: str) -> None:
    assert not is_docker_run(text)


@given(
    st.lists(
        st.sampled_from(
            [
                *"-=$'\"\\\n :#ä`(){},~;",
                "--mount",
                "--gpus",
                "--ulimit",
                "-e",
                "-it",
                "--name",
                "--net",
                "-v",
                "web",
            ]
        )
    )
)
def test_any_command_gives_yaml_with_one_service_or_a_fault(pieces: list[str]) -> None:
    with contextlib.suppress(FaultyError):
        assert len(yaml.safe_load(to_compose("docker run " + "".join(pieces)))["services"]) == 1


def test_a_word_of_very_many_short_options_is_read_in_one_pass() -> None:
    service = yaml.safe_load(to_compose(f"docker run -{'it' * 200_000}p80:80 web"))["services"]["web"]
    assert (service["tty"], service["ports"]) == (True, ["80:80"])
