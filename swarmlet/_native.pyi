"""The native half: framing, TLS, signatures, leases, spawning. Python decides, this moves bytes.

Nothing here holds the GIL across a system call or a signature, and no private key or token seed of a node
ever becomes a Python object (C1, T11). Every failure is a :class:`NativeError` whose ``kind`` is a stable
slug that ``swarmlet.errors`` maps to a catalogue code.
"""

from collections.abc import Sequence
from typing import Final, Self, TypeAlias, final

class NativeError(Exception):
    """A native call failed. ``args`` is ``(kind, detail)``.

    ``kind`` is a stable slug such as ``token-checksum``; ``detail`` is a lower-case sentence for a person
    and never contains a secret.
    """

# ---------------------------------------------------------------- digest

@final
class Sha256:
    """The SHA-256 of the bytes so far, as in ``hashlib``. For one thread at a time."""

    def __new__(cls) -> Self: ...
    def update(self, data: bytes | bytearray | memoryview, /) -> None:
        """Add bytes."""

    def digest(self) -> bytes:
        """Return the 32 bytes of the hash."""

    def hexdigest(self) -> str:
        """Return the hash as 64 small hexadecimal digits."""

@final
class Xxh128:
    """The XXH3 hash with 128 bits of the bytes so far, as by ``xxh128sum``. For one thread at a time."""

    def __new__(cls) -> Self: ...
    def update(self, data: bytes | bytearray | memoryview, /) -> None:
        """Add bytes."""

    def hexdigest(self) -> str:
        """Return the hash as 32 small hexadecimal digits."""

# ---------------------------------------------------------------- deltas (native/core/delta.rs)

#: The most bytes that one block of a delta yields, and that it has itself.
DELTA_BLOCK: Final = 1048576
DELTA_MOST_BYTES: Final = 3145728

@final
class DeltaEncoder:
    """Describes new bytes by those of an old file; needs at most 64 MiB. Releases the GIL."""

    def __new__(cls, old: int) -> Self:
        """Index the file with a descriptor, which has no name and no longer changes.

        Raises:
            OSError: The file is empty, or too large for this processor.
        """

    def encode(self, new: bytes, /) -> bytes:
        """Return the block that yields at most ``DELTA_BLOCK`` new bytes."""

@final
class DeltaDecoder:
    """Rebuilds new bytes from old ones. Releases the GIL."""

    def __new__(cls, old: Sequence[int]) -> Self:
        """Keep copies of the descriptors of files, which in this order have the old bytes."""

    def decode(self, block: bytes, /) -> bytes:
        """Return the bytes that a block yields.

        Raises:
            NativeError: ``delta-damaged``.
        """

def hash_sha256(data: bytes, /) -> bytes:
    """Return the 32 bytes of the SHA-256 of some bytes."""

def hash_xxh128(data: bytes, /) -> bytes:
    """Return the 16 bytes of the XXH3 hash with 128 bits of some bytes."""

# ---------------------------------------------------------------- trees (native/host/tree.rs)

#: An entry: path, the type bits of its mode (0 for a hard link), permission bits, uid, gid, mtime in
#: seconds, link, size, digest, the nanoseconds of mtime, attributes, and content. The content is ``None`` for
#: a link and a known file, the bytes of a small file without holes, ``OpenTuple`` for another file, and else
#: a device number. Small files that are not empty have a digest: the first 16 bytes of their SHA-256.
FoundTuple: TypeAlias = tuple[
    bytes, int, int, int, int, int, bytes, int, bytes, int, dict[bytes, bytes], bytes | OpenTuple | int | None
]
#: A file that is open until the next page is read: descriptor, device, inode, ctime and its nanoseconds.
OpenTuple: TypeAlias = tuple[int, int, int, int, int]

@final
class KnownFiles:
    """The digests of small files that walks have read. For one thread at a time."""

    def __new__(cls, packed: bytes) -> Self:
        """Begin with the files that :meth:`pack` has described."""

    def pack(self) -> bytes:
        """Return all files, for a walk in another process."""

    def keep(self, digests: bytes) -> None:
        """Forget each file whose digest is not among some that are sorted and joined."""

@final
class TreeWalk:
    """One walk through a directory in the order of its names. It follows no link. For one thread at a time."""

    def __new__(
        cls,
        path: bytes,
        file: bytes | None,
        *,
        in_use: bool,
        covered: Sequence[bytes],
        skipped: Sequence[bytes],
        small: int,
        settled: int,
    ) -> Self:
        """Open a directory, or raise ``OSError``.

        Args:
            path: The directory.
            file: The only name in it that is read; the directory itself is then no entry.
            in_use: Whether files may change meanwhile; they then come as they are found, or not at all.
            covered: The paths of directories whose content is left out.
            skipped: The beginnings of the names of attributes that are left out.
            small: Files with fewer bytes are read.
            settled: The Unix second before which a small file has to have changed last to become known.
        """

    def read_page(self, known: KnownFiles | None) -> list[FoundTuple]:
        """Return the next entries, each after its directory; none at the end.

        Files that are ``known`` and have not changed are not read, and others become known.

        Raises:
            NativeError: ``changed`` with the path of a file that changed, unless ``in_use``.
            OSError: A file cannot be read.
            RecursionError: Directories are nested hundreds of levels deep.
        """

    def has_changed(self) -> bool:
        """Return whether the open file of the last page has changed; false for a tree in use."""

    def close(self) -> None:
        """Close all files and directories."""

@final
class TreeWriter:
    """Writes the entries of a tree (``Entry`` of ``transfer/messages.py``) below ``root``.

    All files get the owner ``user``; without one each keeps its own. Both methods raise ``OSError``, and name
    what a file did not get: ``owner``, ``access-list``, ``attributes``, ``permissions`` or ``time``.
    """

    def __new__(cls, root: bytes, user: int | None) -> Self: ...
    def write_files(self, files: Sequence[tuple[object, bytes]]) -> list[tuple[int, list[str]]]:
        """Create and describe regular files with their content; return the losses by the index of a file."""

    def describe(self, entry: object) -> list[str]:
        """Give an existing file its attributes, mode, owner and time; return the losses."""

def measure_tree(directory: str, most: int) -> tuple[int, int]:
    """Return the bytes on disk below a directory, and about those of its files' content.

    It follows no link, passes over what it cannot read, and begins no directory after ``most`` entries.
    """

# ---------------------------------------------------------------- keys (native/host/keys.rs)

