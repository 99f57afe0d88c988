//! Restricts the files that a workload may use, by an allow-list for Landlock (Linux 5.13).
//!
//! A workload may use only files that this module or its caller names; the caller decides which files are open to all.
//!
//! The ruleset is made before the fork, where memory may be used freely; the child only enters it. This module calls
//! the kernel directly, because missing features must be found and reported (W3), not left out silently.
//!
//! Listed for `unsafe`: system calls with pointers to values that live for the call.

#![allow(unsafe_code)]

use std::ffi::CStr;
use std::fs::{File, OpenOptions};
use std::io;
use std::os::fd::{AsRawFd, FromRawFd, OwnedFd, RawFd};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

const SYS_CREATE_RULESET: libc::c_long = 444;
const SYS_ADD_RULE: libc::c_long = 445;
/// `landlock_restrict_self`, which the child calls.
pub(crate) const SYS_RESTRICT_SELF: libc::c_long = 446;
const CREATE_RULESET_VERSION: libc::c_long = 1;
const RULE_PATH_BENEATH: libc::c_long = 1;

// Access rights of linux/landlock.h, in the order in which kernels added them.
const EXECUTE: u64 = 1;
const WRITE_FILE: u64 = 1 << 1;
const READ_FILE: u64 = 1 << 2;
const READ_DIR: u64 = 1 << 3;
const MAKE_CHAR: u64 = 1 << 6;
const MAKE_BLOCK: u64 = 1 << 11;
const ALL_OF_VERSION_1: u64 = (1 << 13) - 1;
const REFER: u64 = 1 << 13;
const TRUNCATE: u64 = 1 << 14;
const IOCTL_DEV: u64 = 1 << 15;
const RESOLVE_UNIX: u64 = 1 << 16;
/// The rights that a rule on a file, not a directory, may have.
const ON_FILES: u64 = EXECUTE | WRITE_FILE | READ_FILE | TRUNCATE | IOCTL_DEV | RESOLVE_UNIX;
const SCOPE_ABSTRACT_UNIX_SOCKET: u64 = 1;
const SCOPE_SIGNAL: u64 = 1 << 1;

pub(crate) const READ: u64 = EXECUTE | READ_FILE | READ_DIR;
const USE_DEVICE: u64 = READ_FILE | WRITE_FILE | TRUNCATE | IOCTL_DEV;
/// Devices that ordinary programs need, and that hold no data of anybody. The last gives a new terminal, whose other
/// end is open only if a workload has terminals of its own.
const DEVICES: [&str; 7] = [
    "/dev/null",
    "/dev/zero",
    "/dev/full",
    "/dev/random",
    "/dev/urandom",
    "/dev/tty",
    "/dev/ptmx",
];
/// The first version that can prevent the truncation of a file.
const WHOLE_SINCE: u32 = 3;
/// The first version that keeps a workload from the abstract sockets of others.
pub(crate) const ABSTRACT_SOCKETS_SINCE: u32 = 6;
/// The first version that can keep a workload from sockets that have a path.
pub(crate) const NAMED_SOCKETS_SINCE: u32 = 9;
/// A workload may only list names in this directory: raw disks and memory are files in it.
const DEVICE_NAMES: &str = "/dev";

#[repr(C)]
struct RulesetAttr {
    handled_access_fs: u64,
    handled_access_net: u64,
    scoped: u64,
}

#[repr(C, packed)]
struct PathBeneathAttr {
    allowed_access: u64,
    parent_fd: i32,
}

/// The files that a workload may use.
pub(crate) struct Access<'a> {
    /// Directories or files that it may write, beside its own.
    pub(crate) writable: &'a [PathBuf],
    /// Directories or files that it may read, with the right to run programs in them.
    pub(crate) readable: &'a [PathBuf],
    /// Whether it runs as our user, and so may connect only to the sockets among these files.
    pub(crate) shares_user: bool,
}

/// The version of Landlock in this kernel; 0 when it is absent or switched off.
pub(crate) fn version() -> u32 {
    static VERSION: OnceLock<u32> = OnceLock::new();
    *VERSION.get_or_init(|| {
        // SAFETY: with this flag the kernel takes no pointer.
        let answer = unsafe {
            libc::syscall(
                SYS_CREATE_RULESET,
                std::ptr::null::<RulesetAttr>(),
                0_usize,
                CREATE_RULESET_VERSION,
            )
        };
        u32::try_from(answer).unwrap_or(0)
    })
}

/// Returns the name of a version's protection of files, for reports.
pub(crate) fn describe(version: u32) -> &'static str {
    match version {
        0 => "unenforced",
        // Other files cannot be written, but they can be truncated.
        1..WHOLE_SINCE => "landlock-partial",
        _ => "landlock",
    }
}

