//! Carries bytes between streams of a connection and descriptors, both ways, without Python.
//!
//! The engine's thread carries connections of sockets, which never block: passing each frame to another thread would cost
//! more than its bytes. A separate thread carries all other streams, because a slow disk must not delay a heartbeat; it
//! starts with the first of them. Each side sends no more than the other has granted.

mod credit;
mod inbox;
mod load;
mod permit;
mod pool;
mod porter;
mod relay;
mod reuse;
mod stream;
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
use credit::Grants;
pub(crate) use inbox::Inbox;
use load::Load;
pub use permit::{Permit, Permits};
pub use pool::Pool;
pub(crate) use pool::{Caller, Idle};
pub(crate) use porter::{FIRST_TOKEN, Porter};
use relay::{Leg, Side};
use reuse::{CallerEnd, ReplicaEnd};
use stream::{Channel, Input, Stream};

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
    /// Lets the stream of a connection carry further connections after it.
    pub reuse: Option<Reuse>,
}

/// The end of a stream that is used again.
#[derive(Debug)]
pub enum Reuse {
    /// On the node of the caller: the stream waits in this pool, under the name of its target.
    Caller(Pool, String),
    /// On the node of the replica: the stream connects to the same address while the permit holds.
    Replica(Permit),
}

/// One of two streams to join.
#[derive(Clone, Copy, Debug)]
pub struct Relayed {
    /// Its connection.
    pub conn: u64,
    /// Its number.
    pub stream: u16,
    /// Bytes that the peer has granted so far.
    pub credit: u32,
    /// Bytes that the peer is granted now.
    pub window: u32,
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

fn failed(cause: &io::Error) -> EngineError {
    EngineError::new("carry-failed", describe(cause))
}

impl Engine {
    /// Carries bytes between a stream and descriptors from now on; returns false when the connection is gone.
    ///
    /// # Errors
    /// The stream is carried already, or the system has no thread or descriptor left.
    pub fn carry(&self, conn: u64, stream: u16, carriage: Carriage) -> Result<bool, EngineError> {
        let begun = self.channel((conn, stream)).and_then(|channel| {
            channel.map_or(Ok(false), |one| self.begin(one, carriage).map(|()| true))
        });
        begun.map_err(|cause| failed(&cause))
    }

    /// Passes the frames of two streams to each other from now on; returns false when a connection is gone.
    ///
    /// With a `permit` the caller may use its stream for further connections.
    ///
    /// # Errors
    /// One of the streams is carried already.
    pub fn relay(
        &self,
        caller: Relayed,
        replica: Relayed,
        most_window: u32,
        permit: Option<Permit>,
    ) -> Result<bool, EngineError> {
        let side = |end: Relayed| {
            let channel = self.channel((end.conn, end.stream));
            let grants = Grants::new(end.window, most_window, false);
            channel
                .map(|channel| channel.map(|one| Side::new(one, end.credit, grants)))
                .map_err(|cause| failed(&cause))
        };
        let (Some(near), Some(far)) = (side(caller)?, side(replica)?) else {
            return Ok(false);
        };
        let inbox = &self.shared.carriers.connections;
        for (end, leg) in [caller, replica].iter().zip(Leg::pair(near, far, permit)) {
            inbox.begin((end.conn, end.stream), end.window, Box::new(leg));
        }
        self.shared.mailbox.wake();
        Ok(true)
    }

    /// Returns the way to the peer of a new stream; `None` when the connection is gone.
    fn channel(&self, key: Key) -> io::Result<Option<Channel>> {
        let Some(outbox) = self.shared.outboxes().get(&key.0).cloned() else {
            return Ok(None);
        };
        if self.shared.carriers.both().iter().any(|one| one.has(key)) {
            return Err(Errno::ALREADY.into());
        }
        Ok(Some(Channel { key, outbox }))
    }

    fn begin(&self, channel: Channel, mut carriage: Carriage) -> io::Result<()> {
        let (carriers, key, window) = (&self.shared.carriers, channel.key, carriage.window);
        let socket = carriage.sink.clone().filter(|_| carriage.is_connection());
        let reuse = carriage.reuse.take();
        let load = Load::new(channel, carriage, socket.is_some())?;
        if let Some(socket) = socket {
            let stream = self.of_connection(load, socket, reuse);
            carriers.connections.begin(key, window, stream);
            self.shared.mailbox.wake();
        } else {
            carriers.others.wake_by(|| start_thread(&self.shared))?;
            carriers.others.begin(key, window, Box::new(load));
        }
        Ok(())
    }

    fn of_connection(
        &self,
        load: Load,
        socket: Arc<File>,
        reuse: Option<Reuse>,
    ) -> Box<dyn Stream> {
        match reuse {
            Some(Reuse::Caller(pool, target)) => {
                let (engine, key) = (Arc::downgrade(&self.shared), load.channel.key);
                Box::new(CallerEnd::new(load, pool, target, Idle { engine, key }))
            }
            Some(Reuse::Replica(permit)) => {
                let peer = SockRef::from(&socket).peer_addr();
                match peer.ok().and_then(|peer| peer.as_socket()) {
                    Some(address) => Box::new(ReplicaEnd::new(load, permit, socket, address)),
                    None => Box::new(load),
                }
            }
            None => Box::new(load),
        }
    }

    /// Returns how well the peer of a connection acknowledges what it is sent; `None` when the connection is gone.
    pub fn delivery(&self, conn: u64) -> Option<Delivery> {
        let outbox = self.shared.outboxes().get(&conn).cloned();
        outbox?.delivery()
    }

    /// Marks the peer of a carried socket as silent or not. While it is, the stream ends as soon as it awaits an answer.
    pub fn set_silent(&self, conn: u64, stream: u16, is_silent: bool) {
        let connections = &self.shared.carriers.connections;
        connections.tell((conn, stream), Input::Silent(is_silent));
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
