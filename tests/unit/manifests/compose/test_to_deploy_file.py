"""A Compose file becomes one of ours: what is mapped, what is lost and told, what is refused."""

from __future__ import annotations

import re
from collections.abc import Mapping

import pytest
from msgspec import UNSET

from swarmlet.manifests.compose.assembly import assemble
from swarmlet.manifests.compose.interpolation import Missing
from swarmlet.manifests.compose.secrets import kept_name
from swarmlet.manifests.compose.to_deploy_file import convert, grouped, is_compose
from swarmlet.manifests.deploy_file.workloads import parse_workloads
from swarmlet.manifests.document import Fault, Value, read
from swarmlet.manifests.losses import classify
from swarmlet.manifests.variables import NotSetError, filled, raw_variables, variables_in
from swarmlet.model.address import ANY_IPV4
from swarmlet.model.spec import CALLED, MOST_PIDS, Condition, ContainerOptions, Mode, Network, Together
from swarmlet.model.update_policy import OnFailure, Order
from swarmlet.model.warning_classes import Chosen, Harmless
from swarmlet.model.workload import RestartPolicy
from swarmlet.model.workload_requests import SubmitRequest
from tests.unit.manifests.compose.test_assembly import Texts

FILES = {".env": "LEVEL=info # or debug\nNAME='$x'\nBOTH=${LEVEL}-${TAG}\n"}
AROUND = {"TAG": "9", "HOME": "/root"}


def load(path: str, is_raw: bool) -> Mapping[str, str]:
    if path not in FILES:
        raise ValueError(f"the file {path} cannot be read")
    return (raw_variables if is_raw else variables_in)(FILES[path], AROUND)


def assembled(text: str) -> Value:
    """Return a file whose services have the keys of those that they extend."""
    faults: list[Fault] = []
    root = assemble(["a.yaml"], Texts({"a.yaml": text}), AROUND, Missing([], faults), faults)
    assert not faults
    return root


def read_all(text: str | Value, **more: str) -> tuple[dict[str, SubmitRequest], list[str], list[str]]:
    """Return workloads by name, what is lost, and what is wrong."""
    root, faults = (text, []) if isinstance(text, Value) else read(text.encode())
    assert is_compose(root)
    found, lost, refused, *_ = convert(root, {**AROUND, **more}, load, "shop")
    asked, wrong = parse_workloads(found)
    assert asked.app == "shop"
    told = [
        [f"{one.line} {one.path} {one.text}" for one in part] for part in (lost, faults + refused + wrong)
    ]
    return {one.name: one for one in asked.workloads}, told[0], told[1]


def one(service: str, **more: str) -> SubmitRequest:
    """Return the workload of a service of which nothing is lost or refused."""
    workloads, lost, wrong = read_all(f"services: {{web: {{image: web, {service}}}}}", **more)
    assert not lost + wrong
    return workloads["web"]


def test_corners_of_the_specification_mean_what_it_says() -> None:
    web = one("""environment: [APP=$COMPOSE_PROJECT_NAME], expose: [3000-3002],
      deploy: {update_config: {parallelism: 0}}""")
    assert (web.env, web.port, web.update.max_unavailable) == ({"APP": "shop"}, 3000, 1000)
    _, _, (wrong,) = read_all(
        "services: {web: {image: web, volumes: [{type: image, source: a, target: /a}]}}"
    )
    assert "mounts of type image are not supported" in wrong
    assert one("env_file: [{path: .env, format: raw}]").env == {
        "LEVEL": "info # or debug", "NAME": "'$x'", "BOTH": "${LEVEL}-${TAG}",
    }  # fmt: skip
    workloads, lost, wrong = read_all("services: {a: {image: a, cpuset: 1}, b: {image: b, scale: '${N:-0}'}}")
    assert (list(workloads), len(lost), wrong) == (["a"], 2, [])


def test_what_has_a_counterpart_is_mapped() -> None:
    web = one("""
      command: serve --port 80,
      user: "101:101",
      tmpfs: [/run/web:size=1m],
      expose: ["8000/tcp"],
      stop_signal: SIGINT,
      stop_grace_period: 1m30s,
      cpus: 0.5,
      mem_limit: 128m,
      platform: linux/arm64,
      restart: unless-stopped""")
    assert (web.command, web.user, web.scratch) == (("serve", "--port", "80"), "101:101", ("/run/web",))
    assert (web.port, web.stop_signal, web.stop_grace_s, web.mode) == (8000, "SIGINT", 90, Mode.SERVICE)
    assert (web.resources.cpu, web.resources.memory_mb) == (0.5, 135)  # 128 MiB
    assert web.constraints == ("arch==arm64",)


