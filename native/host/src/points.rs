//! Makes mount points where a workload has no files yet.
//!
//! Only the first name of a path is made on disk, in the workload's directory for temporary files. Deeper names are in
//! memory, on a file system that only the workload sees and that ends with it: making directories on a disk and
//! removing them again takes longer than many a task.
//!
//! Listed for `unsafe`: a new child makes them by the kernel's own calls.

#![allow(unsafe_code)]

use std::collections::BTreeSet;
use std::ffi::{CStr, CString};
use std::fs::{self, OpenOptions};
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};

/// Every user may pass through, whatever our umask is.
const PASSABLE: libc::mode_t = 0o755;

/// A directory, a file or a link that the child makes in memory.
pub(crate) struct Point {
    path: CString,
    is_directory: bool,
    /// The destination of a link.
    link: Option<CString>,
}

impl Point {
    /// Makes the directory or file, unless it exists already; returns a value below 0, with `errno` set, on failure.
    ///
    /// Async-signal-safe: two or three calls, with a text that was prepared.
    pub(crate) fn make(&self) -> libc::c_int {
        let path: &CStr = &self.path;
        // SAFETY: a terminated text that outlives the calls; the descriptor is this function's own.
        unsafe {
            if let Some(destination) = &self.link {
                return libc::symlink(destination.as_ptr(), path.as_ptr());
            }
            if self.is_directory {
                let made = libc::mkdir(path.as_ptr(), PASSABLE);
                if made < 0 && *libc::__errno_location() != libc::EEXIST {
                    return made;
                }
                return libc::chmod(path.as_ptr(), PASSABLE);
            }
            let flags = libc::O_CREAT | libc::O_WRONLY | libc::O_NOFOLLOW | libc::O_CLOEXEC;
            let file = libc::open(path.as_ptr(), flags, 0o600);
            if file < 0 {
                return file;
            }
            libc::close(file)
        }
    }
}

/// Returns the first name of `below`, if more names follow.
pub(crate) fn first_of_several(below: &Path) -> Option<&Path> {
    let mut names = below.iter();
    let first = names.next()?;
    names.next().map(|_| Path::new(first))
}

/// What stands at the end of a path in memory.
#[derive(Debug, Clone, Copy)]
pub(crate) enum End<'a> {
    /// A mount point for this directory or file.
    Like(&'a Path),
    /// A link with this destination.
    Link(&'a Path),
}

/// Returns the path `below` in `directory` and the directories above it, except those in `made`, to which it adds.
pub(crate) fn plan_path(
    directory: &Path,
    below: &Path,
    end: End<'_>,
    made: &mut BTreeSet<PathBuf>,
) -> io::Result<Vec<Point>> {
    let text = |path: &Path| CString::new(path.as_os_str().as_bytes());
    let mut points = Vec::new();
    for part in below.ancestors().take_while(|part| *part != Path::new("")) {
        if !made.insert(part.to_owned()) {
            break;
        }
        let (is_directory, link) = match end {
            _ if part != below => (true, None),
            End::Like(found) => (fs::metadata(found)?.is_dir(), None),
            End::Link(destination) => (false, Some(text(destination)?)),
        };
        points.push(Point {
            path: text(&directory.join(part))?,
            is_directory,
            link,
        });
    }
    points.reverse();
    Ok(points)
}

/// Makes `point` on disk as a mount point for `found`: a directory or a file, like `found`.
///
/// The workload owns the directory around it and may have left anything there, but none of its processes runs now.
pub(crate) fn on_disk(point: &Path, found: &Path) -> io::Result<()> {
    let is_directory = fs::metadata(found)?.is_dir();
    let made = if is_directory {
        let passable = fs::Permissions::from_mode(PASSABLE);
        fs::create_dir(point).and_then(|()| fs::set_permissions(point, passable))
    } else {
        let mut file = OpenOptions::new();
        file.write(true).create_new(true).mode(0o600);
        file.open(point).map(drop)
    };
    match made {
        Err(cause) if cause.kind() == io::ErrorKind::AlreadyExists => {
            let there = fs::symlink_metadata(point)?.file_type();
            if there.is_dir() != is_directory || there.is_symlink() {
                return Err(cause);
            }
            Ok(())
        }
        other => other,
    }
}
