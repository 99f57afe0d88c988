//! Becomes another user for good: the first step of a program that was started as root.
//!
//! Listed for `unsafe`: single calls into the kernel with numbers, or with pointers to locals.

#![allow(unsafe_code)]

use std::fs;
use std::io;

use crate::error::{HostError, Kind, describe};
use crate::sys;

/// More capabilities than any kernel has; the first unknown one ends the loop.
const CAPABILITIES_MAX: libc::c_ulong = 64;
/// "Leave this one as it is" for `setresuid` and `setresgid`.
const SAME: u32 = u32::MAX;

/// Becomes user `uid` of group `gid` with no other groups than `groups`, without a way back. No capability stays,
/// except with `low_ports` that to listen below port 1024, if this process has it.
///
/// Call this before any thread starts: capabilities belong to threads, and another one would keep its own. Returns the
/// steps that failed and are no danger by themselves. A step that would leave a way back is a failure, after which the
/// process must end.
pub fn become_user(
    uid: u32,
    gid: u32,
    groups: &[u32],
    no_new_privileges: bool,
    low_ports: bool,
) -> Result<Vec<String>, HostError> {
    if uid == 0 || uid == SAME || gid == SAME {
        return Err(refused("this is no user to become"));
    }
    let emulated = is_emulated();
    // The number is unknown where /proc is not mounted; then the caller is trusted. An emulator has a thread of its own
    // from the first moment, which runs no code of ours.
    let expected = if emulated { 2 } else { 1 };
    if fs::read_dir("/proc/self/task").is_ok_and(|threads| threads.count() > expected) {
        return Err(refused("other threads run already"));
    }
    let mut unfinished = Vec::new();
    if emulated {
        unfinished.push("the emulator's own thread keeps its user".to_owned());
    }
    let holds_low_ports = low_ports && sys::hold_low_ports();
    // While it is still allowed: without CAP_SETPCAP no exec can give more than the set holds, which is no more
    // than this process was started with.
    if let Err(cause) = empty_bounding_set() {
        unfinished.push(format!("emptying the bounding set: {}", describe(&cause)));
    }
    set_ids(uid, gid, groups)?;
    // A change of user empties the sets in use, but not what exec would inherit, and with some securebits nothing.
    if !(holds_low_ports && sys::keep_only_low_ports()) {
        check(sys::drop_capabilities()).map_err(|cause| failed("dropping capabilities", &cause))?;
    }
    if no_new_privileges {
        give_up_new_privileges().map_err(|cause| failed("giving up new privileges", &cause))?;
    }
    // A change of user makes a process dumpable as the system's default says, so it is closed here (T11).
    sys::set_undumpable().map_err(|cause| failed("making the process undumpable", &cause))?;
    verify(uid, gid, groups)?;
    Ok(unfinished)
}

/// Returns whether a user-mode emulator (qemu) runs this program: it replaces the program's path in `/proc/self/exe`,
/// but not in that of a thread.
fn is_emulated() -> bool {
    let shown = fs::read_link("/proc/self/exe");
    let real = fs::read_link("/proc/thread-self/exe");
    matches!((shown, real), (Ok(shown), Ok(real)) if shown != real)
}

fn refused(detail: &str) -> HostError {
    HostError::new(Kind::UserUnchangeable, detail)
}

fn failed(step: &str, cause: &io::Error) -> HostError {
    HostError::new(
        Kind::UserUnchangeable,
        format!("{step}: {}", describe(cause)),
    )
}

fn check(result: libc::c_int) -> io::Result<()> {
    if result < 0 {
        Err(io::Error::last_os_error())
    } else {
        Ok(())
    }
}

/// Removes every capability from the set that limits each exec.
fn empty_bounding_set() -> io::Result<()> {
    for capability in 0..CAPABILITIES_MAX {
        // SAFETY: takes numbers alone.
        let held = unsafe { sys::prctl(libc::PR_CAPBSET_READ, capability, 0) };
        if held < 0 {
            break; // the kernel has no more capabilities
        }
        if held > 0 {
            // SAFETY: as above.
            check(unsafe { sys::prctl(libc::PR_CAPBSET_DROP, capability, 0) })?;
        }
    }
    Ok(())
}

fn set_ids(uid: u32, gid: u32, groups: &[u32]) -> Result<(), HostError> {
    // SAFETY: the list lives for the call and is as long as is said.
    check(unsafe { libc::setgroups(groups.len() as _, groups.as_ptr()) })
        .map_err(|cause| failed("setting its groups", &cause))?;
    // SAFETY: takes numbers alone.
    check(unsafe { libc::setresgid(gid, gid, gid) })
        .map_err(|cause| failed("changing the group", &cause))?;
    // SAFETY: as above.
    check(unsafe { libc::setresuid(uid, uid, uid) })
        .map_err(|cause| failed("changing the user", &cause))
}

fn give_up_new_privileges() -> io::Result<()> {
    // SAFETY: takes numbers alone.
    check(unsafe { sys::prctl(libc::PR_SET_NO_NEW_PRIVS, 1, 0) })
}

/// Reads the ids back from the kernel, and checks that every way back is refused.
fn verify(uid: u32, gid: u32, groups: &[u32]) -> Result<(), HostError> {
    let mut seen = [SAME; 6];
    let [ru, eu, su, rg, eg, sg] = &mut seen;
    // SAFETY: six numbers that live for both calls.
    let read = unsafe {
        check(libc::getresuid(ru, eu, su)).and_then(|()| check(libc::getresgid(rg, eg, sg)))
    };
    read.map_err(|cause| failed("reading back the user", &cause))?;
    if seen != [uid, uid, uid, gid, gid, gid] {
        return Err(refused("the kernel did not change every id"));
    }
    let mut wanted = groups.to_vec();
    wanted.sort_unstable();
    wanted.dedup();
    let mut held = supplementary().map_err(|cause| failed("reading back the groups", &cause))?;
    held.sort_unstable();
    held.dedup();
    if held != wanted {
        return Err(refused("the kernel did not change every group"));
    }
    // SAFETY: takes numbers alone. Each must be refused.
    let came_back = unsafe {
        libc::setresuid(SAME, 0, SAME) == 0
            || libc::setresuid(0, SAME, SAME) == 0
            || (gid != 0 && libc::setresgid(SAME, 0, SAME) == 0)
            || libc::setgroups(0, std::ptr::null()) == 0
    };
    if came_back {
        return Err(refused("it could become root again"));
    }
    Ok(())
}

fn supplementary() -> io::Result<Vec<u32>> {
    // SAFETY: a size of 0 asks for the number alone and writes nothing.
    let count = unsafe { libc::getgroups(0, std::ptr::null_mut()) };
    check(count)?;
    let mut groups = vec![0; count as usize];
    // SAFETY: the list has room for as many as were just counted; more is an error, not an overflow.
    let read = unsafe { libc::getgroups(count, groups.as_mut_ptr()) };
    check(read)?;
    groups.truncate(read as usize);
    Ok(groups)
}
