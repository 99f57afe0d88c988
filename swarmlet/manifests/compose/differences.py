"""The table of what runs otherwise than under Docker Compose. Pure.

``deploy`` warns or refuses from it, ``make docs`` writes it into ``docs/guides/compose.md``, and
``tests/integration/compose/test_compose_oracle.py`` fails on a difference that is not in it.
"""

from __future__ import annotations

import enum
from typing import Final

from swarmlet.manifests.document import Fault, Value
from swarmlet.manifests.losses import Loss, classify
from swarmlet.manifests.short_forms import OPEN_SCRATCH
from swarmlet.model.warning_classes import Chosen, Harmless, Row

#: What a file needs in place of ``mode: global`` if its services belong together.
AS_FLEET: Final = (
    "to run the whole app on each device, replace  mode: global  with the line  x-fleet: {where: KEY==VALUE}"
    "  at the top of the file"
)
_NOT: Final = "is ignored: "
_ENDLESS: Final = "a service is restarted no matter how often it fails"


_HARMLESS, _CHANGES, _FAILS = Harmless.DETAIL, Chosen.WITHOUT, Harmless.FAILS_OPENLY


def refuse_loss(loss: Loss, key: str) -> Loss:
    """Return a notice as a fault that ``--without`` with a key turns back into a warning."""
    is_ignored = loss.text.startswith(_NOT)
    text = f"cannot be applied: {loss.text.removeprefix(_NOT)}" if is_ignored else f"this {loss.text}"
    return classify(loss.row, Fault(loss.line, loss.path, text), key)


