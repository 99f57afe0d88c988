"""Nodes and clusters come back after a power cut, in virtual machines: ``make proof ONLY=boot``.

The programs are made from this machine's images (``make images``).
"""

from __future__ import annotations

import json
import re
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path

import pytest

from swarmlet import __version__
from tests.fakes import https_proxy
from tests.fakes.ports import free_port
from tests.fakes.releases import Signer
from tests.image import programs
from tests.integration.harness import eventually
from tests.integration.joining.test_card import OWNERS, make_card
from tests.machines import roots
from tests.machines.machine import HOST, Machine
from tests.machines.roots import USER

pytestmark = [
    pytest.mark.proof("boot"),
    pytest.mark.timeout(1800),
]

PATH = 'PATH="$HOME/.local/bin:/usr/local/bin:$PATH"; '
CONNECTED = PATH + "swarmlet status -o json | grep '\"connected\": true'"
#: Lists all files of the disk that are named after the programs, and the lines in crontabs.
TRACES = (
    "find / -xdev \\( -name '*swarmlet*' -o -name '*stratoswarm*' \\) ! -path '/download/*';"
    " cat /var/spool/cron/crontabs/* 2>/dev/null | grep -v '^#'; ls /var/lib/systemd/linger 2>/dev/null; true"
)
#: Lets cloud-init read the boot partition, as Raspberry Pi OS does.
AS_ON_A_PI = """\
datasource_list: [NoCloud]
datasource: {NoCloud: {seedfrom: "file:///boot/firmware/"}}
network: {config: disabled}
"""
#: The agent's process, by its lock.
KILL = "kill -9 $(cat /var/lib/swarmlet/agent.lock ~/.local/state/swarmlet/agent.lock 2>/dev/null)"


class Cluster:
    """A coordinator on this host, which hands out the agent."""

    def __init__(self, directory: Path, agents: Path) -> None:
        self.port = free_port()
        self._variables = {"STRATOSWARM_DATA_DIR": str(directory), "STRATOSWARM_AGENTS_DIR": str(agents)}
        address = ("--bind", "127.0.0.1", "--port", str(self.port), "--advertise", f"{HOST}:{self.port}")
        self.ask("up", "-d", "--no-node", "--announce", "false", *address)

    def ask(self, *words: str) -> str:
        command = [sys.executable, "-m", "swarmlet.cli.cluster", *words]
        done = subprocess.run(command, env=self._variables, capture_output=True, text=True, check=False)
        assert done.returncode == 0, done.stderr
        return done.stdout

    def line(self, *options: str) -> str:
        return self.ask("cluster", "create-join-token", "--output", "curl", *options)

    def token(self, *options: str) -> str:
        return self.ask("cluster", "create-join-token", "-q", *options)

    def nodes(self) -> list[str]:
        return [node["name"] for node in json.loads(self.ask("nodes", "ls", "-o", "json"))["items"]]


@pytest.fixture(scope="module")
def files(tmp_path_factory) -> Path:
    """Return a directory like the archive of a release."""
    if lacking := roots.lacking():
        pytest.skip(f"virtual machines need {lacking}")
    directory = tmp_path_factory.mktemp("programs")
    programs.offer(directory, Signer(), __version__)
    programs.write(directory / "stratoswarm", tag="stratoswarm/coordinator:latest")
    return directory


@pytest.fixture
def cluster(tmp_path, files) -> Iterator[Cluster]:
    running = Cluster(tmp_path / "cluster", files)
    yield running
    running.ask("down")


@pytest.fixture
def boot(tmp_path, cluster) -> Iterator[Callable[..., Machine]]:
    with ExitStack() as stack:
        yield lambda disk, debian=12: stack.enter_context(
            Machine(disk, tmp_path / "device", kernel=roots.kernel(debian), reaches=[cluster.port])
        )


def download(device: Machine, files: Path, *names: str) -> None:
    for name in names:
        device.put(files / name, f"/download/{name}")
    device.run("chmod 755 /download /download/*; sync")


