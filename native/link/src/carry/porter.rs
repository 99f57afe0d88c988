//! Runs the carrying thread: waits for descriptors and messages, and handles one stream at a time.

use std::collections::{HashMap, VecDeque};
use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

use mio::{Events, Poll, Token};
use rustix::io::Errno;

use super::load::{Load, CHUNK};
use super::window::SPARE;
use super::{Key, Word};
use crate::event::Event;
use crate::shared::Shared;

/// The largest number of ready descriptors that one round handles.
const READINESS: usize = 256;
/// Time in which the peer may still take what a failed socket had received.
const GRACE: Duration = Duration::from_secs(5);

/// The streams of a connection that wait for room in its outbox. Those that sent nothing in their turn go first.
#[derive(Default)]
struct Blocked {
    passed_over: Vec<Key>,
    served: Vec<Key>,
}

pub(super) struct Porter {
    shared: Arc<Shared>,
    poll: Poll,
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
    pub fn new(shared: Arc<Shared>, poll: Poll) -> Self {
        Self {
            shared,
            poll,
            loads: HashMap::new(),
            tokens: HashMap::new(),
            blocked: HashMap::new(),
            spare: SPARE,
            failed: VecDeque::new(),
            last_token: 0,
            ready: VecDeque::new(),
            buffer: vec![0; CHUNK],
        }
    }

    /// Runs until the engine stops.
    pub fn run(mut self) {
        let mut events = Events::with_capacity(READINESS);
        loop {
            let grace = self.end_failed();
            let timeout = (!self.ready.is_empty()).then_some(Duration::ZERO).or(grace);
            match self.poll.poll(&mut events, timeout) {
                Err(cause) if cause.kind() != io::ErrorKind::Interrupted => return,
                _ => {}
            }
            let Some(words) = self.shared.carriers.take() else {
                return;
            };
            for word in words {
                self.hear(word);
            }
            for event in &events {
                if let Some(key) = self.tokens.get(&event.token()).copied() {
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
            }
            for _ in 0..self.ready.len() {
                if let Some(key) = self.ready.pop_front() {
                    self.turn(key);
                }
            }
        }
    }

    /// Ends the streams whose grace is over; returns the time until the next one's is.
    fn end_failed(&mut self) -> Option<Duration> {
        loop {
            let (at, token) = *self.failed.front()?;
            if let Some(left) = at.checked_duration_since(Instant::now()) {
                return Some(left);
            }
            self.failed.pop_front();
            if let Some(key) = self.tokens.get(&token).copied() {
                self.end(key, Errno::CONNRESET.raw_os_error());
            }
        }
    }

    fn hear(&mut self, word: Word) {
        match word {
            Word::Begin(load) => self.begin(*load),
            Word::Data(key, data) => self.with(key, |load| load.take(data)),
            Word::Credit(key, count) => self.with(key, |load| load.grant(count)),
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

    fn begin(&mut self, mut load: Load) {
        self.last_token = self.last_token.wrapping_add(1).max(1);
        load.register(self.poll.registry(), Token(self.last_token));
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
        match load.step(&self.shared, &mut self.buffer, &mut self.spare) {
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
        self.shared.carriers.ended(key);
        self.shared.events.push(Event::Carried {
            conn,
            stream,
            sent,
            received,
            errno,
        });
    }
}
