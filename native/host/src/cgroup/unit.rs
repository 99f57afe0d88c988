//! Puts the agent of a systemd unit into a group of its own, so that the limits of the unit also hold for its
//! workloads.
//!
//! A group that enables controllers for the groups below it cannot hold processes itself. Each group has one writer,
//! and systemd writes the groups above the unit's (its CGROUP_DELEGATION document). So the agent is in a group of its
//! own below the unit's, and the groups of its workloads are beside that group.

use std::ffi::CStr;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use super::limits::{RESOURCES, put};
use super::tree::members;
use crate::procs::{self, Stat, Text};
use crate::sys;

/// The agent's own group below the unit's.
pub(super) const AGENT: &str = "swarmlet-agent";
/// The process name of a guard, which identifies it after its agent died.
pub(crate) const GUARD: &CStr = c"swarmlet-guard";
/// A directory that exists only where systemd runs (sd_booted(3)).
const MANAGED: &str = "/run/systemd/system";
/// Attributes with which systemd marks a delegated group; the first since 251, the second readable by root alone.
const DELEGATED: [&str; 2] = ["user.delegate", "trusted.delegate"];
/// Disables all of [`RESOURCES`] for the groups below.
const NO_CONTROLLERS: &str = "-memory -cpu -pids";
/// Longer paths would need an allocation to open, and a guard cannot allocate.
pub(crate) const MOST_PATH: usize = 320;

/// The properties that decide about a group.
#[derive(Debug, Clone, Default)]
pub(crate) struct Seen {
    /// Whether systemd has delegated the group to its processes.
    pub(crate) delegated: bool,
    /// The text of `cgroup.controllers`.
    pub(crate) controllers: String,
    /// Whether the group holds only this process, its children, and guards of earlier agents.
    pub(crate) alone: bool,
}

/// The parent of the workloads' groups under systemd.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Home {
    /// This group of a unit; the agent is already in a group below it.
    Beside(PathBuf),
    /// This group of a unit, once the agent has moved to a group below it.
    Below(PathBuf),
    /// The group of this process, if possible.
    Own,
}

/// Decides where the workloads of a process in the group `own` belong, in a tree that is mounted at `root`.
pub(crate) fn home(root: &Path, own: &Path, look: impl Fn(&Path) -> Seen) -> Home {
    // No group is made in the root of the tree, which belongs to systemd.
    let unit = |path: &Path| (path != root && path.starts_with(root)).then(|| path.to_owned());
    let useful = |seen: &Seen| {
        let mut offered = seen.controllers.split_whitespace();
        offered.any(|name| RESOURCES.iter().any(|one| one.controller() == name))
    };
    let Some(here) = unit(own) else {
        return Home::Own;
    };
    let name = own.file_name().unwrap_or_default().to_string_lossy();
    let above = own.parent().and_then(unit);
    if let Some(above) = above {
        let seen = || Some(look(&above)).filter(useful);
        // With `DelegateSubgroup=` the agent starts in a group below the unit's. A group that is named like a unit is
        // the unit's own.
        let is_unit = [".service", ".scope", ".slice"]
            .iter()
            .any(|kind| name.ends_with(kind));
        if name == AGENT || (!is_unit && seen().is_some_and(|seen| seen.delegated)) {
            return Home::Beside(above);
        }
    }
    let seen = look(own);
    if useful(&seen) && (seen.delegated || seen.alone) {
        return Home::Below(here);
    }
    Home::Own
}

/// Returns whether a process in our group is this one, its child, or the guard of an earlier agent.
pub(crate) fn is_ours(own: i32, pid: i32, parent: i32, name: &[u8]) -> bool {
    pid == own || parent == own || name == GUARD.to_bytes()
}

/// Returns whether systemd runs this machine, or this container.
pub(super) fn is_managed() -> bool {
    Path::new(MANAGED).is_dir()
}

/// Reads the properties of a group.
pub(super) fn look(group: &Path) -> Seen {
    let own = std::process::id() as i32;
    let members = fs::read_to_string(group.join("cgroup.procs")).unwrap_or_default();
    Seen {
        delegated: DELEGATED
            .iter()
            .any(|name| sys::has_attribute(group, name, b"1")),
        controllers: fs::read_to_string(group.join("cgroup.controllers")).unwrap_or_default(),
        alone: members.lines().all(|pid| {
            // 0 stands for a process that this one cannot see.
            let Some(pid) = pid.parse().ok().filter(|pid| *pid > 0) else {
                return false;
            };
            let mut buffer = [0; 64];
            let name = procs::read(pid, "comm", &mut buffer).unwrap_or_default();
            // A process that has ended in the meantime does not count.
            Stat::of(pid).is_none_or(|stat| is_ours(own, pid, stat.parent, name.trim_ascii_end()))
        }),
    }
}

/// Moves all processes of the unit's group to the agent's own group below `unit`: with processes of its own, the unit's
/// group could not enable controllers for the groups below.
pub(super) fn enter(unit: &Path) -> io::Result<()> {
    let group = unit.join(AGENT);
    match fs::create_dir(&group) {
        Err(cause) if cause.kind() != io::ErrorKind::AlreadyExists => return Err(cause),
        _ => {}
    }
    // "0" stands for the writing process.
    if let Err(cause) = put(&group, "cgroup.procs", 0) {
        let _ = fs::remove_dir(&group);
        return Err(cause);
    }
    for pid in members(unit) {
        let _ = put(&group, "cgroup.procs", pid);
    }
    Ok(())
}

/// Disables the controllers for the groups in `group`, for `group` itself and for all groups beside it.
///
/// systemd starts the unit's next process in the unit's own group, which must not enable controllers for others then.
/// Controllers in use stay enabled. Allocates nothing.
pub(crate) fn take_back(group: &str) {
    let Some((unit, _)) = group.rsplit_once('/') else {
        return;
    };
    // The inner group comes first: a controller stays enabled as long as a group below enables it.
    for directory in [group, unit] {
        let Some(path) = Text::<MOST_PATH>::new(format_args!("{directory}/cgroup.subtree_control"))
        else {
            return;
        };
        let write = |text: &str| {
            let file = fs::OpenOptions::new().write(true).open(path.as_str());
            file.and_then(|mut file| io::Write::write_all(&mut file, text.as_bytes()))
        };
        // One write disables all controllers, because each write may wait for all processors. The kernel refuses it
        // when one of the controllers is missing or in use.
        if write(NO_CONTROLLERS).is_err() {
            for one in NO_CONTROLLERS.split(' ') {
                let _ = write(one);
            }
        }
    }
}
