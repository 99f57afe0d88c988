//! Works with the host: key files, identity, the coordinators' log, and workload processes in their sandbox.
//!
//! This crate holds no rule of the cluster: Python decides, and this crate acts and reports failures.
//!
//! `unsafe` is denied except in these modules, where each block says why it is sound:
//! - [`fd`]: reading a secret from an open descriptor;
//! - [`sys`]: single calls into the kernel;
//! - `landlock`: making a ruleset;
//! - `child`: the steps of a new process before exec;
//! - `clone`: making a process in our memory, or in a control group;
//! - `pids`: process numbers for one workload;
//! - `places`, `points`, `userns`: mounts that one workload alone sees;
//! - `network`: a network for one workload;
//! - `guard::birth`: memory that two processes share, and a fork that unmaps its own;
//! - `time`: the boot clock;
//! - `user`: becoming another user for good.
#![deny(unsafe_code)]

mod agent;
mod cgroup;
mod child;
mod clone;
mod command;
mod csr;
mod engines;
pub mod error;
pub mod fd;
mod files;
mod guard;
pub mod identity;
pub mod keys;
mod landlock;
pub mod leaf;
mod mark;
mod network;
mod pacing;
mod peers;
mod pids;
mod places;
mod points;
mod probe;
mod process;
mod procs;
mod quorum;
mod reaper;
mod registry;
mod sealing;
mod seccomp;
mod secret;
mod session;
pub mod slots;
mod spawn;
mod starter;
mod streams;
pub mod sys;
mod time;
pub mod tree;
mod user;
mod userns;
mod view;

#[cfg(test)]
mod tests;

pub use agent::{build_info, enforcement, harden, sweep};
pub use error::{HostError, Kind};
pub use guard::Guard;
pub use identity::{Identity, IdentityStore};
pub use keys::{KeyPair, SigningKey};
pub use pacing::leave_processors;
pub use peers::is_workload;
pub use places::has_own_processes;
pub use process::{Applied, Ending, Process};
pub use quorum::{Members, Place, Quorum, Role, Status};
pub use reaper::reap_orphans;
pub use sealing::SealingKey;
pub use slots::Slots;
pub use spawn::{Request, spawn, spawn_beside};
pub use streams::Streams;
pub use sys::{Ended, clock_is_synchronised};
pub use user::become_user;
