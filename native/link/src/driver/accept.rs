//! Accepts connections, within the limits for peers that have not proved their identity (D1).

use std::io;
use std::net::IpAddr;
use std::os::fd::AsFd;
use std::sync::Arc;

use mio::{Interest, Token};
use rustls::Connection;
use swarmlet_core::client_hello::{self, Client};

use super::{Driver, LISTENERS, MAX_LISTENERS};
use crate::conn::{Conn, Phase, Side};
use crate::ending::Ending;
use crate::limits::{ACCEPT_REST_MS, ACCEPT_TURNS, MUTE_MS};
use crate::listener::{Entry, Listener};
use crate::tls::{self, ServerTls};

impl Driver {
    pub(super) fn listen(&mut self, listener: Listener) {
        if self.listeners.len() < MAX_LISTENERS {
            self.listeners.push(listener);
            self.watch(self.listeners.len() - 1);
        }
    }

    pub(super) fn set_tls(&mut self, id: u32, tls: &ServerTls) {
        // `ServerTls::new` has checked the certificates. If a configuration fails all the same, the old one stays.
        if let Ok(config) = tls.config(&self.shared.deny)
            && let Some(listener) = self.listeners.iter_mut().find(|one| one.id == id)
        {
            listener.config = config;
        }
    }

    /// Accepts waiting connections until a limit is reached; the others wait in the kernel.
    pub(super) fn accept(&mut self, index: usize) {
        for _ in 0..ACCEPT_TURNS {
            let Some(listener) = self.listeners.get_mut(index) else {
                return;
            };
            if !listener.places.has_room() {
                return self.unwatch(index);
            }
            let (socket, address) = match listener.socket.accept() {
                Ok(accepted) => accepted,
                Err(cause) if cause.kind() == io::ErrorKind::WouldBlock => return,
                Err(cause) if is_passing(&cause) => continue,
                Err(_) => {
                    // Most likely no descriptor is left: other connections may end soon and free theirs.
                    listener.rest_until = Some(self.now + ACCEPT_REST_MS);
                    return self.unwatch(index);
                }
            };
            self.shared.stats.accepted.up();
            let id = self.shared.new_conn();
            if listener.places.enter(address.ip(), id) == Entry::TooMany
                && !self.enter_for_a_mute_one(index, address.ip(), id)
            {
                self.shared.stats.refused_address.up();
                continue;
            }
            self.admit_socket(index, id, socket, address);
        }
        // More connections may wait, and the poll reports only new ones.
        self.unwatch(index);
        self.watch(index);
    }

    /// Replaces the oldest unproven connection of an address with a new one, if the old one's handshake takes longer
    /// than `MUTE_MS`: silent strangers must not keep out nodes that share their address (NAT).
    fn enter_for_a_mute_one(&mut self, index: usize, address: IpAddr, id: u64) -> bool {
        let places = self.listeners.get(index).map(|listener| &listener.places);
        let Some(oldest) = places.and_then(|places| places.oldest(address)) else {
            return false;
        };
        self.turn(oldest, |driver, conn| {
            if let Side::Server { patience, .. } = conn.side {
                let began = conn.phase_ends.saturating_sub(patience);
                if conn.phase == Phase::Handshaking && began + MUTE_MS <= driver.now {
                    // A new connection needs this place, so nothing waits for the peer to hang up.
                    driver.tell_closed(conn, Ending::new("timed-out", "its place was wanted"));
                    driver.remove(conn);
                }
            }
            Ok(())
        });
        self.listeners
            .get_mut(index)
            .is_some_and(|listener| listener.places.enter(address, id) == Entry::Admitted)
    }

