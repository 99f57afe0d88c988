"""Control messages about streams and their content, and the base of all messages (``messages.py``)."""

import msgspec

from swarmlet.link.stream_targets import AnyTarget


class Message(msgspec.Struct, frozen=True, tag_field="t", omit_defaults=True):
    """Base of every control message."""


class LogsOpen(Message, frozen=True, tag="logs-open"):
    """Coordinator to node: send the output of an assignment as data frames on ``stream``.

    ``tail`` is the number of last lines to begin with (``None``: all stored lines). With ``lines``, each
    line has its time and replica (``model/log_lines.py``); ``assignment_id`` may then be a workload's id, for
    all of its replicas on the node, and lines before ``since_ms`` are left out.
    """

    stream: int
    assignment_id: str
    follow: bool = False
    tail: int | None = None
    lines: bool = False
    since_ms: int | None = None


class StreamOpen(Message, frozen=True, tag="stream-open"):
    """Coordinator to node: connect ``stream`` to a target on the node, and report when it is connected.

    Each side then grants credit and sends data, and an empty data frame after its last data.
    """

    stream: int
    end: AnyTarget


class StreamOpened(Message, frozen=True, tag="stream-opened"):
    """Node to coordinator: ``stream`` is connected, and the coordinator may send ``credit`` bytes."""

    stream: int
    credit: int


class StreamClose(Message, frozen=True, tag="stream-close"):
    """Either side: no more frames on ``stream``; ``error`` is a catalogue code after a failure.

    ``fields`` are those of the error. ``exit_code`` is that of the connected command.
    """

    stream: int
    error: str | None = None
    fields: dict[str, str] = {}
    exit_code: int | None = None


class ContentWant(Message, frozen=True, tag="content-want"):
    """Node to coordinator: send a file by its digest (SHA-256, hex), from ``offset`` on.

    The answer is a :class:`StreamOpen` to a :class:`~swarmlet.link.stream_targets.ContentTarget`, or
    :class:`ContentNone`. ``attempt`` grows with each repeated request.
    """

    digest: str
    offset: int
    attempt: int = 0


class ImageWant(Message, frozen=True, tag="image-want"):
    """Node to coordinator: say how an image gets here with the fewest bytes; :class:`ImageOffer` answers.

    Attributes:
        number: Differs for each request of an agent.
        image: The name of the image.
        pushed: The digest of its manifest, if it is an image of the cluster.
        held: The digests of the versions that the node has, newest first.
    """

    number: int
    image: str
    pushed: str = ""
    held: tuple[str, ...] = ()


class Layer(msgspec.Struct, frozen=True, gc=False, array_like=True):
    """A layer of an image: the SHA-256 and the size of its plain archive, and the size of the packed one."""

    digest: str
    size: int
    packed: int


class Delta(msgspec.Struct, frozen=True, gc=False, array_like=True):
    """A layer, and the digest and size of the file that rebuilds it from old layers."""

    layer: Layer
    digest: str
    size: int


class Offer(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """How an image gets to a node. Without a ``manifest``, the coordinator does not send a registry's image.

    Attributes:
        manifest: The digest of the image's manifest for the node's processor.
        size: The bytes of that.
        origin: The digest by which its registry gives the image.
        old: The digest of the version with the old layers.
        old_layers: Those, in the order in which the deltas count their bytes.
        deltas: For the layers that need not be sent whole.
        why: What has kept the coordinator from making an offer, or deltas.
    """

    manifest: str = ""
    size: int = 0
    origin: str = ""
    old: str = ""
    old_layers: tuple[Layer, ...] = ()
    deltas: tuple[Delta, ...] = ()
    why: str = ""


class ImageOffer(Message, frozen=True, tag="image-offer"):
    """Coordinator to node: the answer to a request. Without an ``offer`` it is still at work: ask again."""

    number: int
    offer: Offer | None = None


class SecretWant(Message, frozen=True, tag="secret-want"):
    """Node to coordinator: send this version of a secret, sealed for ``key`` (X25519)."""

    name: str
    version: int
    key: bytes


class SecretSent(Message, frozen=True, tag="secret"):
    """Coordinator to node: a requested secret, sealed by HPKE (RFC 9180), or the reason in ``why``."""

    name: str
    version: int
    sealed: bytes = b""
    why: str = ""


class ContentNone(Message, frozen=True, tag="content-none"):
    """Coordinator to node: the coordinator does not have this file."""

    digest: str
    why: str