@final
class KeyPair:
    """An Ed25519 key pair whose private half stays native, zeroised on drop."""

    @staticmethod
    def generate() -> KeyPair: ...
    @property
    def public_key(self) -> bytes:
        """The 32-byte public key."""
    def csr(self, common_name: str) -> bytes:
        """Return a DER certification request (RFC 2986) signed by this key."""

@final
class SigningKey:
    """The coordinator's token key: one purpose, one 0600 file."""

    @staticmethod
    def load_or_create(path: str) -> SigningKey:
        """Read the key at ``path``, or make one there (0600, fsynced file and directory).

        Raises:
            NativeError: ``key-unreadable``, ``key-damaged``, ``key-permissions``.
        """
    @property
    def public_key(self) -> bytes: ...
    @property
    def kid(self) -> bytes:
        """First 8 bytes of SHA-256 of the public key."""
    def derive(self, purpose: str) -> bytes:
        """Return 32 secret bytes for another purpose; they are the same wherever this key is."""
    def sign_claims(self, claims: bytes) -> bytes:
        """Return ``claims || signature`` over the domain prefix ``swarmlet/join/v1\\0`` and ``claims``."""

@final
class SealingKey:
    """The key of a node that secrets are sealed for: HPKE (RFC 9180) with X25519, SHA-256, ChaCha20-Poly1305."""

    @staticmethod
    def load_or_create(path: str) -> SealingKey:
        """As :meth:`SigningKey.load_or_create`."""
    @property
    def public_key(self) -> bytes: ...
    def open_into(self, info: bytes, sealed: bytes, path: str) -> None:
        """Open what was sealed for this key and ``info`` into a new file (0444), which has to be in memory.

        Raises:
            NativeError: ``secret-closed``: it was sealed for another key or info, or changed;
                ``secret-homeless``: there is no memory at ``path``, or no room.
        """
    def seal(self, about: bytes, content: bytes) -> bytes:
        """Encrypt what this node keeps for itself; it opens with the same ``about``."""
    def unseal(self, about: bytes, sealed: bytes) -> bytes:
        """Open what :meth:`seal` encrypted.

        Raises:
            NativeError: ``secret-closed``: another key closed it, it is about something else, or was changed.
        """

# ---------------------------------------------------------------- identity (native/host/slots.rs)

@final
class Identity:
    """A node's key and certificate chain, with ``meta`` opaque to this module."""

    @staticmethod
    def create(key: KeyPair, chain: Sequence[bytes], meta: bytes) -> Identity:
        """Bind ``chain`` (DER, leaf first) to ``key``.

        Raises:
            NativeError: ``identity-mismatch`` when the leaf is not for this key, ``certificate-damaged``.
        """
    @property
    def chain(self) -> list[bytes]: ...
    @property
    def meta(self) -> bytes: ...
    @property
    def serial(self) -> bytes: ...
    @property
    def not_before_ms(self) -> int: ...
    @property
    def not_after_ms(self) -> int: ...
    @property
    def uris(self) -> list[str]:
        """URI subject alternative names of the leaf."""
    @property
    def generation(self) -> int:
        """The slot generation it was read from or saved as; 0 before the first save."""
    def with_meta(self, meta: bytes) -> Identity: ...

@final
class SlotFile:
    """Two checksummed slots ``a`` and ``b`` for any payload; the newest whole one wins.

    Each slot: magic, version, generation u64, length u32, payload, SHA-256. Files are 0600, the directory 0700.
    """

    def __new__(cls, directory: str, magic: bytes) -> Self:
        """Use ``directory`` (made on first save); ``magic`` is 8 bytes that name the content."""
    def load(self) -> tuple[int, bytes] | None:
        """Return ``(generation, payload)`` of the newest whole slot, or ``None`` when there is none.

        Raises:
            NativeError: ``slots-damaged``, ``slots-unreadable``.
        """
    def damaged(self) -> list[str]:
        """Return the slot paths that exist and are not whole."""
    def save(self, payload: bytes) -> int:
        """Write the older slot by atomic rename, fsync file and directory, return the new generation.

        Raises:
            NativeError: ``disk-full``, ``read-only``, ``slots-unwritable``.
        """

@final
class IdentityStore:
    """Two checksummed slots ``a`` and ``b`` under a directory; the newest whole one wins."""

    def __new__(cls, directory: str) -> Self: ...
    def load(self) -> Identity | None:
        """Return the newest whole identity, or ``None`` when there is none.

        Raises:
            NativeError: ``identity-damaged`` (something is there and nothing of it is whole; its detail
                names both files), ``identity-permissions``, ``identity-unreadable``.
        """
    def damaged(self) -> list[str]:
        """Return the slot paths that exist and are not whole."""
    def save(self, identity: Identity) -> int:
        """Write the older slot by atomic rename, fsync file and directory, return the new generation.

        Raises:
            NativeError: ``disk-full``, ``read-only``, ``identity-unwritable``.
        """
    def joining(self, token: bytes) -> KeyPair:
        """Return the key with which to join by the token of this id (16 bytes).

        It is the one of an earlier attempt with that token that was not answered, else a new one, on disk (0600,
        synced) before it is returned: a process that ends before the answer is saved asks with the same key in
        its next run, and is given the same answer.

        Raises:
            NativeError: ``disk-full``, ``read-only``, ``identity-unwritable``.
        """
    def forget_joining(self) -> None:
        """Overwrite and remove that key, once the cluster has refused; errors as :meth:`joining`.

        :meth:`save` does it by itself.
        """
    def wipe(self) -> None:
        """Overwrite and remove both slots, and the key of a join under way."""

# ---------------------------------------------------------------- tokens (native/core/token.rs)

#: Claims in wire order: (version, cluster_id 16 B, cluster_name, jti 16 B, kid 8 B, issued_s, expires_s,
#: ca_pins 1..2 of 32 B, endpoints 0..4, max_uses, cidrs 0..8, node_classes, allow, name_pattern or "",
#: token public key 32 B)
ClaimsTuple: TypeAlias = tuple[
    int,
    bytes,
    str,
    bytes,
    bytes,
    int,
    int,
    list[bytes],
    list[str],
    int,
    list[str],
    list[str],
    list[str],
    str,
    bytes,
]

@final
class TokenSeed:
    """The one-use key of a token being minted; made where the token is printed."""

    @staticmethod
    def generate() -> TokenSeed:
        """Make a seed from the system's random source.

        Raises:
            NativeError: ``random-unavailable``.
        """
    @property
    def public_key(self) -> bytes: ...
    def assemble(self, signed: bytes) -> str:
        """Return the token text for ``signed`` (``claims || signature``); at most 1 KiB.

        Raises:
            NativeError: ``token-claims``, or ``token-seed`` when the claims are for another seed.
        """
    def token(self, signed: bytes) -> Token:
        """Return the token for ``signed`` without a text of it ever being made outside; raises as :meth:`assemble`."""

