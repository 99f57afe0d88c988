//! Opens connections, writes to them, and closes them without losing the last frames.

use std::io::{self, Read};
use std::net::{Shutdown, SocketAddr};
use std::time::Duration;

use mio::net::TcpStream;
use rustls::Connection;
use socket2::{Domain, Protocol, SockRef, Socket, TcpKeepalive, Type};

use super::Driver;
use crate::conn::{Conn, Flushed, Phase, Side};
use crate::ending::{Ending, seconds};
use crate::event::Event;
use crate::limits::{
    CLOSE_FLUSH_MS, LINGER_MS, READ_TURNS, REVOKED_FLUSH_MS, SMALLEST_SEGMENT_BYTES, UNSENT_BYTES,
};
use crate::mailbox::Dial;

impl Driver {
    pub(super) fn dial(&mut self, dial: Dial) {
        self.shared.stats.dialled.up();
        let id = dial.conn;
        if let Err(ending) = self.try_dial(dial) {
            self.shared.outboxes().remove(&id);
            self.shared.events.push(closed(id, ending));
        }
    }

    fn try_dial(&mut self, dial: Dial) -> Result<(), Ending> {
        let unconnected = |cause: io::Error| Ending::unconnected(&cause);
        let has_stalled = self.stalled.remove(&dial.address);
        let segment_bytes = has_stalled.then_some(SMALLEST_SEGMENT_BYTES);
        let socket = begin(dial.address, dial.source, segment_bytes).map_err(unconnected)?;
        if let Some(unheard) = dial.unheard_ms {
            // Without this limit the kernel retransmits ever more rarely, even after the peer is reachable again.
            let patience = Some(Duration::from_millis(unheard));
            let _: io::Result<()> = SockRef::from(&socket).set_tcp_user_timeout(patience);
        }
        let tls = dial
            .tls
            .start(dial.address.ip())
            .map_err(|error| Ending::new("unreachable", format!("TLS cannot start: {error}")))?;
        let outbox = self
            .shared
            .outboxes()
            .get(&dial.conn)
            .cloned()
            .unwrap_or_default();
        let phase_ends = self.now + dial.timeout_ms;
        let side = Side::Client {
            patience: dial.timeout_ms,
            handshake: dial.handshake_ms,
        };
        self.insert(|slot| {
            let tls = Connection::Client(tls);
            let mut conn = Conn::new(dial.conn, slot, socket, dial.address, side, tls, outbox);
            conn.phase_ends = phase_ends;
            conn.announced = true;
            conn.node = dial.tls.node();
            conn
        })
        .map_err(|(_, cause)| Ending::unconnected(&cause))
    }

    /// Returns whether TCP is connected, and starts the handshake if so.
    pub(super) fn connected(&mut self, conn: &mut Conn) -> Result<bool, Ending> {
        if let Ok(Some(cause)) | Err(cause) = conn.socket.take_error() {
            return Err(Ending::unconnected(&cause));
        }
        match conn.socket.peer_addr() {
            Ok(_) => {}
            Err(cause) if cause.kind() == io::ErrorKind::NotConnected => return Ok(false),
            Err(cause) => return Err(Ending::unconnected(&cause)),
        }
        tune(&conn.socket);
        conn.phase = Phase::Handshaking;
        if let Side::Client {
            patience,
            handshake,
        } = &mut conn.side
        {
            *patience = *handshake;
            conn.phase_ends = self.now + *handshake;
        }
        Ok(true)
    }

    /// Writes queued frames; finishes a closing connection once all frames are sent.
    pub(super) fn write(&mut self, conn: &mut Conn) -> Result<(), Ending> {
        if matches!(conn.phase, Phase::Connecting | Phase::Lingering) {
            return Ok(());
        }
        let flushed = self.flush(conn)?;
        if conn.phase == Phase::Closing && flushed == Flushed::All {
            let ending = conn.ending.take().unwrap_or_else(Ending::orderly);
            self.finish(conn, ending);
        }
        Ok(())
    }

    fn flush(&mut self, conn: &mut Conn) -> Result<Flushed, Ending> {
        let mut bytes = 0;
        let flushed = conn.flush(&mut bytes);
        self.shared.stats.bytes_out.add(bytes);
        if conn.settle() && conn.phase == Phase::Open {
            self.shared.carriers.drained(conn.id);
            self.shared.events.push(Event::Drained { conn: conn.id });
        }
        // After a write error the socket may still hold the peer's last frames: they are read first.
        flushed.or_else(|cause| match conn.phase {
            Phase::Handshaking | Phase::Open if conn.readable => Ok(Flushed::Blocked),
            _ => Err(Ending::broken(&cause)),
        })
    }

