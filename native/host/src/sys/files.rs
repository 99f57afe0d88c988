//! Single requests about files, as of [`super`].

use std::ffi::CString;
use std::io;
use std::mem::MaybeUninit;
use std::os::fd::{AsRawFd, IntoRawFd, OwnedFd};
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

use super::check;

/// Returns whether a file has this extended attribute with this value (getxattr(2)).
pub(crate) fn has_attribute(path: &Path, name: &str, value: &[u8]) -> bool {
    let path = CString::new(path.as_os_str().as_bytes());
    let (Ok(path), Ok(name)) = (path, CString::new(name)) else {
        return false;
    };
    let mut found = [0_u8; 16];
    // SAFETY: two terminated texts, and room for as many bytes as are told; all live for the call.
    let count = unsafe {
        libc::getxattr(
            path.as_ptr(),
            name.as_ptr(),
            found.as_mut_ptr().cast(),
            found.len(),
        )
    };
    usize::try_from(count).is_ok_and(|count| found.get(..count) == Some(value))
}

/// Closes a file, and reports a failure to write it (close(2)).
pub(crate) fn close(file: OwnedFd) -> io::Result<()> {
    // SAFETY: the descriptor is ours, and nothing uses it afterwards.
    match check(unsafe { libc::close(file.into_raw_fd()) }) {
        Err(cause) if cause.kind() != io::ErrorKind::Interrupted => Err(cause),
        _ => Ok(()),
    }
}

/// Gives an open file or directory to a user and group.
pub(crate) fn give(file: &impl AsRawFd, uid: u32, gid: u32) -> io::Result<()> {
    // SAFETY: the descriptor is open for the call.
    check(unsafe { libc::fchown(file.as_raw_fd(), uid, gid) }).map(drop)
}

/// Returns whether an open file is kept in memory alone, as those of tmpfs and ramfs are (fstatfs(2)).
pub(crate) fn is_in_memory(file: &impl AsRawFd) -> io::Result<bool> {
    const TMPFS: u32 = 0x0102_1994;
    const RAMFS: u32 = 0x8584_58f6;
    let mut found = MaybeUninit::<libc::statfs>::uninit();
    // SAFETY: the descriptor is open for the call, which writes at most the structure it is given.
    check(unsafe { libc::fstatfs(file.as_raw_fd(), found.as_mut_ptr()) })?;
    // SAFETY: the call has filled it in.
    let kind = unsafe { found.assume_init() }.f_type;
    // Its type is another one on each processor; the numbers have 32 bits.
    Ok(matches!(kind as u32, TMPFS | RAMFS))
}

/// Locks a file if no process holds its lock (flock(2)).
pub(crate) fn lock(file: &impl AsRawFd) -> bool {
    // SAFETY: takes numbers alone.
    unsafe { libc::flock(file.as_raw_fd(), libc::LOCK_EX | libc::LOCK_NB) == 0 }
}

/// Unlocks a file, for every process that has the open file from this one.
pub(crate) fn unlock(file: &impl AsRawFd) {
    // SAFETY: takes numbers alone.
    unsafe { libc::flock(file.as_raw_fd(), libc::LOCK_UN) };
}