@final
class Token:
    """A received token: parsed, checksum and shape checked, seed held natively."""

    @staticmethod
    def parse(text: str) -> Token:
        """Read token text.

        Raises:
            NativeError: ``token-prefix``, ``token-length``, ``token-encoding``, ``token-checksum``,
                ``token-version``, ``token-claims``, ``token-seed``.
        """
    @staticmethod
    def find(text: str) -> Token:
        """Read the one token in what somebody typed or pasted, such as a whole command.

        Raises:
            NativeError: as :meth:`parse`, and ``token-several``.
        """
    @staticmethod
    def read_fd(fd: int) -> Token:
        """Read the one token in what a file descriptor gives, without a copy on the Python heap.

        Raises:
            NativeError: as :meth:`find`, and ``token-unreadable``.
        """
    def write_to(self, path: str) -> None:
        """Write the token's text to a file that the caller made private, without a copy on the Python heap.

        Raises:
            OSError: The file cannot be written.
        """
    @property
    def signed(self) -> bytes:
        """``claims || signature``: what may go over the wire."""
    @property
    def claims(self) -> ClaimsTuple: ...
    def proof(self, csr: bytes, exporter: bytes) -> bytes:
        """Sign possession of the seed over ``csr`` and this connection's TLS exporter (T4).

        Raises:
            NativeError: ``token-exporter`` unless ``exporter`` has 32 bytes.
        """

def encode_claims(claims: ClaimsTuple) -> bytes:
    """Return the one canonical encoding of ``claims``; raises ``NativeError('token-claims')``."""

def decode_claims(signed: bytes) -> ClaimsTuple:
    """Return the claims in ``claims || signature``; anything not canonical is refused.

    Raises:
        NativeError: ``token-claims``.
    """

def verify_claims(signed: bytes, key: bytes) -> bool:
    """Verify the token signature strictly (T2)."""

def verify_proof(signed: bytes, csr: bytes, exporter: bytes, proof: bytes) -> bool:
    """Verify a proof of possession against the token public key inside ``signed``."""

def verify(key: bytes, message: bytes, signature: bytes) -> bool:
    """Strict Ed25519 verification (RFC 8032; non-canonical S and small-order points refused)."""

def verify_batch(items: Sequence[tuple[bytes, bytes, bytes]]) -> bool:
    """Verify ``(key, message, signature)`` triples together; true only when all hold.

    For statements, never for admission: the owner of a key can make signatures with a component of small order
    that hold here and not in :func:`verify` (``docs/develop/protocol.md``).
    """

# ---------------------------------------------------------------- frames (native/core/frame.rs)

MAX_PAYLOAD: Final = 65536
KIND_CONTROL: Final = 1
KIND_HEARTBEAT: Final = 2
KIND_HEARTBEAT_ACK: Final = 3
KIND_LEASE: Final = 4
KIND_DATA: Final = 16
KIND_CREDIT: Final = 17
KIND_REUSE: Final = 18

def encode_frame(kind: int, stream: int, payload: bytes) -> bytes:
    """Return header and payload.

    Raises:
        NativeError: ``frame-too-large``, ``frame-kind``, ``frame-shape`` (a length or stream the kind cannot have).
    """

@final
class FrameDecoder:
    """Incremental decoder, for tests, tools and the benchmark; the engine has its own inside."""

    def __init__(self) -> None: ...
    def feed(self, data: bytes) -> list[tuple[int, int, bytes]]:
        """Return the ``(kind, stream, payload)`` completed by ``data``.

        Raises:
            NativeError: ``frame-too-large``, ``frame-kind``, ``frame-flags``, ``frame-shape``.
        """

def check_msgpack(payload: bytes) -> None:
    """Check depth, counts, lengths and texts of one msgpack value without allocating (D3).

    Raises:
        NativeError: ``msgpack-depth``, ``msgpack-items``, ``msgpack-truncated``, ``msgpack-type``,
            ``msgpack-text``, ``msgpack-trailing``.
    """

# ---------------------------------------------------------------- engine (native/link)

#: Events from :meth:`Engine.poll`; the first item tells the rest. See ``swarmlet/link/events.py``.
EVENT_OPENED: Final = 1
EVENT_FRAME: Final = 2
EVENT_CLOSED: Final = 3
EVENT_DRAINED: Final = 4
EVENT_LEASE: Final = 5
EVENT_HEALTH: Final = 6
EVENT_GOSSIP: Final = 7
EVENT_GOSSIP_BODY: Final = 8
EVENT_CARRIED: Final = 9
EVENT_HTTPS: Final = 10

#: (kind, conn, a, b, c, d): see events.py for what each slot holds.
EventTuple: TypeAlias = tuple[int, int, object, object, object, object]

@final
class ServerTls:
    """TLS of a listener: TLS 1.3 only, ALPN ``swarmlet/1``, client certificates asked, not required.

    ``chain`` is DER, leaf first; ``root`` is sent after it, so that a node can hash its key.

    Raises:
        NativeError: ``certificate-damaged``, ``identity-mismatch`` (the key is not the leaf's), ``cluster-id``.
    """

    def __new__(cls, key: KeyPair, chain: Sequence[bytes], root: bytes, cluster_id: str) -> Self: ...
    @staticmethod
    def of_node(identity: Identity, cluster_id: str) -> ServerTls:
        """Return the TLS with which a node accepts other nodes; it trusts the root of its own chain."""

@final
class ClientTls:
    """TLS of an outbound connection: the pin is the only trust (T3).

    ``now_ms`` is cluster time in Unix milliseconds, by which a certificate may have expired but is never too
    new, or ``None`` to judge no validity dates (first join). An empty ``cluster_id`` takes any cluster under
    a pinned root. The identity is a node's. The peer has to be a coordinator, or the node with the uid
    ``neighbour``, whose acknowledgements never extend the lease that the guard watches.

    Raises:
        NativeError: ``pins-missing``, ``cluster-id``, ``certificate-damaged``, ``identity-mismatch``.
    """

    def __new__(
        cls,
        pins: Sequence[bytes],
        identity: Identity | None,
        cluster_id: str,
        now_ms: int | None,
        neighbour: bytes | None = None,
    ) -> Self: ...