def test_deploy_is_mapped() -> None:
    web = one("""deploy: {
      replicas: 3,
      resources: {limits: {cpus: "0.25", memory: 1G}},
      placement: {constraints: [node.labels.zone == garden, node.hostname!=pi]},
      update_config: {parallelism: 2, order: start-first, failure_action: pause, monitor: 20s},
      restart_policy: {condition: any}}""")
    assert (web.replicas, web.resources.cpu, web.resources.memory_mb) == (3, 0.25, 1074)
    assert web.constraints == ("zone==garden", "name!=pi")
    update = web.update
    assert (update.max_unavailable, update.order, update.on_failure) == (
        2,
        Order.START_FIRST,
        OnFailure.PAUSE,
    )
    assert update.healthy_for_s == 20
    assert one("deploy: {mode: global}").mode is Mode.DAEMON


@pytest.mark.parametrize(
    ("text", "pids"),
    [
        ("pids_limit: 1000", 1000),
        ("deploy: {resources: {limits: {pids: 900}}}", 900),
        ("pids_limit: -1", MOST_PIDS),
        ("pids_limit: 0", MOST_PIDS),
        ("read_only: true", None),
    ],
)
def test_the_number_of_processes_is_as_the_file_says(text: str, pids: int | None) -> None:
    options = one(text).container
    assert options
    assert options.pids == pids


def test_the_environment_is_put_together_as_compose_does() -> None:
    web = one("env_file: .env, environment: [LEVEL=debug, HOME, NOT_THERE, 'EMPTY=']")
    assert web.env == {"NAME": "$x", "BOTH": "info-9", "LEVEL": "debug", "HOME": "/root", "EMPTY": ""}
    assert one("environment: {A: NO, B: 1.10, HOME: }").env == {"A": "NO", "B": "1.10", "HOME": "/root"}


@pytest.mark.parametrize(
    ("check", "command"),
    [
        ("test: curl -f http://localhost", ("/bin/sh", "-c", "curl -f http://localhost")),
        ("test: [CMD-SHELL, a || exit 1]", ("/bin/sh", "-c", "a || exit 1")),
        ("test: [CMD, redis-cli, ping]", ("redis-cli", "ping")),
        ("test: [NONE]", None),
        ("test: [CMD, x], disable: true", None),
        ("disable: false", None),
    ],
)
def test_a_health_check_is_read_in_all_its_forms(check: str, command: tuple[str, ...] | None) -> None:
    health = one(f"healthcheck: {{{check}, interval: 1m30s, start_period: 500ms}}").health
    assert (None if health is None else health.command) == command
    if health is not None:
        assert (health.every_s, health.timeout_s, health.start_s) == (90, 30, 0.5)
        assert health.only_tells


def test_what_ends_is_told_from_what_goes_on() -> None:
    text = """
services:
  migrate: {image: m, restart: "on-failure:3"}
  once: {image: o, restart: "no"}
  web: {image: w, restart: on-failure, depends_on: {migrate: {condition: service_completed_successfully}}}
"""
    workloads, lost, wrong = read_all(text)
    assert not wrong
    migrate = workloads["migrate"]
    assert (migrate.mode, migrate.restart, migrate.retries) == (Mode.BATCH, RestartPolicy.ON_FAILURE, 3)
    assert (workloads["once"].mode, workloads["web"].mode) == (Mode.BATCH, Mode.SERVICE)
    assert not lost
    assert workloads["web"].together.after == {"migrate": Condition.SUCCEEDED}


@pytest.mark.parametrize(
    ("text", "restart"),
    [
        ("restart: on-failure", RestartPolicy.ON_FAILURE),
        ("deploy: {restart_policy: {condition: on-failure, delay: 5s}}", RestartPolicy.ON_FAILURE),
        ("init: true", RestartPolicy.NEVER),
        ("restart: always", None),
        ("deploy: {restart_policy: {condition: any}}", None),
        ("deploy: {mode: global}", None),
        ("restart: on-failure, deploy: {mode: global}", None),
    ],
)
def test_a_service_starts_again_after_a_failure_and_after_a_good_end_only_if_the_file_says_so(
    text: str, restart: RestartPolicy | None
) -> None:
    service = one(text)
    assert service.mode in {Mode.SERVICE, Mode.DAEMON}
    assert service.restart is restart


def test_what_is_lost_is_told_with_its_line_and_what_cannot_be_is_refused_with_what_to_do() -> None:
    text = """\
services:
  my_web:
    image: web
    container_name: web
    ports: ["80:80"]
    volumes: [./x.conf:/y, /etc/localtime:/etc/localtime:ro]
    privileged: true
    network_mode: host
    cap_add: [NET_ADMIN]
    environment: {A: "${NOPE}"}
    pid: host
    restart: mabye
    devices: [/dev/i2c-1, "nvidia.com/gpu=all"]
    secrets: [key]
  api: {build: .}
"""
    workloads, lost, wrong = read_all(text)
    assert lost == [
        (
            "5 services.my_web.ports is ignored: with host networking, the service uses the node's ports "
            "directly"
        ),
        "10 services.my_web.environment.A uses an empty value for NOPE, which is not set",
    ]
    places = ["privileged", "pid", "restart", "devices[1]", "secrets[0]"]
    refused = [
        *(f"services.my_web.{place}" for place in places),
        "services.my_web.volumes[0]",
    ]
    assert [line.split()[1] for line in wrong] == refused
    assert all(":" in line for line in wrong)
    assert "my-web" in workloads


