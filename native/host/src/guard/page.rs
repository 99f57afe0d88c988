//! The memory that agent and guard share, and the record that a guard leaves for the next agent.

use std::io;
use std::path::Path;
use std::sync::atomic::{AtomicU8, AtomicU32, AtomicU64, Ordering};

use super::birth;
use crate::cgroup::{self, MOST_PATH};
use crate::mark::{Mark, Starts};
use crate::procs::Text;

/// Bytes of a record: a boot id, a time, a node and a socket's path, with room to spare.
pub(crate) const RECORD_BYTES: usize = 512;
/// Milliseconds between the end of the lease as the node counts it and the guard's first kill: the agent has this time
/// to end workloads itself. The coordinator counts the node as down a whole third of the lease after that end.
const AGENT_MS: u64 = 2_000;

const PROCESSES: u32 = 1;
const CONTAINERS: u32 = 2;

/// One page of shared memory. Texts are written before the bit that makes them valid.
#[repr(C)]
#[derive(Debug)]
pub(crate) struct Page {
    lapses_at: AtomicU64,
    covered: AtomicU32,
    group: AtomicU32,
    first: AtomicU32,
    end: AtomicU32,
    closed: AtomicU32,
    node: [AtomicU8; 64],
    engine: [AtomicU8; 108],
    groups: [AtomicU8; MOST_PATH],
}

fn write(text: &str, to: &[AtomicU8]) {
    let padded = text.bytes().chain(std::iter::repeat(0));
    for (byte, place) in padded.zip(to) {
        place.store(byte, Ordering::Relaxed);
    }
}

/// Copies a text out of shared memory without allocating.
fn read<const SIZE: usize>(from: &[AtomicU8; SIZE]) -> Text<SIZE> {
    let mut text = Text::empty();
    for byte in from.iter().map(|byte| byte.load(Ordering::Relaxed)) {
        if byte == 0 || !text.push(byte) {
            break;
        }
    }
    text
}

impl Page {
    /// Makes a page that exists as long as this process, for the workloads of `group` from start `first` on.
    pub(crate) fn new(group: u32, first: u32, node: &str) -> io::Result<&'static Self> {
        let page = birth::share()?;
        page.group.store(group, Ordering::Relaxed);
        page.first.store(first, Ordering::Relaxed);
        write(node, &page.node);
        Ok(page)
    }

    pub(super) fn inherit(&self, earlier: &Record) {
        self.lapses_at.store(earlier.lapses_at, Ordering::Relaxed);
        self.cover(Some(earlier.engine.as_str()));
    }

    /// Stores the path of this node's groups in a systemd unit, so that the guard can disable their controllers when
    /// the agent is gone.
    pub(super) fn in_unit(&self, groups: &Path) {
        let groups = groups.to_string_lossy();
        // A path cut short would be another one.
        if groups.len() < MOST_PATH {
            write(&groups, &self.groups);
        }
    }

    /// Disables the unit's controllers, so that systemd can start its next process there.
    pub(super) fn take_back(&self) {
        cgroup::take_back(read(&self.groups).as_str());
    }

    pub(crate) fn lapses_at(&self) -> &AtomicU64 {
        &self.lapses_at
    }

    pub(crate) fn cover(&self, engine: Option<&str>) {
        let what = match engine {
            None => PROCESSES,
            Some(path) => {
                write(path, &self.engine);
                CONTAINERS
            }
        };
        self.covered.fetch_or(what, Ordering::Release);
    }

    /// Ends the watch in order: this guard ignores starts from `end` on.
    pub(super) fn close(&self, end: u32) {
        self.end.store(end, Ordering::Relaxed);
        self.closed.store(1, Ordering::Release);
    }

    /// Returns whether the agent ended the watch in order.
    pub(super) fn is_closed(&self) -> bool {
        self.closed.load(Ordering::Acquire) != 0
    }

    /// Returns the time at which workloads that need the lease must end; `None` when there are none, or never was a
    /// lease.
    pub(crate) fn due_at(&self) -> Option<u64> {
        let lapses_at = self.lapses_at.load(Ordering::Relaxed);
        let covered = self.covered.load(Ordering::Acquire) != 0;
        (covered && lapses_at > 0).then_some(lapses_at + AGENT_MS)
    }

    pub(super) fn has_containers(&self) -> bool {
        self.covered.load(Ordering::Acquire) & CONTAINERS != 0
    }

    pub(super) fn node(&self) -> Text<64> {
        read(&self.node)
    }

    pub(super) fn engine(&self) -> Text<108> {
        read(&self.engine)
    }

    /// Returns whether the agent of this page started a process with this mark.
    pub(super) fn started(&self, mark: Mark) -> bool {
        let starts = Starts {
            first: self.first.load(Ordering::Relaxed),
            end: self.is_closed().then(|| self.end.load(Ordering::Relaxed)),
        };
        mark.node == self.group.load(Ordering::Relaxed) && starts.contain(mark.start)
    }

    /// Returns the record for the next agent, if it needs one.
    pub(crate) fn record(&self, boot_id: &str) -> Option<Text<RECORD_BYTES>> {
        let lapses_at = self.lapses_at.load(Ordering::Relaxed);
        if !self.has_containers() {
            return None;
        }
        let (node, engine) = (self.node(), self.engine());
        let (node, engine) = (node.as_str(), engine.as_str());
        Text::new(format_args!("1 {boot_id} {lapses_at} {node} {engine}\n"))
    }
}

/// The record of an earlier guard.
pub(crate) struct Record {
    pub(crate) lapses_at: u64,
    pub(crate) engine: String,
}

impl Record {
    /// Reads a record of the boot `boot_id`; `None` for any other text.
    pub(crate) fn parse(text: &[u8], boot_id: &str) -> Option<Self> {
        let line = std::str::from_utf8(text).ok()?.lines().next()?;
        let mut words = line.splitn(5, ' ');
        let same = words.next()? == "1" && words.next()? == boot_id;
        let lapses_at = words.next()?.parse().ok()?;
        let engine = words.nth(1)?.to_owned();
        same.then_some(Self { lapses_at, engine })
    }
}
