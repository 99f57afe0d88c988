//! One connection: its socket, TLS session and frames to write. It moves bytes and interprets none.

use std::collections::VecDeque;
use std::io::{self, IoSlice, Write};
use std::net::SocketAddr;
use std::os::fd::AsRawFd;
use std::sync::Arc;

use mio::net::TcpStream;
use rustls::Connection;
use swarmlet_core::Uid;
use swarmlet_core::frame::{self, Decoder, Kind};
use swarmlet_core::lease::Millis;

use crate::ending::{Ending, FirstBytes};
use crate::event::Event;
use crate::limits::{FAST_AFTER, FAST_WRITE_BATCH, URGENT_BYTES, WRITE_BATCH};
use crate::outbox::{Lane, Outbox};

/// The phase of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Phase {
    /// TCP is being connected.
    Connecting,
    /// TLS is being set up.
    Handshaking,
    /// Frames flow.
    Open,
    /// Reading has ended; queued frames are still sent.
    Closing,
    /// Reading and writing have ended, and CLOSED is queued; the peer may close its end.
    Lingering,
}

/// The side of this process in a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Side {
    /// The peer connected to a listener.
    Server {
        /// The listener's id.
        listener: u32,
        /// Time limit for the handshake, and then for the first frame.
        patience: Millis,
    },
    /// This process connected to the peer.
    Client {
        /// Time limit for the current step: TCP, then the handshake.
        patience: Millis,
        /// Time limit for the handshake.
        handshake: Millis,
    },
}

/// The result of a flush.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Flushed {
    /// Everything is written.
    All,
    /// The socket accepts no more for now.
    Blocked,
}

pub(crate) struct Conn {
    pub id: u64,
    pub slot: usize,
    pub socket: TcpStream,
    pub address: SocketAddr,
    pub side: Side,
    pub tls: Connection,
    pub decoder: Decoder,
    pub outbox: Arc<Outbox>,
    pub phase: Phase,
    /// The time limit of the phase; in `Open` see [`Conn::deadline`].
    pub phase_ends: Millis,
    /// The time at which an unproven connection ends, even if it is active.
    pub life_ends: Option<Millis>,
    /// Longest silence between frames; `None` while there is no lease.
    pub idle_ms: Option<Millis>,
    pub last_frame: Millis,
    /// Payload bytes received while unproven.
    pub unproven_payload: usize,
    /// The peer's node (server), or the node that this process connects as (client).
    pub node: Option<Uid>,
    /// Whether this side dialled another node, which `node` then names. Its lease only tells whether it answers.
    pub is_to_node: bool,
    /// Whether the node was admitted (server), or this process received a lease (client).
    pub admitted: bool,
    /// Serial number of the peer's certificate.
    pub serial: Option<Box<[u8]>>,
    pub first: FirstBytes,
    /// Whether nothing may be read yet, because the peer may be an HTTPS client.
    pub unsorted: bool,
    /// Events that wait for room in the event queue, oldest first.
    pub held: VecDeque<Event>,
    /// Whether CLOSED must follow: always for outbound connections, from OPENED on for inbound ones.
    pub announced: bool,
    /// Whether reading stopped because of `held`.
    pub stalled: bool,
    /// The socket may have bytes that were not read yet.
    pub readable: bool,
    /// The peer will send no more: read to the end.
    pub read_closed: bool,
    /// Whether the connection waits for another turn.
    pub queued: bool,
    /// The reason to report after `Closing`.
    pub ending: Option<Ending>,
    /// The time of the connection's only valid timer.
    pub timer: Option<Millis>,
    /// Bytes that were written since the socket last blocked.
    unblocked: usize,
    urgent: Vec<u8>,
    words: Outgoing,
    data: Outgoing,
}

/// Frames that were taken from a lane of the outbox.
#[derive(Debug, Default)]
struct Outgoing {
    bytes: Vec<u8>,
    written: usize,
}

impl Outgoing {
    fn left(&self) -> usize {
        self.bytes.len() - self.written
    }

    /// Returns the next whole frames that make up a batch; empty when there are none.
    fn batch(&self, size: usize) -> &[u8] {
        let waiting = self.bytes.get(self.written..).unwrap_or_default();
        waiting
            .get(..whole_frames(waiting, size))
            .unwrap_or_default()
    }

    fn advance(&mut self, count: usize) {
        self.written += count;
        if self.written >= self.bytes.len() {
            *self = Self::default();
        }
    }
}

/// Writes a single TLS record with `send`, whose way through the kernel is shorter than that of `writev`.
struct Sender<'a>(&'a mut TcpStream);

