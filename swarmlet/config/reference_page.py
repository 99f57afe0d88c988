"""docs/reference/operations.md, made from the tables that the programs use. Pure: ``make docs`` writes the file."""
# ruff: noqa: E501 - rows of Markdown tables cannot be broken

from __future__ import annotations

from collections.abc import Sequence

from swarmlet.config import cluster_settings, node_settings
from swarmlet.config.node_settings import Setting
from swarmlet.config.show import default_text
from swarmlet.model.classification import NODE_CLASSES, RULES, Rule
from swarmlet.model.node_conditions import MEANINGS

_AILMENTS = """\
## Agent logs
The agent writes its log lines to standard error, where `docker logs` or `journalctl` shows them. It also keeps the last 128 KB in memory, so that you can
read them from the coordinator: `stratoswarm nodes logs NODE`, with `--follow`, `--tail`, `--since` and `--timestamps` as for a workload's logs. With
`SWARM_LOG_EXPORT=cluster` the coordinator keeps the lines of that agent for 7 days.

## Node conditions

`stratoswarm nodes ls` shows these conditions beside a node's state, and `stratoswarm nodes inspect` explains them. On the node `swarmlet health` shows more.
Workloads on the node keep running. A service moves to another node only if its new replica can run at the same time as the old one, and does not move back automatically.
"""

_INTRODUCTION = """\
# Settings, and what nodes do

`make docs` writes this page from the tables in `swarmlet/config/` and `swarmlet/model/classification.py`: edit those.

You can give every setting in three places. **A flag overrides the environment, the environment overrides the file, and the
file overrides the default.** `swarmlet config show --origin` prints each setting, its value and where it came from. If values are invalid, the program
lists all of them in one `SWL-401` and does not start.

- **Variables**: an empty variable counts as not set. The program removes one pair of quotation marks, spaces around a value and a comment after it, because
  `docker run --env-file` keeps them. A path begins with `/` or `~`; variables such as `$HOME` are not expanded.
- **Misspelled variables**: the program refuses a variable that begins with `SWARM_` and closely resembles a setting, and warns about others. It ignores the variables
  that Kubernetes sets in a pod for a Service named `swarm...`.
- **The configuration file** is TOML, with one `name = value` per line. The names are those of the variables in lowercase, without the prefix. The program refuses
  unknown names. `--config PATH` specifies the file; without that option the program reads the default file if it exists.
- **Encodings**: files are UTF-8 or UTF-16 (which Windows calls Unicode), with any line endings.
- **Sizes** are decimal: a megabyte is 10^6 bytes, a gigabyte 10^9.
"""

_TOKENS = """\
## The join token

There is **no variable for a token**, only for the file that contains it. Environment variables are not secret: child processes inherit them, `/proc` and
`docker inspect` list them, and programs log them. The agent refuses `SWARM_TOKEN` and the like, and never shows their value. It checks the permissions of the token file
(`SWARM_AUTH_TOKEN_FILE`, `--token-file`, `-` for standard input):

| other users can | the agent |
|---|---|
| not access the file | reads the file |
| read the file | reads the file and warns; this is usual for Docker and Kubernetes secrets |
| write the file | refuses the file (`SWL-113`), because they could make the device join another cluster |

The file may have other text around the token: quotation marks, a comment, the whole join command, or line breaks added by a terminal or an email. If the file contains two tokens, put `#`
before the one that you do not want; otherwise `SWL-126` names their lines.

The agent follows symbolic links, because Kubernetes' secrets are links. Once the device has joined, the agent no longer reads the file.
"""

