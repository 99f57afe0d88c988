"""``deploy`` finds the Compose files that ``docker compose`` would, and a refusal says how to go on."""

from __future__ import annotations

from pathlib import Path

import pytest

from swarmlet.errors import SwarmletError
from swarmlet.model.workload import privileges_of
from swarmlet.model.workload_requests import SubmitRequest
from tests.fakes.api import FakeApi
from tests.fakes.deploy_line import requests_of


@pytest.fixture
def folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Stand in an empty folder, without variables of Compose."""
    (tmp_path / "shop").mkdir()
    monkeypatch.chdir(tmp_path / "shop")
    for name in ("COMPOSE_FILE", "COMPOSE_PATH_SEPARATOR", "COMPOSE_PROFILES", "COMPOSE_PROJECT_NAME"):
        monkeypatch.delenv(name, raising=False)
    return tmp_path / "shop"


def write(folder: Path, **texts: str) -> None:
    """Write files; ``__`` in a name stands for a dot."""
    for name, text in texts.items():
        (folder / name.replace("__", ".")).write_text(text)


class NothingLent(FakeApi):
    """A cluster without nodes."""

    def get(self, kind: type, path: str, **_: str) -> object:
        assert path in {"/v1/folders", "/v1/nodes", "/v1/volumes", "/v1/workloads"}
        return kind(items=())


def asked(*words: str) -> dict[str, SubmitRequest]:
    """Return the workloads that a command line asks for, by name."""
    (request,) = requests_of(NothingLent(), words)
    return {workload.name: workload for workload in request.workloads}


def refused(*words: str) -> str:
    """Return the text of the refusal of a command line."""
    with pytest.raises(SwarmletError) as caught:
        asked(*words)
    return f"{caught.value.what}\n{caught.value.next}"


WEB = "services: {web: {image: '%s'}}"


def test_without_a_name_the_file_is_found_that_compose_would_take(
    folder: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    assert "no compose.yaml" in refused()
    write(folder, **{"docker-compose__yml": WEB % "a"})
    assert asked()["web"].image == asked(str(folder))["web"].image == "a"
    write(folder, compose__yaml=WEB % "b", compose__override__yml="services: {web: {user: me}}")
    assert (asked()["web"].image, asked()["web"].user) == ("b", "me")
    assert "using compose.yaml and compose.override.yml" in capsys.readouterr().err
    (folder / "inner").mkdir()
    monkeypatch.chdir(folder / "inner")
    assert asked()["web"].image == "b"


def test_compose_file_names_the_files_and_no_other_lies_over_them(
    folder: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    write(folder, a__yaml=WEB % "a", a__override__yaml=WEB % "over", b__yaml="services: {web: {user: b}}")
    write(folder, __env="COMPOSE_FILE=a.yaml:b.yaml\n")
    assert (asked()["web"].image, asked()["web"].user) == ("a", "b")
    monkeypatch.setenv("COMPOSE_FILE", "a.yaml")
    assert (asked()["web"].image, asked()["web"].user) == ("a", None)
    assert asked("a.yaml")["web"].image == "over"
    assert asked("a.yaml", "b.yaml")["web"].image == "a"


def test_paths_of_a_further_file_begin_at_the_first_one(folder: Path) -> None:
    (folder / "more").mkdir()
    write(folder, compose__yaml=WEB % "a", web__env="A=1")
    write(folder / "more", over__yaml="services: {web: {env_file: web.env}}")
    assert asked("compose.yaml", "more/over.yaml")["web"].env == {"A": "1"}


def test_a_missing_file_of_variables_is_told_once_with_what_makes_it(
    folder: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    write(
        folder,
        compose__yaml="""
services:
  web: {image: "web:1${TAG}", environment: {A: "$WORD"}}
  db: {image: db, environment: {A: "$WORD"}}
