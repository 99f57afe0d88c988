//! Connects the mesh of `swarmlet_core::mesh` to a UDP socket, and turns its reports into events.
//!
//! The rules of the mesh stand in `swarmlet_core::mesh`. A turn reads one batch of datagrams, so that a flood of
//! junk costs the link nothing but the time to drop it.

mod call;

use std::collections::VecDeque;
use std::io;
use std::net::SocketAddr;

use mio::net::UdpSocket;
use swarmlet_core::Uid;
use swarmlet_core::mesh::packet::{MAX_PACKET, MeshSecret, Packets};
use swarmlet_core::mesh::{
    Config, Grant, Keyring, Me, Membership, NO_UDP, Now, Peer, Reach, VERDICT, View, Word, World,
};
use swarmlet_host::sys::{BATCH, Datagram, receive_datagrams, send_datagrams};

use self::call::{Call, Outside, state_word, why_word};
use crate::clock::boot_us;
use crate::event::{Event, EventQueue};
use crate::stats::Stats;

/// Events that may wait for room in the event queue; more are dropped, and a `missed` event reports the loss.
const MOST_LATE: usize = 4096;

/// The identity, keys and settings of a node for gossip.
pub struct Gossiper {
    /// The node.
    pub uid: Uid,
    /// The cluster.
    pub cluster: Uid,
    /// Drawn at random for this process.
    pub boot: [u8; 8],
    /// Seeds later random numbers.
    pub seed: u64,
    /// The node's X25519 secret.
    pub secret: MeshSecret,
    /// The keys to sign with and to verify signatures.
    pub keyring: Keyring,
    /// The credential and epoch keys that the coordinator granted.
    pub grant: Grant,
    /// The settings of the mesh.
    pub config: Config,
    /// Cluster time now, in milliseconds.
    pub cluster_ms: u64,
}

/// A member, as [`crate::Engine::gossip_members`] returns it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberView {
    /// The member.
    pub uid: Uid,
    /// The member's state, as a stable word.
    pub state: &'static str,
    /// The source of that state, as a stable word.
    pub why: &'static str,
    /// Milliseconds since the member entered this state.
    pub age_ms: u64,
    /// The member's address.
    pub address: SocketAddr,
    /// Whether UDP reaches the member.
    pub udp: bool,
    /// Smoothed round trip in microseconds; 0 when never measured.
    pub rtt_us: u32,
}

/// The mesh of one process.
pub(crate) struct Gossip {
    pub socket: Option<UdpSocket>,
    address: SocketAddr,
    membership: Membership,
    packets: Packets,
    keyring: Keyring,
    outside: Outside,
    /// Boot clock in microseconds and cluster time in milliseconds, of one moment.
    base: (u64, u64),
    /// When the next tick is due, in microseconds of the boot clock.
    due: u64,
    /// Whether datagrams may wait on the socket.
    pub readable: bool,
    pub hub: bool,
    reach: Reach,
    late: VecDeque<Event>,
    lost: bool,
    /// One byte longer than a packet, so that a longer datagram is not taken for one.
    received: Box<[Datagram<{ MAX_PACKET + 1 }>]>,
    sealed: Box<[Datagram<MAX_PACKET>]>,
}