_PLACES = """\
## Ports

| port | protocol | who listens | when |
|---|---|---|---|
| 7946 | TCP | the coordinator: joining, heartbeats, workloads, logs; downloads of the agent for new devices, over HTTPS | always; nodes connect to it |
| 7946 | UDP | the coordinator and each agent, on one of their addresses: gossip between nodes | unless `STRATOSWARM_GOSSIP_MS=off` |
| 7946 | UDP, only broadcasts and multicasts | the coordinator: devices on its networks that look for a cluster | unless `STRATOSWARM_ANNOUNCE=false` |
| 5353 | UDP | the coordinator, and a device while it looks for a cluster: mDNS | likewise |
| 8080 | TCP | the agent on loopback: `/health`, `/cluster/status`, `/metrics` | always |
| 9090 | TCP | the agent on loopback: `/metrics` alone | with `SWARM_METRICS_PORT=9090` |
| 7947 | UDP | several coordinators: broadcasts to find a coordinator's new address | while a coordinator is unreachable |
| 7947 | TCP | the coordinator: users and programs on other machines, over HTTPS | with `STRATOSWARM_API=0.0.0.0` |
| 7947 | TCP | the coordinator on loopback: logins of this machine's users | after `sudo stratoswarm up --at-boot` |
| 443 | TCP | the coordinator: the same service as on 7946 | with `STRATOSWARM_SECOND_PORT=443` |
| 80, 443 | TCP | the agent on the node of the proxy: visitors of [domains](../concepts/domains.md#the-proxy) | after `stratoswarm domains on` |
| one that you choose | TCP | the agent: [other nodes](../concepts/names.md#direct-connections), by TLS | with `SWARM_DIRECT_PORT`, once a workload there uses service names |
| published ones | TCP, UDP | the agent: [clients of its replicas](../concepts/ports.md#open-the-port-on-the-node-too) | with the permission `ports` |
| free ones | TCP | the agent on loopback: [the names of processes](../concepts/names.md#connect-from-a-process) | while such a process runs |

If a default port is in use, the program picks a free port and logs it. A port that you chose must be free (`SWL-304`).
The agent of `stratoswarm up` moves to another port if a workload publishes 8080 or listens on it, unless you set 8080 explicitly; `swarmlet status` shows
the new port. Agents on other nodes keep port 8080, so `8080:80` opens only on the coordinator's machine, and not on those nodes.
In a bridged container you cannot publish port 8080, because the agent listens on loopback inside the container: run
`docker exec swarmlet /swarmlet health`, or use `--network host`.

## Volumes

| mount | for |
|---|---|
| `-v /opt/swarmlet/data:/data` | the node's identity and its saved list of workloads; without this mount the node must join again with a new token |
| `-v /opt/swarmlet/config:/config` | `/config/swarmlet.toml` |
| `-v /var/run/docker.sock:/var/run/docker.sock` | container workloads; without this mount only process workloads run |
| `-v /dev/shm:/dev/shm` | passing secrets to container workloads |
"""

