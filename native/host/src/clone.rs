//! Makes the process of a workload, and waits for the result of its start.
//!
//! The child uses this process' memory until its exec, on a stack of its own, while the thread that made it waits, as
//! with vfork(2). This avoids a copy of an interpreter of tens of megabytes. Sharing the memory is safe:
//! - the child only reads prepared data, and calls nothing that allocates or locks;
//! - the child blocks all signals, so no handler of the interpreter runs in it before it has reset them;
//! - the `errno` that the child writes is that of the waiting thread.
//!
//! The kernel can make a child directly in a group of version 2. This is much faster than moving the child there, which
//! waits for every processor of the machine. Such a child gets a copy of the memory, since the C library has no such
//! call.
//!
//! Listed for `unsafe`.

#![allow(unsafe_code)]

use std::fs::File;
use std::io::{self, Read};
use std::os::fd::{OwnedFd, RawFd};
use std::ptr;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use crate::child::{self, Failed, Plan, Raw, Step};
use crate::registry::Birth;
use crate::sys;

/// Time limit for a child to reach its exec; only a file system that hangs takes so long.
pub(crate) const START: Duration = Duration::from_secs(10);
/// Stack of a child until its exec, with room for those of the processes that it makes.
const STACK: usize = 128 * 1024;
/// `CLONE_INTO_CGROUP` of linux/sched.h (Linux 5.7).
const INTO_CGROUP: u64 = 1 << 33;

/// Starts the plan's command in a new process and returns once the command runs. `birth` gets the process numbers.
///
/// The child dies with the calling thread (`PR_SET_PDEATHSIG` is about threads), so that thread must live as long as
/// this process. It must block all signals. It waits until the exec is done.
pub(crate) fn begin(plan: &Plan, birth: &Birth) -> Result<(), Failed> {
    let (read, write) = sys::pipe().map_err(Failed::Fork)?;
    let raw = Raw::new(plan, [&read, &write], birth);
    sys::keep_ended_children();
    let pid = match raw
        .home()
        .and_then(|group| within(group, &raw, plan, birth))
    {
        Some(pid) => pid,
        None => beside(&raw, plan, birth).map_err(Failed::Fork)?,
    };
    birth.note(pid);
    drop(write);
    outcome(read)
}

/// Makes a child that shares our memory.
fn beside(raw: &Raw, plan: &Plan, birth: &Birth) -> io::Result<i32> {
    // The stack is not filled with zeros: the child touches a page or two.
    let mut stack = Vec::<u128>::with_capacity(STACK / size_of::<u128>());
    let top = stack.as_mut_ptr().wrapping_add(stack.capacity());
    let mut both = (raw, plan);
    Sharing::change(1);
    // SAFETY: the child runs `enter` alone, which never returns, on a stack that is aligned and nobody else's. This
    // thread waits until the child has left our memory, so all that it reads, and the place for its number, live as
    // long.
    let pid = unsafe {
        libc::clone(
            enter,
            top.cast(),
            libc::CLONE_VM | libc::CLONE_VFORK | libc::CLONE_PARENT_SETTID | libc::SIGCHLD,
            ptr::from_mut(&mut both).cast(),
            birth.place(),
        )
    };
    let failure = io::Error::last_os_error();
    Sharing::change(-1);
    if pid < 0 {
        return Err(failure);
    }
    Ok(pid)
}

/// The number of children that share our memory, and whether debuggers could read it before: a child's change of user
/// closes it.
struct Sharing {
    children: i32,
    dumpable: libc::c_int,
}

static SHARING: Mutex<Sharing> = Mutex::new(Sharing {
    children: 0,
    dumpable: 0,
});

impl Sharing {
    fn change(by: i32) {
        let mut sharing = SHARING.lock().unwrap_or_else(PoisonError::into_inner);
        if sharing.children == 0 {
            sharing.dumpable = sys::dumpable();
        }
        sharing.children += by;
        if sharing.children == 0 && sys::dumpable() != sharing.dumpable {
            sys::set_dumpable(sharing.dumpable);
        }
    }
}

extern "C" fn enter(both: *mut libc::c_void) -> libc::c_int {
    // SAFETY: `beside` gives the address of this pair, which lives until the child has left our memory.
    unsafe {
        let (raw, plan) = *both.cast::<(&Raw, &Plan)>();
        child::run(raw, plan, false)
    }
}

/// Makes the child as a copy, in the group whose directory is open; returns `None` where the kernel refuses.
fn within(group: RawFd, raw: &Raw, plan: &Plan, birth: &Birth) -> Option<i32> {
    // `struct clone_args` of linux/sched.h.
    let wishes: [u64; 11] = [
        INTO_CGROUP | libc::CLONE_PARENT_SETTID as u64,
        0, // no descriptor for the child
        0, // nothing is written in the child
        birth.place() as usize as u64,
        libc::SIGCHLD as u64,
        0, // the same stack, copied
        0,
        0,
        0,
        0,
        group as u64,
    ];
    // SAFETY: the kernel reads the wishes, which live for the call. The child has a copy of all memory and calls `run`
    // alone, which is async-signal-safe and never returns.
    unsafe {
        match libc::syscall(libc::SYS_clone3, wishes.as_ptr(), size_of_val(&wishes)) {
            0 => child::run(raw, plan, true),
            pid => i32::try_from(pid).ok().filter(|pid| *pid > 0),
        }
    }
}

/// Waits for exec, which closes the pipe, or for the report of a step that failed.
fn outcome(read: OwnedFd) -> Result<(), Failed> {
    // A child that shared our memory has reached its exec already; a copy, or a child under an emulator, may not have.
    match sys::wait_readable(&read, START.as_millis() as i32) {
        Ok(true) => {}
        Ok(false) => return Err(Failed::Fork(io::ErrorKind::TimedOut.into())),
        Err(cause) => return Err(Failed::Fork(cause)),
    }
    let mut report = Vec::with_capacity(5);
    File::from(read)
        .read_to_end(&mut report)
        .map_err(Failed::Fork)?;
    let Some((step, errno)) = report.split_first_chunk::<1>() else {
        return Ok(());
    };
    let errno = errno
        .first_chunk::<4>()
        .map(|bytes| i32::from_ne_bytes(*bytes));
    Err(match (Step::known(step[0]), errno) {
        (Some(step), Some(errno)) => Failed::At(step, io::Error::from_raw_os_error(errno)),
        _ => Failed::Fork(io::ErrorKind::InvalidData.into()),
    })
}