@final
class Engine:
    """Owner of every socket: one native thread, TLS, frames, heartbeats and leases.

    All calls return at once and may be made from any thread. Connections are numbered from 1 and never reused.
    """

    def __new__(cls, *, event_capacity: int = 16384) -> Self: ...
    @property
    def event_fd(self) -> int:
        """Readable while events wait."""
    def poll(self, limit: int = 1024) -> list[EventTuple]:
        """Take up to ``limit`` events, oldest first; empty when there are none, also after :meth:`stop`.

        Raises:
            NativeError: ``engine-stopped``: the thread ended by a fault of its own and nothing will follow.
        """
    def listen(
        self,
        address: str,
        tls: ServerTls,
        *,
        max_unproven: int = 256,
        max_per_address: int = 32,
        handshake_ms: int = 5000,
        unproven_ms: int = 30000,
        reuse_port: bool = False,
        https: bool = False,
    ) -> tuple[int, str]:
        """Bind ``ip:port`` and accept; return ``(listener, bound address)``.

        Args:
            address: To bind; port 0 takes a free one.
            tls: What to show and whom to trust.
            max_unproven: Connections on which no node was admitted; the rest waits in the kernel.
            max_per_address: The same for one address (an IPv6 /64 is one); more are closed.
            handshake_ms: How long TLS may take, and then the first frame.
            unproven_ms: How long a connection may live without being admitted.
            reuse_port: Let other sockets bind the same port (SO_REUSEPORT).
            https: Give up the sockets of TLS clients that do not ask for the protocol of nodes: each comes
                unread in an ``EVENT_HTTPS``, whose receiver must close it.

        Raises:
            NativeError: ``port-in-use``, ``port-forbidden``, ``address-unavailable``.
        """
    def set_tls(self, listener: int, tls: ServerTls) -> None:
        """Use ``tls`` for handshakes from now on (certificate renewal)."""
    def connect(
        self,
        address: str,
        tls: ClientTls,
        *,
        timeout_ms: int = 10000,
        handshake_ms: int | None = None,
        unheard_ms: int | None = None,
        source: str | None = None,
    ) -> int:
        """Begin a connection to ``ip:port``; OPENED or CLOSED follows.

        Args:
            address: Of the peer. Names are resolved elsewhere.
            tls: Whom to trust and what to show.
            timeout_ms: How long TCP may take.
            handshake_ms: How long TLS may take then: as long, but at most the longer of 5 s and half of it.
            unheard_ms: How long what was sent may stay unconfirmed until the connection counts as broken;
                minutes when nobody says.
            source: Local ``ip`` or ``ip:port`` to come from.

        Raises:
            NativeError: ``address-unavailable`` (it cannot be read), ``engine-stopped``, ``engine-busy``.
        """
    def send(self, conn: int, kind: int, stream: int, payload: bytes) -> bool:
        """Queue one frame. False when the connection's buffer is full (DRAINED follows) or it is gone.

        Control frames pass data that waits. One with the number of a stream follows the data of that stream.

        Frames queued before the handshake is done leave after it, and only if the peer is the right one.

        Raises:
            NativeError: ``frame-too-large``, ``frame-kind``, ``frame-shape``, ``engine-busy``.
        """
    def carry(
        self,
        conn: int,
        stream: int,
        source: int | None,
        sink: int | None,
        *,
        credit: int = 0,
        window: int = 262_144,
        most_window: int = 0,
        told: bool = False,
        ends_with_source: bool = False,
        ends_with_error: bool = False,
        reuse: Permit | tuple[Splicer, str] | None = None,
    ) -> bool:
        """Carry bytes between a stream and descriptors without Python; CARRIED follows at the end.

        The descriptors are copied, may be two of one socket, and stay the caller's. They no longer block. False
        when the connection is gone.

        Args:
            conn: The connection.
            stream: Its number on it; frames of it are not handed out any more.
            source: Read and sent; at its end the peer is told that no more comes.
            sink: Written with what comes; ended when the peer says that no more comes.
            credit: Bytes that the peer has granted with the word that opened the stream.
            window: Bytes that the peer may have under way.
            most_window: Bytes to which the window grows while the stream is fast, and the engine has some to spare.
            told: Whether the peer knows of ``window``; else it is granted now.
            ends_with_source: Whether the end of the source is the end of all, such as a terminal's.
            ends_with_error: Whether a failed socket ends the stream within seconds, even while nothing is read or written.
            reuse: Lets the stream of a TCP socket carry further connections. With a permit it connects them to the
                same address. With a splicer and a name it gets them from the shortcuts that have this target.

        Raises:
            NativeError: ``carry-failed``.
        """
    def relay(
        self,
        caller: tuple[int, int, int, int],
        replica: tuple[int, int, int, int],
        most_window: int,
        permit: Permit | None,
    ) -> bool:
        """Pass the frames of two streams to each other; CARRIED follows for each. Returns and raises as ``carry``.

        Each has ``conn``, ``stream``, ``credit`` and ``window``. Further connections need the ``permit``.
        """
    def drop_stream(self, conn: int, stream: int, *, gently: bool = False) -> None:
        """Stop carrying a stream; ``gently``: read no more, and write what the peer has sent."""
    def delivery(self, conn: int) -> tuple[int, int, int, int, int] | None:
        """Return the fields of ``link.silence.Delivery`` for a connection; ``None`` when it is gone."""
    def set_silent(self, conn: int, stream: int, *, silent: bool) -> None:
        """Mark the peer of a carried socket as silent: its stream then ends once it awaits an answer."""
    def close(self, conn: int, reason: str = "closed") -> None:
        """Flush what is queued, send close_notify, close; CLOSED follows with this ``reason``."""
    def admit(self, conn: int, node: bytes, heartbeat_ms: int, lease_ms: int) -> None:
        """Server: this connection speaks for ``node`` (16-byte uid): take its heartbeats, keep its lease.

        It must have shown that node's certificate, or it is closed. An older connection of the node is closed
        as ``superseded``. Admitting it again with other intervals changes them.

        Raises:
            NativeError: ``lease-intervals`` unless 10 <= ``heartbeat_ms`` < ``lease_ms`` <= a day.
        """
    def owe(self, node: bytes, lease_ms: int) -> None:
        """Keep a known node from being lost in the next ``lease_ms``, whichever lease it gets meanwhile."""
    def expect(self, node: bytes, lease_ms: int) -> None:
        """Server: start a lease for a node not yet connected (after a restart), as if suspect."""
    def forget(self, node: bytes) -> None:
        """Server: drop a node's lease without an event."""
    def readings(self, nodes: Sequence[bytes]) -> list[tuple[int, tuple[int, ...]] | None]:
        """Server: ``(age in ms, reading)`` of each node's last heartbeat (``model.health.Reading`` order)."""
    def loads(self, nodes: bytes, unknown: int) -> bytes:
        """Server: how busy each node's processor was at its last heartbeat, in thousandths.

        Nodes are uids one after the other; the answer has two bytes for each, as this machine orders them, and
        ``unknown`` where no heartbeat came. For thousands of nodes at once: it makes no object for any of them.
        """
    def set_reading(self, reading: Sequence[int]) -> None:
        """Client: what the next heartbeats of every outbound connection carry.

        They go at once for the first reading, and for the first with the size of the memory.
        """
    def deny(self, serials: Sequence[bytes]) -> int:
        """Refuse these certificate serials in every handshake, cut live connections and return how many.

        What was queued for a cut connection may still leave within a second; nothing of it is read any more.
        Leading zero bytes make no difference.
        """
    def forgive(self, serials: Sequence[bytes]) -> int:
        """Refuse these certificate serials no more; return how many were refused until now."""
    def rounds(self) -> int:
        """Wake the thread and return how often it has gone round.

        A number that is the same at the next call, a while later, says that it hangs or is gone; an idle thread
        goes round because of this call.
        """
    def stats(self) -> dict[str, int]:
        """Counters since start, and ``connections`` and ``unproven`` as they are now.

        ``frames_out`` counts what :meth:`send` took; heartbeats and their acknowledgements are counted apart.
        """
    def stop(self) -> None:
        """Close everything and end the thread; idempotent."""

