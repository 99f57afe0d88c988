//! Finds out by gossip which members are alive: SWIM with Lifeguard, as a state machine without I/O.
//!
//! [`Membership`] handles packets of members and the time, and calls a [`World`] to send packets and to report events.
//! [`packet::Packets`] turns payloads into authenticated datagrams and back. All of it is *advice*: the coordinator's
//! lease alone decides what a node may run (G5). `docs/develop/protocol.md`, *Gossip*, has every byte; the decisions are
//! in `docs/adr/0019-gossip-accuses-the-coordinator-decides.md`.

mod answers;
mod apply;
mod authority;
mod buf;
pub(crate) mod cipher;
mod config;
mod detect;
mod draw;
mod health;
mod lasting;
mod log;
mod member;
mod membership;
pub mod packet;
mod queue;
mod reach;
mod replay;
mod rng;
mod session;
mod signing;
mod spread;
mod statement;
mod suspect;
mod sync;
mod table;
mod verdict;
mod wire;

use std::net::SocketAddr;

pub use authority::{Authority, Grant};
pub use config::{Config, MIN_ACCUSERS};
pub use health::{suspicion_us, transmit_limit};
pub use member::View;
pub use membership::{Me, Membership};
pub use reach::Reach;
pub use replay::Window;
pub use rng::Rng;
pub use signing::{Keyring, public_of};
pub use statement::{
    ACCUSATION, Accusation, CREDENTIAL, Credential, MAX_EVENT, MAX_META, MAX_RECORD, NO_UDP,
    Record, SIGNATURE, UserEvent, VERDICT, Verdict, Word, kind,
};
pub use sync::MAX_BODY;
pub use wire::{MAX_PAYLOAD, Message};

use crate::Uid;

/// The time of a call, by two clocks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Now {
    /// Microseconds of this machine's boot clock, for timers.
    pub mono_us: u64,
    /// Milliseconds of cluster time (signed time plus the time since then), for statements of others.
    pub cluster_ms: u64,
}

/// A member and its address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Peer {
    /// The member.
    pub uid: Uid,
    /// The address.
    pub addr: SocketAddr,
}

/// The expected signer of a statement.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Signer<'a> {
    /// The coordinator.
    Coordinator,
    /// The member with this Ed25519 key.
    Member(&'a [u8; 32]),
}

/// The outside of a [`Membership`]. `receive`, `tick` and the others call its methods.
pub trait World {
    /// Sends messages to a member: at most [`MAX_PAYLOAD`] bytes. They may be lost without an error.
    fn send(&mut self, to: Peer, payload: &[u8]);
    /// Sends a body of anti-entropy to the coordinator, reliably and in order.
    fn sync(&mut self, body: &[u8]);
    /// Reports an event.
    fn event(&mut self, event: Event<'_>);
    /// Signs a statement of this node.
    fn sign(&mut self, kind: u8, body: &[u8]) -> [u8; SIGNATURE];
    /// Returns whether a statement is signed by `signer`.
    fn verify(
        &mut self,
        signer: Signer<'_>,
        kind: u8,
        body: &[u8],
        signature: &[u8; SIGNATURE],
    ) -> bool;
}

/// The state of a member, as far as this node knows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum State {
    /// No accusation and no verdict against it counts.
    Alive,
    /// Another member got no answer from it; it may still refute that.
    Suspect,
    /// Enough members accuse it, or the coordinator declared it down. It may still come back.
    Unreachable,
    /// It has left by itself.
    Left,
    /// It is no member.
    Gone,
}

/// The source of a member's state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Why {
    /// The member itself.
    Itself,
    /// Other members.
    Members,
    /// The coordinator.
    Coordinator,
}

/// An event of the mesh.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Event<'a> {
    /// This node has the coordinator's view.
    InTouch,
    /// A new member, or one that had left.
    Joined(Uid),
    /// A member is suspected.
    Suspect(Uid),
    /// A member is unreachable.
    Unreachable(Uid, Why),
    /// A suspected or unreachable member is alive.
    Back(Uid),
    /// A member has left by itself.
    Left(Uid),
    /// A member has another address, keys, flags or description.
    Updated(Uid),
    /// The coordinator removed or revoked a member, with this signed verdict.
    Removed(Uid, Word, &'a [u8; statement::VERDICT]),
    /// The coordinator removed or revoked this node, which sends nothing more.
    Expelled(Word),
    /// Another process uses this node's keys; it has this boot identifier.
    Twin([u8; 8]),
    /// A user's event.
    User(UserEvent<'a>),
}

/// Counters since the start. Nothing here has a name or an address.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Stats {
    /// Payloads received.
    pub received: u64,
    /// Payloads sent.
    pub sent: u64,
    /// Bytes of payloads sent.
    pub sent_bytes: u64,
    /// Payloads of unknown senders.
    pub strangers: u64,
    /// Payloads that are cut short, or have a malformed message.
    pub malformed: u64,
    /// Messages of kinds of a later version.
    pub unknown: u64,
    /// Statements that changed nothing.
    pub stale: u64,
    /// Statements that changed something.
    pub news: u64,
    /// Statements about members not known.
    pub orphans: u64,
    /// Statements with a wrong signature.
    pub forged: u64,
    /// Statements beyond their originator's limit.
    pub limited: u64,
    /// Statements dropped because a table is full.
    pub full: u64,
    /// Probes begun.
    pub probes: u64,
    /// Probes without an answer.
    pub unanswered: u64,
    /// Answers to probes, also to those of a node that UDP did not reach.
    pub answered: u64,
    /// Accusations this node made.
    pub accused: u64,
    /// Times this node refuted.
    pub refuted: u64,
    /// Times this node was paused.
    pub stalls: u64,
    /// Requests for anti-entropy.
    pub syncs: u64,
    /// Gossip held back by the limit of bytes a second.
    pub held_back: u64,
}
