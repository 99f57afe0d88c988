//! Accepts connections and dials their replicas by a table, so that the usual connection does not wake Python.
//!
//! Python gets every connection that the table does not decide, before a byte of it is read.
//!
//! Only a helper process can create sockets in the network of an app. So a socket whose connection has ended is used again.

use std::collections::{HashMap, HashSet};
use std::io;
use std::net::{Ipv4Addr, SocketAddrV4};
use std::os::fd::{AsRawFd, OwnedFd};
use std::time::{Duration, Instant};

use mio::net::TcpStream;
use mio::unix::SourceFd;
use mio::{Interest, Registry, Token};
use rustix::io::Errno;
use rustix::net::{AddressFamily, SocketAddrAny, SocketFlags, acceptfrom_with};

use crate::carry::{Idle, Pool};
use crate::socket_end::{dial, disconnect};

/// The token of a listener is this one plus its key.
pub(super) const FIRST_TOKEN: usize = 1 << 30;
/// The numbers of pairs that a shortcut has begun; Python has the lower ones.
pub(super) const NUMBERS: std::ops::Range<usize> = 1 << 16..FIRST_TOKEN / 2;
/// The most unused sockets of one network.
const MOST_SPARE: usize = 32;
/// The most connections that wait for Python; further ones wait in the kernel.
const MOST_PASSED: usize = 256;

/// Who may connect to a listener, and where the connections go.
#[derive(Debug)]
pub struct Shortcut {
    /// Names the network whose sockets reach the targets.
    pub network: u32,
    /// The addresses that may connect by TCP. The folder of a unix socket decides who may connect to that.
    pub callers: HashSet<Ipv4Addr>,
    /// The replicas, which take turns.
    pub targets: Vec<Target>,
}

/// A replica.
#[derive(Debug)]
pub enum Target {
    /// One in the network of the shortcut.
    Here(SocketAddrV4),
    /// One on another node, by the name that its streams have in the pool.
    Elsewhere(String),
}

/// A connection that Python has to decide.
#[derive(Debug)]
pub struct Passed {
    /// The key of its listener.
    pub key: u32,
    /// The accepted socket.
    pub client: OwnedFd,
    /// Whether it was only passed because its network had no unused socket.
    pub lacks_socket: bool,
}

/// What came of a listener.
pub(super) enum Accepted {
    /// The number of a new pair, the caller's socket, and one that is connecting.
    Pair(usize, [OwnedFd; 2]),
    /// A stream to another node, and the caller's socket.
    Stream(Idle, OwnedFd),
    /// One for Python, or one that its caller has given up.
    Other,
    /// No connection waits.
    Nothing,
    /// Connections may wait, but there is no room for them now.
    Later,
}

struct Entry {
    listener: OwnedFd,
    shortcut: Shortcut,
    turn: usize,
}

struct Open {
    key: u32,
    network: u32,
    target: Ipv4Addr,
    began: Instant,
}

#[derive(Default)]
pub(super) struct Shortcuts {
    entries: HashMap<u32, Entry>,
    spare: HashMap<u32, Vec<OwnedFd>>,
    open: HashMap<usize, Open>,
    last_number: usize,
    /// The most pairs that shortcuts may have.
    pub limit: usize,
    pub passed: Vec<Passed>,
    pub pool: Pool,
}

impl Shortcuts {
    pub fn set(
        &mut self,
        registry: &Registry,
        key: u32,
        listener: OwnedFd,
        shortcut: Shortcut,
    ) -> io::Result<()> {
        let network = shortcut.network;
        if let Some(entry) = self.entries.get_mut(&key) {
            entry.shortcut = shortcut;
        } else {
            let token = FIRST_TOKEN.checked_add(key as usize).ok_or(Errno::INVAL)?;
            registry.register(
                &mut SourceFd(&listener.as_raw_fd()),
                Token(token),
                Interest::READABLE,
            )?;
            let turn = 0;
            self.entries.insert(
                key,
                Entry {
                    listener,
                    shortcut,
                    turn,
                },
            );
        }
        self.spare.entry(network).or_default();
        Ok(())
    }

