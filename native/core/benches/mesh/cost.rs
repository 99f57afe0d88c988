//! Measures the CPU time of this thread for one packet, and the memory for one member.

use bytes::BufMut;
use foca::{Codec, Header, Member, Message, Notification, Runtime, Timer};
use swarmlet_core::mesh::packet::{MAX_PACKET, MeshSecret, Packets, PeerKeys};
use swarmlet_core::mesh::{
    Config, Event, Keyring, Me, Membership, Now, Peer, SIGNATURE, Signer, World, kind,
};

use crate::codec::Plain;
use crate::figure;
use crate::mesh_support::keys::{Signatures, uid_of};
use crate::mesh_support::net::addr_of;
use crate::mesh_support::{EPOCH_MS, MS, message};
use crate::peer::{Events, Id, Node, make};
use crate::sealing::Sealing;

/// Packets measured at a time, and statements in each.
pub const PACKETS: usize = 20_000;
pub const STATEMENTS: usize = 4;

/// Returns the nanoseconds for which this thread has run.
pub fn cpu_ns() -> u64 {
    let time = rustix::time::clock_gettime(rustix::time::ClockId::ThreadCPUTime);
    time.tv_sec as u64 * 1_000_000_000 + time.tv_nsec as u64
}

/// The median of some repetitions, as thousands a CPU second.
fn thousands(mut work: impl FnMut() -> u64) -> f64 {
    let mut all: Vec<u64> = (0..5).map(|_| work()).collect();
    all.sort_unstable();
    PACKETS as f64 * 1e6 / all[2] as f64
}

/// Measures both in turn, so that a busy machine slows both; returns the pair whose ratio is the median.
pub fn in_turn(mut ours: impl FnMut() -> u64, mut theirs: impl FnMut() -> u64) -> (f64, f64) {
    let rate = |ns: u64| PACKETS as f64 * 1e6 / ns as f64;
    let mut pairs: Vec<_> = (0..9).map(|_| (rate(ours()), rate(theirs()))).collect();
    pairs.sort_by(|a, b| (a.0 / a.1).total_cmp(&(b.0 / b.1)));
    pairs[4]
}

/// Drops what is sent.
struct Quiet {
    signatures: Signatures,
    seal: Option<(Packets, PeerKeys)>,
}