def test_what_is_lost_of_many_services_is_told_once() -> None:
    services = "".join(f"  s{n}: {{image: web, ipc: private, init: true}}\n" for n in range(14))
    root, _ = read(f"services:\n{services}  t: {{image: web, build: .}}\n".encode())
    lost = convert(root, AROUND, load, "shop").lost
    assert [f"{notice.line} {notice.path} {notice.text}" for notice in grouped(lost)] == [
        (
            "2 ipc of 14 services is ignored: each container uses the container engine's default for this "
            "namespace"
        ),
    ]
    option = "cap_add: [SYS_NICE, CAP_SYS_NICE]"
    for text, place in (
        (f"{{a: {{image: a, {option}}}}}", "services.a.cap_add (2 entries)"),
        (
            f"{{a: {{image: a, {option}}}, b: {{image: b, {option}}}}}",
            "cap_add (4 entries of 2 services)",
        ),
    ):
        (notice,) = grouped(convert(read(f"services: {text}".encode())[0], AROUND, load, "shop").lost)
        assert notice.path == place


@pytest.mark.parametrize(
    ("device", "name"),
    [
        ("/dev/i2c-1:/dev/i2c-1:rw", "/dev/i2c-1"),
        ("/dev/ttyUSB0", "/dev/ttyUSB0"),
        ("zigbee", "zigbee"),
        ("zigbee:/dev/ttyACM0", "zigbee:/dev/ttyACM0"),
        ("/dev/zero:/dev/ttyACM0", "/dev/zero:/dev/ttyACM0"),
        (
            "/dev/serial/by-path/pci-0:00:1.0-port0:/dev/tty:rwm",
            "/dev/serial/by-path/pci-0:00:1.0-port0:/dev/tty",
        ),
        ("{source: /dev/video0, target: /dev/video0, permissions: rw}", "/dev/video0"),
        ("{source: /dev/video0, target: /dev/video1}", "/dev/video0:/dev/video1"),
    ],
)
def test_a_device_is_asked_for_by_its_path_and_found_at_the_path_behind_the_colon(
    device: str, name: str
) -> None:
    entry = device if device.startswith("{") else f"'{device}'"
    assert one(f"devices: [{entry}]").devices == (name,)


@pytest.mark.parametrize("device", ["vendor.com/device=x", "/etc/passwd", "/dev/../etc/passwd:/dev/x"])
def test_what_is_no_device_is_refused(device: str) -> None:
    (told,) = read_all(f"services: {{web: {{image: web, devices: ['{device}']}}}}")[2]
    assert "a device must be a path under /dev" in told


def test_secrets_of_the_cluster_and_of_the_file_are_found_under_the_names_that_the_file_says() -> None:
    text = """
services:
  web: {image: w, secrets: [db, {source: api, target: /run/secrets/token}, none]}
  other: {image: o, secrets: [KEY, {source: word, target: /etc/word, mode: 0400}]}
  plain: {image: p, secrets: [db]}
secrets:
  db: {external: true}
  api: {external: "true", name: "api-${TAG}"}
  KEY: {file: "./key-${TAG}.pem"}
  word: {environment: WORD}
  unused: {file: ./nowhere}
"""
    workloads, lost, wrong = read_all(text)
    web, other, plain = (workloads[name] for name in ("web", "other", "plain"))
    assert (web.secrets, web.secret_files) == (("db", "api-9"), {"db": "db", "token": "api-9"})
    assert (plain.secrets, plain.secret_files) == (("db",), UNSET)
    kept, word = other.secrets
    assert (kept[:9], word) == ("shop.key.", "shop.word")
    assert other.secret_files == {"KEY": kept, "/etc/word": word}
    assert [line.split()[1] for line in wrong] == ["services.web.secrets[2]"]
    assert [line.split()[1] for line in lost] == ["services.other.secrets[1].mode"]
    sources = convert(read(text.encode())[0], AROUND, load, "shop").secrets
    parts = {name: dict_of(source) for name, source in sources.items()}
    assert parts[kept]["file"].content == "./key-9.pem"
    assert parts[word]["environment"].content == "WORD"
    assert len(parts) == 2


def test_an_image_is_built_as_the_file_says() -> None:
    text = """
services:
  a: {build: "./${TAG}"}
  b:
    build:
      dockerfile: b.Dockerfile
      args: {X: 1, TAG: , NONE: }
      target: last
      cache_from: [x]
      ssh: [default]
      platforms: [linux/arm64]
  c: {build: {context: c, dockerfile_inline: "FROM a"}, image: c}
"""
    _, lost, wrong = read_all(text)
    builds = convert(read(text.encode())[0], AROUND, load, "shop").builds
    assert {name: build._replace(where=None) for name, build in builds.items()} == {  # type: ignore[arg-type]
        "a": (None, "./9", (), "", "", (), ""),
        "c": (None, "c", (), "", "FROM a", (), "c"),
        "b": (
            None,
            ".",
            ("--build-arg", "X=1", "--build-arg", "TAG=9", "--target", "last"),
            "b.Dockerfile",
            "",
            ("linux/arm64",),
            "",
        ),
    }
    assert [line.split()[1] for line in lost] == ["services.b.build.ssh"]
    assert not wrong


