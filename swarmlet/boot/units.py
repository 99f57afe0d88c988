"""The texts of systemd's units: those of the pip forms, and those that ``--at-boot`` writes. Pure.

All of them work on systemd 247 to 257. An older systemd skips a line that it does not know.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from typing import Final

from swarmlet.boot.service import AGENT, KEPT, Needs, Service, heading
from swarmlet.system import capabilities

#: The token's file on the device, and the virtual environment of the pip form. Neither is in
#: ``/opt/swarmlet``, which is the data directory of the container form.
TOKEN_FILE: Final = "/etc/swarmlet/token"  # noqa: S105 - a path
VENV: Final = "/usr/local/lib/swarmlet"
UNIT_FILE: Final = "/etc/systemd/system/swarmlet.service"
DROP_IN_FILE: Final = f"{UNIT_FILE}.d/containers.conf"

_AGENT: Final = """\
[Unit]
Description=Swarmlet, this device as a member of a StratoSwarm cluster
# Not network-online.target: work that was assigned before a restart starts before there is any network.
After=network.target
# An ephemeral node that is stopped asks systemd whether the machine shuts down.
After=dbus.service
# On older kernels the agent cannot tell its workloads, which run as the same user, from itself.
AssertKernelVersion=>=5.9
StartLimitIntervalSec=0

[Service]
# The agent says READY when local work runs, WATCHDOG while it does, STOPPING when it ends.
Type=notify
NotifyAccess=main
WatchdogSec=30
"""

_CLUSTER: Final = """\
[Unit]
Description=StratoSwarm, the cluster on this machine
# The coordinator gives nodes the addresses that this machine has when it starts.
Wants=network-online.target
After=network-online.target
StartLimitIntervalSec=0

[Service]
Type=exec
"""

_RESTARTS: Final = """\
# Do not restart an agent that left the cluster (0), has a wrong setting (2) or was refused (4).
Restart=always
RestartSec=0.5
RestartPreventExitStatus=0 2 4
# An agent that was killed is back at once. One that failed by itself may fail again, and waits longer.
ExecStopPost=-/bin/sh -c 'case $$EXIT_STATUS in 0|2|4|KILL|ABRT|TERM) ;; *) sleep 4;; esac'
# The agent ends its process workloads itself. If it cannot, its guard does, a small process that must outlive
# the agent. The guard also ends containers in time that must not run on without the cluster.
KillMode=process
TimeoutStopSec=30

# The agent and its process workloads share these limits. If a workload runs out of memory, the agent goes on.
OOMPolicy=continue
Delegate=cpu memory pids
# To limit the agent and its processes together: MemoryMax=75%. SWARM_MAX_MEMORY_MB limits workloads only.
"""

_OWN_USER: Final = """\
# The agent gets its own user, without an account. Process workloads run as that user, each in a sandbox.
DynamicUser=yes
User=swarmlet
StateDirectory=swarmlet
StateDirectoryMode=0700
# For the last output and the secrets of containers: systemd empties this user's /dev/shm at every end.
RuntimeDirectory=swarmlet-kept
RuntimeDirectoryMode=0700
RuntimeDirectoryPreserve=yes
UMask=0077
# For container workloads see deploy/containers.conf. SupplementaryGroups=docker works too, but then process
# workloads may not make unix sockets, because they could use Docker through one.
# For workloads that use devices, beside SWARM_DEVICES=i2c among the settings:
#   PrivateDevices=no
#   DeviceAllow=/dev/i2c-1 rw
#   SupplementaryGroups=i2c
"""

#: The hardening that needs root to be set up, and that which the systemd of any user can apply.
_SYSTEM: Final = """\
# For published ports below 1024. Workloads do not get this capability.
CapabilityBoundingSet=CAP_NET_BIND_SERVICE
AmbientCapabilities=CAP_NET_BIND_SERVICE
NoNewPrivileges=yes
ProtectSystem=strict
ProtectHome=yes
PrivateTmp=yes
PrivateDevices=yes
ProtectClock=yes
ProtectKernelModules=yes
"""
#: The addition to that where workloads run.
_NODE: Final = """\
# Not ProtectKernelTunables, ProtectKernelLogs or ProtectHostname: they cover parts of /proc, and then no
# process workload can have its own.
ReadOnlyPaths=/sys
ReadWritePaths=-/sys/fs/cgroup
# To block workloads from the cloud's metadata service, and to tell which process opened a connection that it
# has closed already. Workloads do not get this capability either.
CapabilityBoundingSet=CAP_NET_ADMIN
AmbientCapabilities=CAP_NET_ADMIN
"""
_CALLS: Final = """\
LockPersonality=yes
# With these and with mount, the agent gives each process workload its own /tmp, /dev/shm and /proc, and
# hides the files of others. The workload's sandbox then forbids them.
RestrictNamespaces=user mnt pid
RestrictRealtime=yes
RestrictSUIDSGID=yes
RestrictAddressFamilies=AF_UNIX AF_INET AF_INET6 AF_NETLINK
SystemCallArchitectures=native
# Landlock by name, because older versions of systemd do not know it. Workloads need it for their sandbox.
SystemCallFilter=@system-service landlock_create_ruleset landlock_add_rule landlock_restrict_self
SystemCallFilter=mount
SystemCallErrorNumber=EPERM
# These stay open because the agent or its workloads need them: control groups (for limits), other processes
# in /proc (to check who uses the control socket), memory that is written and then executed (for interpreters
# that compile), and the network.
"""

#: The unit of the agent. Its hardening goes as far as a workload of a stranger may still be given to it.
AGENT_UNIT: Final = f"""\
# {UNIT_FILE}
# Runs the agent in {VENV}. To change this unit: systemctl edit swarmlet. It needs systemd 247 or newer.
{_AGENT}\
# A first join may wait for its cluster.
TimeoutStartSec=300
ExecStart={VENV}/bin/swarmlet join --token-file ${{CREDENTIALS_DIRECTORY}}/token
# The agent reads the token until the device has joined. After that it starts without the file.
LoadCredential=token:{TOKEN_FILE}
SetCredential=token:there-is-none
# Settings, one SWARM_NAME=value a line (docs/reference/operations.md).
EnvironmentFile=-/etc/swarmlet/swarmlet.env
Environment=SWARM_DATA_DIR=%S/swarmlet
# Workloads bring programs. Without this line systemd 257 mounts the directory noexec.
ExecPaths=%S/swarmlet