# ---------------------------------------------------------------- mesh (native/core/mesh, native/link/gossip.rs)

#: The longest body of anti-entropy, in bytes.
MAX_BODY: Final = 262144

@final
class MeshKeys:
    """The keys with which one process gossips: made anew for each, never on disk."""

    def __new__(cls) -> Self: ...
    @property
    def signing_key(self) -> bytes:
        """Ed25519 public key, 32 bytes: its statements."""
    @property
    def exchange_key(self) -> bytes:
        """X25519 public key, 32 bytes: its packets."""

@final
class MeshAuthority:
    """The coordinator's keys of the mesh, all of which follow from one file."""

    @staticmethod
    def load_or_create(path: str, cluster_id: bytes) -> MeshAuthority:
        """Read the root key at ``path`` or make one there.

        Raises:
            NativeError: ``key-damaged``, ``key-permissions``, ``key-unreadable``, ``random-unavailable``.
        """
    @property
    def signing_key(self) -> bytes:
        """Ed25519 public key, 32 bytes: credentials and verdicts."""
    @property
    def exchange_key(self) -> bytes:
        """X25519 public key, 32 bytes."""
    def grant(
        self,
        node: bytes,
        signing_key: bytes,
        exchange_key: bytes,
        issued_ms: int,
        expires_ms: int,
        epoch: int,
    ) -> bytes:
        """Return a credential and the keys of the epochs around ``epoch``, sealed for a node alone.

        Args:
            node: Its uid, 16 bytes.
            signing_key: Its :attr:`MeshKeys.signing_key`.
            exchange_key: Its :attr:`MeshKeys.exchange_key`.
            issued_ms: Cluster time; the newest credential of a node counts.
            expires_ms: Cluster time.
            epoch: The current one.

        Raises:
            NativeError: ``gossip-damaged``: the node's key is none. ``random-unavailable``.
        """

@final
class Mesh:
    """Gossip of an engine, in its thread. Without a start every call but :meth:`members` does nothing."""

    def __new__(cls, engine: Engine) -> Self: ...
    def join(
        self,
        keys: MeshKeys,
        *,
        node: bytes,
        cluster_id: bytes,
        grant: bytes,
        coordinator: tuple[bytes, bytes],
        address: str,
        movable: bool,
        cluster_ms: int,
        probe_ms: int,
        watched: bool = False,
    ) -> str | None:
        """Gossip as a member, in place of what was.

        Args:
            keys: Those the grant was made for.
            node: This node's uid, 16 bytes.
            cluster_id: 16 bytes.
            grant: From :meth:`MeshAuthority.grant`.
            coordinator: Its signing key and its exchange key.
            address: ``ip:port`` at which others reach this node, to be bound.
            movable: Whether a free port will do when this one is taken.
            cluster_ms: Cluster time now.
            probe_ms: Milliseconds between probes, 200 to 60000.
            watched: Whether the coordinator probes members whose connection fails, so that this one may probe rarely.

        Returns:
            Where it listens; ``None`` when that is another machine's address, so that UDP does not get through.

        Raises:
            NativeError: ``port-in-use``, ``port-forbidden``, ``address-unavailable``, ``gossip-damaged``.
        """
    def refresh(
        self,
        keys: MeshKeys,
        node: bytes,
        cluster_id: bytes,
        grant: bytes,
        exchange_key: bytes,
        cluster_ms: int,
    ) -> None:
        """Use the epochs of another grant, and ask the coordinator for what was missed.

        Raises:
            NativeError: ``gossip-damaged``.
        """
    def lead(
        self,
        authority: MeshAuthority,
        *,
        hub: bytes,
        epoch: int,
        address: str,
        movable: bool,
        cluster_ms: int,
        probe_ms: int,
    ) -> str | None:
        """Gossip as the coordinator, whose uid is ``hub``; the rest as :meth:`join`."""
    def turn_epoch(self, authority: MeshAuthority, hub: bytes, epoch: int, cluster_ms: int) -> None:
        """Use another epoch as the coordinator."""
    def body(self, conn: int, body: bytes) -> None:
        """Take a body of anti-entropy; the answer is told as an event with the same ``conn``."""
    def declare(self, word: str, node: bytes, until_ms: int) -> None:
        """Say as the coordinator that a node is ``down``, or was ``removed`` or ``revoked``.

        ``until_ms`` is when the last of its credentials ends, in cluster time.
        """
    def recall(self, removals: bytes) -> None:
        """Take the details of ``removed`` events that an earlier process was told, one after the other."""
    def broadcast(self, payload: bytes) -> bool:
        """Tell every member an event of at most 512 bytes once; false when it is longer or there is no mesh."""
    def members(
        self, nodes: Sequence[bytes] | None = None
    ) -> list[tuple[bytes, str, str, int, str, bool, int]]:
        """Return ``(uid, state, why, age_ms, address, udp, rtt_us)`` of each member, this one first.

        With ``nodes`` only of those, in their order, without whoever is no member.
        """
    def leave(self) -> None:
        """Say goodbye to the others."""
    def stop(self) -> None:
        """End it and give the port up."""

# ---------------------------------------------------------------- the coordinators' log (native/host/quorum)

