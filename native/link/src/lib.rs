//! The I/O engine: sockets, TLS 1.3, frames, heartbeats and leases in one thread.
//!
//! This crate moves bytes, authenticates peers and reports events to Python. Python interprets messages, admits nodes
//! and reacts when a node goes down. No rule of the cluster stands here beyond those of `swarmlet-core`.
#![forbid(unsafe_code)]

mod carry;
mod clock;
mod conn;
pub mod datagrams;
mod driver;
mod ending;
mod engine;
mod event;
mod gossip;
mod keepers;
mod limits;
mod listener;
mod mailbox;
mod meshing;
mod outbox;
mod shared;
mod socket_end;
pub mod splice;
mod stats;
pub mod tenancy;
#[cfg(test)]
mod tests;
mod timers;
pub mod tls;
pub mod verify;

pub use carry::{Carriage, Permit, Permits, Pool, Relayed, Reuse};
pub use engine::{Engine, EngineError, Outbound};
pub use event::{Event, Peer, Socket, Taken};
pub use gossip::{Gossiper, MemberView};
pub use listener::ListenerLimits;
pub use meshing::Place;
