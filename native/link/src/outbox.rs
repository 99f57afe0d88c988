//! The frames that Python has queued for one connection and the engine has not written yet.

use std::os::fd::RawFd;
use std::sync::{Mutex, MutexGuard, PoisonError};

use swarmlet_core::frame::{self, FrameError, Kind};
use swarmlet_host::sys::{self, Delivery};

/// The most bytes that wait in a lane.
pub const HIGH_WATER: usize = 256 * 1024;
/// The same limit for bulk: on a line of 1 Mbit/s, the next control message then waits for a second at most.
pub const BULK_WATER: usize = 128 * 1024;
/// Longer control messages count as bulk, such as parts of a snapshot.
const SHORT: usize = 40_000;
/// After a frame of data with more bytes, further ones are likely to follow.
const LARGE: usize = 16_000;
/// A full lane accepts frames again when this many bytes are left.
const LOW_WATER: usize = 64 * 1024;

/// The lane of a frame: control messages overtake the data of streams.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Lane {
    /// Control messages and credit.
    Words,
    /// Data of streams, and control messages that must follow it.
    Data,
}

/// The result of queueing a frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Push {
    /// The frame is queued, and the engine was already woken.
    Queued,
    /// The frame is queued, and the caller must wake the engine.
    Wake,
    /// The lane is full; the engine reports when there is room.
    Full,
    /// The connection is closing.
    Gone,
}

/// A bounded buffer of encoded frames.
#[derive(Debug, Default)]
pub struct Outbox(Mutex<Inner>);

#[derive(Debug, Default)]
struct Inner {
    words: Queue,
    data: Queue,
    told: bool,
    closed: bool,
    /// The socket of the connection, which takes it back before it closes.
    socket: Option<RawFd>,
}

#[derive(Debug, Default)]
struct Queue {
    pending: Vec<u8>,
    /// Bytes that the engine took and has not written.
    in_flight: usize,
    blocked: bool,
}

impl Queue {
    /// Records the bytes that are not written yet; returns true when a full queue has room again.
    fn settle(&mut self, left: usize) -> bool {
        self.in_flight = left;
        let drained = self.blocked && self.pending.len() + left <= LOW_WATER;
        self.blocked &= !drained;
        drained
    }
}

impl Inner {
    fn queue(&mut self, lane: Lane) -> &mut Queue {
        match lane {
            Lane::Words => &mut self.words,
            Lane::Data => &mut self.data,
        }
    }
}

impl Outbox {
    /// Appends a frame. A control message with the number of a stream is sent after the data of that stream.
    ///
    /// # Errors
    /// A peer would reject the frame.
    pub fn push(&self, kind: Kind, stream: u16, payload: &[u8]) -> Result<Push, FrameError> {
        let follows = kind == Kind::Control && stream != 0;
        let (lane, most) = match kind {
            Kind::Data => (Lane::Data, BULK_WATER),
            _ if follows || kind == Kind::Reuse => (Lane::Data, HIGH_WATER),
            _ if payload.len() > SHORT => (Lane::Words, BULK_WATER),
            _ => (Lane::Words, HIGH_WATER),
        };
        let mut inner = self.lock();
        if inner.closed {
            return Ok(Push::Gone);
        }
        let queue = inner.queue(lane);
        let waiting = queue.pending.len() + queue.in_flight;
        if waiting + frame::HEADER + payload.len() > most {
            queue.blocked = true;
            return Ok(Push::Full);
        }
        if kind == Kind::Data && payload.len() > LARGE && queue.pending.is_empty() {
            queue
                .pending
                .reserve((most - waiting) / (frame::HEADER + payload.len()) * payload.len());
            // growing would copy the frames again and again
        }
        let stream = if follows { 0 } else { stream };
        frame::encode(kind, stream, payload, &mut queue.pending)?;
        Ok(if std::mem::replace(&mut inner.told, true) {
            Push::Queued
        } else {
            Push::Wake
        })
    }

    /// Returns the bytes that the data of streams may still take, with the headers of their frames.
    pub fn room_for_data(&self) -> usize {
        let inner = self.lock();
        BULK_WATER.saturating_sub(inner.data.pending.len() + inner.data.in_flight)
    }

    /// Removes and returns all frames of a lane.
    pub fn take(&self, lane: Lane) -> Vec<u8> {
        let mut inner = self.lock();
        inner.told = false;
        let queue = inner.queue(lane);
        let taken = std::mem::take(&mut queue.pending);
        queue.in_flight += taken.len();
        taken
    }

    /// Records how many of the taken bytes are not written yet, of words and of data; returns true when a full lane has
    /// room again.
    pub fn settle(&self, words: usize, data: usize) -> bool {
        let mut inner = self.lock();
        let drained = inner.words.settle(words);
        inner.data.settle(data) || drained
    }

    /// Refuses further frames; the engine still writes the queued ones.
    pub fn close(&self) {
        self.lock().closed = true;
    }

    /// Records the socket to which the frames are written, or that it is about to close.
    pub fn set_socket(&self, socket: Option<RawFd>) {
        self.lock().socket = socket;
    }

    /// Returns how well the peer acknowledges what was written.
    pub fn delivery(&self) -> Option<Delivery> {
        let inner = self.lock();
        sys::delivery(inner.socket?).ok()
    }

    fn lock(&self) -> MutexGuard<'_, Inner> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