def test_two_applications_never_share_a_secret() -> None:
    names = [("shop", "code"), ("shop", "CODE"), ("shop", "b.code"), ("shop.b", "code"), ("Shop", "code")]
    long = [("a" * 63, "b" * 63), ("a" * 63, "b" * 62), ("ü", "ü")]
    kept = [kept_name(app, name) for app, name in names + long]
    assert len(set(kept)) == len(kept)
    assert all(re.search(CALLED, name) for name in kept)


def test_profiles_and_extends_work_within_a_file() -> None:
    text = """
services:
  base: {image: base, environment: {A: 1, B: 2}, command: x, tmpfs: [/a]}
  web: {extends: {service: base}, environment: [B=3], command: y, tmpfs: [/b]}
  debug: {image: d, profiles: [debug]}
  more: {extends: debug}
"""
    workloads, lost, wrong = read_all(assembled(text))
    web = workloads["web"]
    assert (web.image, web.env, web.command, web.scratch) == (
        "base",
        {"A": "1", "B": "3"},
        ("y",),
        ("/a", "/b"),
    )
    assert lost == [
        (
            "5 services.debug and 1 more are not deployed: they are in the inactive profile debug (to "
            "activate, set COMPOSE_PROFILES=debug)"
        )
    ]
    assert not wrong
    assert workloads.keys() == {"base", "web"}
    assert {"debug", "more"} < read_all(assembled(text), COMPOSE_PROFILES="debug,x")[0].keys()


@pytest.mark.parametrize(
    ("text", "result"),
    [
        ("$A-${A}", "1-1"),
        ("$$A", "$A"),
        ("${B:-x}${B-y}${C:-z}", "xz"),
        ("${A:+yes}${C+no}", "yes"),
        ("${C:-${A}/${D:-d}}", "1/d"),
        ("${A:?must}", "1"),
        ("${E}", ""),
        ("100$ each, 5$", "100$ each, 5$"),
        ("$2a$14$.x", "$2a$14$.x"),
        ("${C:-$2y$10$/x}", "$2y$10$/x"),
        ("$(date)$é", "$(date)$é"),
    ],
)
def test_variables_are_filled_in(text: str, result: str) -> None:
    unset: set[str] = set()
    assert filled(text, {"A": "1", "B": ""}, unset) == result
    assert unset == ({"E"} if "E" in text else set())


@pytest.mark.parametrize("text", ["${A:?say it}", "${A?}", "${", "${}", "${1}", "${A:-", "${A!}"])
def test_what_names_no_variable_is_told(text: str) -> None:
    with pytest.raises(NotSetError):
        filled(text, {})


def test_a_file_of_ours_is_none_of_compose() -> None:
    assert not is_compose(read(b"workloads: {}\nservices: {}\n")[0])
    assert not is_compose(Value(1, "", None))


def test_configs_become_files() -> None:
    root, _ = read(b"""
services:
  web:
    image: web
    configs: [motd, {source: app, target: /etc/app.conf, mode: 0555}, {source: key, target: /key}, none, far]
configs:
  motd: {content: "hi ${TAG}"}
  app: {file: ./app.conf}
  key: {environment: TAG}
  far: {external: true}
""")
    found, _, refused, *_ = convert(root, AROUND, load, "shop")
    assert isinstance(found.content, dict)
    files = dict_of(dict_of(dict_of(found.content["workloads"])["web"])["files"])
    plain = {
        target: {name: one.content for name, one in dict_of(file).items()} for target, file in files.items()
    }
    assert plain["motd"] == {"content": "hi 9"}
    assert plain["/etc/app.conf"] == {"file": "./app.conf", "executable": "true"}
    assert plain["/key"] == {"content": "9"}
    assert [one.text for one in refused] == [
        "the config 'none' is not defined in the top-level configs",
        "the config far must have a file or a content key in this Compose file",
    ]


def dict_of(value: Value) -> dict[str, Value]:
    assert isinstance(value.content, dict)
    return value.content


RESERVE = "deploy: {resources: {reservations: {devices: [%s]}}}"


@pytest.mark.parametrize(
    ("asked", "gpus"),
    [
        (RESERVE % "{driver: nvidia, count: 2, capabilities: [gpu]}", 2),
        ("gpus: [{count: 1}]", 1),
    ],
)
def test_gpus_are_counted(asked: str, gpus: int) -> None:
    assert one(asked).resources.gpus == gpus


