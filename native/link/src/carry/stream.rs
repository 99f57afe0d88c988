//! What the porter needs of each kind of stream, and the parts that those kinds share.

use std::fmt::Debug;
use std::io;
use std::sync::Arc;

use mio::event::Event as Readiness;
use mio::{Registry, Token};
use rustix::io::Errno;
use swarmlet_core::frame::Kind;

use super::Key;
use super::inbox::Inbox;
use super::pool::Caller;
use crate::outbox::Outbox;
use crate::shared::Shared;

/// The payload of a frame of the kind `Reuse`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub(super) enum Signal {
    /// The replica's node takes further connections on this stream.
    Offer = 1,
    /// The caller's node has another connection.
    Next = 2,
    /// The replica has accepted that connection.
    Accepted = 3,
    /// No further connection follows.
    Last = 4,
}

impl Signal {
    pub fn read(payload: &[u8]) -> Option<Self> {
        [Self::Offer, Self::Next, Self::Accepted, Self::Last]
            .into_iter()
            .find(|signal| payload == [*signal as u8])
    }
}

/// Something that happened to one stream.
#[derive(Debug)]
pub(super) enum Input {
    /// Bytes from the peer; none at the end of its source.
    Data(Box<[u8]>),
    Credit(u32),
    Signal(Signal),
    /// A connection for a stream that waited in a pool.
    Caller(Caller),
    /// The peer has ended the stream: send nothing more, and end once all received bytes are passed on.
    Finish,
    /// Whether the peer is silent, and nobody should wait for its answer.
    Silent(bool),
}

/// What a stream may use during its turn.
pub(super) struct Turn<'a> {
    pub shared: &'a Shared,
    pub inbox: &'a Inbox,
    pub registry: &'a Registry,
    /// The token for the stream's descriptors.
    pub token: Token,
    pub buffer: &'a mut [u8],
    /// Bytes by which windows may still grow.
    pub spare: &'a mut usize,
}

/// The number of a stream on its connection, and the way to its peer.
#[derive(Debug)]
pub(super) struct Channel {
    pub key: Key,
    pub outbox: Arc<Outbox>,
}

impl Channel {
    /// Queues a frame; returns false when the connection has no room.
    pub fn send(&self, turn: &Turn<'_>, kind: Kind, payload: &[u8]) -> io::Result<bool> {
        turn.shared
            .send(self.key.0, &self.outbox, kind, self.key.1, payload)
            .map_err(|_| Errno::PROTO.into())
    }
}

/// The bytes that a stream has sent and received, and those by which its window has grown.
#[derive(Clone, Copy, Debug)]
pub(super) struct Totals {
    pub sent: u64,
    pub received: u64,
    pub grown: usize,
}

/// What a stream waits for after its turn.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Wait {
    /// Its next turn: it has more to move.
    Turn,
    /// Room in the outbox of its connection.
    Room,
    /// An input or a descriptor.
    Event,
    /// The same, or a deadline.
    Time,
    /// Nothing: it has ended.
    Over,
}

pub(super) trait Stream: Debug + Send {
    /// Takes an input; a turn follows.
    fn take(&mut self, input: Input);

    /// Notes what the poll reports of a descriptor; returns true when that must end the stream within seconds.
    fn note(&mut self, _event: &Readiness) -> bool {
        false
    }

    /// Moves bytes without blocking. An error ends the stream.
    fn step(&mut self, turn: &mut Turn<'_>) -> io::Result<Wait>;

    fn totals(&self) -> Totals;

    /// Returns the stream that is joined with this one, if it needs a turn; when `is_ending`, it always does.
    fn due_partner(&self, _is_ending: bool) -> Option<Key> {
        None
    }
}
