//! Marks all processes of a workload with two numbers, which tell them from all others.
//!
//! Linux gives each process a limit on file locks and has ignored it since 2.4.25. Processes inherit the limit over
//! fork, exec and new sessions, only root may raise it, and the filter of workloads refuses any change. So the limit
//! marks every process that a workload ever started, with or without control groups, even when the agent and the leader
//! are dead.
//!
//! Reading a mark allocates nothing, because the guard does it after it has unmapped its memory.

use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use std::sync::{Mutex, PoisonError};

use crate::procs;
use crate::sys;

/// `RLIMIT_LOCKS` of asm-generic/resource.h, in the one width that calls into the kernel have.
pub(crate) const LOCKS: u32 = 10;
/// The top bit of the hard limit is always set: the soft one, which has 31 bits, is never above it. Both fit into the
/// 32 bits that a limit has on small machines, and none is "unlimited" there.
const TOP: u64 = 1 << 31;
const LEASED: u64 = 1 << 30;
const STARTS: u32 = (1 << 30) - 1;
/// No agent starts more workloads than this.
const MOST_STARTS: u32 = 1 << 20;

/// The mark of one workload process and of all that it starts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Mark {
    /// The node that started the workload: a hash of 31 bits of the name below which the node makes its control groups.
    pub(crate) node: u32,
    /// The number of the start. The numbers of one agent process follow each other, those of two are far apart.
    pub(crate) start: u32,
    /// Whether the workload may run only while the node holds its lease.
    pub(crate) leased: bool,
}

/// The process that counts (a copy made by fork begins anew), its first number, and how many numbers it has given.
static COUNT: Mutex<(u32, u32, u32)> = Mutex::new((0, 0, 0));

fn count(more: u32) -> (u32, u32) {
    let mut count = COUNT.lock().unwrap_or_else(PoisonError::into_inner);
    let here = std::process::id();
    if count.0 != here {
        let mut random = [0; 4];
        let _ = getrandom::fill(&mut random);
        *count = (here, u32::from_ne_bytes(random) % STARTS, 0);
    }
    let given = count.2;
    count.2 = given.wrapping_add(more);
    (count.1, given)
}

/// Returns the number of this process' next start.
pub(crate) fn next_start() -> u32 {
    let (first, given) = count(0);
    (first + given % STARTS) % STARTS
}

/// Returns all starts of this process, including future ones.
pub(crate) fn own_starts() -> Starts {
    let (first, _) = count(0);
    Starts { first, end: None }
}

/// Starts from `first` up to `end`, without `end` itself; if there is no `end`, all starts that an agent may still
/// make.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Starts {
    pub(crate) first: u32,
    pub(crate) end: Option<u32>,
}

impl Starts {
    pub(crate) fn contain(self, start: u32) -> bool {
        let since = |number: u32| (number % STARTS + STARTS - self.first % STARTS) % STARTS;
        since(start) < self.end.map_or(MOST_STARTS, since)
    }
}

impl Mark {
    /// Returns the next mark, for a workload in the control group `name`; `None` where a mark would not hold.
    pub(crate) fn next(name: Option<&Path>, leased: bool) -> Option<Self> {
        // An agent that is itself a workload of another agent cannot mark: it has a mark already.
        if sys::lock_limits(0).ok()?.1 != u64::MAX {
            return None;
        }
        let (first, given) = count(1);
        Some(Self {
            node: node(name.unwrap_or(Path::new(""))),
            start: (first + given % STARTS) % STARTS,
            leased,
        })
    }

    /// Returns the soft and the hard limit for the mark.
    pub(crate) fn limits(self) -> [u64; 2] {
        let leased = if self.leased { LEASED } else { 0 };
        [self.node.into(), TOP | leased | u64::from(self.start)]
    }

    /// Reads a mark from its limits; returns `None` when the limits are no mark.
    pub(crate) fn read((soft, hard): (u64, u64)) -> Option<Self> {
        let plain = soft < TOP && (TOP..2 * TOP).contains(&hard);
        plain.then_some(Self {
            node: soft as u32,
            start: hard as u32 & STARTS,
            leased: hard & LEASED != 0,
        })
    }

    /// Returns the mark that a process has now.
    pub(crate) fn of(pid: i32) -> Option<Self> {
        let limits = sys::lock_limits(pid);
        // To read the limits of other users' processes, root needs a capability that our units do without.
        Self::read(limits.ok().or_else(|| shown(pid))?)
    }
}

/// Reads the limits in `/proc`, where every user may read them.
fn shown(pid: i32) -> Option<(u64, u64)> {
    if sys::effective_uid() != 0 {
        return None; // only root has workloads of other users
    }
    let mut buffer = [0; 2048];
    parse(procs::read(pid, "limits", &mut buffer)?)
}

/// Finds the limit on file locks in the text of `/proc/PID/limits`.
pub(crate) fn parse(limits: &[u8]) -> Option<(u64, u64)> {
    let mut lines = limits.split(|byte| *byte == b'\n');
    let rest = lines.find_map(|line| line.strip_prefix(b"Max file locks"))?;
    let mut numbers = std::str::from_utf8(rest).ok()?.split_whitespace();
    Some((numbers.next()?.parse().ok()?, numbers.next()?.parse().ok()?))
}

/// Returns the number of the node whose control groups are below the first part of `name` (FNV-1a, folded).
pub(crate) fn node(name: &Path) -> u32 {
    let first = name.components().next();
    let first = first.map_or(&[][..], |part| part.as_os_str().as_bytes());
    let hash = first.iter().fold(0xcbf2_9ce4_8422_2325_u64, |hash, byte| {
        (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3)
    });
    (hash ^ (hash >> 32)) as u32 & 0x7fff_ffff
}