    /// Closes a connection from this side; queued frames are sent first.
    pub(super) fn close(&mut self, conn: &mut Conn, ending: Ending) {
        conn.outbox.close();
        match conn.phase {
            Phase::Connecting | Phase::Handshaking => self.end(conn, ending),
            Phase::Open => {
                self.silence(conn);
                let limit = if ending.reason == "revoked" {
                    REVOKED_FLUSH_MS
                } else {
                    CLOSE_FLUSH_MS
                };
                conn.phase = Phase::Closing;
                conn.phase_ends = self.now + limit;
                conn.ending = Some(ending);
                if let Err(ending) = self.write(conn) {
                    self.end(conn, ending);
                }
            }
            Phase::Closing | Phase::Lingering => {}
        }
    }

    /// Ends a connection that cannot continue. An earlier reason takes precedence over `ending`.
    pub(super) fn end(&mut self, conn: &mut Conn, ending: Ending) {
        conn.outbox.close();
        let ending = conn.ending.take().unwrap_or(ending);
        if ending.reason == "protocol" && conn.phase == Phase::Open {
            self.shared.stats.protocol_errors.up();
        }
        self.silence(conn);
        match conn.phase {
            Phase::Lingering => self.remove(conn),
            Phase::Connecting => {
                self.tell_closed(conn, ending);
                self.remove(conn);
            }
            Phase::Handshaking | Phase::Open | Phase::Closing => self.finish(conn, ending),
        }
    }

    /// Sends close_notify, reports the end, and gives the peer a moment to read the last frames.
    fn finish(&mut self, conn: &mut Conn, ending: Ending) {
        let said_goodbye = conn.phase != Phase::Handshaking;
        conn.phase = Phase::Lingering;
        if said_goodbye {
            conn.tls.send_close_notify();
        }
        self.tell_closed(conn, ending);
        let mut bytes = 0;
        // This also sends the alert of a failed handshake.
        let flushed = conn.flush(&mut bytes);
        self.shared.stats.bytes_out.add(bytes);
        let is_shut = flushed.is_ok() && conn.socket.shutdown(Shutdown::Write).is_ok();
        conn.phase_ends = self.now + LINGER_MS;
        conn.life_ends = None;
        conn.idle_ms = None;
        if is_shut {
            conn.readable = true;
            self.linger(conn);
        } else {
            self.remove(conn);
        }
    }

    /// Reads and discards what the peer still sends: closing a socket with unread bytes resets the connection, and the
    /// peer could lose our last frames.
    pub(super) fn linger(&mut self, conn: &mut Conn) {
        let mut buffer = std::mem::take(&mut self.read_buffer);
        let mut hung_up = false;
        for _ in 0..READ_TURNS {
            match conn.socket.read(&mut buffer) {
                Ok(0) => hung_up = true,
                Ok(_) => continue,
                Err(cause) if cause.kind() == io::ErrorKind::Interrupted => continue,
                Err(cause) => hung_up = cause.kind() != io::ErrorKind::WouldBlock,
            }
            break;
        }
        self.read_buffer = buffer;
        if hung_up {
            self.remove(conn);
        }
    }

    /// Handles a connection whose deadline may have passed.
    pub(super) fn overdue(&mut self, conn: &mut Conn) -> Result<(), Ending> {
        if conn.deadline().is_none_or(|at| at > self.now) {
            return Ok(());
        }
        let is_slow = conn.is_unproven() && matches!(conn.phase, Phase::Handshaking | Phase::Open);
        if is_slow {
            self.shared.stats.refused_slow.up();
        }
        if conn.phase == Phase::Handshaking && !conn.is_server() {
            self.stalled.insert(conn.address);
        }
        match (conn.phase, conn.side) {
            // A stranger that is too slow gets no alert, so that its descriptor is free at once.
            (Phase::Lingering, _) | (Phase::Handshaking, Side::Server { .. }) => {
                self.remove(conn);
                Ok(())
            }
            (Phase::Connecting, Side::Client { patience, .. }) => Err(Ending::new(
                "timed-out",
                format!("no answer within {}", seconds(patience)),
            )),
            (Phase::Handshaking, Side::Client { patience, .. }) if conn.first.is_empty() => {
                // A busy coordinator looks the same: connections that it has no room for wait in its kernel.
                Err(Ending::new(
                    "silent",
                    format!("it said nothing for {}", seconds(patience)),
                ))
            }
            (Phase::Handshaking, Side::Client { patience, .. }) => {
                Err(match conn.first.stranger() {
                    Some(stranger) => Ending::new("not-swarmlet", stranger),
                    None => {
                        let detail =
                            format!("the handshake took longer than {}", seconds(patience));
                        Ending::new("timed-out", detail)
                    }
                })
            }
            (Phase::Open, _) if conn.stalled && conn.admitted => {
                // The peer is not silent: this side has stopped reading.
                conn.last_frame = self.now;
                Ok(())
            }
            (Phase::Open, _) => Err(Ending::new("timed-out", "the peer was silent for too long")),
            _ => Err(Ending::new("timed-out", "the peer was too slow")),
        }
    }

