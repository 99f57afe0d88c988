//! The right to make mounts, which give a workload places of its own.
//!
//! Root has this right, with all capabilities. Other users have it in a user namespace (user_namespaces(7)), if the
//! kernel allows one. There a workload is the same user as outside, with every right over its own mounts and none over
//! anything else. It gives up all these rights before its command begins.
//!
//! Listed for `unsafe`: what a new process does before it becomes a program, one call into the kernel.

#![allow(unsafe_code)]

use std::ffi::{CStr, OsStr};
use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::os::fd::{AsRawFd, OwnedFd, RawFd};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::process::CommandExt;
use std::process::{Child, Command, Stdio};
use std::thread;

use crate::registry;
use crate::sys;

/// A program that every system has, and that waits for its input and repeats it.
pub(crate) const WAITS: &CStr = c"/bin/cat";

/// A mapping of users: first number inside, first outside, and how many. It maps all but 0.
const EVERYBODY: &str = "1 1 4294967294";

/// The right to make mounts: a user namespace to enter, or `None` for root, which needs none.
#[derive(Debug)]
pub(crate) struct Right(Option<OwnedFd>);

impl Right {
    /// Returns the possible ways to get the right, in order; [`Self::lets`] tests whether one works.
    pub(crate) fn candidates() -> impl Iterator<Item = Self> {
        let as_root = (sys::effective_uid() == 0).then_some(Self(None));
        let in_a_namespace = std::iter::once_with(|| Some(Self(Some(make().ok()?))));
        as_root.into_iter().chain(in_a_namespace.flatten())
    }

    /// Returns the user namespace to enter for it, if there is one; only a process without threads can enter it.
    pub(crate) fn namespace(&self) -> Option<RawFd> {
        self.0.as_ref().map(AsRawFd::as_raw_fd)
    }

    /// Tests the right: capabilities, filters and security modules may all refuse it. `attempt` returns a value below 0
    /// when refused.
    ///
    /// `attempt` must be async-signal-safe, and what it mounts is gone with the thread or process that it runs in.
    pub(crate) fn lets(&self, attempt: impl Fn() -> libc::c_int + Send + Sync + 'static) -> bool {
        if self.0.is_some() {
            return succeeds_in_a_process(attempt);
        }
        let thread = thread::Builder::new().stack_size(64 * 1024);
        let trying = thread.spawn(move || {
            sys::block_signals();
            attempt() >= 0
        });
        trying.is_ok_and(|trying| trying.join().unwrap_or(false))
    }
}

/// Makes a user namespace in which this user has its own number. If root makes it, all users but root have theirs.
///
/// A namespace is made with a process in it, and lasts as long as it is open here. Its users are set by files of that
/// process in `/proc`. These are closed to all for a copy of this process, and open to the user for another program.
pub(crate) fn make() -> io::Result<OwnedFd> {
    // The lock is held until the child is gone, so that no other code reaps it.
    let _owned = registry::owned();
    sys::keep_ended_children();
    let mut command = Command::new(OsStr::from_bytes(WAITS.to_bytes()));
    command.env_clear().stdin(Stdio::piped());
    command.stdout(Stdio::piped()).stderr(Stdio::null());
    // SAFETY: one call into the kernel with a number.
    unsafe {
        command.pre_exec(|| match libc::unshare(libc::CLONE_NEWUSER) {
            0 => Ok(()),
            _ => Err(io::Error::last_os_error()),
        });
    }
    let mut child = command.spawn()?;
    let about = format!("/proc/{}", child.id());
    let files = match sys::effective_ids() {
        // A mapping of root would need one more capability.
        (0, _) => [
            ("uid_map", EVERYBODY.to_owned()),
            ("gid_map", EVERYBODY.to_owned()),
        ]
        .to_vec(),
        (uid, gid) => vec![
            ("setgroups", "deny".to_owned()),
            ("uid_map", format!("{uid} {uid} 1")),
            ("gid_map", format!("{gid} {gid} 1")),
        ],
    };
    let tell = |(file, text): &(&str, String)| fs::write(format!("{about}/{file}"), text);
    let told = wait_until_running(&mut child).and_then(|()| files.iter().try_for_each(tell));
    let made = told.and_then(|()| File::open(format!("{about}/ns/user")));
    let _ = child.kill();
    let _ = child.wait();
    sys::out_of_the_way(made?.into())
}

/// Waits until `child`, which runs [`WAITS`], has repeated a line.
///
/// `spawn` can return while the kernel is still starting the program, when its files in `/proc` are not writable yet.
fn wait_until_running(child: &mut Child) -> io::Result<()> {
    let (Some(input), Some(output)) = (&mut child.stdin, &mut child.stdout) else {
        return Err(io::ErrorKind::BrokenPipe.into());
    };
    input.write_all(b"\n")?;
    output.read_exact(&mut [0])
}

/// Runs `attempt` in a process of its own, because no thread can enter a user namespace.
pub(crate) fn succeeds_in_a_process(
    attempt: impl Fn() -> libc::c_int + Send + Sync + 'static,
) -> bool {
    let _owned = registry::owned();
    sys::keep_ended_children();
    let mut command = Command::new(OsStr::from_bytes(WAITS.to_bytes()));
    command.env_clear().stdin(Stdio::null());
    command.stdout(Stdio::null()).stderr(Stdio::null());
    // SAFETY: the copy of this process does only what its caller promises, and becomes a program.
    unsafe {
        command.pre_exec(move || match attempt() {
            0.. => Ok(()),
            _ => Err(io::Error::last_os_error()),
        });
    }
    command.status().is_ok_and(|status| status.success())
}
