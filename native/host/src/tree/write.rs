//! Creates small files, and gives any file its attributes, mode, owner and time.

use std::ffi::CStr;
use std::fs::File;
use std::io::Write;
use std::os::fd::{AsFd, BorrowedFd};

use rustix::fs::{self, AtFlags, CWD, Gid, Mode, OFlags, Timespec, Timestamps, Uid, XattrFlags};
use rustix::io::{self, Errno};

use super::attributes::Attributes;
use super::walk::Status;

const ACCESS_LISTS: [&[u8]; 2] = [b"system.posix_acl_access", b"system.posix_acl_default"];
/// A change of the owner removes this attribute, and these bits of all but directories.
const CAPABILITIES: &[u8] = b"security.capability";
const AS_OWNER: u32 = 0o6000;

/// What a file should have beside its content.
pub struct Wanted {
    /// Whether it is a directory.
    pub is_directory: bool,
    /// Whether it is a symbolic link.
    pub is_link: bool,
    /// The permission bits.
    pub mode: u32,
    /// The user and the group.
    pub owner: (u32, u32),
    /// Unix seconds, and their nanoseconds.
    pub modified: (i64, u32),
    /// Its extended attributes.
    pub attributes: Attributes,
}

/// What a file did not get.
#[derive(Default, PartialEq, Eq)]
pub struct Losses {
    /// An access list.
    pub access_list: bool,
    /// Another extended attribute.
    pub attributes: bool,
    /// Its mode.
    pub permissions: bool,
    /// The second of its last change; some file systems keep no fractions.
    pub time: bool,
    /// Its own user or group, which this machine does not have. It then got nothing more.
    pub owner: bool,
}

/// Writes the files of one tree.
pub struct Writer {
    user: Option<u32>,
    own_uid: u32,
}

/// A file by its path, which is not followed if it is a link, and by its descriptor if it is open.
#[derive(Clone, Copy)]
struct Target<'a>(&'a CStr, Option<BorrowedFd<'a>>);

impl Writer {
    /// Returns a writer that gives all files to `user`; without one, each keeps its own owner.
    pub fn new(user: Option<u32>) -> Self {
        let own_uid = crate::sys::effective_uid();
        Self { user, own_uid }
    }

    /// Creates a regular file with all of its content, and describes it.
    pub fn write_file(&self, path: &CStr, data: &[u8], wanted: &Wanted) -> std::io::Result<Losses> {
        let flags = OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL | OFlags::CLOEXEC;
        let private = Mode::RUSR | Mode::WUSR;
        let mut file = File::from(io::retry_on_intr(|| fs::openat(CWD, path, flags, private))?);
        file.write_all(data)?;
        let losses = self.apply(Target(path, Some(file.as_fd())), wanted)?;
        crate::sys::close(file.into())?; // a network file system may report a full disk only now
        Ok(losses)
    }

    /// Gives the file at a path all that it should have.
    pub fn describe(&self, path: &CStr, wanted: &Wanted) -> std::io::Result<Losses> {
        Ok(self.apply(Target(path, None), wanted)?)
    }

    /// Describes a file in an order that needs the fewest rights.
    fn apply(&self, target: Target<'_>, wanted: &Wanted) -> io::Result<Losses> {
        let mut losses = Losses::default();
        let is_list = |name: &[u8]| ACCESS_LISTS.contains(&name);
        let is_refused = |is_meant: &dyn Fn(&[u8]) -> bool, is_allowed: bool| {
            let meant = wanted.attributes.iter().filter(|(name, _)| is_meant(name));
            let refused =
                meant.filter(|(name, value)| !(is_allowed && target.set_attribute(name, value)));
            refused.count() > 0
        };
        losses.attributes = is_refused(&|name| !is_list(name) && name != CAPABILITIES, true);
        losses.access_list = is_refused(&is_list, true); // it may take the right to set the others
        let late = if wanted.is_directory {
            0
        } else {
            wanted.mode & AS_OWNER
        };
        if !wanted.is_link {
            target.set_mode(wanted.mode & !late)?;
        }
        let is_owned = match self.set_owner(target, wanted) {
            Ok(()) => true,
            Err(_) if self.user.is_some() => false, // without other users, replicas run as this process does
            Err(Errno::INVAL | Errno::PERM) => {
                return Ok(Losses {
                    owner: true,
                    ..losses
                });
            }
            Err(cause) => return Err(cause),
        };
        if late != 0 && is_owned && !wanted.is_link {
            target.set_mode(wanted.mode)?;
        }
        // A process must not get rights on its machine from a file that another machine sent.
        losses.attributes |= is_refused(&|name| name == CAPABILITIES, self.user.is_none());
        match target.set_time(wanted.modified) {
            Ok(()) | Err(Errno::OVERFLOW) => {} // a 32-bit time
            Err(cause) => return Err(cause),
        }
        let status = target.read_status()?;
        losses.permissions = !wanted.is_link && status.mode & 0o7777 != wanted.mode;
        losses.time = status.modified.0 != wanted.modified.0;
        Ok(losses)
    }

    fn set_owner(&self, Target(path, file): Target<'_>, wanted: &Wanted) -> io::Result<()> {
        let (uid, gid) = self.user.map_or(wanted.owner, |user| (user, user));
        if uid == u32::MAX || gid == u32::MAX {
            return Err(Errno::INVAL); // to the kernel that means no change
        }
        let (uid, gid) = (Some(Uid::from_raw(uid)), Some(Gid::from_raw(gid)));
        match file {
            _ if self.user == Some(self.own_uid) => Ok(()),
            Some(file) => fs::fchown(file, uid, gid),
            None => fs::chownat(CWD, path, uid, gid, AtFlags::SYMLINK_NOFOLLOW),
        }
    }
}

impl Target<'_> {
    fn set_attribute(self, name: &[u8], value: &[u8]) -> bool {
        match self.1 {
            Some(file) => fs::fsetxattr(file, name, value, XattrFlags::empty()).is_ok(),
            None => fs::lsetxattr(self.0, name, value, XattrFlags::empty()).is_ok(),
        }
    }

    fn set_mode(self, mode: u32) -> io::Result<()> {
        match self.1 {
            Some(file) => fs::fchmod(file, Mode::from_raw_mode(mode)),
            None => fs::chmod(self.0, Mode::from_raw_mode(mode)),
        }
    }

    fn set_time(self, (seconds, nanoseconds): (i64, u32)) -> io::Result<()> {
        let time = Timespec {
            tv_sec: seconds,
            tv_nsec: nanoseconds as _,
        };
        let times = Timestamps {
            last_access: time,
            last_modification: time,
        };
        match self.1 {
            Some(file) => fs::futimens(file, &times),
            None => fs::utimensat(CWD, self.0, &times, AtFlags::SYMLINK_NOFOLLOW),
        }
    }

    fn read_status(self) -> io::Result<Status> {
        let stat = match self.1 {
            Some(file) => fs::fstat(file),
            None => fs::lstat(self.0),
        };
        stat.map(Status::new)
    }
}