_CONTAINER = """\
On btrfs, put the data directories in a subvolume without snapshots. Swarmlet reserves some blocks in case the disk fills up, but a snapshot makes that reserve useless.
With a full disk, a node then cannot save its list of workloads or a new certificate, and a coordinator stops until there is free space.

## Stored formats

A newer version can read everything that an older version stored. An older version refuses a newer database (`SWL-609`) and a newer backup (`SWL-620`).
Versions are named by their commits here: `c0fc4cf` and `83b5fb21` both call themselves 0.1.0, and `32b09f17` is 0.2.0.

| what | format | since |
|---|---|---|
| the cluster's database | 1, 2, 5, 12, 15 | `34040a0`, `c0fc4cf`, `789812e`, `83b5fb21`, `32b09f17` |
| backup of a cluster | 1 | `83b5fb21` |
| the shared state of coordinators: `group.json`, `group.keys`, `group/` | 1 | `83b5fb21`; an older coordinator refuses the database beside it |
| API tokens, invitations of users and of coordinators | 1 | `83b5fb21` |
| saved logins: `~/.config/stratoswarm/contexts` | 1 | `83b5fb21` |
| what a node that votes keeps for the coordinators: `identity/votes` | 1 | `83b5fb21` |
| a node's identity, its journal, the join token, the control protocol | 1 | `c0fc4cf` |
| removed nodes that a node knows of: `identity/removals`; its key for secrets: `secrets/key` | 1 | `83b5fb21` |
| a node's journal while work has an environment: encrypted with `secrets/key` | 2 | `83b5fb21`; an older agent sets it aside and asks the cluster |
| reserve of a node's journal: `reserve-a`, `reserve-b` | 1 | `83b5fb21`; an older agent does not read them |
| that a node's cluster removed or replaced it: the empty file `identity/removed` | 1 | `32b09f17`; an older agent does not read it |
| which restore copied a node's identity, and whether this is the copy: `identity/copied` | 1 | `32b09f17`; an older agent does not read it |
| why a coordinator stopped permanently: `ended.json` | 1 | `32b09f17`; an older version does not read it |
| the volumes that a node knows of: `volumes-known/` | 1 | `32b09f17`; an older agent does not read it |
| a service of `--at-boot`: its file of settings, and the first comment of its unit or script | 1 | `32b09f17` |
| updates of a program: `programs/state.json`; the signed description of a program: `FILE.sig` | 1 | `32b09f17`; an older version does not read them |
| which restore a cluster comes from, which one outranks it, and whether it is a test restore: `restores.json` | 1 | `32b09f17`; an older coordinator does not read it |
| the disks of host folders: `folders-known/` | 1 | 0.3.0; an older agent does not read it |
| what was deployed to a file that a service writes to: `deployed` in its volume | 1 | 0.3.0; an older agent gets no such volume |
| what was deployed to a folder: `deployed` beside its volume, `.swarmlet-deployed` in a backup | 1 | 0.3.0; an older agent restores it as a file of the volume |
| the paths that a node may mount in place: `in-place/` | 1 | 0.3.0; an older agent does not read it |
| ephemeral tokens and nodes in the cluster's database | 17 | 0.3.0; all coordinators need it before such a token is made |
| the token of an ephemeral node: `identity/token`; the token, boot and hardware of a join, in the identity | 1 | 0.3.0; an older agent reads neither |
| the outputs of finished tasks: `results/` | 1 | 0.3.0; an older agent neither reads nor removes it |
| a workload with a standalone Python or a lease; builds on a client: `~/.local/share/stratoswarm/python` | 1 | 0.3.0; an older agent gets no workload with a build |
| a workload with Services, with domains, or that is their proxy: the optional `pod`, `domains` and `proxy` | 1 | 0.3.0; an older coordinator ignores them, and an older agent gets no proxy |
| a node's names and ports: the optional `network` in its journal | 1 | 0.3.0; an older agent ignores it |
| backup of an app's volumes | 1 | `32b09f17`; a newer format is refused (`SWL-574`) |
| backup of an app's volumes, with sparse files and extended attributes | 2 | 0.3.0 |
| off-site copies: the recovery sheet; the cluster's backup inside `swarmlet-cluster-TIME.tar` | 1 | 0.4.0; for an older version, take `cluster.tar` out of it with `tar` |
| a backup that is never deleted: `NAME.tar.keep`; where a volume's backup is: the optional `verified`; a volume that a restored node lacks: `expected` | 1 | 0.4.0; an older agent reads none of them |
| a workload that was pruned or removed: the optional `dropped` | 1 | 0.4.0; an older coordinator ignores it |
| what a node's owner shares and allows: `sharing.json`; the images that it has pulled: `fetched-images/` | 1 | 0.4.0; an older agent reads neither |
| an unfinished copy of a volume in the engine: the empty file `volumes/transfers/NAME.spare` | 1 | 0.4.0; an older agent removes the file after a day, and keeps the copy |
| a privileged workload: `container.host`; the optional `host_path` of a folder and `file_capabilities` | 1 | 0.4.0; all coordinators need it first, and an older agent gets no privileged workload |
| a Service for one pod: the optional `replica`; `behind` and `private` of the proxy | 1 | 0.4.0; an older coordinator ignores them |

## In a container

The agent starts as root to read the token file, to change the owner of `/data` and to find the group of the container engine's socket. Then it switches to the user in
`SWARM_RUN_AS` permanently. If you drop capabilities from the container, keep `CHOWN`, `DAC_OVERRIDE`, `SETGID` and `SETUID`, which these steps need.
Afterwards the agent keeps only `NET_BIND_SERVICE`, for [published ports below 1024](../concepts/ports.md#ports-below-1024).
If you start it with `--user 1234`, `/data` and the token file must belong to that user, and to use the engine's socket the container needs `--group-add`.
The agent warns at each start, and in `swarmlet status`, if the data directory is not a volume or is in memory.

`swarmlet health` is the image's health check:

| exit | when | would a restart help |
|---|---|---|
| 0 | the agent works, or it is starting, joining or cut off from its cluster (*degraded*) | no: the agent retries automatically |
| 1 | a part is failing, or the agent does not respond within 5 s | perhaps |

If a join fails, the container exits with the exit code of the error, and `--restart unless-stopped` tries again. On `docker stop` the agent leaves containers running, asks
processes to exit and kills them after at most 8 s, so that it exits within Docker's 10 s.

## Container engines

A node runs containers with Docker 17.06 or Podman 4.3, or newer ones. The agent uses the first socket that its user can access: Docker's, Podman's
(`systemctl enable --now podman.socket`), then the rootless sockets of its user in `/run/user/UID`. To use another socket, set `SWARM_DOCKER_HOST`.
The engine may start after the agent, stop, or be updated: the cluster notices within seconds, and places pending workloads. Once the agent has used an
engine, it switches to another one only after its own restart. `swarmlet status` shows why the agent cannot use an engine.
With an engine whose API is newer than 1.51 (Docker 28.5), the agent uses 1.51, or the engine's oldest supported version if that is newer. `doctor`, the agent's start and `why` report this, and also report an
engine that is too old.

**User**: a container runs as the user of its image. If that user is root, or the image specifies no user, the container starts as root (as many entrypoint scripts expect), provided that the node's owner allows root. Otherwise it runs as the owner of the image's volumes, or as `nobody`. It then keeps that user for as long as it keeps its volumes, unless you set `user: root`.

| who allows root | how |
|---|---|
| the owner of a new node | `--allow docker`, and not `--allow docker,no-root`; `stratoswarm up`, and not `up --no-root` |
| the owner of a node that joined before | `stratoswarm nodes grant NODE --allow root` |
| a rootless engine, or one that remaps users | root is always allowed |

Root in a container may change file owners, switch users, kill processes, listen below port 1024, use `chroot` and set file capabilities (`setcap`), all within the container. No program can gain privileges that the container lacks. With `isolation: strict` nothing starts as root.

**Network**: a container has a network of its own, or [that of its app](../concepts/names.md#on-a-node). A node's owner can allow more, with `--allow` on the join token, or later with `stratoswarm nodes grant NODE --allow host-network`.

| permission | what a container can do then |
|---|---|
| `host-network` | use the host's network (`network: host`), as home automation needs to find devices. It reaches every port of the node, also those that listen only on 127.0.0.1 |
| `net-admin` | change the settings of its own network (`container: {net_admin: true, sysctls: {...}}`), as VPNs do |
| `ports` | have its published ports [open on the node too](../concepts/ports.md#open-the-port-on-the-node-too), as a process can, and [see the addresses of visitors](../concepts/ports.md#client-addresses) |

**Files**: a container may write wherever its user has permission, and to `/tmp`. These files are on disk, are deleted with the container, and count towards `SWARM_MAX_STORAGE_GB`; a container that writes more is stopped.
`/run` (8 MB) and `/dev/shm` are in memory, and count towards the container's memory. A container that may not start as root also owns the directories below `/var` and in its working directory that the image leaves empty.

With `isolation: strict` or `container: {read_only: true}` it may write only to its volumes, `/tmp`, `/run` and those empty directories. Except for the volumes, these directories are then in memory, and limited to 64 MB each.

**Processes**: a container may have 4096 processes and threads, with `isolation: strict` 256, or the number in `container: {pids: 6000}`. It never gets more than a quarter of the node's limit, which means at most 8192, or 2048 on a node with 1 GB of memory.

**SELinux**, as on Fedora and RHEL, lets containers open only files that have the container label. Volumes and secrets are labelled automatically. A host folder needs
`sudo chcon -R -t container_file_t -l s0 PATH`, which `swarmlet doctor` prints for you; the agent never changes your labels. Shared devices need
`sudo setsebool -P container_use_devices on`, and an agent in a container `--security-opt label=disable` to use the engine's socket.

If a container fails for lack of permissions, `stratoswarm ps` suggests a fix.

**A 32-bit system on a 64-bit kernel**, such as the 32-bit Raspberry Pi OS on a Pi 4 or 5, runs only 32-bit images (`linux/arm/v7`). `build:` builds such images for it, and
for a container the constraint `arch` means the engine's architecture. `swarmlet doctor` reports such a system.

**Images**: the cluster gives the node an image that was [pushed](../guides/images.md#use-images-without-a-registry). The node pulls other missing images from their registries. If the connection or the registry fails, the node retries at intervals of up to five minutes, and `stratoswarm ps` shows the error.
If the registry does not have the image or refuses it, the workload fails at once.

With Podman install `catatonit` too: without it a program may ignore stop signals. Containers keep running while their engine restarts (Docker with `live-restore`, Podman always), and `stratoswarm logs` shows their logs from that time.
"""

