//! Reports what this machine can enforce and what this build contains, and protects the agent's memory.

use std::path::{Path, PathBuf};

use crate::cgroup::{self, Layout};
use crate::engines;
use crate::error::describe;
use crate::guard;
use crate::landlock;
use crate::mark;
use crate::pacing;
use crate::places;
use crate::process::Applied;
use crate::seccomp::UnixSockets;
use crate::spawn::{self, UNENFORCED};
use crate::sys;

/// Returns the limits that this kernel can enforce on a workload; each is tested, not assumed (W3).
///
/// A limit by `rlimit` holds for each process alone; `pids` by `rlimit` needs a user of the workload's own.
pub fn enforcement() -> Applied {
    let name = PathBuf::from(format!("swarmlet-probe-{}", std::process::id()));
    let [memory, cpu, pids] = cgroup::probe(&Layout::here(), &name);
    let pids_without = if sys::effective_uid() == 0 {
        "rlimit"
    } else {
        UNENFORCED
    };
    let has_view = landlock::version() == 0 && places::can_hide();
    let files = spawn::describe_files(sys::effective_uid() == 0, has_view);
    let calls = spawn::filter(UnixSockets::Allowed).map_or(UNENFORCED, |_| "seccomp");
    let engine = spawn::engine(sys::effective_uid() == 0, engines::within_reach(&[]));
    [
        ("memory", memory.unwrap_or("rlimit")),
        ("cpu", cpu.unwrap_or(pacing::HOW)),
        ("pids", pids.unwrap_or(pids_without)),
        ("files", files),
        ("syscalls", calls),
        ("engine", engine),
    ]
}

/// Ends processes that an earlier, killed agent left: those in control groups at or below `name`, and all others with
/// that node's mark.
///
/// Returns the number of processes. Ends nothing if `name` cannot be a name of our groups.
pub fn sweep(name: &Path) -> usize {
    if !cgroup::is_ours(name) {
        return 0;
    }
    let in_groups = cgroup::sweep(&Layout::here(), name);
    let (node, mine) = (mark::node(name), mark::own_starts());
    let marked = guard::end(|mark| mark.node == node && !mine.contain(mark.start));
    in_groups.max(marked)
}

/// Keeps other processes of this user out of our memory, and our memory off the disk (T11).
///
/// Returns the steps that failed. New privileges stay possible: the agent's helpers may need them.
pub fn harden() -> Vec<String> {
    [
        ("making the process undumpable", sys::set_undumpable()),
        (
            "forbidding core files",
            sys::set_limit(libc::RLIMIT_CORE as libc::c_int, 0),
        ),
    ]
    .into_iter()
    .filter_map(|(what, done)| Some(format!("{what}: {}", describe(&done.err()?))))
    .collect()
}

/// Returns version, target and enabled parts of this build.
pub fn build_info() -> Vec<(&'static str, String)> {
    let libc = if cfg!(target_env = "musl") {
        "musl"
    } else {
        "gnu"
    };
    let calls = if crate::seccomp::HERE.is_empty() {
        ""
    } else {
        " seccomp"
    };
    vec![
        ("version", env!("CARGO_PKG_VERSION").to_owned()),
        ("target", format!("{}-linux-{libc}", std::env::consts::ARCH)),
        (
            "profile",
            if cfg!(debug_assertions) {
                "debug"
            } else {
                "release"
            }
            .to_owned(),
        ),
        ("parts", format!("cgroup-v1 cgroup-v2 landlock{calls}")),
    ]
}