def test_which_gpus_and_all_of_them_cannot_be_asked() -> None:
    chosen = RESERVE % "{capabilities: [gpu], device_ids: ['0', '3'], options: {a: b}}"
    workloads, lost, wrong = read_all(f"services: {{web: {{image: web, {chosen}}}}}")
    assert (workloads["web"].resources.gpus, wrong) == (2, [])
    assert [line.rpartition(".")[2] for line in lost] == [
        "device_ids is ignored: the node chooses which of its free GPUs the service gets",
        "options is ignored",
    ]
    for every in (
        "gpus: all",
        RESERVE % "{capabilities: [gpu]}",
        RESERVE % "{capabilities: [gpu], count: all}",
    ):
        workloads, (notice,), wrong = read_all(f"services: {{web: {{image: web, {every}}}}}")
        assert (workloads["web"].resources.gpus, "gives the service only one GPU" in notice, wrong) == (
            1,
            True,
            [],
        )
    (fault,) = read_all("services: {web: {image: web, %s}}" % (RESERVE % "{capabilities: [tpu]}"))[2]
    assert "devices" in fault


@pytest.mark.parametrize("key", ["domain", "domains"])
def test_the_key_of_a_deploy_file_for_domains_is_refused_with_the_extension(key: str) -> None:
    _, _, wrong = read_all(f"services: {{web: {{image: web, {key}: shop.local}}}}")
    assert wrong == [f"1 services.web.{key} unknown Compose key; did you mean x-domain?"]


@pytest.mark.parametrize(
    ("service", "top", "meant"),
    [
        ("ports: [{target: 80, published: 80, hostip: 127.0.0.1}]", "", "host_ip"),
        ("volumes: [{type: volume, source: d, target: /d, readonly: true}]", "volumes: {d: }", "read_only"),
        ("networks: [back]", "networks: {back: {interal: true}}", "internal"),
        ("volumes: [d:/d]", "volumes: {d: {extrenal: true}}", "external"),
        ("depends_on: {db: {conditon: service_healthy}}", "", "condition"),
    ],
)
def test_a_misspelt_key_inside_another_is_refused(service: str, top: str, meant: str) -> None:
    _, _, (wrong,) = read_all(f"services: {{db: {{image: db}}, web: {{image: web, {service}}}}}\n{top}")
    assert wrong.endswith(f"unknown Compose key; did you mean {meant}?")


def test_a_key_that_nothing_reads_needs_the_option_without() -> None:
    text = "services: {a: {image: a, ports: [{target: 80, published: 80, only: lan}]}}\njobs: {b: {}}"
    lost = convert(read(text.encode())[0], AROUND, load, "shop").lost
    assert {(one.key, one.row) for one in lost} == {("ports", Chosen.WITHOUT), ("jobs", Chosen.WITHOUT)}


@pytest.mark.parametrize("yes", ["true", "True", "yes", "'on'"])
def test_every_word_for_true_makes_a_mount_read_only(yes: str) -> None:
    mount = f"{{type: volume, source: d, target: /d, read_only: {yes}}}"
    root, _ = read(f"services: {{web: {{image: web, volumes: [{mount}]}}}}\nvolumes: {{d: }}".encode())
    (web,) = parse_workloads(convert(root, AROUND, load, "shop").root)[0].workloads
    assert web.volumes[0].read_only


def test_a_misspelt_key_is_refused_with_the_one_that_was_meant_and_a_new_one_is_left_out() -> None:
    _, lost, wrong = read_all("""
service: {}
services:
  web:
    image: web
    enviroment: {A: b}
    env: {A: b}
    teleport: yes
    x-mine: 1
    deploy: {replica: 3, resources: {limits: {cpu: 1}}}
    healthcheck: {test: "true", intervall: 5s}
""")
    assert wrong == [
        "2 service unknown Compose key; did you mean services?",
        "6 services.web.enviroment unknown Compose key; did you mean environment?",
        "7 services.web.env unknown Compose key; did you mean environment?",
        "11 services.web.healthcheck.intervall unknown Compose key; did you mean interval?",
        "10 services.web.deploy.replica unknown Compose key; did you mean replicas?",
        "10 services.web.deploy.resources.limits.cpu unknown Compose key; did you mean cpus?",
    ]
    assert lost == ["8 services.web.teleport is ignored: Swarmlet has no equivalent of this setting"]


@pytest.mark.parametrize(
    ("port", "address"),
    [
        ('"127.0.0.1:8099:80"', "127.0.0.1"),
        ('"[::1]:8099:80"', "::1"),
        ("{target: 80, published: 8099, host_ip: 127.0.0.1}", "127.0.0.1"),
        ('"0.0.0.0:8099:80"', ANY_IPV4),
        ('"0.0.0.0:8099:80", "[::]:8099:80"', None),
        ('"8099:80"', None),
    ],
)
def test_a_port_is_opened_at_no_other_address_than_the_file_says(port: str, address: str | None) -> None:
    (published,) = one(f"ports: [{port}]").ports
    assert (published.publish, published.port, published.address or None) == (8099, 80, address)