impl World for Quiet {
    fn send(&mut self, to: Peer, payload: &[u8]) {
        if let Some((packets, keys)) = &mut self.seal {
            let mut out = [0; MAX_PACKET];
            packets
                .seal(&to.uid, keys, EPOCH_MS, payload, &mut out)
                .unwrap();
            std::hint::black_box(&out);
        }
    }
    fn sync(&mut self, _: &[u8]) {}
    fn event(&mut self, _: Event<'_>) {}
    fn sign(&mut self, kind: u8, body: &[u8]) -> [u8; SIGNATURE] {
        self.signatures.sign(0, kind, body)
    }
    fn verify(&mut self, by: Signer<'_>, kind: u8, body: &[u8], signed: &[u8; SIGNATURE]) -> bool {
        self.signatures.verify(by, kind, body, signed)
    }
}

fn record(node: usize, incarnation: u64, signatures: &mut Signatures) -> Vec<u8> {
    let mut body = [&uid_of(node)[..], &incarnation.to_be_bytes(), &[0; 8]].concat();
    body.extend([
        0,
        0,
        4,
        10,
        1,
        (node >> 8) as u8,
        node as u8 | 1,
        31,
        10,
        10,
    ]);
    body.extend(*b"class=edge");
    let signature = signatures.sign(node, kind::RECORD, &body);
    [&body[..], &signature].concat()
}

fn crowd(members: usize) -> (Membership, Quiet) {
    let mut world = Quiet {
        signatures: Signatures::default(),
        seal: None,
    };
    let me = Me {
        credential: &world.signatures.credential(0, EPOCH_MS),
        boot: [1; 8],
        addr: addr_of(0),
        flags: 0,
        meta: b"class=edge",
    };
    // No member answers here: this measures packets, not detection.
    let config = Config {
        grace_ms: 600_000,
        probe_interval_ms: 60_000,
        ..Config::default()
    };
    let mut made = Membership::new(config, &me, 1, at(0), &mut world).unwrap();
    for node in 1..members {
        let credential = world.signatures.credential(node, EPOCH_MS);
        let record = record(node, EPOCH_MS, &mut world.signatures);
        let seed = message(kind::INTRODUCTION, &[&credential, &record]);
        made.join(&seed, at(0), &mut world);
    }
    (made, world)
}

fn at(us: u64) -> Now {
    Now {
        mono_us: us,
        cluster_ms: EPOCH_MS + us / MS,
    }
}

/// Makes a ping with some records: those that all members know, or the next incarnation of each.
fn packets(members: usize, news: u64) -> Vec<Vec<u8>> {
    let mut signatures = Signatures::default();
    let ping = message(kind::PING, &[&[7; 12]]);
    (0..PACKETS)
        .map(|number| {
            let mut packet = ping.clone();
            for place in 0..STATEMENTS {
                let turn = number * STATEMENTS + place;
                let (node, round) = (1 + turn % (members - 1), (turn / (members - 1)) as u64);
                let next = EPOCH_MS + if news > 0 { news + round } else { 0 };
                let whole = record(node, next, &mut signatures);
                packet.extend(message(kind::RECORD, &[&whole]));
            }
            packet
        })
        .collect()
}

fn ours(members: usize, news: bool, ticking: bool) -> f64 {
    let (mut made, mut world) = crowd(members);
    let mut base = u64::from(news);
    let mut us = 1;
    thousands(|| {
        let packets = packets(members, base);
        base += if news { PACKETS as u64 } else { 0 };
        let start = cpu_ns();
        for (number, packet) in packets.iter().enumerate() {
            // No originator reaches its limit.
            us += 200_000_000 / members as u64;
            let from = 1 + number % (members - 1);
            let peer = Peer {
                uid: uid_of(from),
                addr: addr_of(from),
            };
            made.receive(peer, packet, at(us), &mut world);
            if ticking {
                made.tick(at(us), &mut world);
            }
        }
        cpu_ns() - start
    })
}

/// Decrypts and handles packets, and encrypts the answers.
fn sealed(members: usize) -> impl FnMut() -> u64 {
    let (mut made, mut world) = crowd(members);
    let (mine, theirs) = ([8; 32], [9; 32]);
    let keys = |secret, boot| PeerKeys {
        exchange: MeshSecret::new(secret).public(),
        boot,
    };
    let new = |node, boot, secret| {
        let secret = MeshSecret::new(secret);
        let mut made = Packets::new(uid_of(node), boot, [3; 16], secret, 20_000);
        made.set_epoch(1, MeshSecret::new([1; 32]), 1);
        made
    };
    let mut receiver = new(0, [1; 8], mine);
    let mut senders: Vec<_> = (1..100).map(|node| new(node, [2; 8], theirs)).collect();
    world.seal = Some((new(0, [1; 8], mine), keys(theirs, [2; 8])));
    let packets = packets(members, 0);
    let (mut us, known, to) = (1, keys(theirs, [2; 8]), keys(mine, [1; 8]));
    move || {
        let mut datagrams: Vec<_> = (0..PACKETS)
            .map(|number| {
                let mut out = [0; MAX_PACKET];
                let sender = &mut senders[number % 99];
                let sealed = sender.seal(&uid_of(0), &to, EPOCH_MS, &packets[number], &mut out);
                out[..sealed.unwrap()].to_vec()
            })
            .collect();
        let start = cpu_ns();
        for datagram in &mut datagrams {
            us += 5000;
            let opened = receiver.open(datagram, EPOCH_MS, |_| Some(known));
            let (uid, messages) = opened.unwrap();
            let peer = Peer {
                uid,
                addr: addr_of(1),
            };
            made.receive(peer, messages, at(us), &mut world);
        }
        cpu_ns() - start
    }
}

/// Drops what foca sends.
struct Nothing;

impl Runtime<Id> for &mut Nothing {
    fn notify(&mut self, _: Notification<'_, Id>) {}
    fn send_to(&mut self, _: Id, data: &[u8]) {
        std::hint::black_box(data);
    }
    fn submit_after(&mut self, _: Timer<Id>, _: std::time::Duration) {}
}

pub fn foca_crowd(members: usize) -> Node {
    let mut node = make(0, members, 1, Events::default());
    let all = (1..members as u32).map(|node| Member::alive(Id { node, life: 0 }));
    node.apply_many(all, false, &mut Nothing).unwrap();
    node
}

/// Makes a ping with as many statements; those that are news begin after incarnation `base`.
pub fn foca_packets(members: usize, base: Option<usize>) -> Vec<Vec<u8>> {
    let id = |node: usize| Id {
        node: node as u32,
        life: 0,
    };
    let make = |number: usize| {
        let mut packet = Vec::new();
        let header = Header {
            src: id(1 + number % (members - 1)),
            src_incarnation: 0,
            dst: id(0),
            message: Message::Ping(7),
        };
        Plain.encode_header(&header, &mut packet).unwrap();
        packet.put_u16(STATEMENTS as u16);
        for place in 0..STATEMENTS {
            let turn = number * STATEMENTS + place;
            let incarnation = base.map_or(0, |base| base + 1 + turn / (members - 1));
            let about = id(1 + turn % (members - 1));
            let member = Member::new(about, incarnation as u16, foca::State::Alive);
            Plain.encode_member(&member, &mut packet).unwrap();
        }
        packet
    };
    (0..PACKETS).map(make).collect()
}

fn theirs(members: usize, news: bool) -> f64 {
    let mut node = foca_crowd(members);
    let mut base = 0;
    thousands(|| {
        let packets = foca_packets(members, news.then_some(base));
        base += PACKETS * STATEMENTS / (members - 1) + 1;
        let start = cpu_ns();
        for packet in &packets {
            node.handle_data(packet, &mut Nothing).unwrap();
        }
        cpu_ns() - start
    })
}

/// Decrypts and handles packets, and encrypts the answers.
fn theirs_sealed(members: usize) -> impl FnMut() -> u64 {
    let mut node = foca_crowd(members);
    let mut cipher = Sealing::new();
    let packets = foca_packets(members, None);
    move || {
        let seal = |packet: &Vec<u8>| {
            cipher.seal(packet);
            cipher.out().to_vec()
        };
        let mut datagrams: Vec<_> = packets.iter().map(seal).collect();
        let start = cpu_ns();
        for datagram in &mut datagrams {
            let said = cipher.open(datagram);
            node.handle_data(said, &mut cipher).unwrap();
        }
        cpu_ns() - start
    }
}

/// Only decrypts our pings and encrypts answers of our length, with the peer's cipher: no node can be faster.
fn cipher_alone() -> impl FnMut() -> u64 {
    let (mut cipher, time) = (Sealing::new(), EPOCH_MS.to_be_bytes());
    let ping = [&time, &packets(100, 0)[0][..]].concat();
    let answer = [&time, &message(kind::ACK, &[&[7; 12]])[..]].concat();
    move || {
        cipher.seal(&ping);
        let mut datagrams = vec![cipher.out().to_vec(); PACKETS];
        let start = cpu_ns();
        for datagram in &mut datagrams {
            cipher.open(datagram);
            cipher.seal(&answer);
        }
        cpu_ns() - start
    }
}

/// Compares packets that are decrypted and handled, and whose answers are encrypted.
pub fn run_sealed() {
    println!("\nthousand sealed packets a CPU second: nothing new in them, and the answer sealed");
    for members in [100, 1000, 10_000] {
        let (mine, theirs) = in_turn(sealed(members), theirs_sealed(members));
        println!("  {members} members: swarmlet {mine:.0}, foca {theirs:.0}");
        let what = format!("sealed gossip packets a CPU second, {members} members");
        figure(&what, "1/s", mine * 1e3, theirs * 1e3);
    }
    let (floor, theirs) = in_turn(cipher_alone(), theirs_sealed(100));
    println!("  the cipher alone on our packets {floor:.0}, foca with 100 members {theirs:.0}");
    let what = "the cipher alone: gossip packets a CPU second";
    figure(what, "1/s", floor * 1e3, theirs * 1e3);
}

pub fn run() {
    println!(
        "\nthousand packets a CPU second: a ping with {STATEMENTS} statements, and its answer"
    );
    for members in [100, 1000, 10_000] {
        let known = (ours(members, false, false), theirs(members, false));
        let news = (ours(members, true, false), theirs(members, true));
        println!(
            "  {members} members: nothing new: swarmlet {:.0}, foca {:.0}; all new: swarmlet {:.0}, with rounds of \
             gossip {:.0}, foca {:.0}",
            known.0,
            known.1,
            news.0,
            ours(members, true, true),
            news.1,
        );
        for (what, (mine, theirs)) in [
            (
                "gossip packets a CPU second, {} members, nothing new",
                known,
            ),
            ("gossip packets a CPU second, {} members, all new", news),
        ] {
            let what = what.replace("{}", &members.to_string());
            figure(&what, "1/s", mine * 1e3, theirs * 1e3);
        }
    }
    for length in [100, 1100] {
        let (seal, open) = encryption(length);
        println!("  {length} bytes of messages: sealed in {seal:.2} us, opened in {open:.2} us");
    }
    let mut keyring = Keyring::new(&[7; 32], [8; 32], [9; 16]);
    let key = keyring.public();
    let bodies: Vec<_> = (0..500u32).map(|number| number.to_be_bytes()).collect();
    let start = cpu_ns();
    let signed: Vec<_> = bodies.iter().map(|body| keyring.sign(17, body)).collect();
    let signing = cpu_ns() - start;
    let mut check = || {
        let start = cpu_ns();
        for (body, signature) in bodies.iter().zip(&signed) {
            assert!(keyring.verify(Signer::Member(&key), 17, body, signature));
        }
        (cpu_ns() - start) as f64 / 5e5
    };
    let (first, again) = (check(), check());
    println!(
        "  a signature: made in {:.1} us, checked in {first:.1} us, known from before in {again:.2} us",
        signing as f64 / 5e5
    );
}

/// Returns the microseconds to encrypt and to decrypt one packet with so many bytes of messages.
fn encryption(length: usize) -> (f64, f64) {
    let keys = |secret| PeerKeys {
        exchange: MeshSecret::new(secret).public(),
        boot: [1; 8],
    };
    let new = |node, secret| {
        let secret = MeshSecret::new(secret);
        let mut made = Packets::new(uid_of(node), [1; 8], [3; 16], secret, 10);
        made.set_epoch(1, MeshSecret::new([1; 32]), 1);
        made
    };
    let (mut sender, mut receiver) = (new(1, [8; 32]), new(2, [9; 32]));
    let (to, from, payload) = (keys([9; 32]), keys([8; 32]), vec![7; length]);
    let mut packets = vec![[0; MAX_PACKET]; PACKETS];
    let start = cpu_ns();
    let mut size = 0;
    for out in &mut packets {
        let sealed = sender.seal(&uid_of(2), &to, EPOCH_MS, &payload, out);
        size = sealed.unwrap();
    }
    let middle = cpu_ns();
    for packet in &mut packets {
        let opened = receiver.open(&mut packet[..size], EPOCH_MS, |_| Some(from));
        opened.unwrap();
    }
    let each = |ns: u64| ns as f64 / PACKETS as f64 / 1e3;
    (each(middle - start), each(cpu_ns() - middle))
}

pub fn memory() {
    let rss = || {
        let text = std::fs::read_to_string("/proc/self/statm").unwrap();
        text.split(' ').nth(1).unwrap().parse::<f64>().unwrap() * 4096.0
    };
    let before = rss();
    let (made, world) = crowd(10_000);
    let grown = rss() - before;
    println!(
        "\nmemory: 10,000 members {:.1} MB, {:.0} bytes each",
        grown / 1e6,
        grown / 1e4
    );
    figure("memory of a member among 10,000", "bytes", grown / 1e4, "");
    drop((made, world));
}