_PROCESSES = """\
## What a process workload gets

| the workload gets | how | where that is not available |
|---|---|---|
| read access to the system and its program, and write access to its own directory (`$HOME`) | Landlock, Linux 5.13 | on older kernels: whatever its user can read and write |
| if the agent is root, a user of its own with a name, such as `swarmlet-47365`, which ssh and git need | its own copy of `/etc/passwd` and `/etc/group`, by the mounts of the next row; after a second also the record, for `ps` | a record in `/run/userdb`, for systemd 249 or newer with `libnss-systemd`; else the name is only in `$USER` and `$LOGNAME` |
| its own `/tmp`, `/var/tmp`, `/dev/shm` and terminals, which disappear when it exits | mounts that only it sees, if the agent is root or the kernel lets other users make user namespaces | in most containers, in the units of `deploy/` and `--at-boot`, and on Ubuntu 24.04 if the agent is not root: only `$TMPDIR`, and no locks of Python's `multiprocessing` |
| the memory that it requested, or all that the node allows workloads | a cgroup, for all its processes together | a limit for each process; the agent measures the sum every few seconds, also that of processes and containers, and kills the replica that made the sum exceed the limit |
| the same for CPU time | a cgroup | the agent pauses it briefly after it has used its share (`pauses`) |
| 256 processes and threads; if it needs more and fails, `inspect` says so | a cgroup | a limit of its user, if the agent is root |
| the disk space that the node allows all workloads together | a limit of the kernel for each file; the agent counts all files, more often while they grow fast | |

`enforcement` in `swarmlet profile-hardware` shows which of these a node has. With `landlock-partial` (Linux 5.13 to 6.1) a workload cannot write to files elsewhere, but can empty them.
Before Linux 5.19, such as on Ubuntu 22.04, a program cannot move a file from one directory to another, not even among its own: it gets `EXDEV`, and `mv` copies.
Workloads cannot use the agent's own ports. If the agent is root and may change the machine's network, a routing rule also keeps the users of its
workloads from cloud metadata services (`ip rule` shows it).
Containers with `isolation: strict` get the network `swarmlet-strict` of their engine, whose bridge `swarmlet0` has the same rule (with Podman 4 or newer, a network each). Other containers use a bridge without that rule, and can reach metadata services. If the agent is not root, root's files appear as `nobody`'s.
"""