def without_sudo(device: Machine) -> None:
    device.run(f"rm /etc/sudoers.d/{USER}; sync")


def survives(device: Machine, cluster: Cluster, user: str, manager: str, line: str) -> None:
    """Type the line, and see the node come back with its work from a power cut and from its own death."""
    typed = device.run("sh", user=user, stdin=line)
    print(typed.text)
    assert typed.last_line == f"{manager} keeps swarmlet running, and starts it at every boot"
    device.power_cycle()
    # Before its user logs in. An emulated processor has no time for the agent while it runs  swarmlet status.
    has_connection = f"grep -qs ':{cluster.port:04X} 01 ' /proc/net/tcp /proc/net/tcp6"
    device.until(has_connection)
    device.until(CONNECTED, user=user)
    cluster.ask("run", "--name", "work", "--memory", "64m", "--", "/bin/sleep", "86399")
    device.until("ls /proc/*/cmdline | xargs grep -qs '8639[9]'")
    device.run(KILL, user=user)
    device.until(has_connection)
    device.until(CONNECTED, user=user)
    again = device.run(PATH + "swarmlet join --at-boot", user=user)
    assert again.last_line.startswith("nothing was changed"), again.text
    assert cluster.nodes() == ["device"]
    secret = re.search(r"swarm_join_\S+", line)[0][-40:]
    places = "/etc /var /run /home /root /tmp"
    assert not device.run(
        f"read -r s; find {places} -type f | xargs grep -lsF -e $s; true", stdin=secret
    ).text


def leaves_no_trace(device: Machine, user: str) -> None:
    print(device.run(PATH + "swarmlet leave --uninstall", user=user).text)
    assert device.run(TRACES).text == ""
    assert device.run("ls /proc/*/cmdline | xargs grep -ls -e 'swarml[e]t' -e '8639[9]'; true").text == ""


@pytest.mark.parametrize(
    "debian", [12, 11, 13], ids=["systemd 252", "systemd 247 and Linux 5.10", "systemd 257"]
)
def test_one_line_of_root_gives_a_node_that_stays(boot, cluster, debian):
    device = boot(roots.debian(debian), debian)
    survives(device, cluster, "root", "systemd", cluster.line())
    assert device.run("ps -o user= -p $(cat /var/lib/swarmlet/agent.lock)").text.strip() != "root"
    assert "systemd runs the agent and starts it at boot" in device.run("swarmlet doctor").text
    cluster.ask("secret", "set", "key", "--file", __file__)
    script = "whoami && test -s $SWARM_SECRETS/key && touch /tmp/a /dev/shm/a && ! unshare --user true"
    cluster.ask("run", "--wait", "--secret", "key", "--", "sh", "-c", script)
    assert "with sudo" in device.run("swarmlet status", user=USER, check=False).text
    device.run("systemctl stop swarmlet")
    assert "swarmlet join --at-boot" in device.run("swarmlet status", check=False).text
    leaves_no_trace(device, "root")


@pytest.mark.parametrize("debian", [12, 13])
def test_a_process_that_sends_and_closes_at_once_loses_nothing(boot, cluster, tmp_path, debian):
    """These kernels forget the user of a closed socket, and all workloads have the agent's user anyway."""
    device = boot(roots.debian(debian), debian)
    device.run("sh", stdin=cluster.line())
    listening = 'IO::Socket::INET->new(LocalAddr => "127.0.0.1:$ENV{SWARM_PORT}", Listen => 99)'
    sink = f"$| = 1; $s = {listening}; print qq(listening\\n); print <$c> while $c = $s->accept"
    address = "/dev/tcp/$(printenv SWARM_SERVICE_SINK | tr : /)"
    source = f"for n in $(seq 50); do until echo got $n >{address}; do sleep 1; done; done"
    workloads = {
        "sink": {"command": ["perl", "-MIO::Socket::INET", "-e", sink]},
        "source": {"command": ["bash", "-c", f"{source}; sleep 999"]},
    }
    cluster.ask("run", "--name", "stranger", "--", "/bin/sleep", "999")
    # The agent accepts connections before the sink listens, and a sender that never reads misses the reset.
    for some in ({"sink": workloads["sink"]}, workloads):
        (file := tmp_path / "post.json").write_text(json.dumps({"app": "post", "workloads": some}))
        cluster.ask("deploy", str(file))
        eventually(lambda: "listening" in cluster.ask("logs", "sink"), "the sink listening", 120)

    def is_accounted_for() -> bool:
        return cluster.ask("logs", "sink").count("got") == 50

    try:
        eventually(is_accounted_for, "all messages", 120)
    finally:
        print(cluster.ask("logs", "--app", "post"), cluster.ask("why", "source"))


