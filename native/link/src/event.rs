//! The engine's events, and the bounded queue in which they wait for Python.

use std::borrow::Cow;
use std::collections::VecDeque;
use std::io;
use std::net::SocketAddr;
use std::os::fd::{AsRawFd, OwnedFd, RawFd};
use std::sync::{Mutex, MutexGuard, PoisonError};

use rustix::event::{EventfdFlags, eventfd};
use swarmlet_core::Uid;
use swarmlet_core::frame::Kind;
use swarmlet_core::lease::Millis;

use crate::limits::WAITING_SOCKETS;

/// The most payload bytes that wait for Python, whatever the number of events.
const MAX_BYTES: usize = 32 << 20;

/// The authenticated peer of a connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Peer {
    /// The node, or `None` for a coordinator.
    pub node: Option<Uid>,
    /// Serial number of its certificate, without leading zero bytes.
    pub serial: Vec<u8>,
    /// The end of its certificate, in Unix milliseconds.
    pub not_after_ms: i64,
    /// Whether its certificate had expired at the handshake.
    pub expired: bool,
}

/// A socket that the engine has given up. It closes with its event unless somebody takes it.
#[derive(Debug)]
pub struct Socket(pub OwnedFd);

impl PartialEq for Socket {
    fn eq(&self, other: &Self) -> bool {
        self.0.as_raw_fd() == other.0.as_raw_fd()
    }
}

impl Eq for Socket {}

/// An event. `conn` is never 0 unless its description says so.
#[derive(Debug, PartialEq, Eq)]
pub enum Event {
    /// A handshake succeeded.
    Opened {
        /// The connection.
        conn: u64,
        /// The peer's address.
        address: SocketAddr,
        /// Keying material that both ends, and nobody else, have.
        exporter: [u8; 32],
        /// The peer, when it showed a certificate.
        peer: Option<Box<Peer>>,
        /// The listener that accepted the connection; 0 for an outbound one.
        listener: u32,
    },
    /// A frame for Python arrived.
    Frame {
        /// The connection.
        conn: u64,
        /// The frame's kind.
        kind: Kind,
        /// The frame's stream.
        stream: u16,
        /// The frame's payload.
        payload: Box<[u8]>,
    },
    /// A connection ended.
    Closed {
        /// The connection.
        conn: u64,
        /// A stable word.
        reason: Cow<'static, str>,
        /// A sentence for a person.
        detail: String,
    },
    /// A connection whose buffer was full accepts frames again.
    Drained {
        /// The connection.
        conn: u64,
    },
    /// The lease state of a node changed, or of this node when `uid` is `None`.
    Lease {
        /// The node's connection, or 0.
        conn: u64,
        /// The node.
        uid: Option<Uid>,
        /// The new state.
        state: &'static str,
        /// Milliseconds since the last sign of life.
        age_ms: Millis,
    },
    /// The mesh reports something about a member or about this node.
    Gossip {
        /// The report, as a stable word.
        what: &'static str,
        /// The member.
        uid: Uid,
        /// The source of the report, as a stable word; may be empty.
        why: &'static str,
        /// The payload of a user's event, or the signed statement of a removal.
        detail: Box<[u8]>,
    },
    /// An anti-entropy body must be sent.
    GossipBody {
        /// The connection to send the body on; 0 is the one to the coordinator.
        conn: u64,
        /// The body.
        body: Box<[u8]>,
    },
    /// The transfer between a stream and its descriptors ended.
    Carried {
        /// The connection.
        conn: u64,
        /// The stream.
        stream: u16,
        /// Bytes that were sent.
        sent: u64,
        /// Bytes that were received and written.
        received: u64,
        /// The system's error number if the transfer failed, else 0.
        errno: i32,
    },
    /// The health that a node reports changed.
    Health {
        /// The connection.
        conn: u64,
        /// The node.
        uid: Uid,
        /// The new value.
        health: u8,
    },
    /// An HTTPS client connected to a listener; nothing was read from its socket.
    Https(Socket),
}

impl Event {
    fn bytes(&self) -> usize {
        match self {
            Self::Frame { payload, .. } => payload.len(),
            Self::GossipBody { body, .. } => body.len(),
            Self::Gossip { detail, .. } => detail.len(),
            _ => 0,
        }
    }
}

