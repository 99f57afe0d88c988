"""What a Compose file asks for reaches the cluster, or ``deploy`` refuses it with the step that goes on."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

from swarmlet.manifests.compose.differences import Difference
from swarmlet.manifests.compose.service_keys import keys_of
from swarmlet.model.container_setup import EngineVolume, Hook, JoinedNetwork
from swarmlet.model.spec import HostAccess
from swarmlet.model.warning_classes import Chosen
from swarmlet.model.workload import privileges_of
from tests.unit.client.deploy.test_compose_project import asked, folder, refused  # noqa: F401 - a fixture

pytestmark = pytest.mark.usefixtures("folder")

SOCKET = "volumes: [/var/run/docker.sock:/var/run/docker.sock]"
NFS = "volumes: {v: {driver_opts: {type: nfs, o: 'addr=192.0.2.9', device: ':/films'}}}"
SUBNET = "networks: {n: {ipam: {config: [{subnet: %s}]}}}"


def write(web: str, top: str = "", **others: str) -> None:
    services = "".join(f"  {name}: {{image: app, {keys}}}\n" for name, keys in {"web": web, **others}.items())
    Path("compose.yaml").write_text(f"services:\n{services}{top}\n")


#: For each row: the keys of ``web``, the top of the file, and the word for ``--without``.
REFUSED = {
    Difference.SECCOMP_FILE: ("security_opt: ['seccomp=own.json']", "", "security_opt"),
    Difference.UNKNOWN: ("network_mode: office", "", "network_mode"),
    Difference.PLUGINS: ("use_api_socket: true", "", "use_api_socket"),
    Difference.GRACE: ("stop_grace_period: 20m", "", "stop_grace_period"),
    Difference.TEMPLATE: ("hostname: '{{.Node.ID}}'", "", "hostname"),
    Difference.VARIABLE_TEMPLATE: ("environment: {A: '{{.Task.Slot}}'}", "", "environment"),
    Difference.LOG_DRIVER: ("logging: {driver: syslog}", "", "logging"),
    Difference.SANDBOX: ("runtime: runsc", "", "runtime"),
    Difference.OTHER_NAMESPACE: ("userns_mode: keep-id", "", "userns_mode"),
    Difference.SECRET_MODE: ("secrets: [{source: s, mode: 0400}]", "secrets: {s: {file: file}}", "secrets"),
    Difference.SCRATCH_OPTIONS: ("tmpfs: '/t:noexec'", "", "tmpfs"),
    Difference.HOST_NAME: ("container_name: 'a b'", "", "container_name"),
    Difference.SECOND_ADDRESS: ("extra_hosts: {nas: [192.0.2.1, 192.0.2.2]}", "", "extra_hosts"),
    Difference.ADDRESS: ("mac_address: '02:42:ac:11:00:09'", "", "mac_address"),
    Difference.OUTSIDE_SUBNET: (
        "networks: {n: {ipv4_address: 10.9.0.2}}",
        SUBNET % "10.8.0.0/24",
        "networks",
    ),
    Difference.SUBNET: ("networks: [n]", SUBNET % "198.51.100.0/24", "networks"),
    Difference.NETWORK_OPTION: ("", "networks: {default: {enable_ipv6: true}}", "networks"),
    Difference.ONE_NETWORK: (
        "networks: [n]",
        "networks: {n: {internal: true}}\nx-together: false",
        "networks",
    ),
    Difference.TWO_EXTERNAL: (
        "networks: [n]",
        "networks: {n: {external: true}, default: {external: true}}",
        "networks",
    ),
    Difference.SPREAD_VPN: ("network_mode: 'service:db'", "x-together: false", "network_mode"),
    Difference.GLOBAL_VPN: ("network_mode: 'service:db', deploy: {mode: global}", "", "network_mode"),
    Difference.GLOBAL_JOB: (
        "depends_on: {db: {condition: service_completed_successfully}}, deploy: {mode: global}",
        "",
        "depends_on",
    ),
    Difference.LAN: ("networks: [n]", "networks: {n: {driver: macvlan}}", "networks"),
    Difference.EXTERNAL_LINKS: ("external_links: [redis]", "", "external_links"),
    Difference.EXTERNAL_VOLUME: ("volumes: [v:/v]", "volumes: {v: {external: true}}", "external"),
    Difference.SHARE: ("volumes: [v:/v]", NFS, "driver_opts"),
    Difference.VOLUME_DRIVER: ("volumes: [v:/v]", "volumes: {v: {driver: rclone}}", "driver"),
    Difference.NESTED: ("volumes: [./a:/a, other:/a/b, ./a/b:/b]", "", "volumes"),
    Difference.NO_COPY: ("volumes: ['v:/v:nocopy']", "volumes: {v: }", "volumes"),
    Difference.PLAIN_FILE: (
        "volumes: [./file:/f], deploy: {update_config: {order: start-first}}",
        "",
        "volumes",
    ),
}


@pytest.mark.parametrize("row", REFUSED, ids=lambda row: row.name)
def test_a_difference_that_changes_the_app_needs_its_option(
    row: Difference, capsys: pytest.CaptureFixture[str]
) -> None:
    web, top, key = REFUSED[row]
    Path("file").write_text("text")
    write(web, top, db="")
    assert row.effect is Chosen.WITHOUT
    assert f"stratoswarm deploy --without {key}  " in refused()
    assert asked("--without", key).keys() == {"web", "db"}
    said = capsys.readouterr().err
    assert row.text.partition("{}")[0].partition("  ")[0] in said
    assert "has no effect" not in said


def test_each_row_that_changes_the_app_is_tried() -> None:
    # These need labels, a privileged app, or a cluster with data.
    elsewhere = {
        Difference.SHORTER_GUARD,
        Difference.SOCKET_LABELS,
        Difference.HIDDEN_BY_SHARE,
    }
    changing = {row for row in Difference if row.effect is Chosen.WITHOUT}
    assert changing == REFUSED.keys() | elsewhere
    assert all(map(keys_of, changing))


@pytest.mark.parametrize("db", ["labels: [ofelia.enabled=true]", ""])
def test_a_service_that_looks_for_labels_through_the_socket_is_refused(db: str) -> None:
    write(SOCKET + ("" if db else ", environment: [COMPOSE_PROJECT_NAME=shop]"), db=db)
    assert "--privileged --without labels" in refused()
    assert "cannot find them by label" in refused("--privileged")
    assert privileges_of(asked("--privileged", "--without", "labels")["web"])


def test_a_printed_step_leaves_out_only_the_socket_and_says_if_it_removes_a_service() -> None:
    write("ports: ['80:80']", worker=SOCKET)
    assert re.findall(r"--without (\S+)", refused()) == ["volumes"]
    assert asked("--without", "volumes").keys() == {"web", "worker"}
    file = Path("compose.yaml")
    file.write_text(file.read_text().replace("worker: {image: app", "updater: {image: containrrr/watchtower"))
    assert re.search(r"--without updater .*leaves out the whole service updater", refused())


def test_a_key_is_not_taken_for_the_service_that_has_its_name() -> None:
    write("logging: {driver: syslog}", logging="")
    assert asked("--without", "logging").keys() == {"web", "logging"}


@pytest.mark.parametrize(
    "option", ["seccomp:unconfined", "apparmor=unconfined", "label:disable", "apparmor=own"]
)
def test_an_option_that_can_loosen_the_sandbox_needs_consent(option: str) -> None:
    write(f"security_opt: ['{option}', 'no-new-privileges:true']")
    assert "swarmlet privileged on" in refused()
    assert asked("--privileged")["web"].container.host.security_opt == (option, "no-new-privileges:true")
    assert asked("--without", "security_opt")["web"].container.host is None


def test_a_share_needs_consent_and_leaves_the_sandbox_as_it_is() -> None:
    write("volumes: ['v:/v:ro'], cap_drop: [ALL]", NFS)
    web = asked("--privileged")["web"]
    share = EngineVolume(
        "shop_v", "/v", read_only=True, type="nfs", device=":/films", options="addr=192.0.2.9"
    )
    assert (web.container.host, web.volumes) == (HostAccess(volumes=(share,), confined=True), ())
    assert web.container.cap_drop
    assert privileges_of(web) == ("the nfs mount :/films:ro",)


@pytest.mark.parametrize("more", ["", ", cap_add: [SYS_ADMIN]"])
def test_a_device_stays_read_only_also_in_a_privileged_service(more: str) -> None:
    write(f"devices: ['/dev/sda:/dev/disk:r', {{source: /dev/sdb, permissions: rm}}, /dev/sdc]{more}")
    assert asked("--privileged")["web"].container.read_only_devices == ("/dev/sda:/dev/disk", "/dev/sdb")


def test_a_hook_as_root_gets_its_capabilities_unless_the_file_forbids_new_privileges() -> None:
    hooks = "post_start: [{command: chown -R 1 /data, user: root}]"
    write(hooks, db=f"{hooks}, security_opt: [no-new-privileges]")
    web, db = (workload.container for workload in asked().values())
    assert web.post_start == (Hook(("chown", "-R", "1", "/data"), "root"),)
    assert (web.file_capabilities, db.file_capabilities) == (True, False)


def test_networks_that_separate_nothing_change_no_workload() -> None:
    write("networks: [a, b]", "networks: {a: , b: {internal: true}}", db="networks: [a]")
    assert [workload.together.networks for workload in asked().values()] == [(), ()]


def test_a_fixed_address_is_kept_free_of_other_services() -> None:
    write("networks: [n]", SUBNET % "10.8.0.0/24", db="networks: {n: {ipv4_address: 10.8.0.9}}")
    assert [workload.together.networks for workload in asked().values()] == [
        (JoinedNetwork("n", subnet="10.8.0.0/24", reserved=("10.8.0.9",)),),
        (JoinedNetwork("n", subnet="10.8.0.0/24", address="10.8.0.9"),),
    ]
    write("networks: {n: {ipv4_address: 10.8.0.9}}, scale: 2", SUBNET % "10.8.0.0/24")
    assert "only one container can have this address" in refused()


@pytest.mark.parametrize("top", ["", "x-together: false"])
def test_a_service_outside_an_external_network_is_kept_out_of_it(top: str) -> None:
    write("networks: [default, proxy]", f"networks: {{proxy: {{external: true}}}}\n{top}", db="")
    web, db = asked().values()
    assert (web.container.own_networks, db.container.own_networks) == (False, True)
    if not top:  # a forged address does not help in another network
        assert [[one.name for one in each.together.networks] for each in (web, db)] == [
            ["default", ""],
            ["default"],
        ]