@pytest.mark.parametrize("debian", [12, 11, 13])
def test_administrators_have_root_while_the_owner_allows_it(boot, cluster, debian):
    device = boot(roots.debian(debian), debian)
    device.run("sh", stdin=cluster.line("--privileged"))
    shell = ("nodes", "shell", "device", "--", "sh", "-c")
    assert cluster.ask(*shell, "touch /etc/written && id -u") == "0\n"

    # Like a workload without its sandbox, this has the agent's user and control group. It gets no challenge.
    call = "print substr(IO::Socket::UNIX->new(q(/run/swarmlet-root.sock))->getline, 4)"
    refused = device.run(
        "agent=$(cat /var/lib/swarmlet/agent.lock)"
        " && echo $$ >/sys/fs/cgroup$(sed -n s/^0:://p /proc/$agent/cgroup)/cgroup.procs"
        f" && setpriv --reuid $(($(ps -o uid= -p $agent))) perl -MIO::Socket::UNIX -e '{call}'"
    )
    assert refused.text == "{}"

    with ThreadPoolExecutor() as pool:
        rebooted = pool.submit(cluster.ask, "nodes", "reboot", "device", "--yes")
        device.await_reboot()
        rebooted.result()
    assert cluster.ask(*shell, "ls /etc/written") == "/etc/written\n"

    device.run("swarmlet privileged off && ! ls /run/swarmlet-root.sock")
    with pytest.raises(AssertionError, match="sudo swarmlet privileged on"):
        cluster.ask(*shell, "true")
    device.run("swarmlet privileged on")
    cluster.ask(*shell, "true")
    leaves_no_trace(device, "root")


def test_a_user_without_sudo_gets_a_unit_that_lingers(boot, cluster):
    device = boot(roots.debian(12, "polkitd"))
    without_sudo(device)
    survives(device, cluster, USER, "systemd", cluster.line())
    leaves_no_trace(device, USER)


def test_a_user_who_may_not_linger_gets_a_line_beside_the_others_in_the_crontab(boot, cluster):
    device = boot(roots.debian())
    without_sudo(device)
    device.run("echo '@daily true' | crontab -", user=USER)
    survives(device, cluster, USER, "cron", cluster.line())
    device.run(PATH + "swarmlet leave --uninstall", user=USER)
    assert device.run(TRACES).text == "@daily true\n"


def test_openrc_keeps_a_node_among_busybox_and_musl(boot, cluster):
    device = boot(roots.alpine())
    refused = device.run("sh", user=USER, stdin=cluster.line(), check=False)
    assert "SWL-330" in refused.text
    device.run(f"rm -r /home/{USER}/.local")  # where the download unpacked itself
    survives(device, cluster, "root", "OpenRC", cluster.line())
    leaves_no_trace(device, "root")


def test_cron_keeps_the_node_of_root_where_nothing_else_can(boot, cluster):
    device = boot(roots.cron_only())
    assert "restart policy" in device.run("container=podman sh", stdin=cluster.line(), check=False).text
    survives(device, cluster, "root", "cron", cluster.line())
    leaves_no_trace(device, "root")


