"""Every setting of the coordinator, once, with the same table as the node's (``node_settings.py``)."""

from __future__ import annotations

import msgspec

from swarmlet.config import parse
from swarmlet.config.node_settings import Setting

PREFIX = "STRATOSWARM_"
DEFAULT_FILE = "/config/stratoswarm.toml"


class ClusterConfig(msgspec.Struct, frozen=True, kw_only=True):
    """The checked settings of a coordinator; :data:`SETTINGS` explains them."""

    data_dir: str = "/data"
    bind: str = "0.0.0.0"  # noqa: S104 - a coordinator has to be reachable; every connection is checked
    port: int = 7946
    second_port: int | None = None
    advertise: tuple[str, ...] = ()
    api: str | None = None
    api_cert: str | None = None
    api_key: str | None = None
    api_proxy: tuple[str, ...] = ()
    api_proxy_header: str = "X-Forwarded-User"
    local_logins: bool = False
    max_unproven: int = 256
    max_per_address: int = 32
    announce: bool = True
    gossip_ms: int | None = 1000
    log_level: str = "info"
    log_format: str = "auto"
    max_logs_mb: int = 1000
    agents_dir: str | None = None
    updates: bool = True
    update_keys: tuple[str, ...] = ()


SETTINGS: tuple[Setting, ...] = (
    Setting(
        "data_dir", parse.path("directory"), None,
        "the directory for the cluster's database, its certificate authority and its keys",
        "keep it on a persistent local disk and back it up each night (stratoswarm cluster backup): it holds"
        " the whole cluster. Only its owner may open it; the admin socket is in it too",
        flag="--data-dir", is_path=True,
        default_shown="/data in a container that has it; else /var/lib/stratoswarm for root; "
        "else ~/.local/state/stratoswarm",
    ),
    Setting(
        "bind", parse.local_ip(), "0.0.0.0",  # noqa: S104 - as above
        "the IP address the coordinator listens on",
        "0.0.0.0 means every IPv4 address of this machine, :: every IPv4 and IPv6 address; name one address "
        "to serve one network only",
        related="on a machine without IPv4 the default is ::; the addresses that nodes use are in "
        "STRATOSWARM_ADVERTISE",
        flag="--bind",
    ),
    Setting(
        "port", parse.port(free=True), "7946",
        "the cluster's port: TCP for nodes, UDP for gossip between them",
        "a port that you choose must be free; by default the coordinator picks another free port when 7946"
        " is taken (Docker Swarm uses it too), and logs it",
        related="nodes need the same number in SWARM_DISCOVERY_PORT only for addresses without a port",
        flag="--port",
    ),
    Setting(
        "second_port", parse.optional(parse.port(), "off"), "off",
        "a second TCP port with the same service",
        "use 443 for devices in networks that allow no other port; ports below 1024 need"
        " CAP_NET_BIND_SERVICE, which system services have",
        related="must differ from STRATOSWARM_PORT",
        flag="--second-port",
    ),
    Setting(
        "advertise", parse.peers(4), None,
        "the addresses at which nodes reach the coordinator, best first; join tokens include them",
        "set it behind NAT and in a bridged container; with a DNS name the cluster can move to another "
        "machine. Without it the coordinator gives the addresses of its machine",
        related="an address without a port gets STRATOSWARM_PORT",
        flag="--advertise", default_shown="this machine's addresses",
    ),
    Setting(
        "api", parse.optional(parse.listener(7947), "off"), "off",
        "the address of the HTTPS API for remote users and programs",
        "with 0.0.0.0 it listens on port 7947 of every address of this machine. Everybody needs a token:"
        "  stratoswarm users invite NAME  makes the first one. With off only this machine uses the cluster."
        " If unset, the last choice made with  stratoswarm cluster api  or  up --api  applies",
        related="other machines reach it at the hosts of STRATOSWARM_ADVERTISE",
        flag="--api",
    ),
    Setting(
        "api_cert", parse.path("file"), None,
        "your own TLS certificate for STRATOSWARM_API, with its chain (PEM)",
        "by default the coordinator creates a certificate, and invitations pin it. Browsers warn about that"
        " certificate, so provide your own if users open the dashboard by a DNS name. The coordinator"
        " reloads the file when it changes",
        related="needs STRATOSWARM_API_KEY",
        is_path=True, default_shown="made by the coordinator",
    ),
    Setting(
        "api_key", parse.path("file"), None,
        "the private key of the API's certificate (PEM)",
        "only the coordinator's user may be able to read it",
        related="needs STRATOSWARM_API_CERT",
        is_path=True, default_shown="made by the coordinator",
    ),
    Setting(
        "api_proxy", parse.networks(8), None,
        "the reverse proxies that the coordinator trusts to authenticate users",
        "list only the address from which the proxy connects to STRATOSWARM_API: whoever connects from there"
        " can impersonate any user. With 127.0.0.1 that is each program on the coordinator's machine",
        related="the name is in STRATOSWARM_API_PROXY_HEADER",
        default_shown="none",
    ),
    Setting(
        "api_proxy_header", parse.header(), "X-Forwarded-User",
        "the header in which a trusted proxy sends the user's name",
        "the proxy has to set it in each request, in place of one that the browser sent",
        related="the header is ignored in requests from other addresses",
    ),
    Setting(
        "local_logins", parse.truth(), "false",
        "whether users of this machine can use their logins on 127.0.0.1:7947 while STRATOSWARM_API is off",
        "the command  sudo stratoswarm up --at-boot  turns it on and logs in the user who typed it, unless "
        "you set it to false. Everybody needs a token there, too",
        related="the cluster runs without it if another program has that port",
    ),
    Setting(
        "max_unproven", parse.whole(1, 65_536, "connections"), "256",
        "the maximum number of unauthenticated connections at a time",
        "with the default such connections use at most 16 MB; further ones wait in the kernel. Raise it "
        "when a thousand devices join at the same moment",
        related="it counts all addresses together, STRATOSWARM_MAX_PER_ADDRESS counts each of them",
    ),
    Setting(
        "max_per_address", parse.whole(1, 65_536, "connections"), "32",
        "the maximum number of unauthenticated connections from one IP address",
        "raise it when many devices share one address (NAT); the coordinator closes further ones",
        related="a value above STRATOSWARM_MAX_UNPROVEN has no effect",
    ),
    Setting(
        "announce", parse.truth(), "true",
        "whether devices on the same network can find the cluster, by broadcast and by mDNS",
        "leave it on for  swarmlet discover-and-join. The coordinator announces the cluster's name, id, key "
        "and addresses; to join, a device still needs a token or your approval. With false the coordinator "
        "sends and answers nothing",
        related="it needs UDP 7946 and 5353 on the host's own network; a coordinator with a "
        "STRATOSWARM_BIND on loopback announces nothing",
        flag="--announce",
    ),
    Setting(
        "gossip_ms", parse.optional(parse.whole(200, 60_000, "milliseconds"), "off"), "1000",
        "how often each member probes another by gossip (UDP) while a failure is suspected",
        "at other times the interval is six times as long, up to 6 s, and never shorter than this value. At"
        " 1000 all members know of a crash after 2 to 4 s, and gossip uses about 7 MB a day per node; off"
        " disables gossip. Workloads do not depend on gossip",
        related="it uses UDP at STRATOSWARM_PORT here and at SWARM_DISCOVERY_PORT on nodes",
        flag="--gossip-ms",
    ),
    Setting(
        "log_level", parse.choice(("debug", "info", "warn", "error"), {"warning": "warn"}), "info",
        "the log level of the coordinator",
        "at info the coordinator logs every change of state, at debug also every message to and from nodes, "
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
        "max_logs_mb", parse.whole(1, 16_000_000, "megabytes (10^6 bytes)"), "1000",
        "the disk space limit for stored workload logs",
        "the coordinator stores the logs of workloads that set logs: {keep: 7d}, compressed to about a"
        " tenth. At the limit it deletes the oldest logs first",
        related="the logs are in STRATOSWARM_DATA_DIR, and not in backups",
    ),
    Setting(
        "agents_dir", parse.path("directory"), None,
        "the directory with the agent programs that nodes download: swarmlet-x86_64, swarmlet-arm64 and"
        " swarmlet-armv7, each with its .sig",
        "leave it unset with a release's archive and in the image. Set it for a coordinator that pip "
        "installed",
        is_path=True, default_shown="the directory of the program",
        related="after stratoswarm cluster update, the coordinator serves the agents of that release",
    ),
    Setting(
        "updates", parse.truth(), "true",
        "whether the cluster may update this coordinator (stratoswarm cluster update)",
        "with false you have to install updates yourself. Either way, only signed, newer versions are"
        " accepted",
        related="the cluster cannot update a coordinator that was installed with pip",
    ),
    Setting(
        "update_keys", parse.public_keys(8), None,
        "the signing keys that this coordinator trusts for updates",
        "set it when you sign with another key than before: each .sig file names its key",
        default_shown="the key of the program's builder",
    ),
)  # fmt: skip