""",
    )
    (folder / ".env.example").touch()
    asked()
    warnings = [line for line in capsys.readouterr().err.splitlines() if "warning" in line]
    assert len(warnings) == 1
    assert (
        "there is no .env next to the Compose file, so these variables are not set: TAG, WORD;  cp "
        ".env.example .env" in warnings[0]
    )
    write(folder, compose__override__yaml="services: {db: {env_file: .env}, web: {env_file: [.env]}}")
    text = refused()
    assert "found 1 to fix" in text
    assert "cp .env.example .env" in text
    (folder / ".env.example").rename(folder / ".env")
    asked()
    assert capsys.readouterr().err.count("are not set: TAG, WORD") == 1


@pytest.mark.parametrize("keys", ['image: "web:${NAME}"', 'image: web, volumes: ["${NAME}:/data"]'])
def test_a_variable_that_an_image_or_a_volume_needs_is_asked_for(folder: Path, keys: str) -> None:
    write(folder, compose__yaml=f"services: {{web: {{{keys}}}}}")
    assert "there is no .env next to the Compose file, so these variables are not set: NAME" in refused()
    assert "found 1 to fix" in refused()
    write(folder, __env="OTHER=1\n")
    assert "needs NAME, which is not set" in refused()


def test_a_file_of_variables_that_cannot_be_read_is_told(folder: Path) -> None:
    write(folder, compose__yaml=WEB % "a", __env="A='1\n")
    assert "the file .env" in refused()


def test_a_secret_without_a_value_is_refused_and_no_message_has_one(folder: Path) -> None:
    write(
        folder,
        compose__yaml="""
services: {web: {image: web, secrets: [a, b, c, d]}}
secrets: {a: {file: none}, b: {environment: NONE}, c: {file: empty}, d: {file: long}}
""",
        empty="",
        long="canary" * 10_000,
    )
    text = refused()
    for part in ("none cannot be read", "variable NONE is not set", "empty is empty", "long is too large"):
        assert part in text
    assert "canary" not in text


def test_without_a_program_that_builds_images_the_file_is_refused(
    folder: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    write(folder, compose__yaml="services: {web: {build: .}}")
    monkeypatch.setenv("PATH", str(folder))
    assert (
        "compose.yaml:1 services.web.build: cannot build the image, because no container engine is "
        "available on this machine" in refused()
    )


def test_all_refusals_stand_in_one_answer_with_the_command_that_deploys_the_rest(
    folder: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    write(
        folder,
        compose__yaml="""
services:
  boss:
    image: boss
    privileged: true
    network_mode: host
    sysctls: {net.ipv4.ip_forward: 1}
    security_opt: ["seccomp:unconfined", "apparmor=unconfined", "no-new-privileges:true"]
    volumes: ["data:/data", "/:/host:ro"]
  free: {image: free, privileged: false}
""",
    )
    text = refused("compose.yaml", "--dry-run", "--without", "pid")
    assert all(f"compose.yaml:{line} services.boss" in text for line in (5, 6, 7, 8, 9))
    rest = "privileged,security_opt,sysctls,volumes"
    command = f"stratoswarm deploy compose.yaml --dry-run --without network_mode,pid,{rest}"
    own = f"stratoswarm deploy compose.yaml --dry-run --without pid,{rest}"
    assert (
        f"{own}  once an administrator has granted the permission. To deploy without any of the refused "
        f"settings:  {command}" in text
    )
    capsys.readouterr()

    boss = asked(*command.split()[2:])["boss"]
    assert [volume.path for volume in boss.volumes] == ["/data"]
    assert capsys.readouterr().err.count("is ignored because of --without") == 5
    assert f"--without network_mode,{rest}" in refused("--without", "privileged")
    write(folder, compose__yaml="services: {vpn: {image: vpn, cap_add: [NET_ADMIN, CHOWN]}}")
    text = refused()
    assert (
        "deploy again once an administrator has granted the permission. To deploy without the refused "
        "settings:  stratoswarm deploy --without cap_add" in text
    )
    write(folder, compose__yaml="services: {boss: {privileged: true}}")
    assert "the service must have an image" in refused("--without", "privileged")


def test_a_privileged_app_needs_no_further_permission_for_the_network_of_its_host(folder: Path) -> None:
    others = "matter: {image: m, network_mode: host}, vpn: {image: v, cap_add: [NET_ADMIN]}, web: {image: w}"
    write(folder, compose__yaml=f"services: {{hub: {{image: h, privileged: true}}, {others}}}")
    assert "\nto give the app this access" in refused()
    privileges = {name: privileges_of(one) for name, one in asked("--privileged").items()}
    assert privileges == {
        "hub": ("privileged",), "matter": ("network_mode: host",), "vpn": ("cap_add: NET_ADMIN",), "web": (),
    }  # fmt: skip
    assert privileges_of(asked("--privileged", "--without", "network_mode")["matter"]) == ()

    write(folder, compose__yaml=f"services: {{{others}}}")
    assert "privileged" not in refused()
    assert "--allow host-network" in refused("--privileged")


def test_a_mistake_is_no_reason_to_leave_something_out(folder: Path) -> None:
    write(folder, compose__yaml="services: {web: {image: web, restart: mabye}}")
    assert "--without" not in refused()
    write(folder, compose__yaml="services: {web: {image: web, restart: mabye, privileged: true}}")
    assert "fix the other errors, then  stratoswarm deploy --without privileged  deploys without" in refused()


def test_a_file_of_ours_stands_alone(folder: Path) -> None:
    write(
        folder, own__yaml="workloads: {web: {image: web}}", own__override__yaml="x", compose__yaml=WEB % "a"
    )
    assert asked("own.yaml")["web"].image == "web"
    assert "own.yaml is not a Compose file" in refused("own.yaml", "compose.yaml")
    assert "own.yaml is not a Compose file" in refused("compose.yaml", "own.yaml")


def test_a_file_for_swarm_is_deployed_as_it_is(folder: Path, capsys: pytest.CaptureFixture[str]) -> None:
    write(
        folder,
        stack__yaml="""