def test_bad_input_leaves_nothing_half_installed(boot, cluster, files):
    device = boot(roots.debian())
    download(device, files, "swarmlet-x86_64")
    join = "/download/swarmlet-x86_64 join --at-boot --token-file -"
    device.run("/download/swarmlet-x86_64 --version")
    before, foreign, token = device.run(TRACES).text, cluster.token("--cidr", "192.0.2.0/24"), cluster.token()

    def fails(command: str, stdin: str, code: int, words: str) -> None:
        done = device.run(command, stdin=stdin, check=False)
        print(done.text)
        assert (done.code, words in done.text) == (code, True)
        assert device.run(TRACES).text in {before, ""}  # a join that is undone removes its unpacked copy too

    fails(join, foreign, 4, "SWL-107")
    fails(f"{join} --max-cpu-cores many", token, 2, "SWL-401")
    fails(f"{join} --api-port 22", token, 1, "SWL-304")
    device.run("mount --bind -o ro /etc /etc")
    fails(join, token, 1, "read-only file system")
    device.run(
        "umount /etc; mount -t tmpfs -o size=1m full /usr/local/bin; mount -t tmpfs -o noexec other /opt"
    )
    device.run(join, stdin=token)
    assert "ExecStart=/var/local/bin/swarmlet run" in device.run("systemctl cat swarmlet").text

    # A setting with which the service cannot start is taken back, and the node goes on.
    wrong = device.run("/var/local/bin/swarmlet join --at-boot --api-port 22", check=False)
    print(wrong.text)
    assert (wrong.code, "SWL-304" in wrong.text, "SWL-334" in wrong.text) == (1, True, True)
    device.until(CONNECTED.replace("swarmlet", "/var/local/bin/swarmlet"))
    assert "SWL-332" in device.run(join, user=USER, stdin=cluster.token(), check=False).text


def test_a_device_that_was_removed_joins_again_and_gets_docker_with_its_new_token(boot, cluster):
    device = boot(roots.debian())
    device.run("sh", stdin=cluster.line())
    cluster.ask("nodes", "rm", "device")
    device.until("systemctl is-failed swarmlet")
    removed = device.run("sh", stdin=cluster.line(), check=False)
    assert (removed.code, "SWL-207" in removed.text) == (4, True), removed.text
    assert "removed the system service" in device.run("swarmlet leave").text
    find = f"swarmlet discover-and-join --at-boot --token-file - --cluster {HOST}:{cluster.port}"
    print(device.run(find, stdin=cluster.token("--allow", "docker")).text)
    assert device.run("swarmlet join --at-boot").last_line.startswith("nothing was changed")
    assert device.run("ps -o user= -p $(cat /var/lib/swarmlet/agent.lock)").text.strip() == "root"
    device.run("echo SWARM_MAX_MEMORY_MB=100 >>/etc/swarmlet/swarmlet.env; swarmlet join --at-boot")
    assert '"memory_mb": 100' in device.run("swarmlet status -o json").text
    leaves_no_trace(device, "root")


def test_a_service_takes_over_a_running_agent_with_its_directory_and_settings(boot, cluster, files):
    device = boot(roots.debian())
    download(device, files, "swarmlet-x86_64")
    plain = (
        "SWARM_MAX_MEMORY_MB=200 /download/swarmlet-x86_64 join --token-file /root/token --max-cpu-cores 0.5"
    )
    device.run("umask 077; cat >/root/token", stdin=cluster.token())
    device.run(f"{plain} --data-dir '/srv/my node' >/root/said 2>&1 </dev/null &")
    assert (
        "join --data-dir '/srv/my node' --at-boot"
        in device.until("grep 'when the machine shuts down' /root/said").text
    )
    cluster.ask(
        "run", "--name", "work", "--volume", "data:data", "--", "/bin/sh", "-c", "date >data/day; sleep 86399"
    )
    device.until("ls '/srv/my node'/volumes/*/*/data/day")
    assert "replacing the running agent" in device.run("/download/swarmlet-x86_64 join --at-boot").text
    device.power_cycle()
    device.until(CONNECTED)
    status = json.loads(device.run("swarmlet status -o json 2>/dev/null").text)
    assert (status["data_dir"], status["limits"]) == ("/srv/my node", {"memory_mb": 200, "cpu_cores": 0.5})
    assert cluster.nodes() == ["device"]
    assert "kept the volumes that contain data: data of work" in device.run("swarmlet leave --uninstall").text
    assert device.run("ls '/srv/my node'").text.split() == ["volumes", "volumes-known"]


