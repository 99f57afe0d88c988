//! Copies bytes between pairs of sockets of this machine, both ways, on one thread.
//!
//! An idle pair holds no buffer. Only what a socket does not take at once is kept, and its source is not read meanwhile.
//! The failure of one socket resets the other one, so that its program does not take a part for the whole.

mod shortcuts;

use std::collections::{HashMap, VecDeque};
use std::io::{self, ErrorKind, Read, Write};
use std::net::Ipv4Addr;
use std::os::fd::{AsRawFd, OwnedFd, RawFd};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use mio::event::Event;
use mio::net::{TcpStream, UnixStream};
use mio::{Events, Interest, Poll, Registry, Token, Waker};

use crate::carry::{Caller, Pool};
use crate::socket_end::{end_output, reset_on_close};
use shortcuts::{Accepted, Shortcuts};
pub use shortcuts::{Passed, Shortcut, Target};

/// The most bytes that one read takes, and so the most that a stalled direction holds.
const CHUNK: usize = 64 * 1024;
/// The tokens of a pair are twice its number and the next one.
const WAKER: Token = Token(usize::MAX);
/// How long a replica may take to accept the connection of a shortcut, before Python tries the others too.
const CONNECT_TIME: Duration = Duration::from_secs(1);
/// The time between two looks at connections that are not accepted yet.
const TICK: Duration = Duration::from_millis(10);

/// The thread that copies; it ends with this value, and closes all pairs.
pub struct Splicer {
    mailbox: Arc<Mutex<Mailbox>>,
    waker: Arc<Waker>,
    bell: UnixStream,
    registry: Registry,
}

struct Mailbox {
    added: Vec<(usize, [OwnedFd; 2])>,
    ended: Vec<usize>,
    shortcuts: Shortcuts,
    /// Whether the bell has a byte to read.
    has_rung: bool,
    ringer: UnixStream,
    is_stopping: bool,
}

impl Mailbox {
    fn ring(&mut self) {
        if !std::mem::replace(&mut self.has_rung, true) {
            let _: io::Result<usize> = (&self.ringer).write(&[0]);
        }
    }
}

fn lock(mailbox: &Mutex<Mailbox>) -> MutexGuard<'_, Mailbox> {
    mailbox.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Splicer {
    /// Starts the thread; shortcuts may have `most_shortcut_pairs` connections together.
    ///
    /// # Errors
    /// The system has no thread or descriptor left.
    pub fn new(most_shortcut_pairs: usize) -> io::Result<Self> {
        let (poll, (bell, ringer)) = (Poll::new()?, UnixStream::pair()?);
        let waker = Arc::new(Waker::new(poll.registry(), WAKER)?);
        let registry = poll.registry().try_clone()?;
        let mailbox = Arc::new(Mutex::new(Mailbox {
            added: Vec::new(),
            ended: Vec::new(),
            shortcuts: Shortcuts::default(),
            has_rung: false,
            ringer,
            is_stopping: false,
        }));
        lock(&mailbox).shortcuts.limit = most_shortcut_pairs;
        let copier = Copier {
            mailbox: Arc::clone(&mailbox),
            poll,
            _waker: Arc::clone(&waker),
            pairs: HashMap::new(),
            ready: VecDeque::new(),
            listeners: Vec::new(),
            connecting: HashMap::new(),
        };
        std::thread::Builder::new()
            .name("swarmlet-splice".into())
            .stack_size(128 * 1024)
            .spawn(move || copier.run())?;
        Ok(Self {
            mailbox,
            waker,
            bell,
            registry,
        })
    }

    /// Returns a descriptor that is readable when pairs have ended or connections were passed, until [`Splicer::take_ended`].
    pub fn event_fd(&self) -> RawFd {
        self.bell.as_raw_fd()
    }

    /// Copies between two connected sockets that do not block, under a number that no other open pair has.
    ///
    /// # Errors
    /// The thread cannot be woken.
    pub fn add(&self, number: u16, sockets: [OwnedFd; 2]) -> io::Result<()> {
        lock(&self.mailbox).added.push((number.into(), sockets));
        self.waker.wake()
    }

    /// Returns the numbers of the pairs that have ended since the last call; their sockets are closed.
    pub fn take_ended(&self) -> Vec<usize> {
        let mut mailbox = lock(&self.mailbox);
        // The read fails only when nothing has ended.
        let _: io::Result<usize> = (&self.bell).read(&mut [0]);
        mailbox.has_rung = false;
        std::mem::take(&mut mailbox.ended)
    }

    /// Returns the connections that no shortcut could take; call it after [`Splicer::take_ended`].
    pub fn take_passed(&self) -> Vec<Passed> {
        std::mem::take(&mut lock(&self.mailbox).shortcuts.passed)
    }

    /// Accepts the connections of a listener that does not block, or changes where those of a known key go.
    ///
    /// # Errors
    /// The listener cannot be watched.
    pub fn set_shortcut(&self, key: u32, listener: OwnedFd, shortcut: Shortcut) -> io::Result<()> {
        lock(&self.mailbox)
            .shortcuts
            .set(&self.registry, key, listener, shortcut)
    }

    /// Stops accepting the connections of a listener; open ones go on.
    pub fn remove_shortcut(&self, key: u32) {
        lock(&self.mailbox).shortcuts.remove(&self.registry, key);
    }

    /// Gives the shortcuts of a network an unconnected socket that does not block.
    pub fn add_spare(&self, network: u32, socket: OwnedFd) {
        lock(&self.mailbox).shortcuts.add_spare(network, socket);
    }

    /// Returns the streams that shortcuts use for replicas on other nodes.
    pub fn pool(&self) -> Pool {
        lock(&self.mailbox).shortcuts.pool.clone()
    }

    /// Returns whether a shortcut has a connection to an address that is younger than `age`.
    pub fn has_recent(&self, target: Ipv4Addr, age: Duration) -> bool {
        lock(&self.mailbox).shortcuts.has_recent(target, age)
    }
}

