//! Makes, empties and removes the directories of groups.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::thread;
use std::time::{Duration, Instant};

use super::limits::{Resource, put};
use super::unit::take_back;
use crate::sys;

/// Time limit for the processes that an earlier run left in a group to die.
const EMPTYING: Duration = Duration::from_secs(2);
const PAUSE: Duration = Duration::from_millis(2);

/// Makes `below` under `parent` in the unified tree, with those of the requested controllers that exist there.
///
/// Each level enables controllers for the next level. A level with processes of its own cannot do that (except the
/// root), and then no group is possible here.
pub(super) fn open_unified(parent: &Path, below: &Path, asked: &[Resource]) -> Option<PathBuf> {
    let offered = fs::read_to_string(parent.join("cgroup.controllers")).ok()?;
    let wanted: Vec<Resource> = asked
        .iter()
        .copied()
        .filter(|resource| {
            offered
                .split_whitespace()
                .any(|name| name == resource.controller())
        })
        .collect();
    if wanted.is_empty() {
        return None;
    }
    let mut directory = parent.to_owned();
    let mut is_new = false;
    for part in below.components() {
        for resource in &wanted {
            let _ = put(
                &directory,
                "cgroup.subtree_control",
                format!("+{}", resource.controller()),
            );
        }
        directory.push(part);
        match fs::create_dir(&directory) {
            Err(cause) if cause.kind() != io::ErrorKind::AlreadyExists => {
                remove_below(&directory, parent);
                return None;
            }
            made => is_new = made.is_ok(),
        }
    }
    if !takes_processes(&directory) {
        remove_below(&directory, parent);
        if let Some(first) = below.iter().next() {
            take_back(&parent.join(first).to_string_lossy());
        }
        return None;
    }
    (is_new || renew(&directory)).then_some(directory)
}

/// Replaces a group that an earlier run left by a new one, and kills its processes; returns whether the group exists.
///
/// Once `cgroup.kill` was written, some kernels kill every process that is started right in that group
/// (`CLONE_INTO_CGROUP`), as 6.1 of Debian 12 does. So a group for new processes must be one that was never killed.
fn renew(directory: &Path) -> bool {
    empty(directory);
    fs::remove_dir(directory).is_err() || fs::create_dir(directory).is_ok()
}

/// Returns whether a group can hold processes: it cannot if a group above it holds processes and limits their threads.
fn takes_processes(directory: &Path) -> bool {
    let kind = fs::read_to_string(directory.join("cgroup.type"));
    !kind.is_ok_and(|kind| kind.trim_end() == "domain invalid")
}

/// Makes a group and all groups above it, and empties the group if it exists. Returns false on failure.
pub(super) fn make(directory: &Path) -> bool {
    let made = match fs::create_dir(directory) {
        Err(cause) if cause.kind() == io::ErrorKind::NotFound => fs::create_dir_all(directory),
        other => other,
    };
    match made {
        Err(cause) if cause.kind() == io::ErrorKind::AlreadyExists => empty(directory),
        other => return other.is_ok(),
    }
    true
}

pub(super) fn members(directory: &Path) -> Vec<i32> {
    let own = std::process::id() as i32;
    fs::read_to_string(directory.join("cgroup.procs"))
        .unwrap_or_default()
        .lines()
        .filter_map(|line| line.trim().parse().ok())
        .filter(|pid| *pid > 1 && *pid != own)
        .collect()
}

pub(super) fn kill_members(directory: &Path) -> bool {
    let _ = put(directory, "cgroup.kill", 1);
    let found = members(directory);
    for pid in &found {
        let _ = sys::kill(*pid, libc::SIGKILL);
    }
    found.is_empty()
}

/// Kills the processes of an existing group until it is empty.
pub(super) fn empty(directory: &Path) {
    let deadline = Instant::now() + EMPTYING;
    while !kill_members(directory) && Instant::now() < deadline {
        thread::sleep(PAUSE);
    }
}

/// Removes `directory` and the empty directories between it and `above`; returns false while `directory` still exists.
pub(super) fn remove_below(directory: &Path, above: &Path) -> bool {
    let gone = match fs::remove_dir(directory) {
        Ok(()) => true,
        Err(cause) => cause.kind() == io::ErrorKind::NotFound,
    };
    let mut between = directory.parent();
    while let Some(path) = between.filter(|path| *path != above && path.starts_with(above)) {
        if fs::remove_dir(path).is_err() {
            break;
        }
        between = path.parent();
    }
    gone
}