_CLASSES = """\
## Node classes

A node's class depends on the type of its device, or on its size if the type is not specific enough. The first row that matches applies.
`swarmlet profile-hardware` shows the class and the reason. A GPU adds `gpu_compute`.
In a container the container's limits count as the size, except for boards of a known family.
"""

_PROFILE = """\
## The hardware profile

`swarmlet profile-hardware` prints what the agent detects about the device. Unknown values are `null`, never a guess.

| field | meaning |
|---|---|
| `node_id` | the node's name: `SWARM_NODE_NAME`, else the host's name, else `swarmlet-KIND-MARK` when the host's name is generic |
| `hardware.cpu_model` | the model; of ARM CPUs the core's name, two of them where there are two kinds |
| `hardware.cpu_cores` | cores that workloads may use: online, allowed to this process, within its cgroup's quota |
| `hardware.memory_gb` | memory the kernel has, or the lowest cgroup limit that applies to the agent, rounded down |
| `hardware.storage_gb` | size of the file system that holds the data directory |
| `hardware.architecture` | `x86_64`, `arm64`, `armv7`, `armv6`, `x86`, or the kernel's own name; of the program, not the kernel, where they differ |
| `hardware.device_type` | `raspberry_pi_4`, `jetson_orin_nano`, `laptop`, `desktop`, `server`, `embedded_pc`, `virtual_machine`, the model of another board, `board` when its container hides the model, or `container` when its container hides the hardware or it is a part of a server |
| `hardware.device_type_reason` | the evidence for the type, if the model is not enough: a battery outweighs the type that the firmware reports |
| `capabilities.gpu_count` | GPUs and other accelerators that workloads can use: cards whose driver runs, and a Jetson's; not integrated graphics. `gpus` also lists the other cards, with what they lack |
| `capabilities.network_bandwidth_mbps` | link speed of the interface of the default route; `null` on wireless and virtual ones |
| `capabilities.battery_powered` | whether it has a battery of its own |
| `capabilities.thermal_constraints` | the throttling threshold and the current temperature; for a Raspberry Pi the firmware's 85 degrees |
| `classification` | the class, what it suits, and the reason |
| `fingerprint` | SHA-256 over the board's serial numbers, else its makers' Ethernet addresses, else the machine id; distinguishes devices, but does not authenticate them |
| `marks` | hashes of other identifiers of this device (network cards, disks, machine id), because some manufacturers give many boards the same serial number |
| `gpus` | the model and memory of each GPU, and what it lacks if workloads cannot use it; only on devices that have some |
| `container_engine` | the container engine that was found at the socket |
| `old_engine` | true for a node whose engine is too old to be used; only the cluster shows it |
| `container_architecture` | the architecture of the engine and so of its containers; only where that is not the agent's |
| `devices` | the devices that the owner shares with workloads (`SWARM_DEVICES`); `trouble` shows why workloads cannot use a device now |
| `enforcement` | what this kernel really enforces on workloads, or `unenforced` |
"""


