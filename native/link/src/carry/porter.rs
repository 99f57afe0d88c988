//! Moves the bytes of one thread's streams, one stream at a time, as its messages and descriptors allow.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

use mio::event::Event as Readiness;
use mio::{Registry, Token};
use rustix::io::Errno;

use super::inbox::{Inbox, Word};
use super::load::{Load, READ_BYTES};
use super::window::SPARE;
use super::Key;
use crate::event::Event;
use crate::shared::Shared;

/// The descriptors of streams have the tokens from this one on.
pub(crate) const FIRST_TOKEN: usize = 1 << (usize::BITS - 1);
/// The most streams that have a turn in one round: heartbeats pass between two rounds.
const MOST_TURNS: usize = 32;
/// Time in which the peer may still take what a failed socket had received.
const GRACE: Duration = Duration::from_secs(5);

/// The streams of a connection that wait for room in its outbox. Those that sent nothing in their turn go first.
#[derive(Default)]
struct Blocked {
    passed_over: Vec<Key>,
    served: Vec<Key>,
}

pub(crate) struct Porter {
    shared: Arc<Shared>,
    inbox: Arc<Inbox>,
    loads: HashMap<Key, Load>,
    tokens: HashMap<Token, Key>,
    blocked: HashMap<u64, Blocked>,
    /// Bytes by which windows may still grow.
    spare: usize,
    /// The streams whose sockets have failed, with the end of their grace, earliest first.
    failed: VecDeque<(Instant, Token)>,
    last_token: usize,
    ready: VecDeque<Key>,
    buffer: Vec<u8>,
}

impl Porter {
    pub fn new(shared: Arc<Shared>, inbox: Arc<Inbox>) -> Self {
        Self {
            shared,
            inbox,
            loads: HashMap::new(),
            tokens: HashMap::new(),
            blocked: HashMap::new(),
            spare: SPARE,
            failed: VecDeque::new(),
            last_token: 0,
            ready: VecDeque::new(),
            buffer: vec![0; READ_BYTES],
        }
    }

    /// Returns how long its thread may wait for descriptors and messages.
    pub fn timeout(&self) -> Option<Duration> {
        if !self.ready.is_empty() {
            return Some(Duration::ZERO);
        }
        let (at, _) = self.failed.front()?;
        Some(at.saturating_duration_since(Instant::now()))
    }

    /// Notes what the poll reports of a descriptor.
    pub fn note(&mut self, event: &Readiness) {
        let Some(key) = self.tokens.get(&event.token()).copied() else {
            return;
        };
        let mut has_failed = false;
        self.with(key, |load| {
            load.ready(event);
            has_failed = event.is_error() && std::mem::take(&mut load.ends_with_error);
        });
        if has_failed {
            self.failed
                .push_back((Instant::now() + GRACE, event.token()));
        }
    }

    /// Takes its messages, and gives ready streams their turns; returns false when the engine stops.
    pub fn round(&mut self, registry: &Registry) -> bool {
        let Some(words) = self.inbox.take() else {
            return false;
        };
        for word in words {
            self.hear(word, registry);
        }
        for _ in 0..self.ready.len().min(MOST_TURNS) {
            if let Some(key) = self.ready.pop_front() {
                self.turn(key);
            }
        }
        self.end_failed();
        true
    }

    /// Ends the streams whose grace is over.
    fn end_failed(&mut self) {
        while let Some(&(_, token)) = self.failed.front().filter(|(at, _)| *at <= Instant::now()) {
            self.failed.pop_front();
            if let Some(key) = self.tokens.get(&token).copied() {
                self.end(key, Errno::CONNRESET.raw_os_error());
            }
        }
    }

    fn hear(&mut self, word: Word, registry: &Registry) {
        match word {
            Word::Begin(load) => self.begin(*load, registry),
            Word::Data(key, data) => self.with(key, |load| load.take(data)),
            Word::Credit(key, count) => self.with(key, |load| load.grant(count)),
            Word::Silent(key, is_silent) => self.with(key, |load| load.is_silent = is_silent),
            Word::Finish(key) => self.with(key, Load::finish),
            Word::End(key, why) => self.end(key, why.raw_os_error()),
            Word::Drained(conn) => {
                let blocked = self.blocked.remove(&conn).unwrap_or_default();
                for key in blocked.passed_over.into_iter().chain(blocked.served) {
                    self.with(key, |load| load.is_listed = false);
                }
            }
        }
    }

    fn begin(&mut self, mut load: Load, registry: &Registry) {
        loop {
            self.last_token = self.last_token.wrapping_add(1).max(FIRST_TOKEN);
            if !self.tokens.contains_key(&Token(self.last_token)) {
                break;
            }
        }
        load.register(registry, Token(self.last_token));
        let key = load.key;
        self.tokens.insert(load.token, key);
        self.loads.insert(key, load);
        self.with(key, |_| {});
    }

    /// Applies `tell` to a stream, and gives the stream a turn after that.
    fn with(&mut self, key: Key, tell: impl FnOnce(&mut Load)) {
        if let Some(load) = self.loads.get_mut(&key) {
            tell(load);
            if !std::mem::replace(&mut load.is_queued, true) {
                self.ready.push_back(key);
            }
        }
    }

    fn turn(&mut self, key: Key) {
        let Some(load) = self.loads.get_mut(&key) else {
            return;
        };
        load.is_queued = false;
        let sent = load.sent;
        match load.step(&self.shared, &self.inbox, &mut self.buffer, &mut self.spare) {
            Err(cause) => {
                let why = cause.raw_os_error().unwrap_or(Errno::IO.raw_os_error());
                self.end(key, why);
            }
            Ok(_) if load.is_over() => self.end(key, 0),
            Ok(true) => self.with(key, |_| {}),
            Ok(false) if load.is_blocked() && !load.is_listed => {
                load.is_listed = true;
                let blocked = self.blocked.entry(key.0).or_default();
                if load.sent == sent {
                    blocked.passed_over.push(key);
                } else {
                    blocked.served.push(key);
                }
            }
            Ok(false) => {}
        }
    }

    /// Closes the descriptors of a stream and reports its end.
    fn end(&mut self, key: Key, errno: i32) {
        let Some(load) = self.loads.remove(&key) else {
            return;
        };
        self.tokens.remove(&load.token);
        self.spare += load.window.grown;
        let (conn, stream) = key;
        let (sent, received) = (load.sent, load.received);
        // The descriptors must be closed before the event reports the end.
        drop(load);
        self.inbox.ended(key);
        self.shared.events.push(Event::Carried {
            conn,
            stream,
            sent,
            received,
            errno,
        });
    }
}
