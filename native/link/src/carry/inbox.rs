//! Passes frames and requests to the thread that carries their streams.

use std::collections::{HashMap, VecDeque};
use std::io;
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};

use mio::Waker;
use rustix::io::Errno;
use swarmlet_core::frame::{Frame, Kind};

use super::Key;
use super::stream::{Input, Signal, Stream};

/// A message for a carrying thread.
#[derive(Debug)]
pub(super) enum Word {
    Begin(Key, Box<dyn Stream>),
    Input(Key, Input),
    /// End a stream for this reason.
    End(Key, Errno),
    /// A connection has room again.
    Drained(u64),
}

/// The streams of one thread, and the messages that wait for it.
#[derive(Debug, Default)]
pub(crate) struct Inbox {
    inner: Mutex<Inner>,
    /// None for the engine's thread, which looks before each wait.
    waker: OnceLock<Waker>,
}

#[derive(Debug, Default)]
struct Inner {
    /// Bytes that the peer may still send on each stream; more break the protocol.
    open: HashMap<Key, usize>,
    words: VecDeque<Word>,
    is_used: bool,
    is_stopping: bool,
}

impl Inbox {
    /// Calls `start` for the waker of its thread, unless it has one.
    pub(super) fn wake_by(&self, start: impl FnOnce() -> io::Result<Waker>) -> io::Result<()> {
        let _alone = self.lock();
        if self.waker.get().is_none() {
            let waker = start()?;
            self.waker.get_or_init(|| waker);
        }
        Ok(())
    }

    pub(super) fn has(&self, key: Key) -> bool {
        self.lock().open.contains_key(&key)
    }

    pub fn has_words(&self) -> bool {
        !self.lock().words.is_empty()
    }

    pub(super) fn begin(&self, key: Key, window: u32, stream: Box<dyn Stream>) {
        let mut inner = self.lock();
        inner.is_used = true;
        inner.open.insert(key, window as usize);
        self.say(inner, Word::Begin(key, stream));
    }

    /// Accepts a frame; returns false when its stream is none of these.
    pub(super) fn take_frame(&self, conn: u64, frame: &Frame<'_>) -> bool {
        let mut inner = self.lock();
        let key = (conn, frame.stream);
        let Some(room) = inner.open.get_mut(&key) else {
            return false;
        };
        let word = match (frame.kind, frame.payload.first_chunk::<4>()) {
            (Kind::Credit, Some(count)) => {
                Word::Input(key, Input::Credit(u32::from_be_bytes(*count)))
            }
            (Kind::Reuse, _) => match Signal::read(frame.payload) {
                Some(signal) => Word::Input(key, Input::Signal(signal)),
                None => Word::End(key, Errno::PROTO),
            },
            _ if frame.payload.len() > *room => Word::End(key, Errno::PROTO),
            _ => {
                *room -= frame.payload.len();
                Word::Input(key, Input::Data(frame.payload.into()))
            }
        };
        self.say(inner, word);
        true
    }

    /// Ends a stream, when `gently` after its received bytes; returns false when it is none of these.
    pub(super) fn drop_stream(&self, key: Key, gently: bool) -> bool {
        let inner = self.lock();
        let is_open = inner.open.contains_key(&key);
        if is_open && gently {
            self.say(inner, Word::Input(key, Input::Finish));
        } else if is_open {
            self.say(inner, Word::End(key, Errno::CANCELED));
        }
        is_open
    }

    pub(super) fn tell(&self, key: Key, input: Input) {
        self.say(self.lock(), Word::Input(key, input));
    }

    pub(super) fn drained(&self, conn: u64) {
        let inner = self.lock();
        if inner.is_used {
            self.say(inner, Word::Drained(conn));
        }
    }

    pub(super) fn gone(&self, conn: u64) {
        let is_its = |key: &Key| key.0 == conn;
        let keys: Vec<Key> = self.lock().open.keys().copied().filter(is_its).collect();
        for key in keys {
            self.say(self.lock(), Word::End(key, Errno::CONNRESET));
        }
        self.drained(conn); // the thread forgets which of them waited
    }

    pub(super) fn stop(&self) {
        self.lock().is_stopping = true;
        self.wake();
    }

    /// Removes and returns all messages; `None` when the engine stops.
    pub(super) fn take(&self) -> Option<VecDeque<Word>> {
        let mut inner = self.lock();
        let words = std::mem::take(&mut inner.words);
        (!inner.is_stopping).then_some(words)
    }

    /// Lets the peer of a stream send `count` more bytes.
    pub(super) fn granted(&self, key: Key, count: usize) {
        if let Some(room) = self.lock().open.get_mut(&key) {
            *room += count;
        }
    }

    pub(super) fn ended(&self, key: Key) {
        self.lock().open.remove(&key);
    }

    /// Adds a message, and unlocks before it wakes the thread: that one may run at once, and needs the lock.
    fn say(&self, mut inner: MutexGuard<'_, Inner>, word: Word) {
        inner.words.push_back(word);
        if inner.words.len() == 1 {
            drop(inner);
            self.wake();
        }
    }

    fn wake(&self) {
        if let Some(waker) = self.waker.get() {
            // The call fails only when the thread has ended.
            let _: io::Result<()> = waker.wake();
        }
    }

    fn lock(&self) -> MutexGuard<'_, Inner> {
        self.inner.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
