"""Views of files, images and secrets that users upload to the cluster. Values only: never a secret's own."""

from __future__ import annotations

import msgspec

from swarmlet.model.responses import View


class ContentView(View, frozen=True):
    """A file that is uploaded to the coordinator, which has ``held`` bytes of it.

    A request may have at most ``takes`` more bytes; a coordinator that does not send the field has the
    default.
    """

    digest: str
    held: int
    whole: bool
    takes: int = 1024 * 1024


class ImageView(View, frozen=True, kw_only=True):
    """An image that was pushed; ``size`` is the space of all its parts on the coordinator, in bytes."""

    name: str
    digest: str
    size: int
    platforms: tuple[str, ...]
    pushed_ms: int
    pushed_by: str
    used_by: tuple[str, ...]


class ImageList(View, frozen=True, kw_only=True):
    """Images, by name."""

    items: tuple[ImageView, ...]


class KnownLayer(msgspec.Struct, frozen=True, gc=False):
    """A stored layer of an image: its SHA-256 in hex and its bytes, unpacked and as it is stored."""

    plain_digest: str
    plain_size: int
    digest: str
    size: int


class LayerList(View, frozen=True, kw_only=True):
    """Stored layers, packed with gzip. While the coordinator ``is_checking`` some, the client asks again."""

    items: tuple[KnownLayer, ...]
    is_checking: bool = False


class SecretView(View, frozen=True, kw_only=True):
    """A secret that was set; ``updated`` are the workloads that got a new version because of it.

    ``is_same`` says whether it had the requested value already.
    """

    name: str
    set_ms: int
    set_by: str
    used_by: tuple[str, ...]
    updated: tuple[str, ...] = ()
    is_same: bool = False


class SecretList(View, frozen=True, kw_only=True):
    """Secrets, by name."""

    items: tuple[SecretView, ...]


class KeyView(View, frozen=True, kw_only=True):
    """The cluster seals with a new key; these values were sealed with an earlier one.

    Attributes:
        secrets: Names of secrets.
        workloads: Names of workloads that have an environment.
    """

    secrets: tuple[str, ...]
    workloads: tuple[str, ...]


class InterpreterView(msgspec.Struct, frozen=True, gc=False, kw_only=True):
    """A Python interpreter, in the terms that wheels are named with, and the names of its nodes.

    ``glibc`` is the platform of standalone builds that these nodes can run, or empty. ``room`` is the number
    of replicas that they could run if they were idle, at most one for each core. ``patch`` is the third
    number of the oldest version of Python among them.
    """

    abi: str
    platform: str
    nodes: tuple[str, ...]
    glibc: str = ""
    room: int = 0
    patch: int = 0


class InterpreterList(View, frozen=True, kw_only=True):
    """The interpreters of the nodes that may run a workload, now or after they reconnect."""

    items: tuple[InterpreterView, ...]
