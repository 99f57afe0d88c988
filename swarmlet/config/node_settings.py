"""Every setting of ``swarmlet``, once: the source of ``--help``, the manual and ``config show``.

A key documents its meaning, its unit and bounds, how to choose it and its relation to others. Its name is
``SWARM_`` and the field in capitals; in ``swarmlet.toml`` it is the field; on the command line it is
``flag``. This module reads nothing.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

import msgspec

from swarmlet.config import parse
from swarmlet.config.parse import Parser
from swarmlet.model.cloud import PROVIDERS
from swarmlet.model.devices import Listed
from swarmlet.model.folders import ListedFolder

if TYPE_CHECKING:
    from swarmlet.model.profile import Enforcement

PREFIX = "SWARM_"
#: The file that is read if it exists and ``--config`` is missing, in the volume for configuration files.
DEFAULT_FILE = "/config/swarmlet.toml"


class Setting(NamedTuple):
    """One setting. ``default`` is text for the same parser; ``None`` means "not set"."""

    field: str
    parser: Parser
    default: str | None
    meaning: str
    choose: str
    related: str = ""
    flag: str | None = None
    is_path: bool = False
    #: The text for the default in documents when the default depends on the machine.
    default_shown: str = ""


class Config(msgspec.Struct, frozen=True, kw_only=True):
    """The checked settings of a node; :data:`SETTINGS` explains them."""

    node_name: str | None = None
    log_level: str = "info"
    log_format: str = "auto"
    log_export: str = "none"
    data_dir: str = "/data"
    run_as: str | None = None
    cluster: str | None = None
    discovery_port: int = 7946
    bind_interface: str | None = None
    api_port: int = 8080
    metrics_port: int | None = None
    max_memory_mb: int | None = None
    max_cpu_cores: float | None = None
    max_storage_gb: float | None = None
    readable_dirs: tuple[str, ...] = ()
    host_ports: tuple[tuple[int, int], ...] = ()
    direct_port: int | None = None
    devices: tuple[Listed, ...] = ()
    folders: tuple[ListedFolder, ...] = ()
    privileged: bool | None = None
    docker_host: str = "auto"
    tls_enabled: bool = True
    auth_token_file: str | None = None
    allow_exec: bool | None = None
    allow_unisolated: bool = False
    metered: str = "auto"
    cloud: str = "auto"
    cloud_metadata: str = "169.254.169.254"
    low_data: str = "auto"
    updates: bool = True
    update_keys: tuple[str, ...] = ()

    @property
    def is_metered(self) -> bool | None:
        """The owner's answer whether the connection is metered; ``None`` where the device detects it."""
        return None if self.metered == "auto" else self.metered == "yes"

    @property
    def names_engine(self) -> bool:
        """Whether the owner has named the socket of a container engine."""
        return self.docker_host not in {"auto", "off"}

    def is_unisolated(self, enforcement: Enforcement) -> bool:
        """Return whether processes can read each other's files here, and the owner has not accepted that."""
        return not (enforcement.separates_files or self.allow_unisolated)

    def limits(self) -> dict[str, float]:
        """Return the owner's limits in the form of ``Hello.limits``; a missing limit means unlimited."""
        limits = {
            "memory_mb": self.max_memory_mb,
            "cpu_cores": self.max_cpu_cores,
            "storage_gb": self.max_storage_gb,
        }
        return {name: float(value) for name, value in limits.items() if value is not None}


