//! A listening socket, and its limits for connections that have not proved their identity (D1).

use std::collections::{HashMap, VecDeque};
use std::io;
use std::net::{IpAddr, Ipv6Addr, SocketAddr};
use std::sync::Arc;

use mio::net::TcpListener;
use rustls::ServerConfig;
use socket2::{Domain, Protocol, Socket, Type};
use swarmlet_core::lease::Millis;

use crate::limits::{BACKLOG, SEGMENT_BYTES};

/// Limits of a listener.
#[derive(Clone, Copy, Debug)]
pub struct ListenerLimits {
    /// The most unproven connections; others wait in the kernel.
    pub max_unproven: usize,
    /// The most unproven connections of one address; others are closed.
    pub max_per_address: usize,
    /// Time limit for a handshake, and then for the first frame.
    pub handshake_ms: Millis,
    /// Time limit for a connection to be admitted, even if it is active.
    pub unproven_ms: Millis,
    /// Whether the sockets of HTTPS clients go to Python; otherwise their handshakes fail.
    pub https: bool,
}

/// A listening socket and its unproven connections.
#[derive(Debug)]
pub(crate) struct Listener {
    pub id: u32,
    pub socket: TcpListener,
    pub config: Arc<ServerConfig>,
    pub limits: ListenerLimits,
    /// Whether the poll reports new connections.
    pub watched: bool,
    /// The time to accept again, after no descriptor was left.
    pub rest_until: Option<Millis>,
    /// The places of the listener's unproven connections.
    pub places: Places,
}

/// The places for unproven connections.
#[derive(Debug)]
pub(crate) struct Places {
    most: usize,
    most_per_address: usize,
    taken: usize,
    /// The connections of each address, oldest first.
    by_address: HashMap<IpAddr, VecDeque<u64>>,
}

/// The decision about a new connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Entry {
    /// The connection is accepted, and counts as unproven from now on.
    Admitted,
    /// Its address has too many unproven connections.
    TooMany,
}

impl Listener {
    pub fn new(
        id: u32,
        socket: TcpListener,
        config: Arc<ServerConfig>,
        limits: ListenerLimits,
    ) -> Self {
        Self {
            id,
            socket,
            config,
            limits,
            watched: false,
            rest_until: None,
            places: Places::new(limits.max_unproven, limits.max_per_address),
        }
    }
}

impl Places {
    pub fn new(most: usize, most_per_address: usize) -> Self {
        Self {
            most,
            most_per_address,
            taken: 0,
            by_address: HashMap::new(),
        }
    }

    /// Returns whether more connections may be accepted at all.
    pub fn has_room(&self) -> bool {
        self.taken < self.most
    }

    /// Counts an accepted connection, unless its address has too many.
    pub fn enter(&mut self, address: IpAddr, conn: u64) -> Entry {
        let inside = self.by_address.entry(group(address)).or_default();
        if inside.len() >= self.most_per_address {
            return Entry::TooMany;
        }
        inside.push_back(conn);
        self.taken += 1;
        Entry::Admitted
    }

    /// Returns the oldest unproven connection of an address.
    pub fn oldest(&self, address: IpAddr) -> Option<u64> {
        self.by_address.get(&group(address))?.front().copied()
    }

    /// Frees the place of a connection that ended or proved its identity.
    pub fn leave(&mut self, address: IpAddr, conn: u64) {
        let key = group(address);
        if let Some(inside) = self.by_address.get_mut(&key) {
            inside.retain(|one| *one != conn);
            if inside.is_empty() {
                self.by_address.remove(&key);
            }
        }
        self.taken = self.taken.saturating_sub(1);
    }
}

/// Returns the part of an address that limits count by: for IPv6 the /64, because a host can use all of it.
pub(crate) fn group(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        IpAddr::V6(v6) => {
            let [a, b, c, d, ..] = v6.segments();
            IpAddr::V6(Ipv6Addr::new(a, b, c, d, 0, 0, 0, 0))
        }
        v4 => v4,
    }
}

/// Binds a socket and starts listening.
pub(crate) fn bind(address: SocketAddr, reuse_port: bool) -> io::Result<TcpListener> {
    let socket = Socket::new(
        Domain::for_address(address),
        Type::STREAM,
        Some(Protocol::TCP),
    )?;
    socket.set_reuse_address(true)?;
    if reuse_port {
        socket.set_reuse_port(true)?;
    }
    if address.ip() == IpAddr::V6(Ipv6Addr::UNSPECIFIED) {
        // [::] means every address of this host, whatever the system's default.
        socket.set_only_v6(false)?;
    }
    // Its connections inherit the size and announce it, so it binds both directions, whatever the client is.
    let _: io::Result<()> = socket.set_tcp_mss(SEGMENT_BYTES);
    socket.set_nonblocking(true)?;
    socket.bind(&address.into())?;
    socket.listen(BACKLOG)?;
    Ok(TcpListener::from_std(socket.into()))
}