impl Gossip {
    /// Makes the mesh of a node, and requests the other members from the coordinator, unless this is the coordinator.
    ///
    /// Without a socket the node is a member that UDP does not reach.
    ///
    /// # Errors
    /// The part of `who` that is not valid.
    pub fn new(
        who: Gossiper,
        socket: Option<UdpSocket>,
        address: SocketAddr,
    ) -> Result<Self, &'static str> {
        let Gossiper {
            uid,
            cluster,
            boot,
            seed,
            secret,
            mut keyring,
            grant,
            config,
            cluster_ms,
        } = who;
        let base = (boot_us(), cluster_ms);
        let now = at(base, base.0);
        let flags = if socket.is_some() { 0 } else { NO_UDP };
        let me = Me {
            credential: &grant.credential,
            boot,
            addr: address,
            flags,
            meta: &[],
        };
        let hub = config.hub;
        let most = config.max_members as usize;
        let reach = Reach::new(config.probe_interval_ms, base.0);
        let mut outside = Outside::default();
        let mut call = Call {
            outside: &mut outside,
            keyring: &mut keyring,
        };
        let membership = Membership::new(config, &me, seed, now, &mut call)?;
        let mut packets = Packets::new(uid, boot, cluster, secret, most);
        for (number, key) in grant.epochs {
            packets.set_epoch(number, key, grant.current);
        }
        let mut made = Self {
            readable: socket.is_some(),
            socket,
            address,
            membership,
            packets,
            keyring,
            outside,
            base,
            due: base.0,
            hub,
            reach,
            late: VecDeque::new(),
            lost: false,
            received: Datagram::batch(),
            sealed: Datagram::batch(),
        };
        if !hub {
            made.call(|membership, now, call| membership.join(&[], now, call));
        }
        Ok(made)
    }

    /// Uses the epoch keys of `grant` from now on, and its credential when the current one is getting old. Requests the
    /// changes that the node missed from the coordinator.
    pub fn refresh(&mut self, grant: Grant, cluster_ms: u64) {
        self.base = (boot_us(), cluster_ms);
        let credential = grant.credential;
        self.call(|membership, now, call| {
            membership.recertify(&credential, now, call);
            membership.tick(now, call)
        });
        for (number, key) in grant.epochs {
            self.packets.set_epoch(number, key, grant.current);
        }
        if !self.hub {
            self.call(|membership, now, call| membership.join(&[], now, call));
        }
    }

    /// Returns when the next tick is due, in milliseconds of the boot clock, rounded up.
    pub fn deadline_ms(&self) -> u64 {
        self.due.div_ceil(1000)
    }

    /// Reads datagrams, runs a due tick, sends packets and queues events.
    pub fn turn(&mut self, stats: &Stats, queue: &EventQueue) {
        if self.readable {
            self.read(stats);
        }
        if boot_us() >= self.due {
            self.call(Membership::tick);
        }
        self.watch_reach();
        self.flush(stats);
        self.tell(queue);
    }

    fn read(&mut self, stats: &Stats) {
        let Some(socket) = &self.socket else {
            self.readable = false;
            return;
        };
        match receive_datagrams(socket, &mut self.received) {
            Ok(count) => {
                // A short batch emptied the socket, and the poll reports the next datagram.
                self.readable = count == BATCH;
                (0..count).for_each(|place| self.take(place, stats));
            }
            Err(cause) if cause.kind() == io::ErrorKind::WouldBlock => self.readable = false,
            // The socket reports errors of earlier sends here, such as an unreachable host; the next read has the next
            // datagram.
            Err(_) => stats.gossip_dropped.up(),
        }
    }

    fn take(&mut self, place: usize, stats: &Stats) {
        let now = at(self.base, boot_us());
        let membership = &mut self.membership;
        let Some(received) = self.received.get_mut(place) else {
            return;
        };
        let from = received.peer;
        let datagram = received
            .bytes
            .get_mut(..received.length)
            .unwrap_or_default();
        let opened = self
            .packets
            .open(datagram, now.cluster_ms, |uid| membership.keys_of(uid));
        let Ok((uid, payload)) = opened else {
            stats.gossip_dropped.up();
            return;
        };
        stats.gossip_in.up();
        let mut call = Call {
            outside: &mut self.outside,
            keyring: &mut self.keyring,
        };
        let peer = Peer { uid, addr: from };
        self.due = membership.receive(peer, payload, now, &mut call);
    }

    /// Returns whether this node has announced that UDP reaches it.
    fn says_udp(&self) -> bool {
        let me = self.membership.member(&self.membership.uid());
        me.is_none_or(|me| me.flags & NO_UDP == 0)
    }

    /// Announces to the members, and reports to Python, whether UDP reaches this node.
    fn say_reached(&mut self, reached: bool) {
        let address = self.address;
        let (flags, what) = if reached {
            (0, "udp")
        } else {
            (NO_UDP, "no-udp")
        };
        self.call(|membership, now, call| {
            membership.update(address, flags, &[], now, call);
            membership.tick(now, call)
        });
        self.outside.events.push(Event::Gossip {
            what,
            uid: self.membership.uid(),
            why: "itself",
            detail: Box::default(),
        });
    }

    /// Announces whether UDP reaches this node, when that has changed.
    fn watch_reach(&mut self) {
        if self.hub || self.socket.is_none() {
            return;
        }
        let says = self.says_udp();
        let found = self.reach.look(&self.membership.stats(), says, boot_us());
        if let Some(reached) = found {
            self.say_reached(reached);
        }
    }

    /// Handles an anti-entropy body from connection `conn`; an event carries the reply.
    pub fn receive_body(&mut self, conn: u64, body: &[u8]) {
        let mut reply = Vec::new();
        self.call(|membership, now, call| membership.receive_sync(body, now, call, &mut reply));
        if !reply.is_empty() {
            self.outside.events.push(Event::GossipBody {
                conn,
                body: reply.into(),
            });
        }
    }

    /// Probes a member now, as the coordinator that has lost its connection or misses its heartbeat.
    pub fn check(&mut self, uid: &Uid) {
        if self.hub {
            self.call(|membership, now, call| membership.check(uid, now, call));
        }
    }

    /// Announces as the coordinator that a member is down, removed or revoked.
    pub fn declare(&mut self, word: Word, subject: Uid, until_ms: u64) {
        self.call(|membership, now, call| {
            membership.declare(word, subject, until_ms, now, call);
            membership.tick(now, call)
        });
        if word != Word::Down {
            self.packets.forget(&subject);
        }
    }

    /// Restores removals that an earlier process of this node received, one after the other, and passes them on.
    pub fn recall(&mut self, removals: &[u8]) {
        self.call(|membership, now, call| {
            let mut news = false;
            for verdict in removals.chunks(VERDICT) {
                news |= membership.recall(verdict, now, call);
            }
            if news {
                // The first request to the coordinator went out without these removals.
                membership.join(&[], now, call)
            } else {
                membership.tick(now, call)
            }
        });
    }

    /// Sends an event to every member once; returns false when it is too long.
    pub fn broadcast(&mut self, payload: &[u8]) -> bool {
        let mut told = false;
        self.call(|membership, now, call| {
            told = membership.broadcast(payload, now, call).is_some();
            membership.tick(now, call)
        });
        told
    }

    /// Announces that this node leaves.
    pub fn leave(&mut self) {
        self.call(Membership::leave);
    }

    /// Returns all members, this node first, or only those of `asked` that exist.
    pub fn members(&self, asked: Option<&[Uid]>) -> Vec<MemberView> {
        let now = boot_us();
        let show = |member: View<'_>| MemberView {
            uid: member.uid,
            state: state_word(member.state),
            why: why_word(member.why),
            age_ms: now.saturating_sub(member.since_us) / 1000,
            address: member.addr,
            udp: member.flags & NO_UDP == 0,
            rtt_us: member.rtt_us,
        };
        match asked {
            Some(uids) => {
                let found = uids.iter().filter_map(|uid| self.membership.member(uid));
                found.map(show).collect()
            }
            None => self.membership.members().map(show).collect(),
        }
    }

    fn call(&mut self, act: impl FnOnce(&mut Membership, Now, &mut dyn World) -> u64) {
        let now = at(self.base, boot_us());
        let mut call = Call {
            outside: &mut self.outside,
            keyring: &mut self.keyring,
        };
        self.due = act(&mut self.membership, now, &mut call);
    }

    /// Encrypts the queued payloads, and sends them in batches.
    fn flush(&mut self, stats: &Stats) {
        for sends in self.outside.sends.chunks(BATCH) {
            let now_ms = at(self.base, boot_us()).cluster_ms;
            let mut count = 0;
            for (to, start, end) in sends {
                let (Some(keys), Some(payload), Some(packet)) = (
                    self.membership.keys_of(&to.uid),
                    self.outside.bytes.get(*start..*end),
                    self.sealed.get_mut(count),
                ) else {
                    continue;
                };
                let out = &mut packet.bytes;
                if let Ok(length) = self.packets.seal(&to.uid, &keys, now_ms, payload, out) {
                    (packet.length, packet.peer) = (length, to.addr);
                    count += 1;
                }
            }
            if let Some((socket, packets)) = self.socket.as_ref().zip(self.sealed.get(..count)) {
                send(socket, packets, stats);
            }
        }
        self.outside.sends.clear();
        self.outside.bytes.clear();
        self.outside.bytes.shrink_to(64 * 1024);
    }

    /// Queues events for Python. Events without room wait; when too many wait, a `missed` event stands for the others.
    fn tell(&mut self, queue: &EventQueue) {
        let bodies = self.outside.bodies.drain(..);
        let bodies = bodies.map(|body| Event::GossipBody { conn: 0, body });
        for event in self.outside.events.drain(..).chain(bodies) {
            if self.late.len() < MOST_LATE {
                self.late.push_back(event);
            } else {
                self.lost = true;
            }
        }
        while let Some(event) = self.late.pop_front() {
            if let Err(event) = queue.offer(event) {
                self.late.push_front(event);
                return;
            }
        }
        if self.lost {
            let missed = Event::Gossip {
                what: "missed",
                uid: [0; 16],
                why: "",
                detail: Box::default(),
            };
            self.lost = queue.offer(missed).is_err();
        }
    }
}

/// Sends packets. A packet that the socket refuses is lost, as any packet on the way may be; the others still go.
fn send(socket: &UdpSocket, mut packets: &[Datagram<MAX_PACKET>], stats: &Stats) {
    while !packets.is_empty() {
        let count = send_datagrams(socket, packets).unwrap_or(0);
        let bytes = packets.iter().take(count).map(|sent| sent.length as u64);
        stats.gossip_out.add(count as u64);
        stats.gossip_bytes_out.add(bytes.sum());
        packets = packets.get(count.max(1)..).unwrap_or_default();
    }
}

fn at(base: (u64, u64), mono_us: u64) -> Now {
    Now {
        mono_us,
        cluster_ms: base.1 + mono_us.saturating_sub(base.0) / 1000,
    }
}

impl std::fmt::Debug for Gossip {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Gossip(..)")
    }
}