def test_folders_that_are_shared_under_a_system_unit_get_backups_also_after_a_power_cut(boot, cluster):
    device = boot(roots.debian(13), 13)
    device.run("sh", stdin=cluster.line("--allow", "device"))
    script = "date >data/day; sleep 86399"
    cluster.ask(
        "run", "--name", "work", "--restart", "always", "--volume", "data:data", "--", "sh", "-c", script
    )
    folders = {"backups": "/srv/backups", "copies": f"/home/{USER}/copies"}
    for path in folders.values():
        print(device.run(f"sudo swarmlet share {path}", user=USER).text)
    for count in (1, 2):
        device.until(CONNECTED)
        device.until("pgrep -f '8639[9]'")
        for name, path in folders.items():
            cluster.ask("backup", "work", "--folder", name)
            assert len(device.run(f"sync; ls {path}/*.tar").text.split()) == count
        device.power_cycle()
    device.until(CONNECTED)
    device.until("pgrep -f '8639[9]'")
    cluster.ask("restore", "work", "--folder", "copies", "--replace")


def test_a_service_keeps_the_proxy_through_which_its_device_joined(tmp_path, cluster, files):
    with ExitStack() as stack:
        port = free_port()
        words = [sys.executable, https_proxy.__file__, f"127.0.0.1:{port}", "127.0.0.1"]
        stack.callback(stack.enter_context(subprocess.Popen(words)).kill)
        device = stack.enter_context(Machine(roots.debian(), tmp_path / "device", reaches=[port]))
        download(device, files, "swarmlet-x86_64")
        join = "/download/swarmlet-x86_64 join --at-boot --token-file -"
        proxy = f"https_proxy=http://ana:p%40ss@{HOST}:{port}"
        print(device.run(f"sudo env {proxy} {join}", user=USER, stdin=cluster.token()).text)
        device.power_cycle()
        device.until(CONNECTED)
        cluster.ask("run", "--wait", "--", "sh", "-c", 'test -z "$https_proxy"')
        assert not device.run("grep -rls p%40ss /etc /run; true", user=USER).text
        assert "p%40ss" not in device.run("journalctl -u swarmlet; systemctl show swarmlet").text
        assert device.run("swarmlet join --at-boot").last_line.startswith("nothing was changed")


def test_the_cluster_of_root_comes_back_and_can_be_stopped_and_removed(boot, files):
    device = boot(roots.debian())
    download(device, files, "stratoswarm", "swarmlet-x86_64", "swarmlet-x86_64.sig")
    typed = device.run(
        "sudo /download/stratoswarm up --at-boot --second-port 443 && sudo rm -r /download", user=USER
    )
    print(typed.text)
    assert typed.last_line == "systemd keeps stratoswarm running, and starts it at every boot"
    device.power_cycle()
    device.until(CONNECTED)
    assert device.run("stratoswarm nodes ls -o name", user=USER).text.split() == ["device"]
    assert "0.0.0.0:443" in device.run("stratoswarm cluster status").text
    assert "join.sh" in device.run("stratoswarm cluster create-join-token --output curl").text
    device.run("stratoswarm run --name work --memory 64m -- /bin/sleep 86399")
    device.until("pgrep -f '8639[9]'")
    print(device.run("swarmlet doctor", check=False).text)
    assert device.run("stratoswarm up --at-boot").last_line.startswith("nothing was changed")
    assert "sudo stratoswarm up" in device.run("stratoswarm up --at-boot", user=USER, check=False).text
    assert "SWL-332" in device.run("swarmlet join --at-boot", check=False).text
    assert "it starts at every boot" in device.run("stratoswarm down").text
    assert "systemd keeps the cluster running" in device.run("stratoswarm up").last_line
    assert "no longer starts at boot" in device.run("stratoswarm down --not-at-boot").text
    assert device.run("find /etc -name '*swarm*'; pgrep -f 'swar[m]'; true").text.count("/etc") == 0
    assert "stratoswarm up --at-boot" in device.run("stratoswarm up -d").last_line