/// Events in order, with a descriptor that is readable while there are any.
#[derive(Debug)]
pub struct EventQueue {
    inner: Mutex<Inner>,
    signal: OwnedFd,
    capacity: usize,
}

#[derive(Debug, Default)]
struct Inner {
    events: VecDeque<Event>,
    bytes: usize,
    /// The number of [`Event::Https`] among the events.
    sockets: usize,
    signalled: bool,
    /// An event was refused: the engine waits for room.
    starved: bool,
    /// The engine's thread failed.
    failed: bool,
}

/// Events that were taken from the queue.
#[derive(Debug, Default)]
pub struct Taken {
    /// The events, oldest first.
    pub events: Vec<Event>,
    /// Whether the engine waits for room and now has it.
    pub made_room: bool,
    /// Whether no event will follow, because the engine failed.
    pub failed: bool,
}

impl EventQueue {
    /// Makes an empty queue for `capacity` events.
    pub fn new(capacity: usize) -> io::Result<Self> {
        let signal = eventfd(0, EventfdFlags::NONBLOCK | EventfdFlags::CLOEXEC)?;
        Ok(Self {
            inner: Mutex::default(),
            signal,
            capacity: capacity.max(1),
        })
    }

    /// Returns the descriptor.
    pub fn fd(&self) -> RawFd {
        self.signal.as_raw_fd()
    }

    /// Adds an event of a kind whose number is bounded by other means (one per connection or node).
    pub fn push(&self, event: Event) {
        self.add(self.lock(), event);
    }

    /// Adds an event if there is room, else returns it.
    pub fn offer(&self, event: Event) -> Result<(), Event> {
        let mut inner = self.lock();
        if inner.events.len() >= self.capacity || inner.bytes >= MAX_BYTES {
            inner.starved = true;
            return Err(event);
        }
        self.add(inner, event);
        Ok(())
    }

    /// Adds the socket of an HTTPS client, or closes it when too many wait.
    pub fn hand_over(&self, socket: OwnedFd) {
        let mut inner = self.lock();
        if inner.sockets < WAITING_SOCKETS {
            inner.sockets += 1;
            self.add(inner, Event::Https(Socket(socket)));
        }
    }

    /// Removes and returns up to `limit` events.
    pub fn take(&self, limit: usize) -> Taken {
        let mut inner = self.lock();
        let count = limit.min(inner.events.len());
        let events: Vec<Event> = inner.events.drain(..count).collect();
        inner.bytes -= events.iter().map(Event::bytes).sum::<usize>();
        let is_socket = |event: &&Event| matches!(event, Event::Https(_));
        inner.sockets -= events.iter().filter(is_socket).count();
        if inner.events.is_empty() {
            if !inner.failed {
                let mut counter = [0u8; 8];
                // The read can only fail when there is nothing to clear.
                let _ = rustix::io::read(&self.signal, &mut counter);
                inner.signalled = false;
            }
            // This frees the memory of a burst.
            if inner.events.capacity() > 1024 {
                inner.events.shrink_to(64);
            }
        }
        let has_room = inner.events.len() <= self.capacity / 2 && inner.bytes <= MAX_BYTES / 2;
        let made_room = inner.starved && has_room;
        inner.starved &= !made_room;
        Taken {
            failed: inner.failed && events.is_empty(),
            events,
            made_room,
        }
    }

    /// Records that the engine's thread failed, and wakes the reader.
    pub fn fail(&self) {
        let mut inner = self.lock();
        inner.failed = true;
        self.signal(inner);
    }

    fn add(&self, mut inner: MutexGuard<'_, Inner>, event: Event) {
        inner.bytes += event.bytes();
        inner.events.push_back(event);
        self.signal(inner);
    }

    /// Unlocks before it wakes the reader, which may run at once. A signal may thus come after its events were taken.
    fn signal(&self, mut inner: MutexGuard<'_, Inner>) {
        if !std::mem::replace(&mut inner.signalled, true) {
            drop(inner);
            // The counter was cleared, so it cannot overflow.
            let _ = rustix::io::write(&self.signal, &1u64.to_ne_bytes());
        }
    }

    fn lock(&self) -> MutexGuard<'_, Inner> {
        // No code under this lock can leave it half changed, so a panic elsewhere does not spoil it.
        self.inner.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
