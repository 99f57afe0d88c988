"""Units, scripts and files of settings say what they should to the programs that read them."""

from __future__ import annotations

import shutil
import subprocess
from pathlib import Path

import pytest

from swarmlet.boot import scripts, units
from swarmlet.boot.service import AGENT, CLUSTER, Needs, Service, options_in
from swarmlet.config import service_settings

ROOT = Path(__file__).parents[3]
NODE = Service(AGENT, ("/bin/true",), (), "/var/lib/swarmlet")
PROCESSORS = ("x86_64", "arm64", "armv7")
ODD = '/srv/ana\'s "100%" $HOME `id` \\'


def lines(unit: str) -> list[str]:
    return [line for line in unit.splitlines() if line and not line.startswith("#")]


def last(unit: str, name: str) -> str:
    return [line.partition("=")[2] for line in lines(unit) if line.startswith(f"{name}=")][-1]


def test_the_agents_unit_keeps_all_hardening_of_the_pip_form_and_has_no_token():
    unit = units.system_unit(NODE)
    lost = {line.partition("=")[0] for line in set(lines(units.AGENT_UNIT)) - set(lines(unit))}
    assert lost == {
        "ExecStart",
        "LoadCredential",
        "SetCredential",
        "Environment",
        "EnvironmentFile",
        "ExecPaths",
    }
    assert (last(unit, "DynamicUser"), last(unit, "ExecStart")) == ("yes", "/bin/true run")
    assert last(unit, "ExecPaths") == "/var/lib/swarmlet"


@pytest.mark.parametrize(
    ("changed", "name", "value"),
    [
        ({"data_dir": "/srv/node"}, "ReadWritePaths", "/srv/node"),
        ({"data_dir": "/srv/node"}, "User", ""),
        ({"needs": Needs(paths=("/root/node",))}, "ProtectHome", "read-only"),
        ({"needs": Needs(paths=("/rooted",))}, "ProtectHome", "yes"),
        ({"needs": Needs(paths=("/var/tmp/models",))}, "PrivateTmp", "no"),
        ({"needs": Needs(written=("/mnt/usb", "/srv/a b"))}, "ReadWritePaths", '-/mnt/usb "-/srv/a b"'),
        ({"needs": Needs(root=True)}, "DynamicUser", "no"),
        ({"needs": Needs(devices=True)}, "PrivateDevices", "no"),
        ({"needs": Needs(groups=(20, 44))}, "SupplementaryGroups", "20 44"),
        ({"needs": Needs(processor="arm64")}, "SystemCallArchitectures", "native arm64"),
        ({"needs": Needs(node=False)}, "MemoryDenyWriteExecute", "yes"),
    ],
)
def test_a_unit_opens_what_its_service_needs(changed, name, value):
    assert last(units.system_unit(NODE._replace(**changed)), name) == value


@pytest.mark.core
@pytest.mark.skipif(not shutil.which("systemd-analyze"), reason="systemd-analyze is not installed")
def test_systemd_accepts_the_units(tmp_path):
    odd = Service(CLUSTER, ("/bin/true",), ("--config", ODD), "/srv/100% mine", Needs(devices=True))
    texts = (units.system_unit(NODE), units.system_unit(odd), units.user_unit(NODE), units.user_unit(odd))
    texts += tuple(units.user_unit(NODE._replace(needs=Needs(processor=one))) for one in PROCESSORS)
    for number, text in enumerate(texts):
        (tmp_path / f"unit{number}.service").write_text(text)
    done = subprocess.run(
        ["systemd-analyze", "verify", *tmp_path.iterdir()], capture_output=True, text=True, check=False
    )
    assert [line for line in done.stderr.splitlines() if "unit" in line.partition(".service")[0][-6:]] == []


def test_only_our_own_files_are_known_and_give_their_options_back():
    service = Service(CLUSTER, ("/bin/true",), ("--no-node", "--config", ODD), "/srv")
    for text in (
        units.system_unit(service),
        scripts.keeper(service, "a", "b", "c"),
        scripts.openrc_script(service, "a", "b"),
    ):
        assert options_in(CLUSTER, text) == service.options
    assert options_in(AGENT, units.AGENT_UNIT) is None
    for program in (AGENT, CLUSTER):
        assert units.is_of_pip_form(program, (ROOT / f"deploy/{program}.service").read_text())
    assert not units.is_of_pip_form(AGENT, "[Service]\nExecStart=/usr/local/bin/swarmlet run\n")


def test_no_unit_names_root_as_its_user_and_each_lets_the_programs_of_work_start():
    of_root = units.system_unit(NODE._replace(needs=Needs(root=True)))
    for text in (of_root, units.AGENT_UNIT + units.CONTAINERS_UNIT):
        assert (last(text, "User"), units.runs_as_root(text)) == ("", True)
        assert last(text, "ExecPaths").endswith("/swarmlet")
    assert not units.runs_as_root(units.system_unit(NODE))