version: "3.8"
services:
  proxy:
    image: proxy
    hostname: "{{.Node.Hostname}}"
    environment: {SLOT: "{{.Task.Slot}}"}
    deploy:
      mode: global
      endpoint_mode: vip
      labels: [a=b]
      placement:
        constraints: [node.role == manager, node.labels.role == edge]
        preferences: [{spread: node.labels.zone}]
      resources: {limits: {memory: 128M}, reservations: {memory: 64M}}
      restart_policy: {condition: any, delay: 5s, window: 120s}
      update_config: {parallelism: 1, delay: 10s, order: start-first}
      rollback_config: {parallelism: 1}
""",
    )
    proxy = asked("stack.yaml", "--without", "environment,hostname")["proxy"]
    assert (proxy.mode, proxy.spread_by, proxy.constraints) == ("daemon", ("zone",), ("role==edge",))
    warnings = [line.split()[2] for line in capsys.readouterr().err.splitlines()]
    assert warnings == [
        "services.proxy.hostname",
        "services.proxy.environment.SLOT",
        "services.proxy.deploy.placement.constraints[0]",
    ]


def test_only_an_extension_that_is_nearly_ours_gets_a_warning(
    folder: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    service = "{image: nginx, x-domian: a.local, x-healthcheck: a, x-casaos: b}"
    (folder / "compose.yaml").write_text(f"services: {{web: {service}}}")
    asked("compose.yaml")
    (warning,) = capsys.readouterr().err.splitlines()
    assert warning.endswith("x-domian is an unknown extension, and is ignored: did you mean x-domain?")


def test_a_password_that_loses_its_end_to_a_variable_is_told(
    folder: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    write(folder, compose__yaml="services: {web: {image: web, environment: {P: '${P}', Q: '${Q}'}}}")
    write(folder, __env="P=hunter2$ecret\nQ='a$b'\n")
    assert asked()["web"].env == {"P": "hunter2", "Q": "a$b"}
    warnings = capsys.readouterr().err
    assert (
        ".env uses an empty value for $ecret, which is not set. To keep a literal $, put the value in "
        "single quotes" in warnings
    )


def test_what_the_author_says_of_a_needed_variable_is_shown_with_and_without_an_env_file(
    folder: Path,
) -> None:
    write(folder, compose__yaml='services: {web: {image: "${IMAGE:?choose a release}"}}')
    assert "so these variables are not set: IMAGE (choose a release)" in refused()
    write(folder, __env="OTHER=1\n")
    assert "IMAGE must be set: choose a release" in refused()
    assert "the service must have an image or a build section" not in refused()


def test_files_of_variables_are_chosen_as_compose_does(folder: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    write(
        folder, compose__yaml='services: {web: {image: "${A:-no}-${B:-no}:${C:-no}"}}', __env="A=env\nC=env\n"
    )
    write(folder, one__env="A=one\nB=one\n", two__env="B=two-$A\n")
    monkeypatch.setenv("COMPOSE_DISABLE_ENV_FILE", "true")
    assert asked()["web"].image == "no-no:no"
    monkeypatch.setenv("COMPOSE_ENV_FILES", "one.env,two.env")
    assert asked()["web"].image == "one-two-one:no"
    monkeypatch.setenv("A", "shell")
    assert asked()["web"].image == "shell-two-shell:no"
    monkeypatch.setenv("COMPOSE_ENV_FILES", "three.env")
    assert "three.env cannot be read" in refused()


@pytest.mark.parametrize(
    "keys",
    [
        "sysctls: {net.ipv4.ip_forward: 1, vm.swappiness: 1}",
        "depends_on: [debug]",
        "depends_on: {db: {condition: ready}}",
        "working_dir: here",
        "extra_hosts: [nas]",
    ],
)
def test_a_value_that_cannot_be_kept_is_refused_by_its_key(folder: Path, keys: str) -> None:
    others = "db: {image: db}, debug: {image: a, profiles: [debug]}"
    write(folder, compose__yaml=f"services: {{web: {{image: a, {keys}}}, {others}}}")
    assert f"services.web.{keys.partition(':')[0]}" in refused("compose.yaml")


@pytest.mark.parametrize(
    "keys",
    [
        "container_name: _web, links: ['db:the db'], networks: {default: {aliases: ['*.example.com']}}",
        "network_mode: none, ports: ['8080:80']",
    ],
)
def test_names_and_ports_that_lead_nowhere_are_ignored(folder: Path, capsys, keys: str) -> None:
    write(folder, compose__yaml=f"services: {{web: {{image: a, {keys}}}, db: {{image: db}}}}")
    assert asked("--without", "container_name,links,networks")["web"].together
    assert "is ignored: " in capsys.readouterr().err


def test_the_name_of_a_project_has_the_precedence_of_compose(
    folder: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def name(*words: str) -> tuple[str, str]:
        (request,) = requests_of(NothingLent(), words)
        return request.app, request.workloads[0].env["APP"]

    services = "services: {web: {image: web, environment: [APP=$COMPOSE_PROJECT_NAME]}}"
    write(folder, compose__yaml=services)
    assert name() == ("shop", "shop")
    write(folder, compose__yaml=f"name: notes\n{services}")
    monkeypatch.setenv("COMPOSE_PROJECT_NAME", "")
    assert name() == ("notes", "notes")
    monkeypatch.delenv("COMPOSE_PROJECT_NAME")
    write(folder, __env="COMPOSE_PROJECT_NAME=from-file")
    assert name() == ("from-file", "from-file")
    monkeypatch.setenv("COMPOSE_PROJECT_NAME", "notes_staging")
    assert name() == ("notes-staging", "notes_staging")
    assert name("-p", "typed") == ("typed", "typed")
    assert "needs a name" in refused("-p", "")
    write(folder, own__yaml="workloads: {web: {image: web}}")
    assert "applies only to Compose files" in refused("-p", "typed", "own.yaml")


def test_a_backslash_keeps_a_dollar_sign_between_double_quotes(folder: Path) -> None:
    write(folder, compose__yaml="services: {web: {image: web, env_file: .env, environment: [COPY=$TOKEN]}}")
    write(folder, __env='v=1\nTOKEN="\\$argon2id\\$v=19\\$salt $v"\n')
    assert asked()["web"].env == {"v": "1", **dict.fromkeys(("TOKEN", "COPY"), "$argon2id$v=19$salt 1")}


def test_the_template_for_the_name_of_the_node_is_expanded(folder: Path) -> None:
    service = '{image: web, init: true, cap_drop: [KILL], environment: ["SHOP={{ .Node.Hostname }}", A=1]}'
    write(folder, compose__yaml=f"services:\n  web: {service}\n")
    web = asked("compose.yaml")["web"]
    assert (web.env, web.container.node_name_env, web.container.cap_drop) == (
        {"A": "1"},
        ("SHOP",),
        ("KILL",),
    )
