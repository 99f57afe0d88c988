"""Every setting of ``swarmlet``, once: the source of ``--help``, the manual and ``config show``.

A key documents its meaning, its unit and bounds, how to choose it and its relation to others. Its name is
``SWARM_`` and the field in capitals; in ``swarmlet.toml`` it is the field; on the command line it is
``flag``. This module reads nothing.
"""

from __future__ import annotations

from typing import NamedTuple

import msgspec

from swarmlet.config import parse
from swarmlet.config.parse import Parser
from swarmlet.model.cloud import PROVIDERS
from swarmlet.model.devices import Listed
from swarmlet.model.folders import ListedFolder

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
        "leave it unset to use the host's name; set it when hosts share one image. The name is converted to"
        " lowercase. If another node has the name, the cluster adds a number to it",
        flag="--node-name", default_shown="the host's name",
    ),
    Setting(
        "log_level", parse.choice(("debug", "info", "warn", "error"), {"warning": "warn"}), "info",
        "the log level of the agent",
        "at info the agent logs every change of state, at debug also every message to and from the cluster, "
        "and never a secret. Except at debug, it logs a line that repeats five times, then once a minute "
        "with the number of repeats",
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
        "with cluster the coordinator keeps them for 7 days, also when this node is gone: stratoswarm nodes"
        " logs NODE. Lines logged while offline are sent later",
        related="STRATOSWARM_MAX_LOGS_MB bounds what the coordinator keeps",
    ),
    Setting(
        "data_dir", parse.path("directory"), None,
        "the directory for the node's identity and its journal of assignments",
        "it must survive restarts: a device that loses it has to join again with a new token. In a container"
        " mount a volume there. Three megabytes are enough: two for the logs of finished workloads, 128"
        " kilobytes as a reserve for a full disk. The agent writes to it only when something changes",
        related="the private directories of workloads are in it, see SWARM_MAX_STORAGE_GB",
        flag="--data-dir", is_path=True,
        default_shown="/data in a container that has it; else /var/lib/swarmlet for root; "
        "else ~/.local/state/swarmlet",
    ),
    Setting(
        "run_as", parse.optional(parse.user(), "none"), None,
        "the user that an agent changes to when you start it as root, as UID or UID:GID",
        "leave it as the image sets it. Before the change the agent reads the token file, gives the data"
        " directory to that user and takes the group of the container engine's socket. With none the agent"
        " stays root and gives each process workload a user and a cgroup of its own. It has no effect on an"
        " agent that you start as another user",
        related="the agent gives files of root in SWARM_DATA_DIR to this user",
        default_shown="none; 10001:10001 in the image",
    ),
    Setting(
        "cluster", parse.peer(), None,
        "the address of a coordinator",
        "you rarely need it: the join token holds addresses. Set it when this device reaches the "
        "coordinator at another address",
        related="without a port the agent uses SWARM_DISCOVERY_PORT",
        flag="--cluster", default_shown="from the token",
    ),
    Setting(
        "discovery_port", parse.port(), "7946",
        "the cluster's port: TCP to the coordinator, UDP between members",
        "change it only together with the coordinator's STRATOSWARM_PORT. Docker Swarm uses 7946 too. If it "
        "is taken, the agent uses a free port for UDP",
        related="the agent uses it for every address without a port, such as SWARM_CLUSTER",
        flag="--discovery-port",
    ),
    Setting(
        "bind_interface", parse.optional(parse.interface(), "any"), None,
        "the network interface that the agent uses to reach the cluster",
        "set it on a device with several networks of which one leads to the cluster. Without it the routing "
        "table decides",
        related="the local API always stays on loopback",
        flag="--bind-interface", default_shown="any",
    ),
    Setting(
        "api_port", parse.port(free=True), "8080",
        "the TCP port of the local API: /health, /cluster/status, /metrics",
        "it listens on loopback only. A port that you choose must be free; by default the agent picks"
        " another free port when 8080 is taken, and logs it. The agent of `stratoswarm up` also does so when"
        " a workload needs 8080",
        related="must differ from SWARM_METRICS_PORT",
        flag="--api-port",
    ),
    Setting(
        "metrics_port", parse.optional(parse.port(free=True), "off"), "off",
        "a TCP port on loopback that serves only /metrics",
        "the usual port is 9090. Leave it off when your collector can read /metrics of the local API",
        related="must differ from SWARM_API_PORT",
        flag="--metrics-port",
    ),
    Setting(
        "max_memory_mb", parse.optional(parse.whole(16, 16_000_000, "megabytes (10^6 bytes)"), "none"), None,
        "the memory limit for all workloads together",
        "leave about 150 MB for the system and the agent. It limits each workload and their sum; the "
        "cluster places work that does not fit on another node or lets it wait. A workload without --memory "
        "counts as an eighth of it and may use what the others leave free",
        related="where the kernel cannot limit the sum, the agent measures it and kills a replica",
        flag="--max-memory-mb", default_shown="none",
    ),
    Setting(
        "max_cpu_cores", parse.optional(parse.decimal(0.1, 4096, "cores"), "none"), None,
        "the CPU limit for all workloads together, in cores",
        "for a laptop that you work on, half of its cores is a good value; 0.5 is half a core. More cores "
        "than the device has set no limit. A workload without --cpu counts as an eighth of it and may use "
        "what the others leave free",
        flag="--max-cpu-cores", default_shown="none",
    ),
    Setting(
        "max_storage_gb",
        parse.optional(parse.decimal(0.1, 1_000_000, "gigabytes (10^9 bytes)"), "none"), None,
        "the disk space limit for the private directories of all workloads together",
        "keep a tenth of the disk free: a full one stops workloads, and SD cards wear faster when full",
        related="these directories are in SWARM_DATA_DIR",
        flag="--max-storage-gb", default_shown="none",
    ),
    Setting(
        "readable_dirs", parse.directories(32), None,
        "additional host directories that process workloads may read and run programs from",
        "without it they read the system's directories (/usr, /etc, /opt and the like), their own "
        "directory, and the program that you start with its installation or virtual environment. Name here "
        "the directories of other scripts, data and models, such as /home/pi/garden,/srv/models. Workloads "
        "cannot change files in them. Name no directory that holds secrets; data directories of agents and "
        "coordinators stay closed down to three levels below it",
        related="an agent that runs as root gives each workload a user of its own, so every user must be "
        "able to read the files",
        is_path=True, default_shown="none",
    ),
    Setting(
        "host_ports", parse.ports(32), None,
        "the host ports that containers may open",
        "by default containers are reachable only at published ports. A workload with  host: 80  runs only"
        " on nodes that allow port 80 here, such as 80,8000-8010",
        default_shown="none",
    ),
    Setting(
        "direct_port", parse.optional(parse.port(), "off"), "off",
        "a TCP port at which other nodes of the cluster may connect to this one",
        "without it, connections between workloads on two nodes pass through the coordinator. One of the two"
        " nodes needs it, such as 7948; both authenticate with their certificates",
        related="the port opens once a workload on this node uses service names",
    ),
    Setting(
        "devices", parse.devices(), None,
        "the devices that workloads may use: sensors, pins, adapters, cameras",
        "such as i2c,gpio, or zigbee=/dev/serial/by-id/usb-Stick for one that you name yourself. A workload "
        "that asks for a device can use its files below /dev, and no others. i2c alone means every I2C bus, "
        "i2c=/dev/i2c-1 one of them. An agent in a container needs them too: --device /dev/i2c-1",
        related="the node's token has to allow device",
        default_shown="none",
    ),
    Setting(
        "folders", parse.folders(), None,
        "folders that containers may use, in addition to those of `swarmlet share`",
        "use it where a file sets up the device, such as films=/srv/films,papers=/home/ana/papers:ro. A "
        "container that asks for films finds that folder, with the rights that its user has there; with :ro "
        "it can only read. An agent in a container does not need the folders itself: name their paths on the "
        "device",
        default_shown="none",
    ),
    Setting(
        "privileged", parse.truth(), None,
        "whether administrators of the cluster may run privileged containers here",
        "such a container can do anything on this device. `swarmlet privileged on` allows the same, unless "
        "this setting is false. No token and no command of the cluster can allow it",
        default_shown="as set with `swarmlet privileged`; otherwise false",
    ),
    Setting(
        "docker_host", parse.engine(), "auto",
        "the unix socket of the container engine",
        "with auto it is the first of Docker's and Podman's usual sockets; with off the agent refuses "
        "container workloads. It also refuses a TCP address: an engine on a network gives this machine to "
        "everybody who reaches it",
        flag="--docker-host",
    ),
    Setting(
        "tls_enabled", parse.truth(), "true",
        "kept for compatibility: the connection to the cluster is always TLS 1.3",
        "leave it on. The agent accepts false only for a coordinator on this machine, and uses TLS there "
        "too: there is no mode without it",
        related="with false the agent refuses every SWARM_CLUSTER that is not loopback",
    ),
    Setting(
        "auth_token_file", parse.path("file"), None,
        "the path of a file that holds the join token",
        "use it for Docker and Kubernetes secrets. The agent reads the file only while the device has no "
        "identity. It refuses a file that other users can write, and warns of one that they can read. There "
        "is no variable for the token itself: other programs inherit, list and log an environment",
        flag="--token-file", is_path=True, default_shown="none",
    ),
    Setting(
        "allow_exec", parse.truth(), None,
        "whether the cluster's operators may run commands and copy files inside the workloads on this node",
        "with true, stratoswarm exec, cp and run --like work here. They can do what the workload may do, and "
        "nothing more. The coordinator records each use. Without this setting they work if the device joined "
        "with a token that allowed exec, as the node of stratoswarm up does",
        default_shown="what the join token allowed",
    ),
    Setting(
        "metered", parse.choice(("auto", "yes", "no")), "auto",
        "whether this node's connection is metered (billed by usage, or capped)",
        "with auto the agent asks NetworkManager, and detects mobile modems and phones. With yes, other"
        " nodes get new workloads first, and nothing moves here automatically",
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
        "you rarely need it: set it on a machine that has only IPv6, as [fd00:ec2::254] on AWS",
        related="without a port the agent uses 80",
    ),
    Setting(
        "low_data", parse.choice(("auto", "true", "false"), {"yes": "true", "no": "false"}), "auto",
        "whether this node runs in low-data mode, which uses under 1 MB a day when idle",
        "the node then sends one heartbeat a minute and does not gossip, and its loss is noticed after 5 "
        "minutes. With auto the label swarmlet/low-data decides, and without that label a metered connection",
        related="SWARM_METERED says whether the connection is metered",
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
        "set it when you sign with another key than before: each .sig file names its key",
        default_shown="the key of the program's builder, and those that the cluster named at the join",
    ),
)  # fmt: skip
