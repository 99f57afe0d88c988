//! Carries bytes between streams of a connection and descriptors, both ways, without Python.
//!
//! A separate thread does this, because a slow disk must not delay a heartbeat; it starts with the first stream. The
//! engine's thread passes received frames to it. Each side sends no more than the other has granted.

mod load;
mod porter;
mod window;

use std::collections::{HashMap, VecDeque};
use std::fs::File;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use mio::{Poll, Token, Waker};
use rustix::io::Errno;
use swarmlet_core::frame::{Frame, Kind};

use crate::ending::describe;
use crate::engine::{Engine, EngineError};
use crate::outbox::Outbox;
use crate::shared::Shared;
use load::Load;
use porter::Porter;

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

/// A message for the carrying thread.
#[derive(Debug)]
enum Word {
    Begin(Box<Load>),
    Data(Key, Box<[u8]>),
    Credit(Key, u32),
    /// End a stream for this reason.
    End(Key, Errno),
    /// The peer has ended the stream: read nothing more, and end once all received bytes are written.
    Finish(Key),
    /// A connection has room again.
    Drained(u64),
}

/// The streams that are carried.
#[derive(Debug, Default)]
pub(crate) struct Carriers(Mutex<Inner>);

#[derive(Debug, Default)]
struct Inner {
    /// Bytes that the peer may still send on each stream; more break the protocol.
    open: HashMap<Key, usize>,
    words: VecDeque<Word>,
    waker: Option<Waker>,
    is_stopping: bool,
}

impl Inner {
    fn say(&mut self, word: Word) {
        self.words.push_back(word);
        if self.words.len() == 1 {
            self.wake();
        }
    }

    fn wake(&self) {
        if let Some(waker) = &self.waker {
            // The call fails only when the thread has ended.
            let _: io::Result<()> = waker.wake();
        }
    }
}

impl Carriers {
    /// Accepts a frame of a carried stream; returns false when the stream is not carried.
    pub fn take_frame(&self, conn: u64, frame: &Frame<'_>) -> bool {
        let mut inner = self.lock();
        let key = (conn, frame.stream);
        let Some(room) = inner.open.get_mut(&key) else {
            return false;
        };
        let word = match (frame.kind, frame.payload.first_chunk::<4>()) {
            (Kind::Credit, Some(count)) => Word::Credit(key, u32::from_be_bytes(*count)),
            _ if frame.payload.len() > *room => Word::End(key, Errno::PROTO),
            _ => {
                *room -= frame.payload.len();
                Word::Data(key, frame.payload.into())
            }
        };
        inner.say(word);
        true
    }

    /// Ends a stream; when `gently`, received bytes are written first.
    pub fn drop_stream(&self, key: Key, gently: bool) {
        let mut inner = self.lock();
        if inner.open.contains_key(&key) {
            inner.say(if gently {
                Word::Finish(key)
            } else {
                Word::End(key, Errno::CANCELED)
            });
        }
    }

    /// Resumes the streams of a connection that has room again.
    pub fn drained(&self, conn: u64) {
        let mut inner = self.lock();
        if inner.waker.is_some() {
            inner.say(Word::Drained(conn));
        }
    }

    /// Ends the streams of a connection that is gone.
    pub fn gone(&self, conn: u64) {
        let mut inner = self.lock();
        let keys: Vec<Key> = inner
            .open
            .keys()
            .filter(|key| key.0 == conn)
            .copied()
            .collect();
        for key in keys {
            inner.say(Word::End(key, Errno::CONNRESET));
        }
        drop(inner);
        self.drained(conn); // the thread forgets which of them waited
    }

    /// Ends the thread, without events for the remaining streams.
    pub fn stop(&self) {
        let mut inner = self.lock();
        inner.is_stopping = true;
        inner.wake();
    }

    /// Removes and returns all messages; `None` when the thread must end.
    fn take(&self) -> Option<VecDeque<Word>> {
        let mut inner = self.lock();
        (!inner.is_stopping).then(|| std::mem::take(&mut inner.words))
    }

    /// Lets the peer of a stream send `count` more bytes.
    fn granted(&self, key: Key, count: usize) {
        if let Some(room) = self.lock().open.get_mut(&key) {
            *room += count;
        }
    }

    fn ended(&self, key: Key) {
        self.lock().open.remove(&key);
    }

    fn lock(&self) -> MutexGuard<'_, Inner> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Starts to carry a stream. The first stream starts the thread.
pub(crate) fn begin(
    shared: &Arc<Shared>,
    key: Key,
    outbox: Arc<Outbox>,
    carriage: Carriage,
) -> io::Result<()> {
    let mut inner = shared.carriers.lock();
    if inner.open.contains_key(&key) {
        return Err(Errno::ALREADY.into());
    }
    let window = carriage.window as usize;
    let load = Load::new(key, outbox, carriage)?;
    if inner.waker.is_none() {
        let poll = Poll::new()?;
        let waker = Waker::new(poll.registry(), Token(0))?;
        let shared = Arc::clone(shared);
        std::thread::Builder::new()
            .name("swarmlet-bytes".into())
            .stack_size(128 * 1024)
            .spawn(move || Porter::new(shared, poll).run())?;
        inner.waker = Some(waker);
    }
    inner.open.insert(key, window);
    inner.say(Word::Begin(Box::new(load)));
    Ok(())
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
        let begun = begin(&self.shared, (conn, stream), outbox, carriage);
        begun
            .map(|()| true)
            .map_err(|cause| EngineError::new("carry-failed", describe(&cause)))
    }

    /// Stops carrying a stream; when `gently`, received bytes are written first.
    pub fn drop_stream(&self, conn: u64, stream: u16, gently: bool) {
        self.shared.carriers.drop_stream((conn, stream), gently);
    }
}