@enum.unique
class Difference(enum.Enum):
    """One row. Two spaces set off what a user types.

    Attributes:
        effect: Its row in the table of warnings.
        keys: The keys that it is about, besides those whose row in ``service_keys.py`` names it. Without any
            key it holds for every service, and only the manual mentions it.
        case: The values of those keys that it is about; empty for all.
        text: What happens here, and the way out; ``{}`` stands for a part of the value.
    """

    def __init__(self, effect: Row, keys: str, case: str, text: str) -> None:
        self.effect, self.keys, self.case, self.text = effect, tuple(keys.split()), case, text

    def at(self, value: Value, part: str = "", *, key: str = "") -> Loss:
        """Return the notice about a value; ``key`` accepts it, by default the service's key that has it."""
        return classify(self.effect, value.fault(self.text.replace("{}", part)), key)

    # fmt: off
    # ---- every service

    CLIENTS = _HARMLESS, "", "", (
        "On a machine that does not run the service, a published port admits only private clients, unless the"
        " service has  x-public.  A service sees the real addresses of its clients only over TCP and IPv4"
    )
    FIREWALL = _HARMLESS, "", "", (
        "Published ports obey the machine's firewall, unlike those of Docker;  swarmlet doctor  reports"
        " blocked ports"
    )
    OWN_FILES = _HARMLESS, "", "", (
        "A container keeps the files outside its volumes across a crash,  stratoswarm restart  and a reboot. "
        "It loses them when it changes or moves, and when it stays down, as after  stratoswarm stop"
    )
    HOOKS = _HARMLESS, "", "", (
        "A  post_start  hook runs after every start, also after a crash, and stops the container if it "
        "fails. A container still stops if its  pre_stop  hooks fail or take more than 5 minutes"
    )
    REDUCED = _FAILS, "", "", (
        "On a node that does not allow root, and for restricted users, a container has fewer capabilities "
        "than under Docker, and no program can gain any through  sudo  or setuid"
    )
    RAW_SOCKETS = _FAILS, "", "", (
        "A service lacks NET_RAW if it has the host's network, or if it reaches fewer other apps than a "
        "service that shares a network to them; add  cap_add: [NET_ADMIN]  to get it"
    )
    MEMORY = _HARMLESS, "", "", (
        "A memory limit includes swap, and is rounded up to megabytes. When memory runs out, the kernel"
        " kills containers before other programs"
    )
    PROCESSES = _HARMLESS, "", "", (
        "A container can have at most 4096 processes and threads or, with  pids_limit,  at most a quarter "
        "of the node's limit"
    )
    OUTPUT = _HARMLESS, "", "", "The node keeps logs for  stratoswarm logs  and ignores  logging.options"
    NOTES = _HARMLESS, "", "", (
        "Swarmlet sets the names and labels of containers, and ignores  labels  and  annotations  from the"
        " file. Host names with a network suffix do not resolve, such as  db.shop_default"
    )
    VARIABLES = _HARMLESS, "", "", (
        "Containers get extra variables that begin with  SWARM_  as well. A variable without a value does "
        "not unset a variable of the image, and values in an  env_file  cannot refer to the service's  "
        "environment"
    )
    SCRATCH = _HARMLESS, "", "", (
        "A  tmpfs  without a size holds 64 MB, and programs can run from it. With  read_only,  every "
        "user can still write to  /run  and  /tmp"
    )
    OWNERS = _HARMLESS, "", "", (
        "A new volume and a  tmpfs  belong to the service's  user,  not to root as in Compose"
    )
    SECRETS = _HARMLESS, "", "", (
        "A secret file belongs to the container's user and is read-only. A config file has mode 644, or 755 "
        "if its mode is executable"
    )
    RETURNS = _HARMLESS, "", "", (
        "A service without a  restart  policy still restarts after a reboot, and after it is killed by a "
        "signal"
    )

    # ---- how it starts

    SHELL_SIGN = _HARMLESS, "command entrypoint", "as one string with a shell operator", (
        "is cut off before {}, as in Docker Compose, because the command does not run in a shell. To use a "
        "shell, write  sh -c '...'"
    )
    SOCKET_LABELS = _CHANGES, "labels", "in a file that mounts the engine's socket", _NOT + (
        "containers get neither the labels of this file nor those of Docker Compose, so a program such as "
        "Homepage or Ofelia cannot find them by label"
    )
    SECCOMP_FILE = _CHANGES, "security_opt", "with a file for seccomp", _NOT + (
        "the container engine's default seccomp profile applies"
    )
    UNKNOWN = _CHANGES, "network_mode", "with the name of a network", (
        _NOT + "Swarmlet has no equivalent of this setting"
    )
    DETAIL = _HARMLESS, "deploy healthcheck", "with another key", "is ignored"
    PULL_POLICY = _HARMLESS, "pull_policy", "with another value", (
        _NOT + "the supported values are always, daily, weekly, every_12h, missing, never and build"
    )
    REFRESH = _HARMLESS, "", "", _NOT + "to pull images regularly, write  pull_policy: every_12h"
    PLUGINS = _CHANGES, "", "", (
        _NOT + "this Docker feature is not supported. Add what the service needs as a separate service"
    )
    GRACE = _CHANGES, "stop_grace_period", "above 10m", _NOT + (
        "the maximum is 10 minutes, after which a stopping service is killed"
    )
    TERMINAL = _HARMLESS, "tty", "", (
        "keeps standard input open, but allocates no terminal: a program may buffer its output, or print no"
        " colours"
    )
    TEMPLATE = _CHANGES, "hostname template_driver", "with a template", (
        _NOT + "Swarm templates are not expanded"
    )
    VARIABLE_TEMPLATE = _CHANGES, "environment", "with a template", (
        "contains a Docker Swarm template, which is not expanded unless the whole value is the node's "
        "Hostname; the program can read the variables SWARM_NODE_NAME and SWARM_INDEX"
    )
    LOG_DRIVER = _CHANGES, "logging.driver", "with an external destination", (
        _NOT + "the service's logs are available only through  stratoswarm logs"
    )
    NO_LOG = _HARMLESS, "logging.driver", "none", _NOT + "the node keeps the last lines for  stratoswarm logs"
    PROXY_LABELS = _HARMLESS, "labels", "for Traefik or Caddy that define no HTTP route", _NOT + (
        "a proxy cannot discover the service by these labels. Add  x-domain  for HTTP, or  ports  for other "
        "protocols"
    )
    NO_DOMAIN = _HARMLESS, "labels environment", "with a route that cannot become a domain", (
        "does not create a domain for {}. To serve that route, add  x-domain"
    )
    SHORTER_GUARD = _CHANGES, "labels", "with a list of addresses for a path", (
        "restricts access only to this path and the paths below it. A path that merely starts the same, "
        "such as  /admin.php  for  /admin,  stays open: to protect it, list it in  x-domain"
    )
    PROXY = _HARMLESS, "image", "of a proxy with the engine's socket, in a file with domains", (
        "is not deployed, and its ports and settings are ignored: the cluster's built-in proxy serves the "
        "domains of this file"
    )
    QUICK_CHECK = _HARMLESS, "healthcheck.interval", "below a second", _NOT + (
        "the shortest interval is one second, so the health check runs once a second"
    )
    RESTART_LIMIT = _HARMLESS, "restart", "with a number", (
        f"does not limit the number of restarts: {_ENDLESS}"
    )
    ATTEMPTS = _HARMLESS, "max_attempts", "", _NOT + _ENDLESS
    DELAY = _HARMLESS, "restart_policy.delay", "above 10 s", (
        _NOT + "the delay between restarts starts at one second, and grows"
    )

    # ---- rights

    PRIORITY = _HARMLESS, "cap_add", "with SYS_NICE", (
        _NOT + "programs cannot raise their own priority, unless the app is privileged"
    )
    MODULES = _FAILS, "cap_add", "with SYS_MODULE", _NOT + (
        "containers cannot load kernel modules. If a module is missing, run  modprobe  on the node"
    )
    CLOCK = _FAILS, "cap_add", "with SYS_TIME", (
        _NOT + "containers cannot set the clock; the node keeps its own time"
    )
    SANDBOX = _CHANGES, "", "", _NOT + (
        "all containers run with the engine's default runtime. For an NVIDIA GPU, write  gpus: 1"
    )
    NAMESPACES = _HARMLESS, "cgroup ipc", "private or shareable", _NOT + (
        "each container uses the container engine's default for this namespace"
    )
    OTHER_NAMESPACE = _CHANGES, "ipc pid userns_mode uts", "with another value", _NOT + (
        "this mode is not supported, so the container has the engine's default for this namespace"
    )
    SECRET_OWNER = _HARMLESS, "secrets", "with an owner or a public mode", (
        _NOT + "the secret file is always readable by the container's program, and read-only"
    )
    SECRET_MODE = _CHANGES, "secrets", "with a private mode", (
        _NOT + "every user of the container can read the secret"
    )
    SCRATCH_OPTIONS = _CHANGES, "tmpfs", "with options", "is mounted without the options {}: " + OPEN_SCRATCH

    # ---- data

    EXTERNAL_VOLUME = _CHANGES, "volumes.external", "without --privileged", (
        "starts as an empty volume. To copy its data from Docker Compose, deploy with  --adopt  or, to mount "
        "the node's volume of that name, with  --privileged"
    )
    SHARE = _CHANGES, "volumes.driver_opts", "with a network share, without --privileged", (
        "becomes a local volume without the files of {}. To mount those, deploy with  --privileged"
    )
    HIDDEN_BY_SHARE = _CHANGES, "volumes.driver_opts", "for a volume that already has local data", (
        "stays a local volume, because {} would hide its data. To mount that, rename the volume"
    )
    VOLUME_DRIVER = _CHANGES, "volumes.driver volumes.driver_opts", "with a plugin or other options", _NOT + (
        "the data is in a local volume. To use a plugin, create the volume on the node and mark it  external"
    )
    NESTED = _CHANGES, "volumes", "with a path inside another mount that is read-only or has data", (
        "is stored separately from {}, so the services do not see each other's files. To share them, mount "
        "the outer folder in both services"
    )
    NO_COPY = _CHANGES, "volumes", "with nocopy", (
        _NOT + "a new volume always starts with the image's files from that folder, in spite of  nocopy"
    )
    PLAIN_FILE = _CHANGES, "volumes", "with a writable file, on several nodes or with start-first", (
        "does not keep changes that the app writes, because {}. Add  :ro  if the app only reads the file; "
        "otherwise put the file in a volume"
    )

    # ---- limits

    PROCESSORS = _HARMLESS, "", "", (
        _NOT + "services share all CPUs equally. To limit a service, write  cpus: 0.5"
    )
    RESERVES = _HARMLESS, "reservations.cpus reservations.memory", "", (
        "is ignored without a warning: a node reserves the amounts in  mem_limit  and  cpus"
    )
    SWAP = _HARMLESS, "", "", (
        _NOT + "a service is killed when its memory and swap together exceed  mem_limit"
    )
    DISKS = _HARMLESS, "", "", _NOT + (
        "these limits are not supported, so the service runs without them"
    )
    ULIMITS = _HARMLESS, "ulimits", "with another limit", _NOT + (
        "the supported limits are core, fsize, memlock, nofile, nproc and stack"
    )
    ALL_GPUS = _HARMLESS, "gpus reservations.devices", "without a number", (
        "gives the service only one GPU: for more, specify a number such as  count: 2"
    )
    GPU_IDS = _HARMLESS, "device_ids", "", _NOT + "the node chooses which of its free GPUs the service gets"
    SWARM = _HARMLESS, "generic_resources max_replicas_per_node", "", _NOT + (
        "this Docker Swarm setting is not supported. To choose nodes, use  placement.constraints"
    )
    ROLES = _HARMLESS, "placement.constraints", "on a role or a system", _NOT + (
        "constraints on a node's role or operating system are not supported, because every node can run "
        "workloads"
    )

    # ---- the network

    HOST_NAME = _CHANGES, "aliases container_name links", "with other characters", (
        _NOT + "a host name can contain only letters and digits, with . _ - between them"
    )
    SECOND_ADDRESS = _CHANGES, "extra_hosts", "with several addresses for a name", (
        _NOT + "only the last address of a name is used"
    )
    ADDRESS = _CHANGES, "interface_name ipv6_address link_local_ips", "", _NOT + (
        "a container can have a fixed  ipv4_address,  but no other fixed address or interface"
    )
    OUTSIDE_SUBNET = _CHANGES, "ipv4_address", "outside the network's subnet", _NOT + (
        "a fixed address must lie in the  subnet  that this file gives its network"
    )
    SUBNET = _CHANGES, "networks.ipam", "with other ranges", _NOT + (
        "a network can have one private IPv4 subnet from /16 to /30, such as 172.30.0.0/24"
    )
    NETWORK_OPTION = _CHANGES, "networks.enable_ipv6 networks.driver_opts", "that change traffic", (
        _NOT +
        "networks have only IPv4, and their containers reach each other. To close one, write  internal: true"
    )
    ONE_NETWORK = _CHANGES, "networks", "that separate services on several nodes", _NOT + (
        "separate networks,  internal  and subnets need an app on one node, without  x-together: false  or  "
        "mode: global"
    )
    TWO_EXTERNAL = _CHANGES, "networks", "with external networks that separate services", _NOT + (
        "all services of an app that join external networks can reach each other"
    )
    NAMED_NETWORK = _HARMLESS, "networks.name", "if it separates services from another named network", (
        "lets other apps reach this service, but the service cannot reach them by name"
    )
    SPREAD_VPN = _CHANGES, "network_mode", "of another service, with x-together: false", _NOT + (
        "services on different nodes cannot share a network"
    )
    GLOBAL_VPN = _CHANGES, "network_mode", "of another service, if one has mode: global", _NOT + (
        f"a service on every node has a network of its own; {AS_FLEET}"
    )
    GLOBAL_WAIT = _FAILS, "depends_on", "of a global service, on the health of one that is not", (
        "is not waited for: a service with  mode: global  waits only for other global services on its node; "
        + AS_FLEET
    )
    GLOBAL_JOB = _CHANGES, "depends_on", "of a global service, on a job", _NOT + (
        f"a service with  mode: global  waits only for other global services on its node; {AS_FLEET}"
    )
    GLOBAL_RESTART = _HARMLESS, "depends_on", "with restart, on a global service", (
        "does not restart this service when the global one is updated or restarted"
    )
    LAN = _CHANGES, "networks.driver", "other than bridge or overlay", (
        _NOT + "services do not get their own address in your LAN; publish their ports instead"
    )
    EXTERNAL = _HARMLESS, "networks.external", "", (
        "connects only to the TCP ports of other apps in the cluster that use the same network, as  "
        "external  or by  name,  and not to Docker containers outside the cluster"
    )
    EXTERNAL_LINKS = _CHANGES, "", "", _NOT + (
        "to connect the two services, put both into the same  external  network"
    )
    PORT_CHOICE = _HARMLESS, "ports", "with a range for one port", (
        "is published only on the first port of the range"
    )
    MAIL = _HARMLESS, "ports", "with port 25", (
        "shows senders that use IPv6 as addresses in 192.88.99.0/24, so a mail server cannot check their SPF."
        " To see their real addresses, use  network_mode: host"
    )
    # fmt: on