@final
class Quorum:
    """One member of the group that keeps the log. Its directory belongs to it alone.

    A thread writes and syncs; proposals that come while it syncs share the next sync. A group of one leads as soon as
    it is opened. The owner carries the messages of several members: :meth:`outgoing` to :meth:`receive`. Close a member
    before its directory is opened again.
    """

    @staticmethod
    def found(directory: str, member: int, index: int, term: int) -> None:
        """Make ``directory`` for a member whose log begins after an entry, which stands for all that its database holds.

        It is there whole or not at all.

        Args:
            directory: Must not be there.
            member: Its number among all that ever were members; never 0, never used again.
            index: Of the entry; 0 for a member that has no database yet and will be :meth:`lacking`.
            term: Of the entry.

        Raises:
            NativeError: ``log-unwritable`` (also when something is there), ``disk-full``, ``read-only``.
        """
    @staticmethod
    def begin_anew(directory: str, index: int, term: int) -> None:
        """Let the log of a closed member go on from an entry, for a database that is a copy of another member's.

        Put the copy in place first. Where the log has the entry, nothing happens: after an interruption, call it again. The
        member's term and vote stay as they are.

        Raises:
            NativeError: ``log-damaged`` also for a copy that is older than the log; ``log-unreadable``, ``log-unwritable``,
                ``disk-full``, ``read-only``.
        """
    def __new__(
        cls,
        directory: str,
        index: int,
        term: int,
        voters: list[int],
        standbys: list[int],
        *,
        votes_only: bool = False,
    ) -> Self:
        """Go on from ``directory``, for a database that shows all entries up to this one.

        Args:
            directory: As :meth:`found` made it.
            index: The newest entry that the database shows; note it in the same transaction.
            term: Of that entry.
            voters: Who had a vote after it, as :meth:`take` told last; a group of one is its own number alone.
            standbys: Who followed without a vote.
            votes_only: It has no database and leads only to hand over. Its owner notes an entry and the members there, and
                calls :meth:`applied` as if it had one.

        Raises:
            NativeError: ``log-damaged`` with the file and the byte, or when the applied entry is not in the log;
                ``log-unreadable``, ``log-unwritable``, ``log-stopped``, ``disk-full``, ``read-only``.
        """
    def event_fd(self) -> int:
        """Return a descriptor that stays this object's.

        It is readable while :meth:`take`, :meth:`readable`, :meth:`outgoing` or :meth:`lacking` has something, or :meth:`role`
        something else than when it was last asked. Ask all of them, or it stays readable.
        """
    def propose(self, ticket: int, entry: bytes) -> bool:
        """Ask for an entry to be kept; :meth:`take` tells its ticket once it is, or :meth:`lost` that it never will be.

        False when this member does not lead, 64 MiB are under way, or it is closed or has failed: then it keeps nothing.
        """
    def change(self, ticket: int, voters: list[int], standbys: list[int], entry: bytes) -> bool:
        """Ask for these and no others to be members from an entry on; as :meth:`propose`.

        False also when they are members already, or another change is under way.
        """
    def read(self, ticket: int) -> bool:
        """Ask whether this member still leads, so that it may answer from its database; :meth:`readable` tells the ticket.

        No clock is trusted: a majority has to say so. False where this member does not serve, or is closed or has failed.
        One that stops leading forgets what it was asked.
        """
    def readable(self) -> list[int]:
        """Return tickets of reads that may be answered, each once: the database shows all that was committed when it was asked."""
    def take(self, most: int) -> list[tuple[int, int, int | None, bytes, tuple[list[int], list[int]] | None]]:
        """Return committed entries in order, as ``(index, term, ticket, entry, (voters, standbys))``; never waits.

        The last value is there where the members changed. Apply all that one call returns in one transaction: while votes
        change, no database may be at an entry in between. So there can be a few more than ``most``.

        Elections and changes leave empty entries, which count. After a start the entries behind the applied one come again,
        without a ticket.

        Raises:
            NativeError: ``disk-full``, ``read-only``, ``log-unwritable`` or ``log-stopped``: the member has ended. This is
                said once, after all that was committed. What was proposed and not told may still be in the log: close this
                member and open another one to know.
        """
    def lost(self) -> list[int]:
        """Return tickets whose entries will never be committed, each once: another member led, and others took their place.

        Ask after each :meth:`take`. A ticket that is neither here nor in :meth:`take` is still open, also while this member does not lead.
        """
    def applied(self, index: int) -> None:
        """Say that the database shows all entries up to ``index``."""
    def durable(self, index: int) -> None:
        """Say that the database has all entries up to ``index`` on its disk.

        The log lets go of them: in memory at once, on the disk with each file (4 MiB) that holds no other. Say it often. Of
        several members each keeps the newest 4 MiB, and the leader what one that answers still lacks.
        """
    def role(self) -> tuple[int, int, bool]:
        """Return the term; the member that leads, 0 where none is known; and whether this one serves.

        It does when it leads and the database shows all that was acknowledged before it did.
        """
    def hand_over(self, to: int | None = None) -> None:
        """Let another voter lead: this one, or the one with the newest log. Nothing happens where none can, or this does not."""
    def spare(self, secret: bytes, members: list[int]) -> None:
        """Say which members only vote, and 32 bytes that no such member has: it keeps entries that these have sealed."""
    def outgoing(self) -> list[tuple[int, bytes]]:
        """Return messages for other members, with their numbers. Any may be lost, come late or twice."""
    def receive(self, message: bytes) -> None:
        """Take a message that another member's :meth:`outgoing` returned. One that is damaged or makes no sense is dropped."""
    def lacking(self) -> list[int]:
        """Return members that need a copy of the database, since the log has let go of what they lack.

        Make each copy after this call, and say how that ended by :meth:`shipped`; until then a member is not told again.
        """
    def shipped(self, to: int, is_there: bool) -> None:
        """Say whether a member has its copy in place. Where it has not, it is told again once it answers."""
    def status(self) -> dict[str, int]:
        """Return how far the log is.

        ``term``; ``last`` and ``committed``, as indices; ``first`` index and ``bytes`` of the files; ``syncs``. While it
        leads also ``matched:<member>`` for each other member: up to which index that has the log.
        """
    def close(self) -> None:
        """Take no more proposals and messages, and wait until what is under way is on the disk, or failed. Idempotent."""

# ---------------------------------------------------------------- host (native/host)