    fn admit_socket(
        &mut self,
        index: usize,
        id: u64,
        socket: mio::net::TcpStream,
        address: std::net::SocketAddr,
    ) {
        let Some(listener) = self.listeners.get_mut(index) else {
            return;
        };
        let Ok(tls) = tls::accept(&listener.config) else {
            return listener.places.leave(address.ip(), id);
        };
        self.shared.stats.unproven.up();
        let side = Side::Server {
            listener: listener.id,
            patience: listener.limits.handshake_ms,
        };
        let now = self.now;
        let handshake_ends = now + listener.limits.handshake_ms;
        let life_ends = now + listener.limits.unproven_ms;
        let unsorted = listener.limits.https;
        super::outbound::tune(&socket);
        let inserted = self.insert(|slot| {
            let tls = Connection::Server(tls);
            let mut conn = Conn::new(id, slot, socket, address, side, tls, Arc::default());
            conn.phase = Phase::Handshaking;
            conn.phase_ends = handshake_ends;
            conn.life_ends = Some(life_ends);
            conn.unsorted = unsorted;
            conn
        });
        if inserted.is_err() {
            self.leave(index, address.ip(), id);
        }
    }

    /// Looks at the first bytes without taking them, and gives the socket of an HTTPS client to Python. Returns whether
    /// the handshake of nodes may begin.
    pub(super) fn sort(&mut self, conn: &mut Conn) -> bool {
        let mut bytes = [0; client_hello::MOST_BYTES];
        let client = match conn.socket.peek(&mut bytes) {
            Ok(count) => client_hello::sort(bytes.get(..count).unwrap_or_default(), tls::ALPN),
            Err(cause) if cause.kind() == io::ErrorKind::WouldBlock => Client::Unknown,
            Err(_) => Client::Other,
        };
        match client {
            // The poll reports more bytes, and the time limit of the handshake is running.
            Client::Unknown => {}
            Client::Other => conn.unsorted = false,
            Client::Https => {
                if let Ok(socket) = conn.socket.as_fd().try_clone_to_owned() {
                    self.shared.events.hand_over(socket);
                }
                self.remove(conn);
            }
        }
        !conn.unsorted
    }

    /// Frees the place of a connection that proved itself or ended, and accepts the next one.
    pub(super) fn proven_or_gone(&mut self, conn: &Conn) {
        let Side::Server { listener: id, .. } = conn.side else {
            return;
        };
        if let Some(index) = self.listeners.iter().position(|listener| listener.id == id) {
            self.leave(index, conn.address.ip(), conn.id);
        } else {
            self.shared.stats.unproven.down();
        }
    }

    fn leave(&mut self, index: usize, address: IpAddr, conn: u64) {
        self.shared.stats.unproven.down();
        if let Some(listener) = self.listeners.get_mut(index) {
            listener.places.leave(address, conn);
            if listener.places.has_room() && listener.rest_until.is_none() {
                self.watch(index);
            }
        }
    }

    /// Accepts again on listeners whose pause for lack of descriptors is over.
    pub(super) fn wake_listeners(&mut self) {
        for index in 0..self.listeners.len() {
            let Some(listener) = self.listeners.get_mut(index) else {
                return;
            };
            if listener.rest_until.is_some_and(|until| until <= self.now) {
                listener.rest_until = None;
                self.watch(index);
            }
        }
    }

    fn watch(&mut self, index: usize) {
        let Some(listener) = self.listeners.get_mut(index) else {
            return;
        };
        if !listener.watched {
            let token = Token(LISTENERS + index);
            let registry = self.poll.registry();
            listener.watched = registry
                .register(&mut listener.socket, token, Interest::READABLE)
                .is_ok();
            if !listener.watched {
                listener.rest_until = Some(self.now + ACCEPT_REST_MS);
            }
        }
    }

    fn unwatch(&mut self, index: usize) {
        if let Some(listener) = self.listeners.get_mut(index).filter(|one| one.watched) {
            // A socket that cannot be deregistered was not registered.
            let _: io::Result<()> = self.poll.registry().deregister(&mut listener.socket);
            listener.watched = false;
        }
    }
}

/// Returns whether an error concerns only the incoming connection, not the listener.
fn is_passing(cause: &io::Error) -> bool {
    matches!(
        cause.kind(),
        io::ErrorKind::ConnectionAborted
            | io::ErrorKind::ConnectionReset
            | io::ErrorKind::Interrupted
            | io::ErrorKind::PermissionDenied
    )
}