    pub fn remove(&mut self, registry: &Registry, key: u32) {
        let Some(entry) = self.entries.remove(&key) else {
            return;
        };
        let _: io::Result<()> = registry.deregister(&mut SourceFd(&entry.listener.as_raw_fd()));
        let network = entry.shortcut.network;
        if self
            .entries
            .values()
            .all(|one| one.shortcut.network != network)
        {
            self.spare.remove(&network); // its sockets would keep the network alive
        }
    }

    pub fn add_spare(&mut self, network: u32, socket: OwnedFd) {
        match self.spare.get_mut(&network) {
            Some(spare) if spare.len() < MOST_SPARE => spare.push(socket),
            _ => {}
        }
    }

    /// Returns whether a connection to an address is open, and younger than `age`.
    pub fn has_recent(&self, target: Ipv4Addr, age: Duration) -> bool {
        let is_recent = |open: &Open| open.target == target && open.began.elapsed() < age;
        self.open.values().any(is_recent)
    }

    /// Accepts one connection of a listener.
    pub fn accept(&mut self, key: u32) -> Accepted {
        let Some(entry) = self.entries.get_mut(&key) else {
            return Accepted::Nothing;
        };
        if self.passed.len() >= MOST_PASSED {
            return Accepted::Later;
        }
        let flags = SocketFlags::NONBLOCK | SocketFlags::CLOEXEC;
        let (client, source) = match acceptfrom_with(&entry.listener, flags) {
            Ok(accepted) => accepted,
            Err(Errno::AGAIN) => return Accepted::Nothing,
            Err(Errno::CONNABORTED) => return Accepted::Other,
            Err(_) => return Accepted::Later,
        };
        let (network, mut lacks_socket) = (entry.shortcut.network, false);
        let target = source.and_then(|source| entry.target_for(source));
        if let Some(Target::Elsewhere(name)) = target {
            if let Some(stream) = self.pool.take(name) {
                return Accepted::Stream(stream, client);
            }
        } else if let Some(&Target::Here(target)) = target.filter(|_| self.open.len() < self.limit)
        {
            let socket = self.spare.get_mut(&network).and_then(Vec::pop);
            lacks_socket = socket.is_none();
            if let Some(socket) = socket.filter(|socket| dial(socket, target.into())) {
                let (number, target, began) = (self.next_number(), *target.ip(), Instant::now());
                self.open.insert(
                    number,
                    Open {
                        key,
                        network,
                        target,
                        began,
                    },
                );
                return Accepted::Pair(number, [client, socket]);
            }
        }
        self.passed.push(Passed {
            key,
            client,
            lacks_socket,
        });
        Accepted::Other
    }

    /// Passes the caller of a pair to Python, because its replica did not accept it.
    pub fn give_up(&mut self, number: usize, client: OwnedFd) {
        if let Some(Open { key, .. }) = self.open.remove(&number) {
            self.pass(key, client);
        }
    }

    /// Passes a connection of a listener to Python.
    pub fn pass(&mut self, key: u32, client: OwnedFd) {
        self.passed.push(Passed {
            key,
            client,
            lacks_socket: false,
        });
    }

    /// Forgets a pair, and keeps its replica's socket if that can connect again.
    pub fn end(&mut self, number: usize, socket: TcpStream) {
        let Some(open) = self.open.remove(&number) else {
            return;
        };
        if disconnect(&socket) {
            self.add_spare(open.network, socket.into());
        }
    }

    fn next_number(&mut self) -> usize {
        loop {
            self.last_number = ((self.last_number + 1) % NUMBERS.end).max(NUMBERS.start);
            if !self.open.contains_key(&self.last_number) {
                return self.last_number;
            }
        }
    }
}

impl Entry {
    fn target_for(&mut self, source: SocketAddrAny) -> Option<&Target> {
        let is_allowed = source.address_family() == AddressFamily::UNIX
            || SocketAddrV4::try_from(source)
                .is_ok_and(|one| self.shortcut.callers.contains(one.ip()));
        if !is_allowed {
            return None;
        }
        self.turn = (self.turn + 1).checked_rem(self.shortcut.targets.len())?;
        self.shortcut.targets.get(self.turn)
    }
}
