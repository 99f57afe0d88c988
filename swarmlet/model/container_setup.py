"""The hooks, networks and foreign volumes of a container, with their limits. Values only."""

# Annotations stay values here, not texts: programs would compile each text when they first decode a workload.
from typing import Annotated, Final

import msgspec

from swarmlet.model.field_limits import PathFromRoot, Text, User, Variable, limits

#: The files in which Linux systems have their time zone.
ZONE_FILES: Final = ("/etc/localtime", "/etc/timezone")
#: Seconds that the ``pre_stop`` hooks of a container may take together, before its grace period begins.
PRE_STOP_S: Final = 300.0

_BYTE: Final = r"(25[0-5]|2[0-4][0-9]|1[0-9][0-9]|[1-9]?[0-9])"
_IPV4: Final = rf"{_BYTE}(\.{_BYTE}){{3}}"
_Ipv4 = Annotated[str, limits(pattern=rf"\A{_IPV4}\Z", takes="an IPv4 address")]
_Subnet = Annotated[
    str, limits(pattern=rf"\A{_IPV4}/(1[6-9]|2[0-9]|30)\Z", takes="an IPv4 subnet from /16 to /30")
]
_EngineName = Annotated[
    str, limits(pattern=r"\A[A-Za-z0-9][A-Za-z0-9_.-]{0,199}\Z", takes="a name of letters, digits and . _ -")
]
Addresses = Annotated[
    tuple[
        Annotated[
            str, limits(pattern=rf"\A({_IPV4}|[0-9A-Fa-f]*:[0-9A-Fa-f:.]{{1,43}})\Z", takes="an IP address")
        ],
        ...,
    ],
    limits(max_length=16),
]
Words = Annotated[
    tuple[Annotated[str, limits(pattern=r"\A[!-~]{1,253}\Z", takes="one word")], ...], limits(max_length=32)
]
ZoneFiles = Annotated[
    dict[
        PathFromRoot,
        Annotated[str, limits(pattern=rf"\A({'|'.join(ZONE_FILES)})\Z", takes=" or ".join(ZONE_FILES))],
    ],
    limits(max_length=4),
]


class Hook(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """A command that runs inside a container after its start or before its stop.

    Attributes:
        command: The program and its arguments.
        user: Its user; by default that of the container.
        directory: Its working directory.
        env: Variables beside those of the container.
        privileged: Whether it gets all capabilities, which needs ``hooks`` in the container's host access.
    """

    command: Annotated[tuple[Text, ...], limits(min_length=1, max_length=256)]
    user: User = None
    directory: PathFromRoot | None = None
    env: Annotated[dict[Variable, Text], limits(max_length=256)] = msgspec.field(default_factory=dict)
    privileged: bool = False


Hooks = Annotated[tuple[Hook, ...], limits(max_length=16)]


class JoinedNetwork(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """One network of an application, and the place of a container in it.

    Attributes:
        name: Its name in the application. The one without a name leads to other applications.
        internal: Whether it has no way out of the node.
        subnet: Its private addresses; by default the node chooses them.
        gateway: The address of the node in ``subnet``.
        ip_range: The part of ``subnet`` from which containers without a fixed address get theirs.
        reserved: The fixed addresses in it, which no other container gets.
        address: The fixed address of the container.
        aliases: Those of the container's names that it has only in the networks which list them.
    """

    name: _EngineName = ""
    internal: bool = False
    subnet: _Subnet = ""
    gateway: _Ipv4 = ""
    ip_range: _Subnet = ""
    reserved: Annotated[tuple[_Ipv4, ...], limits(max_length=256)] = ()
    address: _Ipv4 = ""
    aliases: Words = ()


class EngineVolume(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """A volume of the container engine whose data the cluster neither creates, backs up nor removes.

    Attributes:
        name: Its name. Without ``type`` the engine must have a volume of that name.
        path: Its path in the container.
        read_only: Whether the container may only read.
        type: The file system that the engine mounts, such as ``nfs`` or ``cifs``.
        device: What it mounts, such as ``:/export/films``.
        options: The options of the mount, which are stored encrypted: they may hold a password.
    """

    name: _EngineName
    path: Annotated[str, limits(max_length=1024, pattern=r"\A/[^:]+\Z", takes="a path that begins with /")]
    read_only: bool = False
    type: Annotated[str, limits(max_length=32)] = ""
    device: Annotated[str, limits(max_length=1024)] = ""
    options: Text = ""

    @property
    def title(self) -> str:
        """What it mounts, in words that hold no login."""
        source = self.device.rpartition("@")[2]
        return f"the {self.type} mount {source}" if self.type else f"the external volume {self.name}"