@pytest.mark.parametrize(
    ("port", "published"),
    [
        ('"8000-8002:80-82"', [(8000, 80), (8001, 81), (8002, 82)]),
        ('"127.0.0.1:8000-8001:80-81/tcp"', [(8000, 80), (8001, 81)]),
        ('"80-81"', [(80, 80), (81, 81)]),
    ],
)
def test_each_port_of_a_range_is_published(port: str, published: list[tuple[int, int]]) -> None:
    assert [(entry.publish, entry.port) for entry in one(f"ports: [{port}]").ports] == published


@pytest.mark.parametrize("port", ["8000-8002:80-81", "8002-8000:82-80", "1-999:1-999"])
def test_ranges_of_two_lengths_or_of_too_many_ports_are_refused(port: str) -> None:
    _, _, faults = read_all(f'services: {{web: {{image: web, ports: ["{port}"]}}}}')
    assert [fault for fault in faults if "both port ranges must have the same length" in fault]


def test_what_compose_does_anyway_is_done_without_a_word() -> None:
    service = one("network_mode: none, user: app, logging: {driver: json-file}")
    assert (service.network, service.user) == (Network.NONE, "app")
    assert one("network_mode: bridge").network is Network.DEFAULT
    assert one("expose: [80, 81], pull_policy: always").port == 80


def test_a_port_at_something_that_is_no_address_is_refused() -> None:
    _, _, faults = read_all('services: {web: {image: web, ports: ["home:8099:80"]}}')
    assert [fault for fault in faults if "'home' is not an IP address" in fault]


def test_a_service_may_be_root_and_ask_for_the_capabilities_that_root_has_here() -> None:
    for user in ("root", '"0"', '"0:0"'):
        text = (
            f"services: {{web: {{image: web, user: {user}, cap_add: [CHOWN, cap_setuid, NET_BIND_SERVICE]}}}}"
        )
        workloads, lost, faults = read_all(text)
        assert (workloads["web"].user, lost, faults) == (user.strip('"'), [], [])
    _, _, faults = read_all("services: {web: {image: web, cap_add: [CHOWN, SYS_ADMIN]}}")
    assert [fault for fault in faults if "cap_add" in fault]


def test_a_service_starts_as_compose_starts_it() -> None:
    options = one(
        "entrypoint: /start.sh --now, working_dir: /app, hostname: mail.example.com, shm_size: 64m,"
        ' extra_hosts: ["nas:192.0.2.7", "hub=::1"]'
    ).container
    assert options == ContainerOptions(
        entrypoint=("/start.sh", "--now"),
        init=False,
        directory="/app",
        hostname="mail.example.com",
        shm_mb=68,
        hosts={"nas": "192.0.2.7", "hub": "::1"},
    )
    assert one("init: true").container == ContainerOptions(init=True)
    assert one("read_only: true").container == ContainerOptions(init=False, read_only=True)


def test_a_service_that_asks_for_input_or_a_terminal_gets_an_open_input() -> None:
    for keys in ("stdin_open: true", "tty: true", "stdin_open: true, tty: false"):
        assert read_all(f"services: {{web: {{image: web, {keys}}}}}")[0]["web"].container == ContainerOptions(
            init=False, stdin=True
        )
    assert one("stdin_open: false").container == ContainerOptions(init=False)


def test_services_find_each_other_by_all_names_that_compose_knows() -> None:
    text = """
services:
  my_web: {image: w, links: ["db:store"], networks: {front: {aliases: [site]}}, depends_on: [db]}
  db: {image: d, container_name: db-1, networks: [front]}
networks: {front: }
"""
    workloads, lost, wrong = read_all(text)
    assert not lost + wrong
    assert workloads["my-web"].together.for_node() == Together(("my_web", "site"), {"db": Condition.STARTED})
    assert workloads["db"].together.for_node() == Together(("db", "store", "db-1"))


@pytest.mark.parametrize(
    ("needed", "told"),
    [
        ("a: {depends_on: [nobody], image: i}", "there is no service nobody"),
        ("a: {depends_on: [b], image: i}, b: {depends_on: [c], image: i}, c: {depends_on: [a], image: i}",
         "a and b depend on each other, so neither can start"),
        ("a: {depends_on: {b: {condition: well}}, image: i}, b: {image: i}", "unknown condition 'well'"),
    ],
)  # fmt: skip
def test_a_service_that_would_wait_for_ever_is_refused(needed: str, told: str) -> None:
    _, _, wrong = read_all(f"services: {{{needed}}}")
    assert told in wrong[0]


def test_a_service_that_may_be_missing_is_not_waited_for() -> None:
    text = "services: {a: {image: i, depends_on: {b: {condition: service_healthy, required: false}}}}"
    workloads, _, wrong = read_all(text)
    assert not wrong
    assert workloads["a"].together.for_node() == Together(("a",))


def test_services_spread_over_nodes_when_the_file_says_so() -> None:
    needs = "depends_on: {b: {condition: service_healthy}}"
    text = f"x-together: false\nservices: {{a: {{image: i, {needs}}}, b: {{image: i}}}}"
    workloads, lost, wrong = read_all(text)
    assert not wrong
    assert [line.split()[1] for line in lost] == ["x-together", "services.a.depends_on.b"]
    assert not workloads["a"].together