impl Drop for Splicer {
    fn drop(&mut self) {
        lock(&self.mailbox).is_stopping = true;
        let _: io::Result<()> = self.waker.wake();
    }
}

/// A socket, with the state of the direction that leads to it.
struct Side {
    socket: TcpStream,
    is_readable: bool,
    /// Whether the poll has reported the end of its input, which it does only once.
    has_end: bool,
    unwritten: Vec<u8>,
    /// Whether nothing more is written to it.
    is_done: bool,
    has_failed: bool,
}

impl Side {
    fn new(socket: OwnedFd) -> Self {
        reset_on_close(&socket);
        Self {
            socket: TcpStream::from_std(socket.into()),
            is_readable: false,
            has_end: false,
            unwritten: Vec::new(),
            is_done: false,
            has_failed: false,
        }
    }

    fn note(&mut self, event: &Event) {
        self.has_end |= event.is_read_closed() || event.is_error();
        self.is_readable |= event.is_readable() || self.has_end;
        if event.is_error() {
            self.fail();
        }
    }

    /// Stops writing to this socket; what it has received is still written to the other one, before the reset.
    fn fail(&mut self) {
        (self.is_done, self.has_failed) = (true, true);
    }

    /// Copies one chunk from `source`; returns whether more may follow without an event.
    fn copy_from(&mut self, source: &mut Self, buffer: &mut [u8]) -> bool {
        let earlier = std::mem::take(&mut self.unwritten);
        if !self.write(&earlier) || !source.is_readable {
            return false;
        }
        match source.socket.read(buffer) {
            Ok(count @ 1..) => {
                source.is_readable = count == buffer.len() || source.has_end;
                return self.write(buffer.get(..count).unwrap_or_default()) && source.is_readable;
            }
            Err(cause) if cause.kind() == ErrorKind::WouldBlock => source.is_readable = false,
            Ok(_) if !source.has_failed => {
                self.is_done = true;
                end_output(&self.socket);
            }
            _ => {
                source.fail();
                self.is_done = true;
            }
        }
        false
    }

    /// Writes bytes and keeps the rest; returns whether the socket takes more.
    fn write(&mut self, mut bytes: &[u8]) -> bool {
        while !bytes.is_empty() && !self.is_done {
            match self.socket.write(bytes) {
                Ok(count) => bytes = bytes.get(count..).unwrap_or_default(),
                Err(cause) if cause.kind() == ErrorKind::WouldBlock => {
                    self.unwritten = bytes.to_vec();
                    return false;
                }
                Err(_) => self.fail(),
            }
        }
        !self.is_done
    }
}

struct Pair {
    sides: [Side; 2],
    is_queued: bool,
}

struct Copier {
    mailbox: Arc<Mutex<Mailbox>>,
    poll: Poll,
    /// A waker that is closed loses its last event.
    _waker: Arc<Waker>,
    pairs: HashMap<usize, Pair>,
    ready: VecDeque<usize>,
    /// The keys of the listeners at which connections may wait.
    listeners: Vec<u32>,
    /// The pairs whose replicas have not accepted them yet, each with its deadline.
    connecting: HashMap<usize, Instant>,
}

impl Copier {
    fn run(mut self) {
        let (mut events, mut buffer) = (Events::with_capacity(256), vec![0; CHUNK]);
        let mut has_accepted = false;
        loop {
            let timeout = if has_accepted || !self.ready.is_empty() {
                Some(Duration::ZERO)
            } else {
                (!self.listeners.is_empty() || !self.connecting.is_empty()).then_some(TICK)
            };
            match self.poll.poll(&mut events, timeout) {
                Err(cause) if cause.kind() != ErrorKind::Interrupted => return,
                _ => {}
            }
            for event in &events {
                if event.token() != WAKER {
                    self.note(event);
                } else if !self.take_mail() {
                    return;
                }
            }
            for _ in 0..self.ready.len() {
                if let Some(number) = self.ready.pop_front() {
                    self.turn(number, &mut buffer);
                }
            }
            self.give_up_late();
            has_accepted = self.accept();
        }
    }

