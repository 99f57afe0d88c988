"""The paths in a coordinator's directory, for both ends of the admin socket. Pure."""

from __future__ import annotations

#: The longest path of a unix socket on Linux, in bytes, without the final zero (``sun_path``, unix(7)).
MAX_SOCKET_PATH = 107

DATABASE = "cluster.db"
RESERVE = "cluster.reserve"
#: The token that a new coordinator got for its invitation, until it has the cluster's data.
JOIN_TOKEN = "join.token"  # noqa: S105 - a file name
TOKEN_KEY = "token.key"  # noqa: S105 - a file name
DATA_KEYS = "secrets/data.key"
IDENTITY = "identity"
#: The data directory of the node that ``stratoswarm up`` runs beside its coordinator.
NODE = "node"
#: The control socket, in the data directory of an agent (``report/local.py``).
AGENT_SOCKET = "agent.sock"
CONTENT = "content"
#: The list of the images in there that came from registries.
MIRRORED = "mirrored-images.json"
#: The updates of the program itself, in the data directory of a coordinator or a node.
PROGRAMS = "programs"
#: The kept output of workloads, in the coordinator's data directory.
LOGS = "logs"
#: The recent events, and the measurements of nodes and services.
HISTORY = "history"
#: The backup of volumes that passes through the coordinator during a restore.
RESTORING = "restoring"
#: The reason why the coordinator of a data directory ended for good.
ENDED = "ended.json"
#: The address at which nodes reached the coordinator last.
ADDRESS = "address.json"
LOCK = "coordinator.lock"
SOCKET = "admin.sock"
#: The path below which the port for other machines answers kubectl.
KUBERNETES = "/k8s"


def admin_socket(directory: str, owner: int) -> str:
    """Return the path of the admin socket of the coordinator in ``directory``.

    The socket is in the directory itself, unless that path is too long for a unix socket. Then the socket is
    in a short directory of the owner, under a hash of the long path.

    Args:
        directory: Absolute path of the coordinator's directory, without links.
        owner: User id of the directory's owner.
    """
    usual = f"{directory.rstrip('/')}/{SOCKET}"
    if len(usual.encode()) <= MAX_SOCKET_PATH:
        return usual
    # Most commands do without this module.
    from swarmlet.model.digest import sha256_hex  # noqa: PLC0415

    name = sha256_hex(directory.encode())[:16]
    return f"{short_directory(owner)}/{name}.sock"


def short_directory(owner: int) -> str:
    """Return the directory for sockets with too long paths; it must belong to ``owner`` and be 0700."""
    return f"/tmp/stratoswarm-{owner}" if owner else "/run/stratoswarm"  # noqa: S108 - ownership is checked


def short_owner(directory: str) -> int | None:
    """Return the required owner of a short directory; ``None`` when ``directory`` is no short directory."""
    suffix = directory.rpartition("-")[2]
    uid = int(suffix) if suffix.isdecimal() else 0
    return uid if directory == short_directory(uid) else None
