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
_ENDLESS: Final = "a service restarts however often it fails"


@enum.unique
class Difference(enum.Enum):
    """One row. Two spaces set off what a user types.

    Attributes:
        keys: The keys that it is about; none if it holds for every service, and only the manual tells it.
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
        "No program gains privileges through  sudo  or setuid, unless its service is privileged or has"
        " NET_RAW. pgAdmin notices that, and listens on 8080 instead of 80: add  PGADMIN_LISTEN_PORT=80  to"
        " its variables"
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
        "A container has at most 4096 processes and threads, and with  pids_limit  at most a quarter of the"
        " node's limit"
    )
    OUTPUT = "", "", "The node keeps logs for  stratoswarm logs  and ignores  logging.options"
    NOTES = "", "", (
        "Swarmlet sets the names and labels of containers, and ignores  labels  and  annotations  from the"
        " file. Host names with a network suffix do not resolve, such as  db.shop_default"
    )
    VARIABLES = "", "", (
        "Containers get variables that begin with  SWARM_  too. A name without a value does not remove a"
        " variable of the image, and values in an  env_file  cannot refer to the service's  environment"
    )
    SCRATCH = "", "", (
        "A  tmpfs  without a size holds 64 MB, and programs can run from it. Every user can write to  /run "
        " and to  /tmp  also with  read_only"
    )
    OWNERS = "", "", "A new volume and a  tmpfs  belong to the service's  user,  not to root as in Compose"
    SECRETS = "", "", (
        "The file of a secret belongs to the user of its container, who can only read it. A config file has"
        " mode 644, or 755 if its mode is executable"
    )
    RETURNS = "", "", "A service without  restart  restarts after a reboot, and when a signal killed it"

    # ---- how it starts

    SHELL_SIGN = "command entrypoint", "as one string with a shell operator", (
        "is cut off before {}, as under Compose, because no shell reads it. To use a shell, write  sh -c"
        " '...'"
    )
    SOCKET_LABELS = "volumes", "with the engine's socket, beside services with labels", (
        "shows containers without the  labels  of this file, so Traefik or Homepage cannot discover services"
        " by label"
    )
    SECCOMP_FILE = "security_opt", "with a file for seccomp, in a privileged service", (
        _NOT + "the engine's default profile applies. For none, write  seccomp:unconfined"
    )
    PULL_POLICY = "pull_policy", "of another kind", (
        _NOT + "it may be always, daily, weekly, every_12h, missing, never or build"
    )
    REFRESH = "pull_refresh_after", "", _NOT + "write  pull_policy: every_12h"
    HOOKS = "post_start pre_stop", "", (
        _NOT + "its commands do not run. Put them into  pre_start  or into the service's own command"
    )
    PLUGINS = "models provider use_api_socket", "", (
        _NOT + "this Docker feature is not available. Run what the service needs as another service"
    )
    GRACE = "stop_grace_period", "above 10m", _NOT + "a service is killed 10 minutes after its stop signal"
    TERMINAL = "tty", "", (
        "keeps standard input open, but allocates no terminal: a program may buffer its output, or print no"
        " colours"
    )
    TEMPLATE = "hostname template_driver", "with a template", _NOT + "Swarm templates are not expanded"
    VARIABLE_TEMPLATE = "environment", "with a template", (
        "has a Swarm template, which is not expanded; see $SWARM_NODE_NAME and $SWARM_INDEX"
    )
    DOLLAR = ".env env_file", "with a backslash before a dollar sign", (
        "expands a variable after a backslash, where Compose keeps the $; use single quotes to keep it"
    )
    LOG_DRIVER = "logging.driver", "with an external destination", (
        _NOT + "the service's logs are available only through  stratoswarm logs"
    )
    PROXY_LABELS = "labels", "for Traefik or Caddy that define no HTTP route", (
        _NOT + "no proxy finds the service by these labels. Add  x-domain,  or  ports  for other protocols"
    )
    NO_DOMAIN = "labels environment", "with a route that cannot become a domain", (
        "gives no domain for {}. To serve it, write  x-domain"
    )
    SHORTER_GUARD = "labels", "with a list of addresses for a path", (
        "restricts access to this path and the paths below it. A longer name, such as  /admin.php  beside"
        "  /admin,  stays open: list it in  x-domain"
    )
    PROXY = "image", "of a proxy with the engine's socket, in a file with domains", (
        "is left out, with its ports and settings: the cluster's own proxy serves the domains of this file"
    )
    QUICK_CHECK = "healthcheck.interval", "below a second", _NOT + "the check runs once a second"
    RESTART_LIMIT = "restart", "with a number", f"sets no limit here: {_ENDLESS}"
    ATTEMPTS = "max_attempts", "", _NOT + _ENDLESS
    DELAY = "restart_policy.delay", "above 10 s", (
        _NOT + "the delay between restarts starts at one second, and grows"
    )

    # ---- rights

    RARE_CAPABILITY = "cap_add", "with AUDIT_WRITE, FSETID, MKNOD, SETPCAP or SYS_NICE", (
        _NOT + "no container has this capability, and most programs run without it"
    )
    MODULES = "cap_add", "with SYS_MODULE", _NOT + "for a missing module run  modprobe  on the node"
    CLOCK = "cap_add", "with SYS_TIME", _NOT + "the node sets its own clock"
    PING = "command entrypoint healthcheck image", "with ping, or a known monitor", (
        "may use a  ping  that needs raw sockets: if that is not permitted, add  cap_add: [NET_RAW]"
    )
    SANDBOX = "credential_spec isolation runtime security_opt", "", (
        _NOT + "the sandbox is the same for all workloads, and most programs run in it"
    )
    NAMESPACES = "cgroup ipc pid userns_mode uts", "", _NOT + "each container has the engine's default"
    GROUPS = "group_add", "", (
        _NOT + "the container gets the groups of its devices. For another group, write  user: UID:GID"
    )
    DEVICE_RIGHTS = "devices", "if read-only", (
        "is also writable: devices are always shared for reading and writing"
    )
    CONFIG_OWNER = "configs", "with an owner or a private mode", (
        _NOT + "the file belongs to root, and every user of the container can read it"
    )
    SECRET_OWNER = "secrets", "with an owner or a mode", (
        _NOT + "the program can read the file, and nobody can write it"
    )
    SCRATCH_OPTIONS = "tmpfs", "with options", "is without {}: " + OPEN_SCRATCH

    # ---- limits

    PROCESSORS = (
        "cpu_count cpu_percent cpu_period cpu_quota cpu_rt_period cpu_rt_runtime cpu_shares cpuset", "",
        _NOT + "services share all CPUs equally. To limit a service, write  cpus: 0.5",
    )
    RESERVES = "mem_reservation reservations.cpus reservations.memory", "", (
        "is ignored without a warning: a node reserves what  mem_limit  and  cpus  say"
    )
    SWAP = "mem_swappiness memswap_limit oom_kill_disable oom_score_adj", "", (
        _NOT + "a service is killed when its memory and swap together exceed  mem_limit"
    )
    DISKS = "blkio_config cgroup_parent storage_opt", "", _NOT + "the service runs without these limits"
    ULIMITS = "ulimits", "of another kind", _NOT + "it may be core, fsize, memlock, nofile, nproc or stack"
    ALL_GPUS = "gpus reservations.devices", "without a number", "gets one GPU: for more, write  count: 2"
    GPU_IDS = "device_ids", "", _NOT + "each node chooses free GPUs"
    SWARM = "generic_resources max_replicas_per_node", "", _NOT + "choose nodes by  placement.constraints"
    ROLES = "placement.constraints", "on a role or a system", _NOT + "every node can run workloads"

    # ---- the network

    RESOLVER = "dns dns_opt dns_search", "", (
        _NOT + "the container uses the DNS servers of its node. For individual names, write  extra_hosts"
    )
    DOMAIN = "domainname", "", _NOT + "write the whole name as  hostname"
    HOST_NAME = "aliases container_name links", "with other characters", (
        _NOT + "a host name has letters, digits, and inner . _ -"
    )
    SECOND_ADDRESS = "extra_hosts", "with several addresses for a name", (
        _NOT + "only the last address of a name is used"
    )
    ADDRESS = "interface_name ipv4_address ipv6_address link_local_ips mac_address", "", (
        _NOT + "services find each other by name, at addresses that change"
    )
    ONE_NETWORK = "networks", "if there are several", (
        "is merged with the app's other networks: all services can reach each other"
    )
    INTERNAL = "networks.internal", "", _NOT + "its services can reach the internet"
    LAN = "networks.driver", "macvlan or ipvlan", (
        _NOT + "services get no address in your LAN; publish their ports"
    )
    EXTERNAL = "networks.external", "", (
        "connects to the TCP ports of the cluster's other apps that name this network, as  external  or by"
        "  name,  and not to containers that Docker runs outside the cluster"
    )
    EXTERNAL_LINKS = "external_links", "", _NOT + "put both services into one  external  network"
    PORT_CHOICE = "ports", "with a range for one port", "is published at the first port of its range"
    MAIL = "ports", "with port 25", (
        "may make all senders appear to come from one internal address: a mail server must not trust that"
        " network, and then cannot check SPF. It sees all addresses with  network_mode: host"
    )
    # fmt: on


_BY_KEY: Final = {key: row for row in Difference if not row.case for key in row.keys}


def unkept(value: Value) -> Fault | None:
    """Return the warning about a key that is left out, unless nobody would have to act on it."""
    names = value.path.split(".")
    row = _BY_KEY.get(".".join(names[-2:])) or _BY_KEY.get(names[-1])
    if row is Difference.RESERVES:
        return None
    return row.at(value) if row else value.fault("is ignored")
