//! All limits of the engine. Times are in milliseconds.

use swarmlet_core::lease::Millis;

/// Default time limit for the TLS handshake of an outbound connection; see [`handshake_ms`].
pub const CLIENT_HANDSHAKE_MS: Millis = 5_000;
/// Payload bytes that an inbound connection may send before a node is admitted on it (D1).
pub const UNPROVEN_PAYLOAD: usize = 64 * 1024;
/// Time limit for sending queued frames when a connection closes.
pub const CLOSE_FLUSH_MS: Millis = 5_000;
/// The same limit for a peer whose certificate was revoked.
pub const REVOKED_FLUSH_MS: Millis = 1_000;
/// Time that the peer of a closed connection has to close its end: closing the socket at once could destroy data that
/// the peer has not read yet.
pub const LINGER_MS: Millis = 1_000;
/// Time limit for stopping the whole engine.
pub const STOP_MS: Millis = 500;
/// The shortest time after which an admitted connection without any frame is closed; see [`idle_ms`].
pub const MIN_IDLE_MS: Millis = 60_000;
/// Pause of a listener when the process has no file descriptor left.
pub const ACCEPT_REST_MS: Millis = 200;
/// Connections that may wait in the kernel: a thousand devices that join at once must not be refused.
pub const BACKLOG: i32 = 4096;
/// Reads of one connection before the others get their turn.
pub const READ_TURNS: usize = 4;
/// Age from which a handshake gives its place to a new connection, when their address has reached its limit.
pub const MUTE_MS: Millis = 1_000;
/// Connections accepted in one turn.
pub const ACCEPT_TURNS: usize = 64;
/// Sockets of HTTPS clients that may wait for Python; more are closed (D1).
pub const WAITING_SOCKETS: usize = 512;
/// Bytes of the one read buffer.
pub const READ_BUFFER: usize = 64 * 1024;
/// Bytes of plaintext taken from TLS at once.
pub const PLAIN_BUFFER: usize = 16 * 1024;
/// Bytes of frames handed to TLS at once.
pub const WRITE_BATCH: usize = 16 * 1024 - 64;
/// The same on a fast line, whose socket has taken [`FAST_AFTER`] bytes without blocking.
pub const FAST_WRITE_BATCH: usize = 4 * WRITE_BATCH;
/// See [`FAST_WRITE_BATCH`].
pub const FAST_AFTER: usize = 256 * 1024;
/// Unsent bytes that the kernel may buffer for a connection (`TCP_NOTSENT_LOWAT`).
pub const UNSENT_BYTES: u32 = 32 * 1024;
/// Bytes of a TCP segment to and from a listener. Mobile lines and tunnels often drop larger packets without telling
/// the sender; these fit the 1,280 bytes that every line with IPv6 must carry. The headers cost 1% more than usual.
pub const SEGMENT_BYTES: u32 = 1220;
/// Bytes of a TCP segment in the attempt after a handshake has stalled: they fit every line with IPv4.
pub const SMALLEST_SEGMENT_BYTES: u32 = 536;
/// Silence after which TCP probes a connection, unless its heartbeats are rarer.
pub const KEEPALIVE_MS: Millis = 30_000;
/// Bytes of heartbeats or acknowledgements that may wait for a peer that does not read.
pub const URGENT_BYTES: usize = 4 * 1024;
/// Time by which a heartbeat may be late before the mesh checks its node, and between two searches for such nodes.
pub const OVERDUE_MS: Millis = 200;
/// Commands that may wait for the engine; callers with more wait for room.
pub const COMMANDS: usize = 65_536;
/// Time limit for a caller that waits for this room.
pub const COMMAND_WAIT_MS: u64 = 2_000;

/// Returns the time limit for the handshake of an outbound connection: `asked`, or else the limit for TCP, but at most
/// [`CLIENT_HANDSHAKE_MS`] or half the limit for TCP, whichever is longer.
pub fn handshake_ms(asked: Option<Millis>, tcp_ms: Millis) -> Millis {
    asked.unwrap_or_else(|| tcp_ms.min(CLIENT_HANDSHAKE_MS.max(tcp_ms / 2)))
}

/// Returns the silence after which TCP probes a connection with this heartbeat interval: not between two heartbeats.
pub fn keepalive_ms(heartbeat_ms: u32) -> Millis {
    // Linux takes at most 32,767 seconds.
    (Millis::from(heartbeat_ms) * 2).clamp(KEEPALIVE_MS, 32_767_000)
}

/// Returns the silence after which a connection with this lease is closed: the lease has ended long before.
pub fn idle_ms(lease_ms: u32) -> Millis {
    (Millis::from(lease_ms) * 4).max(MIN_IDLE_MS)
}