def test_what_an_owner_may_allow_is_asked_for_and_can_be_left_out() -> None:
    text = """
services:
  home: {image: h, network_mode: host, ports: ["8123:8123"]}
  vpn: {image: v, cap_add: [NET_ADMIN, CHOWN], sysctls: [net.ipv4.ip_forward=1]}
  other: {image: o, cap_add: [CAP_NET_ADMIN, SYS_ADMIN], sysctls: {vm.swappiness: 1, net.core.somaxconn: 9}}
  spared: {image: s, cap_add: [SYS_MODULE, SYS_TIME, SYS_NICE], volumes: ["/lib/modules:/lib/modules:ro"]}
"""
    workloads, lost, wrong = read_all(text)
    assert (workloads["home"].network, workloads["home"].ports) == (Network.HOST, ())
    options = workloads["vpn"].container
    assert (options.net_admin, options.sysctls) == (True, {"net.ipv4.ip_forward": "1"})
    options = workloads["other"].container
    assert (options.net_admin, options.sysctls) == (True, {"net.core.somaxconn": "9"})
    assert [line.split()[1] for line in lost] == [
        "services.home.ports",
        *(f"services.spared.cap_add[{n}]" for n in range(3)),
    ]
    assert [line.split()[1] for line in wrong] == [
        "services.other.cap_add[1]", "services.other.sysctls.vm.swappiness",
    ]  # fmt: skip
    asks = convert(read(text.encode())[0], AROUND, load, "shop").asks
    assert [ask.fault.path for ask in asks] == [
        "services.home.network_mode", "services.vpn.cap_add[0]", "services.vpn.sysctls",
        "services.other.cap_add[0]",
    ]  # fmt: skip


def test_a_service_has_the_network_of_another_one() -> None:
    text = "services: {vpn: {image: v, container_name: gate}, %s: {image: t, network_mode: '%s'}}"
    for mode in ("service:vpn", "container:gate"):
        workloads, lost, wrong = read_all(text % ("torrent", mode))
        assert not lost + wrong
        together = workloads["torrent"].together
        assert (together.network_of, together.after) == (mode.partition(":")[2], {"vpn": Condition.STARTED})
    _, _, wrong = read_all(text % ("torrent", "container:other"))
    assert wrong == [
        "1 services.torrent cannot share the network of other: this file has no other service with that name"
    ]


def test_processes_have_the_limits_of_the_file() -> None:
    text = "services: {db: {image: d, ulimits: {nofile: {soft: 1024, hard: 262144}, memlock: -1, rtprio: 9}}}"
    workloads, lost, wrong = read_all(text)
    assert workloads["db"].container.ulimits == {"nofile": 262144, "memlock": -1}
    assert not wrong
    assert [line.split()[1] for line in lost] == ["services.db.ulimits.rtprio"]


def test_all_variables_that_are_not_set_stand_in_one_warning() -> None:
    names = [f"V{number:02}" for number in range(38)]
    environment = ", ".join(f"{name}: '${name}'" for name in names)
    _, lost, wrong = read_all(f"services: {{web: {{image: web, environment: {{{environment}}}}}}}")
    unset = f"{', '.join(names[:12])} and 26 more"
    assert lost == [
        (
            "1 services.web.environment.V00 and other fields use empty values for variables that are not "
            f"set: {unset}"
        )
    ]
    assert not wrong


def test_two_services_that_publish_the_same_port_are_refused_with_both_lines() -> None:
    _, _, wrong = read_all("""
services:
  web: {image: w, ports: ["80:80", "53:53/udp", "[::]:81:81", "0.0.0.0:81:81"]}
  api: {image: a, ports: ["8080:80", "80:8000", "53:53"]}
""")
    assert wrong == [
        "4 services.api.ports[1] port 80 is already published for web in line 3: choose another port"
    ]


@pytest.mark.parametrize("port", ['"3100"', "{target: 3100}", '"127.0.0.1::3100"', '"3100-3100"'])
def test_a_port_without_a_number_outside_is_published_under_its_own_unless_somebody_has_it(port: str) -> None:
    text = "services: {a: {image: a, ports: [%s]}, b: {image: b, ports: ['%s:80']}}"
    workloads, lost, wrong = read_all(text % (port, 80))
    assert [(entry.publish, entry.port) for entry in workloads["a"].ports] == [(3100, 3100)]
    assert not lost + wrong
    workloads, lost, wrong = read_all(text % (port, 3100))
    assert workloads["a"].ports == ()
    assert (
        "is not published: b already uses port 3100. To publish on another port, write  PORT:3100" in lost[0]
    )
    assert not wrong
    root, _ = read((text % (port, 80)).encode())
    taken = convert(root, {}, load, "shop", taken=lambda app: {(3100, False): f"not {app}"})
    assert "not shop already uses port 3100" in taken.lost[0].text


def test_a_service_without_an_image_is_told_so_once() -> None:
    _, _, wrong = read_all("services: {a: {command: serve, init: true}, b: {image: , ports: [80]}}")
    assert wrong == [f"1 services.{name} the service must have an image or a build section" for name in "ab"]