def test_every_unit_of_the_system_may_open_low_ports():
    needs = (Needs(), Needs(root=True), Needs(node=False))
    texts = [units.system_unit(NODE._replace(needs=need)) for need in needs]
    texts += [units.AGENT_UNIT + units.CONTAINERS_UNIT, (ROOT / "deploy/stratoswarm.service").read_text()]
    for text in texts:
        assert "AmbientCapabilities=CAP_NET_BIND_SERVICE" in lines(text)
        assert "CapabilityBoundingSet=CAP_NET_BIND_SERVICE" in lines(text)
        assert "CapabilityBoundingSet=" not in lines(text), "systemd adds lines up, until an empty one"


def test_units_with_a_node_let_it_block_metadata_and_give_each_process_its_own_proc():
    covering_proc = {"ProtectKernelTunables=yes", "ProtectKernelLogs=yes", "ProtectHostname=yes"}
    with_node = [units.system_unit(NODE._replace(needs=Needs(root=root))) for root in (False, True)]
    for text in (units.AGENT_UNIT, *with_node):
        assert "AmbientCapabilities=CAP_NET_ADMIN" in lines(text)
        assert last(text, "RestrictNamespaces") == "user mnt pid"
        assert covering_proc.isdisjoint(lines(text))
    alone = units.system_unit(NODE._replace(needs=Needs(node=False)))
    assert covering_proc <= {*lines(alone)}
    assert "CAP_NET_ADMIN" not in alone


def test_the_addition_for_containers_is_known_as_releases_wrote_it_and_not_after_an_edit():
    released = (
        "# For containers\n[Service]\nDynamicUser=no\nUser=root\n"
        "CapabilityBoundingSet=CAP_CHOWN CAP_DAC_OVERRIDE CAP_FOWNER CAP_KILL CAP_SETGID CAP_SETUID\n"
    )
    texts = (released, units.CONTAINERS_UNIT, f"{released}MemoryMax=1G\n", "")
    assert [units.is_containers_unit(text) for text in texts] == [True, True, False, False]


def test_under_selinux_a_unit_begins_with_a_program_of_the_system():
    service = Service(CLUSTER, ("/usr/local/lib/stratoswarm/stratoswarm",), ("--no-node",), "/srv")
    unit = units.system_unit(service, selinux=True)
    assert last(unit, "ExecStart") == "/usr/bin/env /usr/local/lib/stratoswarm/stratoswarm up --no-node"
    assert (last(unit, "SyslogIdentifier"), options_in(CLUSTER, unit)) == (CLUSTER, ("--no-node",))


def test_the_service_of_a_release_is_known():
    released = ROOT / "tests/released"
    options = options_in(CLUSTER, (released / "service-1.service").read_text())
    assert options == ("--no-node", "--config", "/etc/my cluster.toml")
    variables = service_settings.variables_in((released / "service-1.env").read_text())
    assert variables == {"STRATOSWARM_DATA_DIR": "/srv/my cluster", "STRATOSWARM_PORT": "7000"}


@pytest.mark.parametrize("value", ["plain", "", "a b", "#", ODD])
def test_a_shell_reads_a_setting_as_it_was_given(value):
    text = service_settings.with_variables("", {"NAME": value})
    assert service_settings.variables_in(text) == {"NAME": value}
    assert subprocess.check_output(["sh", "-c", text + 'printf %s "$NAME"'], text=True) == value


def test_a_change_of_settings_leaves_what_people_wrote():
    text = "# mine\nA='1'\n\nB=2\nC=3\n"
    assert (
        service_settings.with_variables(text, {"A": "1", "B": "9", "D": "4"}) == "# mine\nA='1'\n\nB=9\nD=4\n"
    )


def test_a_crontab_gets_one_line_and_keeps_the_others():
    others = scripts.crontab_with("MAILTO=ana\n@daily backup", CLUSTER, "/home/ana/cluster.sh")
    table = scripts.crontab_with(others, AGENT, "/home/100% ana/node.sh")
    assert r"@reboot /bin/sh '/home/100\% ana/node.sh'" in table
    assert scripts.crontab_with(table, AGENT, "/home/100% ana/node.sh") == table
    assert (scripts.is_in_crontab(table, AGENT), scripts.is_in_crontab(others, AGENT)) == (True, False)
    assert scripts.crontab_without(table, AGENT) == others


def test_a_unit_is_known_to_hide_what_edited_settings_name():
    needs = Needs(devices=True, paths=("/home/pi/garden",))
    closed = "PrivateTmp=yes\nPrivateDevices=yes\nProtectHome=yes"
    assert units.hidden(needs, closed) == "devices and home directories"
    assert units.hidden(needs, "PrivateTmp=yes\nPrivateDevices=no\nProtectHome=read-only") == ""
    assert units.hidden(Needs(), closed) == ""