@final
class Process:
    """A spawned workload process, leader of its own session. Only this module waits for it."""

    @property
    def pid(self) -> int: ...
    @property
    def exit_fd(self) -> int:
        """Readable once it ended (a pidfd)."""
    @property
    def stdout_fd(self) -> int:
        """Non-blocking read end of its standard output; the caller owns and closes it once it has read this."""
    @property
    def stderr_fd(self) -> int: ...
    @property
    def cgroup_id(self) -> int | None:
        """The inode of its own control group of version 2, while that exists."""
    @property
    def applied(self) -> dict[str, str]:
        """What was really enforced on it, in ``model.profile.Enforcement`` field names.

        ``cgroup-v2``, ``cgroup-v1``, ``rlimit`` (holds for each process alone), ``landlock``,
        ``landlock-partial`` (files outside can be truncated), ``seccomp``, ``pauses`` (stopped for moments, once its
        share is spent), ``unlimited`` (nothing was asked), ``unenforced``.
        """
    @property
    def out_of_memory(self) -> bool | None:
        """Whether something in its control group was killed for want of memory; known after it ended.

        ``None`` while it runs, and without a control group that limits memory.
        """
    @property
    def out_of_processes(self) -> bool | None:
        """Whether it was refused a process, having ``max_processes``; as :attr:`out_of_memory`."""
    @property
    def places(self) -> list[str]:
        """Places that everybody uses where it has its own: ``/tmp``, ``/var/tmp``, ``/dev/shm``, ``/dev/pts``."""
    def poll(self) -> tuple[int | None, int | None] | None:
        """``None`` while it runs, else ``(exit code, signal)``, one of them ``None``.

        What it left in its session or control group is killed before it is reaped. Both are ``None`` when
        something else in this process waited for it. Dropped while it runs, all of it is killed.
        """
    def signal(self, number: int) -> bool:
        """Signal the whole session; false when it is gone."""

@final
class Guard:
    """A process beside this one that ends workloads when this one cannot; it has no Python and a megabyte.

    When this process dies, it ends every process of :func:`spawn` for ``cgroup`` with all that came of it. What may
    run only under the lease it ends 2 s after that has lapsed, also while this process hangs. Containers among that
    run on until then, and the guard of the next agent takes them over. It leaves the control group of a systemd unit
    so that the next agent can be started in it.
    """

    def __new__(cls, record: str, cgroup: str, node: str) -> Self:
        """Start it.

        Args:
            record: File in which an earlier guard left what it knew; replaced.
            cgroup: First part of the control groups' names of this node's workloads.
            node: What the label ``stratoswarm.node`` of its containers says.

        Raises:
            NativeError: ``spawn-failed``.
        """

    @property
    def exit_fd(self) -> int:
        """Readable once the guard was ended by somebody else. It stays the guard's."""

    @property
    def inherited_ms(self) -> int:
        """Until when the lease of an earlier agent holds, in milliseconds of the boot clock; 0 when nobody knows."""

    def cover(self, engine: str | None = None) -> None:
        """Say that something is about to run under the lease: a process, or a container of the engine at ``engine``."""

    def close(self) -> None:
        """Let it end what is left of this process's workloads, as if this process had ended; idempotent."""

def listen_datagrams(
    stream: int,
    socket: int,
    admitted: Sequence[tuple[str, int]],
    private: Sequence[tuple[str, int]],
    relays: Sequence[tuple[str, int]],
) -> None:
    """Pass datagrams between a UDP socket and a stream until the stream ends; both are copied.

    Args:
        stream: The descriptor of a local stream socket; the other side is :func:`connect_datagrams`.
        socket: The descriptor of the bound UDP socket.
        admitted: The networks whose datagrams are passed on, each as its first address and its prefix length.
        private: The networks whose clients are local; all others are marked as outside clients.
        relays: The networks whose clients are marked so in any case.

    Raises:
        NativeError: ``carry-failed``: there is no thread or descriptor left.
    """

def connect_datagrams(
    stream: int, host: str, port: int, outside: tuple[Sequence[int], str, int] | None = None
) -> None:
    """Pass datagrams between a stream and a program until the stream ends; the descriptor is copied.

    Each client of the other side has a socket of its own, so that the program can tell clients apart.

    Args:
        stream: The descriptor of a local stream socket; the other side is :func:`listen_datagrams`.
        host: The IP address of the program.
        port: Its UDP port.
        outside: The way of outside clients, which then get addresses in 192.88.99.0/24: the descriptors of
            UDP sockets with ``IP_PKTINFO`` in the program's network, and the program's address and port there.
            Without a descriptor, their datagrams are dropped.

    Raises:
        NativeError: ``carry-failed``, as above.
    """

@final
class Permit:
    """Lets a stream take further connections without Python, for ten seconds unless it is revoked (ADR 48)."""

@final
class Permits:
    """Issues permits, and revokes all of them at once."""

    def __new__(cls) -> Self: ...
    def issue(self) -> Permit:
        """Return a permit; call this together with the checks that it stands for."""
    def revoke(self) -> None:
        """Make the next connections go through the checks again; open ones go on."""
    def has_recent(self, age_ms: int) -> bool:
        """Return whether a further connection to a replica is open, and younger than ``age_ms``."""

@final
class Splicer:
    """Copies bytes between pairs of sockets on a thread of its own, which ends with this object.

    Raises:
        NativeError: ``carry-failed``: the system has no thread or descriptor left.
    """

    def __new__(cls, most_shortcut_pairs: int = 0) -> Self: ...
    @property
    def event_fd(self) -> int:
        """Readable when pairs have ended or connections were passed, until :meth:`take_ended`."""
    def add(self, number: int, one: int, other: int) -> None:
        """Copy both ways between two sockets that do not block; their descriptors are copied.

        ``number`` has 16 bits, and no other open pair has it.
        """
    def take_ended(self) -> list[int]:
        """Return the numbers of the pairs that have ended since the last call."""
    def take_passed(self) -> list[tuple[int, int, bool]]:
        """Return the connections that no shortcut could take; call it after :meth:`take_ended`.

        Each has its listener's key, a descriptor that the caller must close, and whether only a socket lacked.
        """
    def set_shortcut(
        self,
        key: int,
        listener: int,
        network: int,
        callers: Sequence[str],
        targets: Sequence[tuple[str, int] | str],
    ) -> None:
        """Accept at a listener, and join the connections of ``callers`` with the ``targets`` in turn.

        The descriptor is copied. For a known ``key`` only the rules change. All addresses are IPv4;
        a unix socket takes every caller.
        A target that is a name stands for the idle streams to a replica on another node (``Engine.carry``).
        """
    def remove_shortcut(self, key: int) -> None:
        """Stop accepting at a listener; its open connections go on."""
    def add_spare(self, network: int, socket: int) -> None:
        """Give the shortcuts of a network an unconnected socket that does not block; it is copied."""
    def has_recent(self, target: str, age_ms: int) -> bool:
        """Return whether a shortcut has a connection to an address that is younger than ``age_ms``."""

