//! Shows the outside clients of a UDP port to a container under addresses that are not private.
//!
//! A few sockets in the container's network serve all these clients. Each client has a seat: one of the sockets, and one
//! address of 192.88.99.0/24, which is local there. So the program can still tell clients apart.

use std::collections::HashMap;
use std::io;
use std::net::{Ipv4Addr, SocketAddr, UdpSocket as StdUdpSocket};
use std::os::fd::OwnedFd;
use std::time::Instant;

use mio::net::UdpSocket;
use mio::{Interest, Registry, Token};
use swarmlet_core::datagrams::OUTSIDE;
use swarmlet_host::sys::{Sender, receive_from, send_from};

use super::{Pipe, TURNS, make_room};

const NETWORK: [u8; 3] = [192, 88, 99];
/// The addresses of the network that clients get, from `.1` on.
const ADDRESSES: u32 = 254;

/// The sockets and seats of outside clients.
#[derive(Debug)]
pub struct StandIns {
    sockets: Vec<UdpSocket>,
    target: SocketAddr,
    /// The client at each seat, and the time of its last datagram.
    clients: HashMap<u32, (u32, Instant)>,
    seats: HashMap<u32, u32>,
    /// Seats are given in turn, so that a program rarely meets a new client under the address of a recent one.
    last: u32,
}

impl StandIns {
    /// Takes sockets that do not block and have `IP_PKTINFO`; without any, all datagrams are dropped.
    pub fn new(sockets: Vec<OwnedFd>, target: SocketAddr) -> Self {
        let sockets = sockets.into_iter().map(StdUdpSocket::from);
        Self {
            sockets: sockets.map(UdpSocket::from_std).collect(),
            target,
            clients: HashMap::new(),
            seats: HashMap::new(),
            last: 0,
        }
    }

    pub(super) fn register(&mut self, registry: &Registry) -> io::Result<()> {
        for (token, socket) in (OUTSIDE as usize..).zip(&mut self.sockets) {
            registry.register(socket, Token(token), Interest::READABLE)?;
        }
        Ok(())
    }

    /// Returns the seat of a client; a new client may get that of the quietest one.
    fn find_seat(&mut self, client: u32) -> Option<u32> {
        if let Some(&seat) = self.seats.get(&client) {
            return Some(seat);
        }
        let count = u32::try_from(self.sockets.len())
            .ok()?
            .checked_mul(ADDRESSES)?;
        if let Some((quietest, _)) = make_room(&mut self.clients, count as usize, |entry| entry.1) {
            self.seats.remove(&quietest);
        }
        let mut in_turn = (self.last.saturating_add(1)..count).chain(0..count);
        self.last = in_turn.find(|seat| !self.clients.contains_key(seat))?;
        self.seats.insert(client, self.last);
        Some(self.last)
    }

    pub(super) fn deliver(&mut self, client: u32, data: &[u8]) {
        let Some(seat) = self.find_seat(client) else {
            return;
        };
        self.clients.insert(seat, (client, Instant::now()));
        let [a, b, c] = NETWORK;
        let source = Ipv4Addr::new(a, b, c, (seat % ADDRESSES + 1) as u8);
        if let Some(socket) = self.sockets.get((seat / ADDRESSES) as usize) {
            // A datagram that the network does not take now is lost, as any may be.
            let _: io::Result<()> = send_from(socket, data, &Sender::new(self.target, source));
        }
    }

    /// Reads the program's answers at one of the sockets into `pipe`; returns true when it may have more.
    pub(super) fn collect(&mut self, index: u32, pipe: &mut Pipe, buffer: &mut [u8]) -> bool {
        let Some(socket) = self.sockets.get(index as usize) else {
            return false;
        };
        for _ in 0..TURNS {
            match receive_from(socket, buffer) {
                Ok((count, sender)) if sender.address().port() == self.target.port() => {
                    let seat = sender
                        .destination()
                        .and_then(|address| read_seat(index, address));
                    if let Some((client, used)) = seat.and_then(|seat| self.clients.get_mut(&seat))
                    {
                        *used = Instant::now();
                        pipe.send(*client, buffer.get(..count).unwrap_or_default());
                    }
                }
                Err(cause) if cause.kind() == io::ErrorKind::WouldBlock => return false,
                _ => {}
            }
        }
        true
    }

    pub(super) fn forget(&mut self, before: Instant) {
        self.clients.retain(|_, entry| entry.1 > before);
        let clients = &self.clients;
        self.seats.retain(|_, seat| clients.contains_key(seat));
    }
}

/// Returns the seat that has an address at the socket with this index.
fn read_seat(index: u32, address: Ipv4Addr) -> Option<u32> {
    let [network @ .., host] = address.octets();
    let offset = u32::from(host).checked_sub(1)?;
    (network == NETWORK && offset < ADDRESSES)
        .then_some(index.checked_mul(ADDRESSES)?.checked_add(offset)?)
}