/// Makes the ruleset for `access`; `None` when this kernel has no Landlock.
pub(crate) fn ruleset(access: &Access<'_>) -> io::Result<Option<OwnedFd>> {
    let version = version();
    if version == 0 {
        return Ok(None);
    }
    let sockets = of_sockets(access.shares_user);
    let handled = handled(version) | sockets;
    let ruleset = create(version, handled)?;
    let everything = of_its_own(access.shares_user);
    for path in access.readable {
        allow(&ruleset, path, READ | sockets)?;
    }
    allow(&ruleset, Path::new(DEVICE_NAMES), READ_DIR)?;
    for device in DEVICES {
        allow(&ruleset, Path::new(device), USE_DEVICE & handled)?;
    }
    for path in access.writable {
        allow(&ruleset, path, everything)?;
    }
    Ok(Some(ruleset))
}

/// Returns the rights of a workload in a directory of its own: all but making devices.
pub(crate) fn of_its_own(shares_user: bool) -> u64 {
    handled(version()) & !(MAKE_CHAR | MAKE_BLOCK) | of_sockets(shares_user)
}

/// Returns the right to connect to a socket by its path, if the workload needs it.
///
/// A workload with a user of its own does not: the owner of each socket decides whether other users may connect.
fn of_sockets(shares_user: bool) -> u64 {
    let is_needed = shares_user && version() >= NAMED_SOCKETS_SINCE;
    if is_needed { RESOLVE_UNIX } else { 0 }
}

/// Returns the rights of a workload on its own terminals.
pub(crate) fn of_terminals() -> u64 {
    handled(version()) & (USE_DEVICE | READ_DIR)
}

/// Adds a rule for a place that only the calling process sees; returns a value below 0, with `errno` set, when the
/// place does not exist.
///
/// Async-signal-safe.
pub(crate) fn allow_here(ruleset: RawFd, place: &CStr, allowed_access: u64) -> libc::c_int {
    // SAFETY: a terminated text and a structure that outlive their calls; the descriptor is this function's own.
    unsafe {
        let parent_fd = libc::open(place.as_ptr(), libc::O_PATH | libc::O_CLOEXEC);
        if parent_fd < 0 {
            return -1;
        }
        let attr = PathBeneathAttr {
            allowed_access,
            parent_fd,
        };
        let attr = &attr as *const PathBeneathAttr;
        let added = libc::syscall(SYS_ADD_RULE, ruleset, RULE_PATH_BENEATH, attr, 0);
        // After a failure the process ends, and errno must still be reported.
        if added == 0 {
            libc::close(parent_fd);
        }
        added as libc::c_int
    }
}

fn handled(version: u32) -> u64 {
    let since = |first: u32, right: u64| if version >= first { right } else { 0 };
    ALL_OF_VERSION_1 | since(2, REFER) | since(3, TRUNCATE) | since(5, IOCTL_DEV)
}

fn create(version: u32, handled_access_fs: u64) -> io::Result<OwnedFd> {
    let attr = RulesetAttr {
        handled_access_fs,
        handled_access_net: 0,
        // A workload can send signals, and connect to abstract sockets, only within what it started itself.
        scoped: SCOPE_ABSTRACT_UNIX_SOCKET | SCOPE_SIGNAL,
    };
    // A kernel refuses unknown fields, so it gets only those of its version.
    let size: usize = match version {
        ..4 => 8,
        4..6 => 16,
        _ => 24,
    };
    // SAFETY: `attr` lives for the call and is at least `size` bytes long.
    let made = unsafe { libc::syscall(SYS_CREATE_RULESET, &attr as *const RulesetAttr, size, 0) };
    if made < 0 {
        return Err(io::Error::last_os_error());
    }
    // SAFETY: the kernel has just made this descriptor for us.
    Ok(unsafe { OwnedFd::from_raw_fd(made as i32) })
}

/// Adds a rule. A path that does not exist, or that we may not open, needs none.
fn allow(ruleset: &OwnedFd, path: &Path, rights: u64) -> io::Result<()> {
    let Ok(file) = OpenOptions::new()
        .read(true)
        .custom_flags(libc::O_PATH)
        .open(path)
    else {
        return Ok(());
    };
    match add(ruleset, &file, rights) {
        // Most paths are directories. For others the kernel refuses the rights that only directories can have.
        Err(cause) if cause.raw_os_error() == Some(libc::EINVAL) && rights & !ON_FILES != 0 => {
            add(ruleset, &file, rights & ON_FILES)
        }
        other => other,
    }
}

fn add(ruleset: &OwnedFd, file: &File, allowed_access: u64) -> io::Result<()> {
    let attr = PathBeneathAttr {
        allowed_access,
        parent_fd: file.as_raw_fd(),
    };
    // SAFETY: `attr` lives for the call and has the layout the kernel expects; both descriptors are open.
    let added = unsafe {
        libc::syscall(
            SYS_ADD_RULE,
            ruleset.as_raw_fd(),
            RULE_PATH_BENEATH,
            &attr as *const PathBeneathAttr,
            0,
        )
    };
    if added < 0 {
        return Err(io::Error::last_os_error());
    }
    Ok(())
}