def test_a_coordinator_without_a_node_runs_as_its_own_user(boot, files):
    device = boot(roots.debian(13), 13)
    download(device, files, "stratoswarm")
    device.run("/download/stratoswarm up -d --no-node --port 7000")
    assert "replacing the running cluster" in device.run("/download/stratoswarm up --at-boot").text
    device.power_cycle()
    assert "0.0.0.0:7000" in device.until("stratoswarm cluster status").text
    assert device.run("ps -o user= -p $(cat /var/lib/stratoswarm/coordinator.lock)").text.strip() != "root"
    assert "--at-boot" in device.run("stratoswarm down; stratoswarm up --port 7001", check=False).last_line
    device.run(
        "stratoswarm up --accept-clock && stratoswarm down --not-at-boot && stratoswarm up -d --no-node"
    )


def test_sudo_starts_the_cluster_in_the_users_home_and_no_second_one(boot, files):
    device = boot(roots.debian())
    download(device, files, "stratoswarm")
    plain = device.run(
        "SWARM_NODE_NAME=kitchen /download/stratoswarm up -d --port 7000 --name home", user=USER
    )
    assert plain.last_line.endswith("/download/stratoswarm up --at-boot --port 7000")
    assert "SWL-332" in device.run("/download/stratoswarm up --at-boot", check=False).text
    wrong = device.run("sudo /download/stratoswarm up --at-boot --second-port 80", user=USER, check=False)
    print(wrong.text)
    assert (wrong.code, "SWL-305" in wrong.text) == (1, True)
    print(device.run("sudo /download/stratoswarm up --at-boot", user=USER).text)
    device.power_cycle()
    device.until("pgrep -f 'swarml[e]t'")
    device.until(CONNECTED, user=USER)
    assert "0.0.0.0:7000" in device.run(PATH + "stratoswarm cluster status", user=USER).text
    assert device.run(PATH + "stratoswarm nodes ls -o name", user=USER).text.split() == ["kitchen"]
    device.run("! test -e /var/lib/stratoswarm")


def test_the_units_of_the_install_script_are_taken_over(boot, cluster, files):
    device = boot(roots.debian())
    download(device, files, "stratoswarm", "swarmlet-x86_64")
    for name in ("swarmlet", "stratoswarm"):
        device.put(
            Path(__file__).parents[3] / f"deploy/{name}.service", f"/etc/systemd/system/{name}.service"
        )
    device.run(
        "umask 077; mkdir /etc/swarmlet; cat >/etc/swarmlet/token", stdin=cluster.token("--allow", "docker")
    )
    device.run(  # these files stand in for those that pip would install
        "/download/stratoswarm --version; /download/swarmlet-x86_64 --version; cd /usr/local/lib/swarmlet;"
        " mkdir bin; cp /download/stratoswarm bin; cp /download/swarmlet-x86_64 bin/swarmlet;"
        " ln -s $PWD/bin/* /usr/local/bin; systemctl enable --now swarmlet stratoswarm"
    )
    identity = device.until("stratoswarm cluster status | grep ^key").text
    device.run("/download/swarmlet-x86_64 join --at-boot; systemctl stop stratoswarm")
    assert "systemd keeps the cluster running" in device.run("stratoswarm up").last_line
    device.run("stratoswarm up --at-boot --second-port 7443")
    device.power_cycle()
    device.until(CONNECTED)
    status = device.until("stratoswarm cluster status").text
    assert (identity in status, ":7443" in status, cluster.nodes()) == (True, True, ["device"])
    device.run("swarmlet leave --uninstall; ! test -e /etc/swarmlet/token && stratoswarm cluster status")


