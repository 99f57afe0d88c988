//! Copies bytes between pairs of sockets of this machine, both ways, on one thread.
//!
//! An idle pair holds no buffer. Only what a socket does not take at once is kept, and its source is not read meanwhile.
//! The failure of one socket resets the other one, so that its program does not take a part for the whole.

use std::collections::{HashMap, VecDeque};
use std::io::{self, ErrorKind, Read, Write};
use std::os::fd::{AsRawFd, OwnedFd, RawFd};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use mio::event::Event;
use mio::net::{TcpStream, UnixStream};
use mio::{Events, Interest, Poll, Token, Waker};

use crate::socket_end::{end_output, reset_on_close};

/// The most bytes that one read takes, and so the most that a stalled direction holds.
const CHUNK: usize = 64 * 1024;
/// The tokens of a pair are twice its number and the next one.
const WAKER: Token = Token(usize::MAX);

/// The thread that copies; it ends with this value, and closes all pairs.
pub struct Splicer {
    mailbox: Arc<Mutex<Mailbox>>,
    waker: Arc<Waker>,
    bell: UnixStream,
}

#[derive(Default)]
struct Mailbox {
    added: Vec<(usize, [OwnedFd; 2])>,
    ended: Vec<usize>,
    is_stopping: bool,
}

fn lock(mailbox: &Mutex<Mailbox>) -> MutexGuard<'_, Mailbox> {
    mailbox.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Splicer {
    /// Starts the thread.
    ///
    /// # Errors
    /// The system has no thread or descriptor left.
    pub fn new() -> io::Result<Self> {
        let (poll, (bell, ringer)) = (Poll::new()?, UnixStream::pair()?);
        let waker = Arc::new(Waker::new(poll.registry(), WAKER)?);
        let mailbox = Arc::default();
        let copier = Copier {
            mailbox: Arc::clone(&mailbox),
            poll,
            _waker: Arc::clone(&waker),
            ringer,
            pairs: HashMap::new(),
            ready: VecDeque::new(),
        };
        std::thread::Builder::new()
            .name("swarmlet-splice".into())
            .stack_size(128 * 1024)
            .spawn(move || copier.run())?;
        Ok(Self {
            mailbox,
            waker,
            bell,
        })
    }

    /// Returns a descriptor that is readable while [`Splicer::take_ended`] has something.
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
        std::mem::take(&mut mailbox.ended)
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
    ringer: UnixStream,
    pairs: HashMap<usize, Pair>,
    ready: VecDeque<usize>,
}

impl Copier {
    fn run(mut self) {
        let (mut events, mut buffer) = (Events::with_capacity(256), vec![0; CHUNK]);
        loop {
            let timeout = (!self.ready.is_empty()).then_some(Duration::ZERO);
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
        }
    }

    /// Begins the new pairs; returns false when the thread must end.
    fn take_mail(&mut self) -> bool {
        let added = std::mem::take(&mut lock(&self.mailbox).added);
        for (number, sockets) in added {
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
        !lock(&self.mailbox).is_stopping
    }

    fn note(&mut self, event: &Event) {
        let (number, side) = (event.token().0 / 2, event.token().0 % 2);
        let Some(pair) = self.pairs.get_mut(&number) else {
            return;
        };
        if let Some(side) = pair.sides.get_mut(side) {
            side.note(event);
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
        for mut side in self
            .pairs
            .remove(&number)
            .into_iter()
            .flat_map(|pair| pair.sides)
        {
            // Closing is not enough while another descriptor of the socket is open.
            let _: io::Result<()> = self.poll.registry().deregister(&mut side.socket);
        }
        let mut mailbox = lock(&self.mailbox);
        if mailbox.ended.is_empty() {
            let _: io::Result<usize> = (&self.ringer).write(&[0]);
        }
        mailbox.ended.push(number);
    }
}
