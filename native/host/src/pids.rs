//! Gives a workload its own process numbers and `/proc` (pid_namespaces(7)): it sees and signals only itself.
//!
//! A process cannot change its own namespace of numbers, only that of its children. So the agent's child makes two more
//! and exits: the namespace's init, and the workload. Both become children of the agent, which therefore watches and
//! signals the workload like any other. The workload is not the init, because an init ignores `SIGTERM`.
//!
//! The init is a program that waits for ever. It collects orphans, and its end kills everything in the namespace.
//!
//! Listed for `unsafe`: what a new child does before its command, and memory that it shares with the agent.

#![allow(unsafe_code)]

use std::ffi::CStr;
use std::io;
use std::mem::MaybeUninit;
use std::os::fd::{AsRawFd, OwnedFd};
use std::ptr::{self, NonNull};
use std::sync::atomic::{AtomicI32, Ordering};

/// The place of the file system of processes.
pub(crate) const PROC: &CStr = c"/proc";
/// Stack of a sibling until its exec.
const STACK: usize = 24 * 1024;

/// The namespace of process numbers for a workload.
pub(crate) enum Pids {
    /// A new one.
    Own,
    /// That of another workload.
    Of(OwnedFd),
}

impl Pids {
    /// Puts the future children of this process into the namespace; returns a value below 0, with `errno` set, on
    /// failure.
    ///
    /// Async-signal-safe.
    pub(crate) fn enter(&self) -> libc::c_int {
        // SAFETY: calls into the kernel with numbers alone.
        unsafe {
            match self {
                Self::Own => libc::unshare(libc::CLONE_NEWPID),
                Self::Of(namespace) => libc::setns(namespace.as_raw_fd(), libc::CLONE_NEWPID),
            }
        }
    }
}

/// Mounts the `/proc` of the calling process' namespace; returns a value below 0, with `errno` set, on failure.
///
/// In a user namespace the kernel refuses this while a mount hides a part of the machine's `/proc`.
///
/// Async-signal-safe.
pub(crate) fn mount_proc() -> libc::c_int {
    let (kind, flags) = (c"proc", libc::MS_NOSUID | libc::MS_NODEV | libc::MS_NOEXEC);
    // SAFETY: terminated texts that outlive the call.
    unsafe {
        libc::mount(
            kind.as_ptr(),
            PROC.as_ptr(),
            kind.as_ptr(),
            flags,
            ptr::null(),
        )
    }
}

/// Tests in a throwaway process with mounts of its own whether it can make a namespace with its `/proc`; returns a
/// value below 0 if not.
///
/// Async-signal-safe.
pub(crate) fn try_namespace() -> libc::c_int {
    let (pid, mut status) = (AtomicI32::new(0), 0);
    // SAFETY: the child makes one call into the kernel; the status is a local.
    let has_ended = Pids::Own.enter() >= 0
        && unsafe {
            run_child(0, &pid, &mount_proc) >= 0
                && libc::waitpid(pid.load(Ordering::Acquire), &mut status, 0) >= 0
        };
    if has_ended && status == 0 { 0 } else { -1 }
}

/// Runs `steps` in a new child of this process' parent, and waits for its exec or its end. The kernel writes its number
/// to `pid`. Returns a value below 0, with `errno` set, on failure.
///
/// # Safety
/// Only in a new child whose signals are blocked; `steps` must be async-signal-safe.
pub(crate) unsafe fn run_sibling(pid: &AtomicI32, steps: &dyn Fn() -> libc::c_int) -> libc::c_int {
    // SAFETY: as of this function.
    unsafe { run_child(libc::CLONE_PARENT, pid, steps) }
}

unsafe fn run_child(
    flags: libc::c_int,
    pid: &AtomicI32,
    mut steps: &dyn Fn() -> libc::c_int,
) -> libc::c_int {
    extern "C" fn enter(steps: *mut libc::c_void) -> libc::c_int {
        // SAFETY: the address of the local below, which lives until the child has left our memory.
        unsafe { (*steps.cast::<&dyn Fn() -> libc::c_int>())() }
    }
    let mut stack = MaybeUninit::<[u128; STACK / size_of::<u128>()]>::uninit();
    let shared = libc::CLONE_VM | libc::CLONE_VFORK | libc::CLONE_PARENT_SETTID;
    // SAFETY: the stack is aligned and nobody else's, and this process waits until the child has left its memory.
    unsafe {
        libc::clone(
            enter,
            stack.as_mut_ptr().wrapping_add(1).cast(),
            flags | shared | libc::SIGCHLD,
            ptr::from_mut(&mut steps).cast(),
            pid.as_ptr(),
        )
    }
}

/// The numbers of the processes that a child makes for us. Their memory is shared, also with a child that is a copy.
#[derive(Debug)]
pub(crate) struct Siblings(NonNull<[AtomicI32; 2]>);

// SAFETY: the memory holds only atomic numbers, and stays until the value is dropped.
unsafe impl Send for Siblings {}
// SAFETY: as above.
unsafe impl Sync for Siblings {}

impl Siblings {
    pub(crate) fn new() -> io::Result<Self> {
        let (access, kind) = (
            libc::PROT_READ | libc::PROT_WRITE,
            libc::MAP_SHARED | libc::MAP_ANONYMOUS,
        );
        let size = size_of::<[AtomicI32; 2]>();
        // SAFETY: asks for new memory, which is filled with zeros.
        let page = unsafe { libc::mmap(ptr::null_mut(), size, access, kind, -1, 0) };
        let mapped = NonNull::new(page.cast()).filter(|_| page != libc::MAP_FAILED);
        mapped.map(Self).ok_or_else(io::Error::last_os_error)
    }

    /// Returns the places for the numbers of the init and of the command; 0 stands for no process.
    pub(crate) fn places(&self) -> &[AtomicI32; 2] {
        // SAFETY: the memory is aligned and initialised, and lives as long as this value.
        unsafe { self.0.as_ref() }
    }

    /// Returns the numbers of the init and of the command, as far as they exist.
    pub(crate) fn pids(&self) -> [Option<i32>; 2] {
        let read = |place: &AtomicI32| Some(place.load(Ordering::Acquire)).filter(|pid| *pid > 0);
        self.places().each_ref().map(read)
    }
}

impl Drop for Siblings {
    fn drop(&mut self) {
        // SAFETY: the memory of `new`, to which no reference is left.
        unsafe { libc::munmap(self.0.as_ptr().cast(), size_of::<[AtomicI32; 2]>()) };
    }
}