SETTINGS: tuple[Setting, ...] = (
    Setting(
        "node_name", parse.node_name(), None,
        "the name of this node in the cluster",
        "leave it unset to use the hostname; set it if several machines were cloned from one disk image. The"
        " name is converted to lowercase. If another node has the same name, the cluster appends a number",
        flag="--node-name", default_shown="the hostname",
    ),
    Setting(
        "log_level", parse.choice(("debug", "info", "warn", "error"), {"warning": "warn"}), "info",
        "the log level of the agent",
        "at info the agent logs every state change, and at debug also every message to and from the cluster."
        " Secrets are never logged. Except at debug, a repeated line is logged five times,"
        " then once a minute with the number of repeats",
        flag="--log-level",
    ),
    Setting(
        "log_format", parse.choice(("auto", "json", "console")), "auto",
        "the format of log lines",
        "with auto, logs are plain text on a terminal and JSON Lines elsewhere",
        flag="--log-format",
    ),
    Setting(
        "log_export", parse.choice(("none", "cluster")), "none",
        "where log lines go besides standard error",
        "with cluster, the coordinator keeps the agent's logs for 7 days, even if this node is gone;"
        " read them with stratoswarm nodes logs NODE. Lines logged while offline are sent later",
        related="STRATOSWARM_MAX_LOGS_MB limits how much the coordinator keeps",
    ),
    Setting(
        "data_dir", parse.path("directory"), None,
        "the directory for the node's identity and its saved list of workloads",
        "the directory must survive restarts: a node that loses it has to join again with a new token."
        " In a container, mount a volume at this path. The agent itself needs 3 MB,"
        " including 2 MB for the logs of finished workloads and 128 KB as a reserve for a full disk."
        " It writes to the directory only when something changes",
        related="the private directories of workloads are in this directory too; see SWARM_MAX_STORAGE_GB",
        flag="--data-dir", is_path=True,
        default_shown="/data if it exists in a container;"
        " otherwise /var/lib/swarmlet for root, ~/.local/state/swarmlet for other users",
    ),
    Setting(
        "run_as", parse.optional(parse.user(), "none"), None,
        "the user that the agent switches to when you start it as root, as UID or UID:GID",
        "keep the value that the image sets. Before it switches, the agent reads the token file, makes"
        " that user the owner of the data directory, and joins the group of the container engine's socket."
        " With none, the agent stays root and gives each process workload a separate user and cgroup."
        " The setting has no effect unless you start the agent as root",
        related="the agent makes this user the owner of root's files in SWARM_DATA_DIR",
        default_shown="none; 10001:10001 in the image",
    ),
    Setting(
        "cluster", parse.peer(), None,
        "the address of a coordinator",
        "you rarely need it, because the join token contains the coordinator's addresses."
        " Set it if this device reaches the coordinator at a different address",
        related="without a port the agent uses SWARM_DISCOVERY_PORT",
        flag="--cluster", default_shown="from the token",
    ),
    Setting(
        "discovery_port", parse.port(), "7946",
        "the cluster's port: TCP to the coordinator, UDP between nodes",
        "change it only together with the coordinator's STRATOSWARM_PORT. Docker Swarm uses 7946 too."
        " If the port is in use, the agent picks a free port for UDP",
        related="the agent uses this port for every address that has no port, such as SWARM_CLUSTER",
        flag="--discovery-port",
    ),
    Setting(
        "bind_interface", parse.optional(parse.interface(), "any"), None,
        "the network interface that the agent uses to reach the cluster",
        "set it if the device is on several networks and only one of them reaches the cluster."
        " By default the routing table decides",
        related="the local API always stays on loopback",
        flag="--bind-interface", default_shown="any",
    ),
    Setting(
        "api_port", parse.port(free=True), "8080",
        "the TCP port of the local API: /health, /cluster/status, /metrics",
        "the local API listens on loopback only. If you set a port, it must be free."
        " By default the agent picks another free port when 8080 is in use, and logs its choice."
        " It also moves when a fleet, or a workload on the node of `stratoswarm up`, needs 8080",
        related="must differ from SWARM_METRICS_PORT",
        flag="--api-port",
    ),
    Setting(
        "metrics_port", parse.optional(parse.port(free=True), "off"), "off",
        "a TCP port on loopback that serves only /metrics",
        "the usual port is 9090. Leave it off if your metrics collector can read /metrics from the local API",
        related="must differ from SWARM_API_PORT",
        flag="--metrics-port",
    ),
    Setting(
        "max_memory_mb", parse.optional(parse.whole(16, 16_000_000, "megabytes (10^6 bytes)"), "none"), None,
        "the memory limit for all workloads together",
        "leave about 150 MB for the system and the agent. The limit applies to each workload and to their"
        " total. A workload that does not fit is placed on another node, or waits. For placement, a workload"
        " without --memory counts as an eighth of the limit; it may use whatever the others leave free",
        related="if the kernel cannot limit the total,"
        " the agent measures it and kills a replica at the limit",
        flag="--max-memory-mb", default_shown="none",
    ),
    Setting(
        "max_cpu_cores", parse.optional(parse.decimal(0.1, 4096, "cores"), "none"), None,
        "the CPU limit for all workloads together, in cores",
        "on a laptop that you work on, half of the cores is a good value; 0.5 is half a core."
        " A value above the device's number of cores means no limit. For placement, a workload without --cpu"
        " counts as an eighth of the limit; it may use whatever the others leave free",
        flag="--max-cpu-cores", default_shown="none",
    ),
    Setting(
        "max_storage_gb",
        parse.optional(parse.decimal(0.1, 1_000_000, "gigabytes (10^9 bytes)"), "none"), None,
        "the disk space limit for the private directories of all workloads together",
        "keep a tenth of the disk free: a full disk stops workloads, and SD cards wear faster when full",
        related="these directories are in SWARM_DATA_DIR",
        flag="--max-storage-gb", default_shown="none",
    ),
    Setting(
        "readable_dirs", parse.directories(32), None,
        "additional host directories that process workloads may read and run programs from",
        "by default, process workloads can read the system directories (/usr, /etc, /opt and similar),"
        " their own directory, and the program that they run, with its installation or virtual environment."
        " List the directories of other scripts, data and models here, such as /home/pi/garden,/srv/models."
        " Workloads cannot change files in them. Do not list a directory that contains secrets."
        " The data directories of agents and coordinators stay hidden if they are at most three levels"
        " below a listed directory",
        related="if the agent runs as root, workloads have separate users, so all users need read access",
        is_path=True, default_shown="none",
    ),
    Setting(
        "host_ports", parse.ports(32), None,
        "the host ports that containers may open",
        "by default containers are reachable only at published ports. A workload with  host:"
        " 80  runs only on nodes that list port 80 in this setting, such as 80,8000-8010",
        default_shown="none",
    ),
    Setting(
        "direct_port", parse.optional(parse.port(), "off"), "off",
        "a TCP port for direct connections from other nodes of the cluster",
        "by default, connections between workloads on different nodes are relayed through the coordinator."
        " For a direct connection, set a port such as 7948 on one of the two nodes;"
        " both nodes authenticate with their certificates",
        related="the port opens once a workload on this node uses service names",
    ),
    Setting(
        "devices", parse.devices(), None,
        "the devices that workloads may use: sensors, pins, adapters, cameras",
        "for example i2c,gpio, or zigbee=/dev/serial/by-id/usb-Stick to give a device your own name."
        " A workload that requests a device can use only that device's files in /dev."
        " i2c alone means every I2C bus, and i2c=/dev/i2c-1 means one bus."
        " If the agent runs in a container, pass the devices to that container too: --device /dev/i2c-1",
        related="the node's join token must include --allow device",
        default_shown="none",
    ),
    Setting(
        "folders", parse.folders(), None,
        "host folders that containers may mount, in addition to those shared with `swarmlet share`",
        "use it if you configure the node from a file, for example"
        " films=/srv/films,papers=/home/ana/papers:ro. A container that mounts films gets that folder,"
        " with the permissions of the container's user; with :ro it can only read. :common marks storage"
        " that other nodes mount too. If the agent runs in a container, specify the paths on the host; you"
        " do not need to mount them into the agent's container",
        default_shown="none",
    ),
    Setting(
        "privileged", parse.truth(), None,
        "whether administrators of the cluster may have root access to this node",
        "with true, they can run privileged containers, which can do anything on this device, and use"
        " `stratoswarm nodes shell` and `nodes reboot`."
        " `swarmlet privileged on` has the same effect, unless this setting is false; only that command"
        " installs the root helper, which a systemd service needs for shells and reboots."
        " Only the node's owner can allow root access: a join token or a cluster command cannot",
        default_shown="as set with `swarmlet privileged`; otherwise false",
    ),
    Setting(
        "docker_host", parse.engine(), "auto",
        "the unix socket of the container engine",
        "with auto the agent uses the first of Docker's and Podman's usual sockets;"
        " with off it refuses container workloads."
        " A TCP address is not accepted, because anybody who can reach such an engine controls this machine",
        flag="--docker-host",
    ),
    Setting(
        "tls_enabled", parse.truth(), "true",
        "kept for compatibility: the connection to the cluster is always TLS 1.3",
        "leave it on. The agent accepts false only for a coordinator on this machine, and still uses TLS:"
        " there is no unencrypted mode",
        related="with false the agent refuses every SWARM_CLUSTER that is not loopback",
    ),
    Setting(
        "auth_token_file", parse.path("file"), None,
        "the path of a file that contains the join token",
        "use it for Docker and Kubernetes secrets. The agent reads the file only until the device has"
        " joined. It refuses a file that other users can write, and warns if they can read it. There is no"
        " variable for the token itself, because other programs inherit, list and log environment variables",
        flag="--token-file", is_path=True, default_shown="none",
    ),
    Setting(
        "allow_exec", parse.truth(), None,
        "whether the cluster's operators may run commands and copy files inside the workloads on this node",
        "with true, stratoswarm exec, cp and run --like work on this node, with the same permissions as"
        " the workload. The coordinator records each use. If unset, these commands work if the device joined"
        " with a token that allowed exec, as the node of stratoswarm up does",
        default_shown="what the join token allowed",
    ),
    Setting(
        "allow_unisolated", parse.truth(), "false",
        "whether this node runs every process workload, even if it cannot isolate processes from each other",
        "a node that cannot give each process its own /proc runs no processes of restricted users. If it"
        " cannot separate their files either, it also runs no process beside another app's secrets or"
        " volumes. Set it to true only if all workloads on this node may read each other's data",
        related="swarmlet doctor shows whether this node separates their files",
    ),
    Setting(
        "metered", parse.choice(("auto", "yes", "no")), "auto",
        "whether this node's connection is metered (billed by usage, or capped)",
        "with auto the agent asks NetworkManager, and detects mobile modems and tethered phones."
        " With yes, the cluster prefers other nodes for new workloads,"
        " and does not move workloads to this node automatically",
    ),
    Setting(
        "cloud", parse.choice(("auto", "off", *PROVIDERS)), "auto",
        "the cloud provider of this machine, whose metadata service reports its zone, instance type and"
        " interruption notices",
        "with auto the agent detects the provider from the firmware, and sends no requests outside a cloud."
        " With off it never contacts the metadata service",
    ),
    Setting(
        "cloud_metadata", parse.peer(), "169.254.169.254",
        "the address of the provider's metadata service",
        "you rarely need it: set it on an IPv6-only machine, for example to [fd00:ec2::254] on AWS",
        related="without a port the agent uses 80",
    ),
    Setting(
        "low_data", parse.choice(("auto", "true", "false"), {"yes": "true", "no": "false"}), "auto",
        "whether this node runs in low-data mode, which uses under 1 MB a day when idle",
        "the node then sends one heartbeat a minute and does not gossip, so the cluster"
        " needs 5 minutes to notice that it is offline. With auto, the label swarmlet/low-data decides;"
        " without that label, the mode is on if the connection is metered",
        related="SWARM_METERED sets whether the connection is metered",
    ),
    Setting(
        "updates", parse.truth(), "true",
        "whether the cluster may update this agent (stratoswarm nodes update)",
        "with false you have to install updates yourself. Either way, only signed, newer versions are"
        " accepted",
        related="the cluster cannot update an agent that was installed with pip",
    ),
    Setting(
        "update_keys", parse.public_keys(8), None,
        "the signing keys that this agent trusts for updates",
        "set it if you sign releases with a new key; each .sig file contains the public key that signed it",
        default_shown="the key that this binary was built with,"
        " and the keys that the cluster sent at the join",
    ),
)  # fmt: skip