@pytest.mark.parametrize("debian", [12, 13], ids=["systemd 252", "systemd 257"])
def test_a_unit_takes_updates_through_a_power_cut_and_goes_back_from_a_broken_one(tmp_path, files, debian):
    agents, signer = tmp_path / "agents", Signer()
    programs.offer(agents, signer, __version__)
    cluster = Cluster(tmp_path / "cluster", agents)
    state = "/var/lib/swarmlet/programs/state.json"

    def is_the_service(version: str) -> None:
        device.until(
            f"readlink /proc/$(systemctl show -P MainPID swarmlet)/exe | grep programs/{version}/", 600
        )
        device.until(CONNECTED)
        # The coordinator refuses another update until it has seen the outcome of this one.
        status = ("nodes", "update", "--status", "-o", "json")
        eventually(lambda: json.loads(cluster.ask(*status))["state"] != "running", "the update ending", 120)

    with ExitStack() as stack:
        stack.callback(cluster.ask, "down")
        kernel, clock = roots.kernel(debian), ("-rtc", "base=1970-01-02")
        device = stack.enter_context(
            Machine(
                roots.debian(debian),
                tmp_path / "device",
                kernel=kernel,
                reaches=[cluster.port],
                options=clock,
            )
        )
        device.run("date -s 1970-01-02; sh", stdin=cluster.line())
        (tmp_path / "work.py").write_text("import sys, time; print(sys.prefix); time.sleep(86399)")
        cluster.ask("run", "--name", "work", "--restart", "always", "--python", str(tmp_path / "work.py"))

        programs.offer(agents, signer, "0.9.0")
        cluster.ask("nodes", "update", "--detach")
        device.until(f"grep '\"begun\":true' {state}", 600)
        device.power_cycle()
        is_the_service("0.9.0")

        programs.offer(agents, signer, "0.9.1", "crashes")
        cluster.ask("nodes", "update", "--detach")
        device.until(f"grep 'exited with code 3' {state}", 600)
        is_the_service("0.9.0")

        programs.offer(agents, signer, "0.9.2")
        cluster.ask("nodes", "update")
        is_the_service("0.9.2")
        time.sleep(45)  # longer than systemd's watchdog waits
        shown = device.run("systemctl show -p NRestarts -p WatchdogUSec swarmlet").text.split()
        assert sorted(shown) == ["NRestarts=0", "WatchdogUSec=30s"], device.run(
            "journalctl -b -u swarmlet"
        ).text
        assert "programs/0.9.2" in cluster.ask("logs", "work")
        leaves_no_trace(device, "root")


def test_a_card_joins_by_cloud_init_and_keeps_the_login_of_its_owner(tmp_path, cluster) -> None:
    card = make_card(
        tmp_path, OWNERS.replace("gärtnerei", "garden").replace("packages:\n- avahi-daemon\n", "").encode()
    )
    (card / "meta-data").write_text("instance-id: card\n")
    (card / "swarmlet.cfg").write_text(AS_ON_A_PI)
    cluster.ask("cluster", "create-join-token", "--card", str(card))
    token = re.search(r"swarm_join_\S+", (card / "user-data").read_text())[0]
    disk = roots.debian(13, "cloud-init", "udev")
    device = Machine(disk, tmp_path / "device", kernel=roots.kernel(13), reaches=[cluster.port])
    copy = "mv /boot/firmware/swarmlet.cfg /etc/cloud/cloud.cfg.d/pi.cfg"
    assert device.run_unbooted(f"cp -r /mnt /boot/firmware && {copy}", card).code == 0
    with device:
        device.until("test -e /var/lib/cloud/instance/swarmlet-done", 900)
        for _ in range(2):
            device.until(CONNECTED)
            assert cluster.nodes() == ["garden"]
            said = device.run("hostname; getent shadow owner; cat ~owner/.ssh/authorized_keys").text
            assert re.match(
                r"garden\nowner:\$y\$j9T\$salt\$hash:.*\nssh-ed25519 AAAA owner@laptop\n", said
            ), said
            found = device.run("grep -rlF -f - /boot /etc /run /var", stdin=token, check=False)
            assert found.code, found.text
            device.run("cloud-init status --wait; sync", check=False)
            device.power_cycle()