def socket_helper() -> bytes:
    """Return the program of ``native/socket_helper``; nothing on a processor that it is not written for."""

def spawn(
    argv: Sequence[str],
    env: dict[str, str],
    directory: str,
    *,
    memory_bytes: int | None = None,
    cpu_cores: float | None = None,
    lent: tuple[int | None, float | None] = (None, None),
    max_processes: int = 256,
    max_files: int = 524288,
    max_file_bytes: int | None = None,
    uid: int | None = None,
    gid: int | None = None,
    groups: Sequence[int] = (),
    temporary: str | None = None,
    covers: Sequence[tuple[str, str]] = (),
    writable: Sequence[str] = (),
    readable: Sequence[str] = (),
    hidden: Sequence[str] = (),
    names: Sequence[str] = (),
    session_sockets: tuple[bool, bool] = (False, False),
    cgroup: str | None = None,
    engines: Sequence[str] = (),
    offline: bool = False,
    leased: bool = False,
    beside: Process | None = None,
    streams: tuple[int, int, int] | None = None,
    terminal: bool = False,
) -> Process:
    """Start ``argv`` in ``directory`` with no privileges to gain.

    New session, parent-death signal, no_new_privs, no capabilities, rlimits, Landlock (reads and runs
    only what is under ``readable``, writes only under ``directory`` and ``writable``), seccomp where known. As the
    agent's own user it keeps the agent's groups unless those can be given up; where they open a container
    engine to it, it may make no unix socket (``applied["engine"]``).

    Args:
        argv: The command, looked for in ``PATH`` of ``env`` (or a default one) when it has no slash.
        env: The whole environment.
        directory: Working directory; given to ``uid`` when that is another user.
        memory_bytes: Of the whole session with a control group, else of each process (data, not addresses).
        cpu_cores: Processors' worth of time; kept by pauses where no control group limits it.
        lent: Bytes of memory and processors' worth of time that it shares with all whose ``cgroup`` begins alike.
        max_processes: Needs a control group, or a ``uid`` of its own (all processes of the user count then).
        max_files: The hard limit of open files for each process; the soft one is at most 1,024.
        max_file_bytes: Size of the largest file it may write.
        uid: User to run as; the agent's own when ``None``.
        gid: Group to run as; the number of ``uid`` when ``None``.
        groups: Further groups of ``uid``; it has no others.
        temporary: Its own directory for temporary files. With a ``uid`` of its own it finds this as ``/tmp`` and has
            shared memory and terminals of its own, where the agent may make mounts (:attr:`Process.places`), and
            its own ``/proc`` where :func:`has_own_processes` says so.
        covers: Files that it finds in place of others there, each with the path that it covers.
        writable: Files and directories, devices too, that it may write beside its own.
        readable: Files and directories that it may read and run: the system's, and what ``argv`` needs itself.
        hidden: Paths without links that mounts hide from a process of the agent's own user, where Landlock cannot close
            their files and sockets. What it may write or read in them stays visible.
        names: Other names of files that it may use; the links on their way stay visible.
        session_sockets: Whether the session of the agent's user has sockets with a path, and whether it has abstract
            ones. A process of that user may make no unix socket if nothing else keeps it from them.
        cgroup: Name of a control group to make, below the agent's own or, in a unit of systemd, beside it; its first
            part begins with ``swarmlet``, it is removed when the process ends, and what an earlier agent left in it
            is killed.
        engines: Sockets of container engines at other than the usual places, or that may appear later.
        offline: It is in a network of its own, where it reaches nothing but itself.
        leased: It may run only while this node holds its lease; :class:`Guard` ends it when nobody else does.
        beside: A running process that was started with the same arguments but for ``argv``. This one is a part of that:
            in its control group and among its places, so that it ends with it at the latest.
        streams: Descriptors that it gets as its input, output and errors, with ``beside`` alone: pipes or a terminal of
            the caller's, which are given to its user. ``Process.stdout_fd`` and ``stderr_fd`` are -1 then.
        terminal: ``streams`` are a terminal, which becomes that of its session.

    Raises:
        NativeError: ``command-not-found``, ``command-forbidden``, ``directory-missing``, ``spawn-failed``.
    """

def enforcement() -> dict[str, str]:
    """What can be enforced on workloads of this process, in ``model.profile.Enforcement`` field names (W3).

    In a unit of systemd that may make control groups this process goes to one of its own, ``swarmlet-agent``, below
    the unit's: what bounds the unit then bounds its workloads too. :class:`Guard` and :func:`spawn` do the same.
    """

def has_own_processes() -> bool:
    """Whether each workload gets its own process numbers and ``/proc``. Starts a process to test that."""

def sweep(cgroup: str) -> int:
    """Kill what an earlier agent left in control groups at or below ``cgroup``, or outside of any with its mark.

    Returns:
        How many processes there were.
    """

def leave_processors(cores: float | None) -> None:
    """Limit all processes of :func:`spawn` together to the ``cores`` that containers leave them; ``None``: to all lent."""

def remove_tree(directory: str) -> bool:
    """Remove a directory and all in it, following no links; false when something of it is left."""

def is_workload(peer_port: int, own_port: int) -> bool:
    """Say whether a workload of this machine connected from TCP port ``peer_port`` to ``own_port``."""

def reap_orphans() -> int:
    """As PID 1: wait for every ended child that no Process owns; return how many."""

def harden() -> list[str]:
    """Make this process undumpable and without core files (T11); return what could not be done."""

def clock_is_synchronised() -> bool:
    """Say whether a time service sets this machine's clock now (adjtimex(2)); false where nobody can tell."""

def become_user(
    uid: int, gid: int, groups: Sequence[int], *, no_new_privileges: bool, low_ports: bool = False
) -> list[str]:
    """Become another user for good: ids, groups, no capability, no way back. Before any thread is made.

    Args:
        uid: The user; not 0.
        gid: Its group.
        groups: All of its other groups.
        no_new_privileges: Also let no exec give any, to this process and what it starts.
        low_ports: Keep ``CAP_NET_BIND_SERVICE``, also through an exec, if this process has it.

    Returns:
        What could not be done and is no danger without the rest.

    Raises:
        NativeError: ``user-unchangeable``; the process must end, it may be half of either user.
    """

def build_info() -> dict[str, str]:
    """Version, target and enabled parts of this build."""
