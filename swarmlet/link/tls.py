"""TLS between people's machines and the coordinator: the only user of Python's ``ssl``.

A :class:`Tunnel` converts bytes and holds no socket: so both ends can close one direction and keep reading
the other, which sockets of ``ssl`` cannot. Nodes use TLS of the native engine, with other certificates.
"""

from __future__ import annotations

import contextlib
import os
import ssl
from collections.abc import Iterator
from typing import Final

from swarmlet.system.private_files import memory_file

Context = ssl.SSLContext

_PIECE: Final = 64 * 1024
_SPOKEN: Final = ["http/1.1"]
#: The protocol name by which another coordinator requests the pinned certificate; no connection uses it.
COORDINATORS: Final = "swarmlet-coordinators/1"
#: The protocol of nodes (``native/link``).
NODES: Final = "swarmlet/1"
#: OpenSSL's flag to ignore times. The clocks of machines differ, and the signer of a certificate is pinned.
_NO_TIMES: Final = 0x200000


@contextlib.contextmanager
def without_authorities() -> Iterator[None]:
    """Create default contexts without authorities during a block, also for packages that are imported there.

    OpenSSL takes a fifth of a second to read all authorities that a machine trusts. Users of this module name
    the one authority that counts.
    """

    def empty() -> Context:
        return ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)

    original = ssl.create_default_context
    ssl.create_default_context = empty  # type: ignore[assignment]
    try:
        yield
    finally:
        ssl.create_default_context = original


class TlsError(ConnectionError):
    """The other side broke the protocol, or could not prove its identity; the message explains it."""


class UntrustedError(TlsError):
    """The other side has another identity, or its certificate is not valid now."""


def server_context(chain: bytes, key: bytes) -> Context:
    """Return a server's context for a certificate chain and its key, as PEM.

    Raises:
        ValueError: They are damaged, or do not belong together.
    """
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.minimum_version = ssl.TLSVersion.TLSv1_3
    context.num_tickets = 0  # each connection does the whole handshake
    context.set_alpn_protocols(_SPOKEN)
    # The library reads only files, and this key must not be on a disk.
    memory = memory_file("key")
    try:
        with open(memory, "wb", closefd=False) as file:
            file.write(key + b"\n" + chain)
        context.load_cert_chain(f"/proc/self/fd/{memory}")
    except (ssl.SSLError, OSError) as failure:
        raise ValueError(f"the certificate and its key do not match ({failure})") from None
    finally:
        os.close(memory)
    return context


def download_context(certificate: bytes, key: bytes) -> Context:
    """Return a server's context for public files. It allows TLS 1.2, for the ``curl`` of old systems."""
    context = server_context(certificate, key)
    context.minimum_version = ssl.TLSVersion.TLSv1_2
    context.options |= ssl.OP_NO_RENEGOTIATION | ssl.OP_NO_TICKET
    return context


def node_context(chain: bytes, key: bytes, root: str) -> Context:
    """Return a coordinator's context for connections of nodes, whose certificates have the same root.

    Raises:
        ValueError: As :func:`server_context`.
    """
    context = server_context(chain, key)
    context.set_alpn_protocols([NODES])
    context.load_verify_locations(cadata=root)
    context.verify_mode = ssl.CERT_REQUIRED
    context.verify_flags |= _NO_TIMES
    return context


def asks_for(protocol: str, first: bytes) -> bool:
    """Return whether the unencrypted first message of a client asks for a protocol."""
    return bytes([len(protocol)]) + protocol.encode() in first


def coordinator_context(authority: str) -> Context:
    """Return the context with which a coordinator checks another one; as :func:`client_context`."""
    context = client_context(authority)
    context.set_alpn_protocols([COORDINATORS, *_SPOKEN])
    return context


def client_context(authority: str | None = None) -> Context:
    """Return the context with which a client checks a server.

    Args:
        authority: The one certificate (PEM) that may have signed the server's. Such an authority signs for
            one cluster only, so the server may have any address, and this machine's clock does not matter.
            Without an authority, this machine's list of authorities, the name and the time decide.
    """
    context = ssl.create_default_context(cadata=authority or None)
    context.minimum_version = ssl.TLSVersion.TLSv1_3
    context.check_hostname = not authority
    if authority:
        context.verify_flags |= _NO_TIMES
    context.set_alpn_protocols(_SPOKEN)
    return context


def unproven_context() -> Context:
    """Return a context that accepts any server: only for data that is checked by other means."""
    context = client_context()
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    return context


def der(certificate: str) -> bytes:
    """Return a PEM certificate as DER; empty for any other text."""
    try:
        return ssl.PEM_cert_to_DER_cert(certificate)
    except ValueError:
        return b""


class Tunnel:
    """One end of a TLS connection.

    Args:
        context: A context from a function above.
        server: The name or address of the server, for a client; ``None`` for a server.
    """

    def __init__(self, context: Context, server: str | None = None) -> None:
        self._incoming, self._outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()
        self._tls = context.wrap_bio(
            self._incoming, self._outgoing, server_side=server is None, server_hostname=server
        )
        #: The other side sends nothing more.
        self.ended = False

    def handshake(self, received: bytes) -> bool:
        """Process received bytes of the handshake; return whether it is done. :meth:`to_send` has the answer.

        Raises:
            TlsError: The handshake failed.
        """
        self._incoming.write(received)
        try:
            self._tls.do_handshake()
        except ssl.SSLWantReadError:
            return False
        except ssl.SSLCertVerificationError as failure:
            raise UntrustedError(failure.verify_message) from None
        except ssl.SSLError as failure:
            raise TlsError(failure.reason or str(failure)) from None
        return True

    def peer_certificate(self) -> bytes:
        """Return the certificate of the other side, as DER; empty when it sent none."""
        return self._tls.getpeercert(binary_form=True) or b""

    def decrypt(self, received: bytes) -> bytes:
        """Return the decrypted data of received bytes.

        Raises:
            TlsError: The bytes were changed on the way.
        """
        self._incoming.write(received)
        pieces = []
        try:
            while not self.ended:
                pieces.append(self._tls.read(_PIECE))
                self.ended = not pieces[-1]
        except ssl.SSLWantReadError:
            pass
        except ssl.SSLZeroReturnError:
            self.ended = True
        except ssl.SSLError as failure:
            raise TlsError(failure.reason or str(failure)) from None
        return b"".join(pieces)

    def encrypt(self, data: bytes) -> bytes:
        """Return the encrypted bytes for some data."""
        try:
            self._tls.write(data)
        except ssl.SSLError as failure:
            raise TlsError(failure.reason or str(failure)) from None
        return self.to_send()

    def end(self) -> bytes:
        """Return the bytes that end this direction; the other side may continue."""
        with contextlib.suppress(ssl.SSLError):  # the other side has not ended its own direction yet
            self._tls.unwrap()
        return self.to_send()

    def to_send(self) -> bytes:
        """Return the bytes that the protocol itself has to send."""
        return self._outgoing.read()
