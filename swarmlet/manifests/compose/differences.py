"""The table of what runs otherwise than under Docker Compose. Pure.

``deploy`` warns from it, ``make docs`` writes it into ``docs/guides/compose.md``, and
``tests/integration/compose/test_compose_oracle.py`` fails on a difference that is not in it.
"""

from __future__ import annotations

import enum
from typing import Final

from swarmlet.manifests.document import Fault, Value
from swarmlet.manifests.short_forms import OPEN_SCRATCH

_NOT: Final = "is ignored: "
_ENDLESS: Final = "a service is restarted no matter how often it fails"


@enum.unique
class Difference(enum.Enum):
    """One row. Two spaces set off what a user types.

    Attributes:
        keys: The keys that it is about, besides those whose row in ``service_keys.py`` names it. Without any
            key it holds for every service, and only the manual mentions it.
        case: The values of those keys that it is about; empty for all.
        text: What happens here, and the way out; ``{}`` stands for a part of the value.
    """

    def __init__(self, keys: str, case: str, text: str) -> None:
        self.keys, self.case, self.text = tuple(keys.split()), case, text

    def at(self, value: Value, part: str = "") -> Fault:
        """Return the warning about a value."""
        return value.fault(self.text.replace("{}", part))

    # fmt: off
    # ---- every service

    CLIENTS = "", "", (
        "Clients of a published port all appear to come from one internal address. A service sees their real"
        " addresses only over TCP and IPv4, on a node with the  ports  permission, which the node of"
        "  stratoswarm up  has"
    )
    FIREWALL = "", "", (
        "Published ports obey the machine's firewall, unlike those of Docker;  swarmlet doctor  reports"
        " blocked ports"
    )
    OWN_FILES = "", "", (
        "Files written outside volumes are lost whenever the container restarts, including after a crash"
    )
    SETUID = "", "", (
        "No program can gain privileges through  sudo  or setuid, unless its service is privileged or has "
        "NET_RAW. Because of this, pgAdmin listens on 8080 instead of 80: add  PGADMIN_LISTEN_PORT=80  to "
        "its variables"
    )
    CAPABILITIES = "", "", (
        "Root lacks AUDIT_WRITE, FSETID, MKNOD, NET_RAW and SETPCAP. The  ping  command uses the kernel's"
        " ping sockets (with a rootless Podman only for root); BusyBox's ping, and a ping with file"
        " capabilities, need  cap_add: [NET_RAW]  which adds NET_ADMIN too"
    )
    MEMORY = "", "", (
        "A memory limit includes swap, and is rounded up to megabytes. When memory runs out, the kernel"
        " kills containers before other programs"
    )
    PROCESSES = "", "", (
        "A container can have at most 4096 processes and threads or, with  pids_limit,  at most a quarter "
        "of the node's limit"
    )
    OUTPUT = "", "", "The node keeps logs for  stratoswarm logs  and ignores  logging.options"
    NOTES = "", "", (
        "Swarmlet sets the names and labels of containers, and ignores  labels  and  annotations  from the"
        " file. Host names with a network suffix do not resolve, such as  db.shop_default"
    )
    VARIABLES = "", "", (
        "Containers get extra variables that begin with  SWARM_  as well. A variable without a value does "
        "not unset a variable of the image, and values in an  env_file  cannot refer to the service's  "
        "environment"
    )
    SCRATCH = "", "", (
        "A  tmpfs  without a size holds 64 MB, and programs can run from it. Even with  read_only,  every "
        "user can write to  /run  and  /tmp"
    )
    OWNERS = "", "", "A new volume and a  tmpfs  belong to the service's  user,  not to root as in Compose"
    SECRETS = "", "", (
        "A secret file belongs to the container's user and is read-only. A config file has mode 644, or 755 "
        "if its mode is executable"
    )
    RETURNS = "", "", (
        "A service without a  restart  policy still restarts after a reboot, and after it is killed by a "
        "signal"
    )

    # ---- how it starts

    SHELL_SIGN = "command entrypoint", "as one string with a shell operator", (
        "is cut off before {}, as in Docker Compose, because the command does not run in a shell. To use a "
        "shell, write  sh -c '...'"
    )
    SOCKET_LABELS = "volumes", "with the engine's socket, beside services with labels", (
        "lists containers without the  labels  from this file, so Traefik or Homepage cannot discover "
        "services by label"
    )
    SECCOMP_FILE = "security_opt", "with a file for seccomp, in a privileged service", _NOT + (
        "the container engine's default seccomp profile applies. To turn seccomp off, write  "
        "seccomp:unconfined"
    )
    PULL_POLICY = "pull_policy", "with another value", (
        _NOT + "the supported values are always, daily, weekly, every_12h, missing, never and build"
    )
    REFRESH = "", "", _NOT + "to pull images regularly, write  pull_policy: every_12h"
    HOOKS = "", "", _NOT + (
        "this hook is not supported, so its commands do not run. Move them to  pre_start  or to the "
        "service's command"
    )
    PLUGINS = "", "", (
        _NOT + "this Docker feature is not supported. Add what the service needs as a separate service"
    )
    GRACE = "stop_grace_period", "above 10m", _NOT + (
        "the maximum is 10 minutes, after which a stopping service is killed"
    )
    TERMINAL = "tty", "", (
        "keeps standard input open, but allocates no terminal: a program may buffer its output, or print no"
        " colours"
    )
    TEMPLATE = "hostname template_driver", "with a template", _NOT + "Swarm templates are not expanded"
    VARIABLE_TEMPLATE = "environment", "with a template", (
        "contains a Docker Swarm template, which is not expanded; use $SWARM_NODE_NAME or $SWARM_INDEX "
        "instead"
    )
    DOLLAR = ".env env_file", "with a backslash before a dollar sign", (
        "has  \\$  in its value. Docker Compose reads that as a literal dollar sign, but Swarmlet expands the"
        " variable after it. For a literal dollar sign, put the value in single quotes"
    )
    LOG_DRIVER = "logging.driver", "with an external destination", (
        _NOT + "the service's logs are available only through  stratoswarm logs"
    )
    PROXY_LABELS = "labels", "for Traefik or Caddy that define no HTTP route", _NOT + (
        "a proxy cannot discover the service by these labels. Add  x-domain  for HTTP, or  ports  for other "
        "protocols"
    )
    NO_DOMAIN = "labels environment", "with a route that cannot become a domain", (
        "does not create a domain for {}. To serve that route, add  x-domain"
    )
    SHORTER_GUARD = "labels", "with a list of addresses for a path", (
        "restricts access only to this path and the paths below it. A path that merely starts the same, "
        "such as  /admin.php  for  /admin,  stays open: to protect it, list it in  x-domain"
    )
    PROXY = "image", "of a proxy with the engine's socket, in a file with domains", (
        "is not deployed, and its ports and settings are ignored: the cluster's built-in proxy serves the "
        "domains of this file"
    )
    QUICK_CHECK = "healthcheck.interval", "below a second", _NOT + (
        "the shortest interval is one second, so the health check runs once a second"
    )
    RESTART_LIMIT = "restart", "with a number", f"does not limit the number of restarts: {_ENDLESS}"
    ATTEMPTS = "max_attempts", "", _NOT + _ENDLESS
    DELAY = "restart_policy.delay", "above 10 s", (
        _NOT + "the delay between restarts starts at one second, and grows"
    )

    # ---- rights

    RARE_CAPABILITY = "cap_add", "with AUDIT_WRITE, FSETID, MKNOD, SETPCAP or SYS_NICE", (
        _NOT + "this capability is not available to containers. Most programs run without it"
    )
    MODULES = "cap_add", "with SYS_MODULE", _NOT + (
        "containers cannot load kernel modules. If a module is missing, run  modprobe  on the node"
    )
    CLOCK = "cap_add", "with SYS_TIME", _NOT + "containers cannot set the clock; the node keeps its own time"
    PING = "command entrypoint healthcheck image", "with ping, or a known monitor", (
        "may use a  ping  that needs raw sockets: if ping fails with a permission error, add  cap_add: "
        "[NET_RAW]"
    )
    SANDBOX = "security_opt", "", (
        _NOT + "all workloads run in the same sandbox, which cannot be changed. Most programs work in it"
    )
    NAMESPACES = "cgroup ipc pid userns_mode uts", "", _NOT + (
        "each container uses the container engine's default for this namespace"
    )
    GROUPS = "", "", _NOT + (
        "the container is added only to the groups that own its devices. To use another group, write  user: "
        "UID:GID"
    )
    DEVICE_RIGHTS = "devices", "if read-only", (
        "is not read-only: devices are always mounted for reading and writing"
    )
    CONFIG_OWNER = "configs", "with an owner or a private mode", (
        _NOT + "the file belongs to root, and every user of the container can read it"
    )
    SECRET_OWNER = "secrets", "with an owner or a mode", (
        _NOT + "the secret file is always readable by the container's program, and read-only"
    )
    SCRATCH_OPTIONS = "tmpfs", "with options", "is mounted without the options {}: " + OPEN_SCRATCH

    # ---- limits

    PROCESSORS = (
        "", "",
        _NOT + "services share all CPUs equally. To limit a service, write  cpus: 0.5",
    )
    RESERVES = "reservations.cpus reservations.memory", "", (
        "is ignored without a warning: a node reserves the amounts in  mem_limit  and  cpus"
    )
    SWAP = "", "", (
        _NOT + "a service is killed when its memory and swap together exceed  mem_limit"
    )
    DISKS = "", "", _NOT + (
        "these limits are not supported, so the service runs without them"
    )
    ULIMITS = "ulimits", "with another limit", _NOT + (
        "the supported limits are core, fsize, memlock, nofile, nproc and stack"
    )
    ALL_GPUS = "gpus reservations.devices", "without a number", (
        "gives the service only one GPU: for more, specify a number such as  count: 2"
    )
    GPU_IDS = "device_ids", "", _NOT + "the node chooses which of its free GPUs the service gets"
    SWARM = "generic_resources max_replicas_per_node", "", _NOT + (
        "this Docker Swarm setting is not supported. To choose nodes, use  placement.constraints"
    )
    ROLES = "placement.constraints", "on a role or a system", _NOT + (
        "constraints on a node's role or operating system are not supported, because every node can run "
        "workloads"
    )

    # ---- the network

    RESOLVER = "", "", (
        _NOT + "the container uses the DNS servers of its node. For individual names, write  extra_hosts"
    )
    DOMAIN = "", "", _NOT + "to set a domain, write the fully qualified name in  hostname"
    HOST_NAME = "aliases container_name links", "with other characters", (
        _NOT + "a host name can contain only letters and digits, with . _ - between them"
    )
    SECOND_ADDRESS = "extra_hosts", "with several addresses for a name", (
        _NOT + "only the last address of a name is used"
    )
    ADDRESS = "interface_name ipv4_address ipv6_address link_local_ips", "", _NOT + (
        "fixed addresses are not supported. Services find each other by name, and their addresses can change"
    )
    ONE_NETWORK = "networks", "if there are several", (
        "is merged with the app's other networks: all services can reach each other"
    )
    INTERNAL = "networks.internal", "", _NOT + "the services in this network can still reach the internet"
    LAN = "networks.driver", "macvlan or ipvlan", (
        _NOT + "services do not get their own address in your LAN; publish their ports instead"
    )
    EXTERNAL = "networks.external", "", (
        "connects only to the TCP ports of other apps in the cluster that use the same network, as  "
        "external  or by  name,  and not to Docker containers outside the cluster"
    )
    EXTERNAL_LINKS = "", "", _NOT + (
        "to connect the two services, put both into the same  external  network"
    )
    PORT_CHOICE = "ports", "with a range for one port", "is published only on the first port of the range"
    MAIL = "ports", "with port 25", (
        "may make all senders appear to come from one internal address, so a mail server must not trust "
        "that network and cannot check SPF. To see the real addresses, use  network_mode: host"
    )
    # fmt: on