def with_network(service: str, network: str) -> tuple[SubmitRequest, list[str]]:
    workloads, lost, wrong = read_all(
        f"services: {{web: {{image: web, {service}}}}}\nnetworks: {{{network}}}"
    )
    assert not wrong
    return workloads["web"], lost


def test_ports_are_published_only_where_docker_would() -> None:
    ports = 'ports: ["8080:80", 81, "10.0.0.1:82:82", {target: 83, published: 84}]'
    binding = "default: {driver_opts: {com.docker.network.bridge.host_binding_ipv4: 127.0.0.1}}"
    web, lost = with_network(ports, binding)
    addresses = {port.port: port.address for port in web.ports}
    assert (addresses, lost) == ({80: "127.0.0.1", 81: "127.0.0.1", 82: "10.0.0.1", 83: "127.0.0.1"}, [])
    web, lost = with_network(f"{ports}, networks: [back]", "back: {internal: true}")
    assert not web.ports
    assert [line.split()[1] for line in lost] == ["services.web.ports"]
    web, lost = with_network(f"{ports}, networks: [back, default]", "back: {internal: true}")
    assert (len(web.ports), lost) == (4, [])


@pytest.mark.parametrize(
    ("service", "network", "path"),
    [
        ("networks: {lan: {ipv4_address: 10.2.0.2}}", "lan: {}", "services.web.networks.lan.ipv4_address"),
        ("networks: [lan]", "lan: {driver: macvlan}", "networks.lan.driver"),
        ("networks: [proxy]", "proxy: {external: true}", "networks.proxy.external"),
        ('restart: "on-failure:2"', "", "services.web.restart"),
        (
            "deploy: {restart_policy: {max_attempts: 1}}",
            "",
            "services.web.deploy.restart_policy.max_attempts",
        ),
        ("deploy: {restart_policy: {delay: 60s}}", "", "services.web.deploy.restart_policy.delay"),
        ("logging: {driver: none}", "", "services.web.logging.driver"),
        ('cpuset: "0"', "", "services.web.cpuset"),
        ('tmpfs: "/t:noexec,mode=700"', "", "services.web.tmpfs"),
        ("labels: [traefik.enable=true]", "", "services.web.labels"),
        ("ports: ['2525:25']", "", "services.web.ports[0]"),
    ],
)
def test_what_would_change_something_is_not_left_out_silently(service: str, network: str, path: str) -> None:
    (notice,) = with_network(service, network)[1]
    assert notice.split()[1] == path


def test_what_holds_anyway_gives_no_warning() -> None:
    one('cap_drop: [ALL], user: "1000", devices: ["/dev/sda:/dev/sda:rwm", /dev/sdb]')
    one("cap_drop: [NET_RAW], labels: {traefik.enable: false}, healthcheck: {test: redis-cli ping -h db}")


def test_a_part_of_a_volume_is_refused_and_not_mounted_whole() -> None:
    mount = "{type: volume, source: data, target: /data, volume: {subpath: web}}"
    _, _, (wrong,) = read_all(f"services: {{web: {{image: web, volumes: [{mount}]}}}}")
    assert "volume.subpath mounting a subfolder of a volume" in wrong


def test_directories_in_memory_get_the_size_that_the_file_names() -> None:
    web = one('tmpfs: ["/a:rw,size=100m"], volumes: [{type: tmpfs, target: /b, tmpfs: {size: 1000000000}}]')
    assert (web.scratch, web.container.scratch_mb) == (("/a", "/b"), 1105)


def test_notices_about_keys_in_a_list_name_those_keys() -> None:
    paths = ["services.a.secrets[0].uid", "services.a.secrets[1].uid", "services.a.secrets[0].mode"]
    notices = grouped(
        classify(Harmless.DETAIL, Fault(number, path, "is ignored")) for number, path in enumerate(paths)
    )
    assert [notice.path for notice in notices] == ["services.a.secrets.uid (2 entries)", paths[2]]


@pytest.mark.parametrize(
    ("line", "said"),
    [
        ("cap_add: [SYS_ADMIN]", "the capability SYS_ADMIN"),
        ("ipc: host", "the host's IPC namespace"),
        ("volumes: ['/run/user/1000/podman/podman.sock:/s:ro']", "the container engine's socket"),
        ("volumes: ['/var/lib:/s:ro']", "no node can share /var/lib"),
        (f"networks: {{default: {{aliases: {[f'n{number}' for number in range(40)]}}}}}", "41 names"),
    ],
)
def test_a_refusal_says_what_is_refused(line: str, said: str) -> None:
    (wrong,) = read_all(f"services:\n  web:\n    image: web\n    {line}\n")[2]
    assert said in wrong


def test_a_merge_of_a_list_of_texts_is_one_fault_at_its_own_line() -> None:
    _, faults = read(b"x-l: &l\n  - A=1\n  - B=2\nenv:\n  <<: *l\n", "compose.yaml")
    assert [fault.line for fault in faults] == [5]