    /// Ends the session of the node on this connection, if one was admitted.
    fn silence(&mut self, conn: &Conn) {
        if conn.admitted {
            self.node_gone(conn);
        }
    }

    /// Queues the CLOSED event of a connection, once, after the connection's other events.
    pub(super) fn tell_closed(&mut self, conn: &mut Conn, ending: Ending) {
        self.shared.outboxes().remove(&conn.id);
        self.shared.carriers.gone(conn.id);
        if !std::mem::take(&mut conn.announced) {
            return;
        }
        let event = closed(conn.id, ending);
        let mut held = std::mem::take(&mut conn.held);
        if held.is_empty() {
            self.shared.events.push(event);
            return;
        }
        // Python never saw an inbound connection whose OPENED still waits here. All its events are dropped, so that
        // strangers cannot fill the memory.
        let unheard_of = conn.is_server() && matches!(held.front(), Some(Event::Opened { .. }));
        if !unheard_of {
            held.push_back(event);
            self.orphans.push_back(held);
        }
    }

    /// Removes a connection; its socket closes when its turn is over.
    pub(super) fn remove(&mut self, conn: &mut Conn) {
        if self.by_id.remove(&conn.id).is_none() {
            return;
        }
        conn.outbox.set_socket(None);
        // Closing the socket takes it out of the poll too.
        let _: io::Result<()> = self.poll.registry().deregister(&mut conn.socket);
        self.shared.outboxes().remove(&conn.id);
        self.shared.stats.connections.down();
        if conn.is_unproven() {
            self.proven_or_gone(conn);
        }
    }
}

pub(super) fn closed(conn: u64, ending: Ending) -> Event {
    Event::Closed {
        conn,
        reason: ending.reason,
        detail: ending.detail,
    }
}

/// Starts connecting without waiting.
fn begin(
    address: SocketAddr,
    source: Option<SocketAddr>,
    segment_bytes: Option<u32>,
) -> io::Result<TcpStream> {
    let socket = Socket::new(
        Domain::for_address(address),
        Type::STREAM,
        Some(Protocol::TCP),
    )?;
    socket.set_nonblocking(true)?;
    if let Some(bytes) = segment_bytes {
        let _: io::Result<()> = socket.set_tcp_mss(bytes);
    }
    if let Some(source) = source {
        socket.bind(&source.into())?;
    }
    match socket.connect(&address.into()) {
        Ok(()) => {}
        // EINPROGRESS has no kind of its own; both mean that the answer comes later.
        Err(cause) if is_in_progress(&cause) => {}
        Err(cause) => return Err(cause),
    }
    Ok(TcpStream::from_std(socket.into()))
}

fn is_in_progress(cause: &io::Error) -> bool {
    cause.kind() == io::ErrorKind::WouldBlock
        || cause.raw_os_error() == Some(rustix::io::Errno::INPROGRESS.raw_os_error())
}

/// Sets the socket options of every connection, which also works without them.
pub(super) fn tune(socket: &TcpStream) {
    let _: io::Result<()> = socket.set_nodelay(true);
    probe_after(socket, crate::limits::KEEPALIVE_MS);
    // Frames in the kernel's buffer cannot be overtaken: on a slow line heartbeats would wait behind them.
    let _: io::Result<()> = SockRef::from(socket).set_tcp_notsent_lowat(UNSENT_BYTES);
}

/// Lets TCP probe a connection after so many milliseconds of silence.
pub(super) fn probe_after(socket: &TcpStream, silence_ms: u64) {
    let keepalive = TcpKeepalive::new()
        .with_time(Duration::from_millis(silence_ms))
        .with_interval(Duration::from_secs(10))
        .with_retries(3);
    let _: io::Result<()> = SockRef::from(socket).set_tcp_keepalive(&keepalive);
}
