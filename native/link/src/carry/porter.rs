//! Moves the bytes of one thread's streams, one stream at a time, as its messages and descriptors allow.

use std::collections::{HashMap, HashSet, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

use mio::event::Event as Readiness;
use mio::{Registry, Token};
use rustix::io::Errno;

use super::Key;
use super::inbox::{Inbox, Word};
use super::load::READ_BYTES;
use super::stream::{Stream, Totals, Turn, Wait};
use super::window::SPARE;
use crate::event::Event;
use crate::shared::Shared;

/// The descriptors of streams have the tokens from this one on.
pub(crate) const FIRST_TOKEN: usize = 1 << (usize::BITS - 1);
/// The most streams that have a turn in one round: heartbeats pass between two rounds.
const MOST_TURNS: usize = 32;
/// Time in which the peer may still take what a failed socket had received.
const GRACE: Duration = Duration::from_secs(5);
/// The time between two turns of a stream that has a deadline.
const TICK: Duration = Duration::from_millis(100);

struct Entry {
    stream: Box<dyn Stream>,
    token: Token,
    /// Whether the stream waits for its turn.
    is_queued: bool,
    /// Whether the stream is listed as waiting for room in its outbox.
    is_listed: bool,
}

/// The streams of a connection that wait for room in its outbox. Those that sent nothing in their turn go first.
#[derive(Default)]
struct Blocked {
    passed_over: Vec<Key>,
    served: Vec<Key>,
}

pub(crate) struct Porter {
    shared: Arc<Shared>,
    inbox: Arc<Inbox>,
    entries: HashMap<Key, Entry>,
    tokens: HashMap<Token, Key>,
    blocked: HashMap<u64, Blocked>,
    /// Bytes by which windows may still grow.
    spare: usize,
    /// The streams whose sockets have failed, with the end of their grace, earliest first.
    failed: VecDeque<(Instant, Token)>,
    /// The streams that get a turn at `next_tick`.
    timed: HashSet<Key>,
    next_tick: Option<Instant>,
    last_token: usize,
    ready: VecDeque<Key>,
    buffer: Vec<u8>,
}

impl Porter {
    pub fn new(shared: Arc<Shared>, inbox: Arc<Inbox>) -> Self {
        Self {
            shared,
            inbox,
            entries: HashMap::new(),
            tokens: HashMap::new(),
            blocked: HashMap::new(),
            spare: SPARE,
            failed: VecDeque::new(),
            timed: HashSet::new(),
            next_tick: None,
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
        let grace = self.failed.front().map(|(at, _)| *at);
        let at = grace.into_iter().chain(self.next_tick).min()?;
        Some(at.saturating_duration_since(Instant::now()))
    }

    /// Notes what the poll reports of a descriptor.
    pub fn note(&mut self, event: &Readiness) {
        let Some(key) = self.tokens.get(&event.token()).copied() else {
            return;
        };
        let mut has_failed = false;
        self.with(key, |entry| has_failed = entry.stream.note(event));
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
            self.hear(word);
        }
        if self.next_tick.take_if(|at| *at <= Instant::now()).is_some() {
            for key in std::mem::take(&mut self.timed) {
                self.queue(key);
            }
        }
        for _ in 0..self.ready.len().min(MOST_TURNS) {
            if let Some(key) = self.ready.pop_front() {
                self.turn(key, registry);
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

    fn hear(&mut self, word: Word) {
        match word {
            Word::Begin(key, stream) => self.begin(key, stream),
            Word::Input(key, input) => {
                let mut partner = None;
                self.with(key, |entry| {
                    entry.stream.take(input);
                    partner = entry.stream.due_partner(false);
                });
                partner.into_iter().for_each(|key| self.queue(key));
            }
            Word::End(key, why) => self.end(key, why.raw_os_error()),
            Word::Drained(conn) => {
                let blocked = self.blocked.remove(&conn).unwrap_or_default();
                for key in blocked.passed_over.into_iter().chain(blocked.served) {
                    self.with(key, |entry| entry.is_listed = false);
                }
            }
        }
    }

    fn begin(&mut self, key: Key, stream: Box<dyn Stream>) {
        loop {
            self.last_token = self.last_token.wrapping_add(1).max(FIRST_TOKEN);
            if !self.tokens.contains_key(&Token(self.last_token)) {
                break;
            }
        }
        let entry = Entry {
            stream,
            token: Token(self.last_token),
            is_queued: false,
            is_listed: false,
        };
        self.tokens.insert(entry.token, key);
        self.entries.insert(key, entry);
        self.queue(key);
    }

    /// Applies `tell` to a stream, and gives the stream a turn after that.
    fn with(&mut self, key: Key, tell: impl FnOnce(&mut Entry)) {
        if let Some(entry) = self.entries.get_mut(&key) {
            tell(entry);
            if !std::mem::replace(&mut entry.is_queued, true) {
                self.ready.push_back(key);
            }
        }
    }

    fn queue(&mut self, key: Key) {
        self.with(key, |_| {});
    }

    fn turn(&mut self, key: Key, registry: &Registry) {
        let Some(entry) = self.entries.get_mut(&key) else {
            return;
        };
        entry.is_queued = false;
        let sent = entry.stream.totals().sent;
        let wait = entry.stream.step(&mut Turn {
            shared: &self.shared,
            inbox: &self.inbox,
            registry,
            token: entry.token,
            buffer: &mut self.buffer,
            spare: &mut self.spare,
        });
        let partner = entry.stream.due_partner(false);
        match wait {
            Err(cause) => {
                let why = cause.raw_os_error().unwrap_or(Errno::IO.raw_os_error());
                self.end(key, why);
            }
            Ok(Wait::Over) => self.end(key, 0),
            Ok(Wait::Turn) => self.queue(key),
            Ok(Wait::Time) => {
                self.timed.insert(key);
                self.next_tick.get_or_insert_with(|| Instant::now() + TICK);
            }
            Ok(Wait::Room) if !entry.is_listed => {
                entry.is_listed = true;
                let blocked = self.blocked.entry(key.0).or_default();
                if entry.stream.totals().sent == sent {
                    blocked.passed_over.push(key);
                } else {
                    blocked.served.push(key);
                }
            }
            Ok(Wait::Room | Wait::Event) => {}
        }
        partner.into_iter().for_each(|key| self.queue(key));
    }

    /// Closes the descriptors of a stream and reports its end.
    fn end(&mut self, key: Key, errno: i32) {
        let Some(entry) = self.entries.remove(&key) else {
            return;
        };
        self.tokens.remove(&entry.token);
        let Totals {
            sent,
            received,
            grown,
        } = entry.stream.totals();
        self.spare += grown;
        if let Some(partner) = entry.stream.due_partner(true) {
            self.queue(partner);
        }
        let (conn, stream) = key;
        // The descriptors must be closed before the event reports the end.
        drop(entry);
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