{_RESTARTS}
{_OWN_USER}
{_SYSTEM}{_NODE}{_CALLS}
[Install]
WantedBy=multi-user.target
"""

#: systemd adds these capabilities to that of :data:`_SYSTEM`.
_AS_ROOT: Final = f"""\
DynamicUser=no
# Empty is root. If root is named, systemd 257 takes CAP_SETUID away, and no process workload starts.
User=
CapabilityBoundingSet={" ".join(capabilities.NEEDED)}
"""

#: The addition to the unit where the agent may use Docker.
CONTAINERS_UNIT: Final = f"""\
# {DROP_IN_FILE}
# For container workloads. A user who may use Docker is root on this device, so the agent can as well be root,
# with few capabilities. Then each process workload gets its own user, who may not use Docker.
[Service]
{_AS_ROOT}"""

_COORDINATOR_ALONE: Final = """\
# No workloads run here, and devices count on the coordinator more than on other programs.
ProtectControlGroups=yes
ProtectHostname=yes
ProtectKernelLogs=yes
ProtectKernelTunables=yes
MemoryDenyWriteExecute=yes
RestrictNamespaces=yes
SystemCallFilter=~@privileged mount
OOMScoreAdjust=-500
"""
#: systemd's names for the processors of the one-file programs.
_ARCHITECTURES: Final = {"x86_64": "x86-64", "arm64": "arm64", "armv7": "arm"}
# ruff: noqa: S108 - places that a unit hides
_HOMES: Final = ("/home/", "/root/", "/run/user/")
_TEMPORARY: Final = ("/tmp/", "/var/tmp/")


def is_of_pip_form(program: str, unit: str) -> bool:
    """Return whether a unit is that of ``deploy/install.sh``, or of a form of ``create-join-token``."""
    return f"\nExecStart={VENV}/bin/{program} " in unit and f"_DATA_DIR=%S/{program}\n" in unit


def is_containers_unit(text: str) -> bool:
    """Return whether a file is :data:`CONTAINERS_UNIT`, as this version or an earlier one wrote it."""
    return _directives(text.replace("\nUser=root\n", "\nUser=\n")) == _directives(CONTAINERS_UNIT)


def runs_as_root(text: str) -> bool:
    """Return whether a unit of the system, followed by its additions, runs its program as root."""
    users = [line for line in _directives(text) if line.startswith("User=")]
    return not users or users[-1] in {"User=", "User=root"}


def _directives(text: str) -> list[str]:
    return [line for line in text.splitlines() if line and not line.startswith("#")]


def system_unit(service: Service, *, selinux: bool = False) -> str:
    """Return the unit of root's service: hardened like :data:`AGENT_UNIT`, but for what it has to reach.

    With ``selinux`` it begins with a program that is labelled ``bin_t``: one in ``lib``, ``/var`` or a home
    would stay in systemd's own domain, which may do little.
    """
    labelled = service._replace(start=("/usr/bin/env", *service.start)) if selinux else service
    own_user = _OWN_USER.replace("=swarmlet", f"={service.program}")
    parts = [
        _start(labelled, f"/etc/swarmlet/{service.program}.env", "systemctl")
        + (f"SyslogIdentifier={service.program}\n" if selinux else ""),
        _RESTARTS,
        own_user if service.has_usual_directory else "UMask=0077\n",
        _SYSTEM + (_NODE if service.needs.node else "") + _calls(service),
        "".join(_exceptions(service)),
        f"[Unit]\nRequiresMountsFor={' '.join(map(_quoted, (service.command[0], service.data_dir)))}\n",
        "[Install]\nWantedBy=multi-user.target\n",
    ]
    return "\n".join(parts)


def user_unit(service: Service, note: str = "") -> str:
    """Return the unit of another user's service, with ``note`` as its second line."""
    start = _start(service, f"%h/.config/swarmlet/{service.program}.env", "systemctl --user", note)
    start = re.sub(
        r"(?m)^(# The coordinator gives|# An ephemeral|(Wants|After)=(network|dbus)).*\n", "", start
    )  # of the system
    hardening = f"UMask=0077\nNoNewPrivileges=yes\n{_calls(service)}"
    return f"{start}\n{_RESTARTS}\n{hardening}\n[Install]\nWantedBy=default.target\n"


