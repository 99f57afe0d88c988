//! Measures the CPU time of a whole node for one packet on the loopback interface, the kernel's part included.
//!
//! Our node is the product's engine. foca has no sockets: its node is a thread that receives and sends one datagram at a
//! time, as foca's own example does. The load keeps the same number of pings on their way to both.

use std::net::{SocketAddr, UdpSocket};
use std::time::Duration;

use foca::{Notification, Runtime, Timer};
use rustix::time::{ClockId, clock_gettime};
use swarmlet_core::mesh::packet::{MAX_PACKET, MeshSecret, Packets, PeerKeys};
use swarmlet_core::mesh::{Config, Credential, Grant, Keyring, kind};
use swarmlet_link::{Engine, Gossiper, Place};

use crate::cost::{PACKETS, STATEMENTS, cpu_ns, foca_crowd, foca_packets, in_turn};
use crate::figure;
use crate::mesh_support::message;
use crate::mesh_support::real::{CLUSTER, NOW_MS, Person, coordinator, signed};
use crate::peer::Id;
use crate::sealing::Sealing;

const MEMBERS: u8 = 100;
/// Pings that are sent together.
const BURST: usize = 64;
const PATIENCE: Option<Duration> = Some(Duration::from_secs(10));
/// The first byte of a body of anti-entropy that has statements alone.
const ITEMS: u8 = 4;

fn socket() -> UdpSocket {
    let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
    socket.set_read_timeout(PATIENCE).unwrap();
    socket
}

/// Sends datagrams in bursts and waits for the answers; returns the nanoseconds that all other threads ran.
fn load(from: &UdpSocket, to: SocketAddr, datagrams: &[Vec<u8>]) -> u64 {
    let others_ns = || {
        let all = clock_gettime(ClockId::ProcessCPUTime);
        all.tv_sec * 1_000_000_000 + all.tv_nsec - cpu_ns() as i64
    };
    let start = others_ns();
    for burst in datagrams.chunks(BURST) {
        for datagram in burst {
            from.send_to(datagram, to).unwrap();
        }
        for _ in burst {
            from.recv(&mut [0; MAX_PACKET]).unwrap();
        }
    }
    (others_ns() - start) as u64
}

/// Makes a record with the address of a socket of this benchmark, so that the node probes nobody else.
fn record(person: &Person, port: u16) -> Vec<u8> {
    let mut body = [&person.uid[..], &NOW_MS.to_be_bytes(), &person.boot].concat();
    body.extend([0, 0, 4, 127, 0, 0, 1]);
    body.extend(port.to_be_bytes());
    body.extend(*b"\x0aclass=edge");
    signed(&person.seed, kind::RECORD, &body)
}

fn start(me: &Person) -> (Engine, SocketAddr) {
    let credential = me.credential();
    let coordinator = Keyring::new(&coordinator(), [0; 32], CLUSTER).public();
    let who = Gossiper {
        uid: me.uid,
        cluster: CLUSTER,
        boot: me.boot,
        seed: 1,
        secret: MeshSecret::new(me.secret),
        keyring: Keyring::new(&me.seed, coordinator, CLUSTER),
        grant: Grant {
            says: Credential::parse(&credential).unwrap(),
            credential: credential.try_into().unwrap(),
            current: 1,
            epochs: vec![(1, MeshSecret::new([1; 32]))],
        },
        // No member answers here: this measures packets, not detection.
        config: Config {
            grace_ms: 600_000,
            probe_interval_ms: 60_000,
            ..Config::default()
        },
        cluster_ms: NOW_MS,
    };
    let place = Place {
        address: "127.0.0.1:0",
        movable: false,
    };
    let engine = Engine::new(4096).unwrap();
    let address = engine.gossip_start(who, place).unwrap().unwrap();
    (engine, address)
}

fn ours() -> impl FnMut() -> u64 {
    let me = Person::new(MEMBERS);
    let (engine, address) = start(&me);
    let (from, probed) = (socket(), socket());
    let (mut records, mut senders) = (Vec::new(), Vec::new());
    for other in (1..MEMBERS).map(Person::new) {
        let record = record(&other, probed.local_addr().unwrap().port());
        let introduction = message(kind::INTRODUCTION, &[&other.credential(), &record]);
        let body = [&[ITEMS], &introduction[..]].concat();
        engine.gossip_body(0, &body).unwrap();
        records.push(message(kind::RECORD, &[&record]));
        let secret = MeshSecret::new(other.secret);
        let mut sender = Packets::new(other.uid, other.boot, CLUSTER, secret, 1);
        sender.set_epoch(1, MeshSecret::new([1; 32]), 1);
        senders.push(sender);
    }
    assert_eq!(engine.gossip_members(None).unwrap().len(), MEMBERS.into());
    let keys = PeerKeys {
        exchange: MeshSecret::new(me.secret).public(),
        boot: me.boot,
    };
    let began = std::time::Instant::now();
    move || {
        let _kept = (&engine, &probed);
        let now_ms = NOW_MS + began.elapsed().as_millis() as u64;
        let mut statements = records.iter().cycle();
        let seal = |number: usize| {
            let mut ping = message(kind::PING, &[&[7; 12]]);
            ping.extend(statements.by_ref().take(STATEMENTS).flatten());
            let (mut out, sender) = ([0; MAX_PACKET], &mut senders[number % records.len()]);
            let length = sender.seal(&me.uid, &keys, now_ms, &ping, &mut out);
            out[..length.unwrap()].to_vec()
        };
        load(&from, address, &(0..PACKETS).map(seal).collect::<Vec<_>>())
    }
}

/// Encrypts what foca sends, and sends it to the load.
struct Answering<'a>(&'a mut Sealing, &'a UdpSocket, SocketAddr);

impl Runtime<Id> for Answering<'_> {
    fn notify(&mut self, _: Notification<'_, Id>) {}
    fn send_to(&mut self, _: Id, data: &[u8]) {
        self.0.seal(data);
        self.1.send_to(self.0.out(), self.2).unwrap();
    }
    fn submit_after(&mut self, _: Timer<Id>, _: Duration) {}
}

fn theirs() -> impl FnMut() -> u64 {
    let (from, node) = (socket(), socket());
    let address = node.local_addr().unwrap();
    std::thread::spawn(move || {
        let (mut foca, mut cipher) = (foca_crowd(MEMBERS.into()), Sealing::new());
        let mut datagram = [0; MAX_PACKET];
        node.set_read_timeout(None).unwrap();
        while let Ok((length, sender)) = node.recv_from(&mut datagram) {
            let said = cipher.open(&mut datagram[..length]);
            let answering = Answering(&mut cipher, &node, sender);
            foca.handle_data(said, answering).unwrap();
        }
    });
    let mut cipher = Sealing::new();
    let seal = |packet: &Vec<u8>| {
        cipher.seal(packet);
        cipher.out().to_vec()
    };
    let packets = foca_packets(MEMBERS.into(), None);
    let datagrams: Vec<_> = packets.iter().map(seal).collect();
    move || load(&from, address, &datagrams)
}

pub fn run() {
    println!("\nthousand sealed packets a CPU second through sockets, in bursts of {BURST}");
    let (mine, theirs) = in_turn(ours(), theirs());
    println!("  {MEMBERS} members: swarmlet {mine:.0}, foca {theirs:.0}");
    let what = format!("packets through sockets a CPU second, {MEMBERS} members");
    figure(&what, "1/s", mine * 1e3, theirs * 1e3);
}