    /// Begins the new pairs; returns false when the thread must end.
    fn take_mail(&mut self) -> bool {
        let added = std::mem::take(&mut lock(&self.mailbox).added);
        for (number, sockets) in added {
            self.begin(number, sockets);
        }
        !lock(&self.mailbox).is_stopping
    }

    fn begin(&mut self, number: usize, sockets: [OwnedFd; 2]) {
        let mut sides = sockets.map(Side::new);
        let both = Interest::READABLE | Interest::WRITABLE;
        let is_watched = sides.iter_mut().zip(2 * number..).all(|(side, token)| {
            let registry = self.poll.registry();
            registry
                .register(&mut side.socket, Token(token), both)
                .is_ok()
        });
        let is_queued = false;
        self.pairs.insert(number, Pair { sides, is_queued });
        if !is_watched {
            self.end(number);
        }
    }

    /// Accepts one connection at each listener that has some; returns whether there was any.
    fn accept(&mut self) -> bool {
        let (mut listeners, mut has_accepted) = (std::mem::take(&mut self.listeners), false);
        listeners.retain(|key| {
            let accepted = lock(&self.mailbox).shortcuts.accept(*key);
            match accepted {
                Accepted::Nothing => return false,
                Accepted::Later => return true,
                Accepted::Other => lock(&self.mailbox).ring(),
                Accepted::Stream(stream, client) => stream.offer(self.caller(*key, client)),
                Accepted::Pair(number, sockets) => {
                    self.connecting
                        .insert(number, Instant::now() + CONNECT_TIME);
                    self.begin(number, sockets);
                }
            }
            has_accepted = true;
            true
        });
        self.listeners = listeners;
        has_accepted
    }

    fn give_up_late(&mut self) {
        let is_late = |(number, at): (&usize, &Instant)| (*at <= Instant::now()).then_some(*number);
        for number in self
            .connecting
            .iter()
            .filter_map(is_late)
            .collect::<Vec<_>>()
        {
            self.end(number);
        }
    }

    fn note(&mut self, event: &Event) {
        if let Some(key) = event.token().0.checked_sub(shortcuts::FIRST_TOKEN) {
            let new = u32::try_from(key)
                .ok()
                .filter(|key| !self.listeners.contains(key));
            return self.listeners.extend(new);
        }
        let (number, side) = (event.token().0 / 2, event.token().0 % 2);
        let Some(pair) = self.pairs.get_mut(&number) else {
            return;
        };
        if let Some(side) = pair.sides.get_mut(side) {
            side.note(event);
        }
        if self.connecting.contains_key(&number) {
            match side {
                0 => return, // the caller is not read until the replica has accepted
                _ if event.is_error() => return self.end(number),
                _ => self.connecting.remove(&number),
            };
        }
        if !std::mem::replace(&mut pair.is_queued, true) {
            self.ready.push_back(number);
        }
    }

    fn turn(&mut self, number: usize, buffer: &mut [u8]) {
        let Some(pair) = self.pairs.get_mut(&number) else {
            return;
        };
        let [one, other] = &mut pair.sides;
        pair.is_queued = one.copy_from(other, buffer) | other.copy_from(one, buffer);
        if one.is_done && other.is_done {
            self.end(number);
        } else if pair.is_queued {
            self.ready.push_back(number);
        }
    }

    fn end(&mut self, number: usize) {
        let Some(pair) = self.pairs.remove(&number) else {
            return;
        };
        let [one, other] = pair.sides.map(|mut side| {
            // Closing is not enough while another descriptor of the socket is open.
            let _: io::Result<()> = self.poll.registry().deregister(&mut side.socket);
            side.socket
        });
        if self.connecting.remove(&number).is_some() {
            lock(&self.mailbox).shortcuts.give_up(number, one.into());
        } else if shortcuts::NUMBERS.contains(&number) {
            return lock(&self.mailbox).shortcuts.end(number, other);
        } else {
            drop((one, other));
            lock(&self.mailbox).ended.push(number);
        }
        lock(&self.mailbox).ring();
    }

    /// Returns a connection that goes to Python if its stream does not keep it.
    fn caller(&self, key: u32, client: OwnedFd) -> Caller {
        let mailbox = Arc::clone(&self.mailbox);
        Caller::new(client, move |client| {
            let mut mailbox = lock(&mailbox);
            mailbox.shortcuts.pass(key, client);
            mailbox.ring();
        })
    }
}