def _calls(service: Service) -> str:
    """Return the filter of system calls, which must not end a 64-bit program on a 32-bit system."""
    own = _ARCHITECTURES.get(service.needs.processor)
    return _CALLS.replace("Architectures=native", f"Architectures=native {own}") if own else _CALLS


def _start(service: Service, settings: str, systemctl: str, note: str = "") -> str:
    command = " ".join(_quoted(word).replace("$", "$$") for word in service.command)
    return (
        f"{heading(service)}{note}# To change this unit: {systemctl} edit {service.program}\n"
        f"{_AGENT if service.program == AGENT else _CLUSTER}"
        f"# A small device may be slow while it boots.\nTimeoutStartSec=300\nExecStart={command}\n"
        f"# Settings, one NAME=value a line (docs/reference/operations.md).\nEnvironmentFile={settings}\n"
        f"Environment={KEPT}=1\n"
    )


def _exceptions(service: Service) -> Iterator[str]:
    """Yield the lines that open what this service needs; of two lines with one name the later one counts."""
    needs, directory = service.needs, _quoted(service.data_dir)
    yield f"# Updates of the program start from the data directory.\nExecPaths={directory}\n"
    if not service.has_usual_directory:
        yield f"ReadWritePaths={directory}\n"
    if needs.written:  # with a - the unit starts also while the disk of one is away
        folders = " ".join(_quoted(f"-{path}") for path in needs.written)
        yield f"# Backups go to lent folders.\nReadWritePaths={folders}\n"
    if not needs.node:
        yield _COORDINATOR_ALONE
    is_temporary = _is_below(_TEMPORARY, needs.paths)
    if needs.root or is_temporary or not service.has_usual_directory:
        yield f"# Its files, or Docker, need root. Each process workload gets its own user.\n{_AS_ROOT}"
    if is_temporary:
        yield "PrivateTmp=no\n"
    if _is_below(_HOMES, needs.paths):
        yield "ProtectHome=read-only\n"
    if needs.devices:
        yield "# For the devices that workloads may use.\nPrivateDevices=no\nProtectClock=no\n"
    if needs.groups:
        yield f"SupplementaryGroups={' '.join(map(str, needs.groups))}\n"


def hidden(needs: Needs, properties: str) -> str:
    """Return in words what a unit with these lines of ``systemctl show`` hides of its ``needs``."""
    wanted = {
        "PrivateDevices=yes": needs.devices and "devices",
        "ProtectHome=yes": _is_below(_HOMES, needs.paths) and "home directories",
        "PrivateTmp=yes": _is_below(_TEMPORARY, needs.paths) and "temporary directories",
    }
    return " and ".join(what for line, what in wanted.items() if what and line in properties.split())


def _is_below(places: tuple[str, ...], paths: Iterable[str]) -> bool:
    return any(f"{path}/".startswith(places) for path in paths)


def _quoted(word: str) -> str:
    """Return a word as a unit has to spell it (systemd.syntax(7))."""
    word = word.replace("%", "%%")
    return word if re.fullmatch(r"[\w%/.:=@+-]+", word) else '"' + re.sub(r'(["\\])', r"\\\1", word) + '"'
