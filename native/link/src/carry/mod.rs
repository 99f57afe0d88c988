//! Carries bytes between streams of a connection and descriptors, both ways, without Python.
//!
//! The engine's thread carries connections of sockets, which never block: passing each frame to another thread would cost
//! more than its bytes. A separate thread carries all other streams, because a slow disk must not delay a heartbeat; it
//! starts with the first of them. Each side sends no more than the other has granted.

mod inbox;
mod load;
mod porter;
mod window;

use std::fs::File;
use std::io;
use std::sync::Arc;

use mio::{Events, Poll, Token, Waker};
use rustix::io::Errno;
use socket2::SockRef;
use swarmlet_core::frame::Frame;
use swarmlet_host::sys::Delivery;

use crate::ending::describe;
use crate::engine::{Engine, EngineError};
use crate::shared::Shared;
pub(crate) use inbox::Inbox;
use load::Load;
pub(crate) use porter::{Porter, FIRST_TOKEN};

/// The largest number of ready descriptors that one round of the separate thread handles.
const READINESS: usize = 256;

/// A connection and the number of a stream on it.
pub(crate) type Key = (u64, u16);

/// The descriptors and limits of a stream to carry.
#[derive(Debug)]
pub struct Carriage {
    /// The descriptor to read from; `source` and `sink` may be one socket.
    pub source: Option<Arc<File>>,
    /// The descriptor to write received bytes to.
    pub sink: Option<Arc<File>>,
    /// Bytes that the peer has granted so far.
    pub credit: u32,
    /// Bytes that the peer may send before it needs new credit.
    pub window: u32,
    /// Bytes to which the window may grow.
    pub most_window: u32,
    /// Whether the message that opened the stream has already granted the window.
    pub is_told: bool,
    /// Whether the end of the source ends the whole stream, as for a terminal.
    pub ends_with_source: bool,
    /// Whether a failed socket ends the stream within seconds, even while nothing is read or written.
    pub ends_with_error: bool,
}

impl Carriage {
    /// Returns whether source and sink are one socket.
    fn is_connection(&self) -> bool {
        matches!((&self.source, &self.sink), (Some(source), Some(sink))
            if Arc::ptr_eq(source, sink) && SockRef::from(source).r#type().is_ok())
    }
}

/// The streams that are carried.
#[derive(Debug, Default)]
pub(crate) struct Carriers {
    /// Those of the engine's thread.
    pub connections: Arc<Inbox>,
    /// Those of the separate thread.
    others: Arc<Inbox>,
}

impl Carriers {
    fn both(&self) -> [&Inbox; 2] {
        [&self.connections, &self.others]
    }

    /// Accepts a frame of a carried stream; returns false when the stream is not carried.
    pub fn take_frame(&self, conn: u64, frame: &Frame<'_>) -> bool {
        self.both()
            .iter()
            .any(|inbox| inbox.take_frame(conn, frame))
    }

    /// Resumes the streams of a connection that has room again.
    pub fn drained(&self, conn: u64) {
        self.both().iter().for_each(|inbox| inbox.drained(conn));
    }

    /// Ends the streams of a connection that is gone.
    pub fn gone(&self, conn: u64) {
        self.both().iter().for_each(|inbox| inbox.gone(conn));
    }

    /// Ends all streams, without events for them.
    pub fn stop(&self) {
        self.both().iter().for_each(|inbox| inbox.stop());
    }
}

/// Starts the separate thread; returns what wakes it.
fn start_thread(shared: &Arc<Shared>) -> io::Result<Waker> {
    let poll = Poll::new()?;
    let waker = Waker::new(poll.registry(), Token(0))?;
    let porter = Porter::new(Arc::clone(shared), Arc::clone(&shared.carriers.others));
    std::thread::Builder::new()
        .name("swarmlet-bytes".into())
        .stack_size(128 * 1024)
        .spawn(move || run_thread(poll, porter))?;
    Ok(waker)
}

/// Carries streams until the engine stops.
fn run_thread(mut poll: Poll, mut porter: Porter) {
    let mut events = Events::with_capacity(READINESS);
    while porter.round(poll.registry()) {
        match poll.poll(&mut events, porter.timeout()) {
            Err(cause) if cause.kind() != io::ErrorKind::Interrupted => return,
            _ => events.iter().for_each(|event| porter.note(event)),
        }
    }
}

impl Engine {
    /// Carries bytes between a stream and descriptors from now on; returns false when the connection is gone.
    ///
    /// # Errors
    /// The stream is carried already, or the system has no thread or descriptor left.
    pub fn carry(&self, conn: u64, stream: u16, carriage: Carriage) -> Result<bool, EngineError> {
        let Some(outbox) = self.shared.outboxes().get(&conn).cloned() else {
            return Ok(false);
        };
        let is_connection = carriage.is_connection();
        Load::new((conn, stream), outbox, carriage)
            .and_then(|load| self.begin(load, is_connection))
            .map(|()| true)
            .map_err(|cause| EngineError::new("carry-failed", describe(&cause)))
    }

    fn begin(&self, load: Load, is_connection: bool) -> io::Result<()> {
        let carriers = &self.shared.carriers;
        if carriers.both().iter().any(|inbox| inbox.has(load.key)) {
            return Err(Errno::ALREADY.into());
        }
        if is_connection {
            carriers.connections.begin(load);
            self.shared.mailbox.wake();
        } else {
            carriers.others.wake_by(|| start_thread(&self.shared))?;
            carriers.others.begin(load);
        }
        Ok(())
    }

    /// Returns how well the peer of a connection acknowledges what it is sent; `None` when the connection is gone.
    pub fn delivery(&self, conn: u64) -> Option<Delivery> {
        let outbox = self.shared.outboxes().get(&conn).cloned();
        outbox?.delivery()
    }

    /// Marks the peer of a carried socket as silent or not. While it is, the stream ends as soon as it awaits an answer.
    pub fn set_silent(&self, conn: u64, stream: u16, is_silent: bool) {
        let connections = &self.shared.carriers.connections;
        connections.set_silent((conn, stream), is_silent);
        self.shared.mailbox.wake();
    }

    /// Stops carrying a stream; when `gently`, received bytes are written first.
    pub fn drop_stream(&self, conn: u64, stream: u16, gently: bool) {
        let carriers = &self.shared.carriers;
        if carriers.connections.drop_stream((conn, stream), gently) {
            self.shared.mailbox.wake();
        } else {
            carriers.others.drop_stream((conn, stream), gently);
        }
    }
}