impl Write for Sender<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.write(bytes)
    }

    fn write_vectored(&mut self, records: &[IoSlice<'_>]) -> io::Result<usize> {
        match records {
            [record] => self.0.write(record),
            _ => self.0.write_vectored(records),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Conn {
    pub fn new(
        id: u64,
        slot: usize,
        socket: TcpStream,
        address: SocketAddr,
        side: Side,
        mut tls: Connection,
        outbox: Arc<Outbox>,
    ) -> Self {
        // The limits of this crate are tighter than this one of rustls, which could cut a write in two.
        tls.set_buffer_limit(None);
        outbox.set_socket(Some(socket.as_raw_fd()));
        Self {
            id,
            slot,
            socket,
            address,
            side,
            tls,
            decoder: Decoder::default(),
            outbox,
            phase: Phase::Connecting,
            phase_ends: 0,
            life_ends: None,
            idle_ms: None,
            last_frame: 0,
            unproven_payload: 0,
            node: None,
            is_to_node: false,
            admitted: false,
            serial: None,
            first: FirstBytes::default(),
            unsorted: false,
            held: VecDeque::new(),
            announced: false,
            stalled: false,
            readable: false,
            read_closed: false,
            queued: false,
            ending: None,
            timer: None,
            unblocked: 0,
            urgent: Vec::new(),
            words: Outgoing::default(),
            data: Outgoing::default(),
        }
    }

    pub fn is_server(&self) -> bool {
        matches!(self.side, Side::Server { .. })
    }

    /// Returns whether no node was admitted on this inbound connection.
    pub fn is_unproven(&self) -> bool {
        self.is_server() && !self.admitted
    }

    /// Returns the time of the connection's next check, if nothing happens before.
    pub fn deadline(&self) -> Option<Millis> {
        let phase =
            (self.phase != Phase::Open || self.awaits_first_frame()).then_some(self.phase_ends);
        let idle = self.idle_ms.map(|idle| self.last_frame + idle);
        [phase, self.life_ends, idle].into_iter().flatten().min()
    }

    /// Returns whether a peer hung up while its connection waited in the kernel. A handshake would be wasted, and in a
    /// rush it would delay others until they give up too.
    pub fn hung_up_unheard(&self) -> bool {
        let is_unheard = self.phase == Phase::Handshaking && self.first.is_empty();
        is_unheard && self.is_server() && self.read_closed
    }

    /// Returns whether an inbound peer has not sent its first frame yet.
    pub fn awaits_first_frame(&self) -> bool {
        self.is_unproven() && self.phase == Phase::Open && self.last_frame == 0
    }

    /// Queues a frame ahead of everything that waits; false when the peer does not read.
    pub fn push_urgent(&mut self, kind: Kind, payload: &[u8]) -> bool {
        self.urgent.len() < URGENT_BYTES
            && frame::encode(kind, 0, payload, &mut self.urgent).is_ok()
    }

    /// Writes as much as the socket accepts; adds the number of written bytes to `bytes`.
    pub fn flush(&mut self, bytes: &mut u64) -> io::Result<Flushed> {
        loop {
            while self.tls.wants_write() {
                match self.tls.write_tls(&mut Sender(&mut self.socket)) {
                    Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
                    Ok(count) => {
                        *bytes += count as u64;
                        self.unblocked = self.unblocked.saturating_add(count);
                    }
                    Err(cause) if cause.kind() == io::ErrorKind::WouldBlock => {
                        self.unblocked = 0;
                        return Ok(Flushed::Blocked);
                    }
                    Err(cause) if cause.kind() == io::ErrorKind::Interrupted => {}
                    Err(cause) => return Err(cause),
                }
            }
            if !matches!(self.phase, Phase::Open | Phase::Closing) || !self.encrypt()? {
                return Ok(Flushed::All);
            }
        }
    }

    /// Records in the outbox how many taken bytes are not sent yet; returns true when a full lane has room again.
    pub fn settle(&self) -> bool {
        self.outbox.settle(self.words.left(), self.data.left())
    }

    /// Passes the next frames to TLS; returns false when there are none. Data of streams goes last.
    fn encrypt(&mut self) -> io::Result<bool> {
        if !self.urgent.is_empty() {
            self.tls.writer().write_all(&self.urgent)?;
            self.urgent.clear();
            return Ok(true);
        }
        let size = if self.unblocked < FAST_AFTER {
            WRITE_BATCH
        } else {
            FAST_WRITE_BATCH
        };
        for (lane, queue) in [(Lane::Words, &mut self.words), (Lane::Data, &mut self.data)] {
            if queue.left() == 0 {
                queue.bytes = self.outbox.take(lane);
            }
            let batch = queue.batch(size);
            if !batch.is_empty() {
                self.tls.writer().write_all(batch)?;
                let count = batch.len();
                queue.advance(count);
                return Ok(true);
            }
        }
        Ok(false)
    }
}

/// Returns the length of the first whole frames of `bytes` that make up a batch of `size`: an urgent frame goes between two
/// frames, never into one.
pub(crate) fn whole_frames(bytes: &[u8], size: usize) -> usize {
    let mut end = 0;
    while end < size {
        let Some(length) = bytes.get(end..).and_then(<[u8]>::first_chunk::<4>) else {
            break;
        };
        end += frame::HEADER + u32::from_be_bytes(*length) as usize;
    }
    end.min(bytes.len())
}