def operations() -> str:
    """Return the whole of docs/reference/operations.md."""
    return (
        "\n".join(
            (
                _INTRODUCTION,
                settings_table(
                    "Settings of a node",
                    "swarmlet",
                    node_settings.PREFIX,
                    node_settings.DEFAULT_FILE,
                    node_settings.SETTINGS,
                ),
                settings_table(
                    "Settings of a coordinator",
                    "stratoswarm",
                    cluster_settings.PREFIX,
                    cluster_settings.DEFAULT_FILE,
                    cluster_settings.SETTINGS,
                ),
                _TOKENS,
                _PLACES,
                _CONTAINER,
                _PROCESSES,
                classes_table(),
                _PROFILE,
                ailments_table(),
            )
        ).rstrip()
        + "\n"
    )


def settings_table(title: str, program: str, prefix: str, default_file: str, table: Sequence[Setting]) -> str:
    """Return the settings of one program: a table, then an explanation of each."""
    lines = [
        f"## {title}",
        "",
        f"Read by `{program}`; the default file is `{default_file}`.",
        "",
        "| variable | flag | in the file | accepts | default |",
        "|---|---|---|---|---|",
    ]
    for key in table:
        flag = f"`{key.flag}`" if key.flag else ""
        cells = (
            f"`{prefix}{key.field.upper()}`",
            flag,
            f"`{key.field}`",
            key.parser.accepts,
            default_text(key),
        )
        lines.append("| " + " | ".join(cell.replace("|", "\\|") for cell in cells) + " |")
    lines.append("")
    for key in table:
        related = f" *Related:* {key.related}." if key.related else ""
        lines.append(f"- **`{prefix}{key.field.upper()}`**: {key.meaning}. {sentence(key.choose)}{related}")
    return "\n".join((*lines, ""))


def sentence(text: str) -> str:
    """Return a text as a sentence."""
    return text[:1].upper() + text[1:] + "."


def classes_table() -> str:
    """Return the table of node classes in words."""
    lines = [
        _CLASSES,
        "| kinds of device | at least | class | suits |",
        "|---|---|---|---|",
    ]
    for rule in RULES:
        cells = (kinds_text(rule), least_text(rule), rule.node_class, ", ".join(rule.suitability))
        lines.append("| " + " | ".join(cells) + " |")
    names = ", ".join(f"`{name}`" for name in NODE_CLASSES)
    lines += ["", "A device whose hardware cannot be detected is Edge."]
    lines += ["", f"A token's `--node-type` accepts these names, in upper or lower case: {names}.", ""]
    return "\n".join(lines)


def ailments_table() -> str:
    """Return the table of ailments and their meanings."""
    lines = [_AILMENTS, "| word | meaning | what helps | what the cluster does |", "|---|---|---|---|"]
    for word, meaning in MEANINGS.items():
        cells = (
            f"`{word}`",
            meaning.words,
            meaning.help,
            meaning.rule or "other nodes are preferred for new workloads",
        )
        lines.append("| " + " | ".join(cells) + " |")
    return "\n".join((*lines, ""))


def kinds_text(rule: Rule) -> str:
    """Return the devices that a row matches."""
    if rule.kinds is None:
        families = [f"`{family}...`" for family in rule.families if family]
        return "boards: " + ", ".join(families) if families else "other boards"
    return ", ".join(f"`{kind}`" if kind else "unknown" for kind in rule.kinds)


def least_text(rule: Rule) -> str:
    """Return the least sizes of a row."""
    parts = []
    if rule.cores:
        parts.append(f"{rule.cores:g} cores")
    if rule.memory_gb:
        parts.append(f"{rule.memory_gb:g} GB of memory")
    return " and ".join(parts)
