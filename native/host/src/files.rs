//! Replaces files so that a crash leaves the old or the new content whole, and erases secrets.

use std::fs::{self, File, OpenOptions};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use crate::slots;

/// Writes `content` to `path` through a synced temporary file and a rename, then syncs the directory.
pub(crate) fn replace(path: &Path, content: &[&[u8]]) -> io::Result<()> {
    let temporary = temporary(path);
    let put = write_new(&temporary, content).and_then(|()| fs::rename(&temporary, path));
    if let Err(cause) = put {
        let _ = fs::remove_file(&temporary);
        return Err(cause);
    }
    path.parent().map_or(Ok(()), sync_directory)
}

/// Writes `content` into the existing blocks of the file at `path`; returns `full` when there are too few.
pub(crate) fn overwrite_whole(path: &Path, content: &[&[u8]], full: io::Error) -> io::Result<()> {
    let length: usize = content.iter().map(|part| part.len()).sum();
    let opened = OpenOptions::new()
        .write(true)
        .custom_flags(libc::O_NOFOLLOW | libc::O_NONBLOCK)
        .open(path);
    let Ok(mut file) = opened else {
        return Err(full);
    };
    let facts = file.metadata()?;
    if !facts.is_file() || facts.blocks().saturating_mul(512) < length as u64 {
        return Err(full);
    }
    write_all(&mut file, content)?;
    file.set_len(length as u64)?;
    file.sync_all()?;
    // The name may be as new as the content: the rename before this may have been done and not synced.
    path.parent().map_or(Ok(()), sync_directory)
}

/// Writes `content` to `path` unless a file exists there; returns false when one does.
pub(crate) fn create_once(path: &Path, content: &[&[u8]]) -> io::Result<bool> {
    let mut tag = [0_u8; 8];
    getrandom::fill(&mut tag).map_err(io::Error::from)?;
    let temporary = beside(path, &format!(".{:016x}.new", u64::from_be_bytes(tag)));
    let linked = write_new(&temporary, content).and_then(|()| fs::hard_link(&temporary, path));
    let _ = fs::remove_file(&temporary);
    match linked {
        Ok(()) => path.parent().map_or(Ok(()), sync_directory).map(|()| true),
        Err(cause) if cause.kind() == ErrorKind::AlreadyExists => Ok(false),
        Err(cause) => Err(cause),
    }
}

fn write_new(path: &Path, content: &[&[u8]]) -> io::Result<()> {
    let make = || {
        OpenOptions::new()
            .write(true)
            .create_new(true)
            .mode(0o600)
            .custom_flags(libc::O_NOFOLLOW)
            .open(path)
    };
    // A file that a crash left under this name was never a slot.
    let mut file = make().or_else(|cause| match cause.kind() {
        ErrorKind::AlreadyExists => fs::remove_file(path).and_then(|()| make()),
        _ => Err(cause),
    })?;
    write_all(&mut file, content)?;
    file.sync_all()
}

fn write_all(file: &mut File, content: &[&[u8]]) -> io::Result<()> {
    content.iter().try_for_each(|part| file.write_all(part))
}

/// Overwrites and removes the file at `path`, if there is one.
pub(crate) fn erase(path: &Path) -> io::Result<()> {
    overwrite(path);
    match fs::remove_file(path) {
        Err(cause) if cause.kind() != ErrorKind::NotFound => Err(cause),
        _ => Ok(()),
    }
}

fn overwrite(path: &Path) {
    let opened = OpenOptions::new()
        .write(true)
        .custom_flags(libc::O_NOFOLLOW | libc::O_NONBLOCK)
        .open(path);
    let Ok(mut file) = opened else { return };
    let length = file
        .metadata()
        .map_or(0, |facts| if facts.is_file() { facts.len() } else { 0 });
    let zeros = vec![0_u8; length.min(slots::MOST) as usize];
    let _ = file.write_all(&zeros).and_then(|()| file.sync_all());
}

/// Syncs the names in `directory` to the disk. File systems that cannot sync a directory return `EINVAL`: no more can
/// be done there.
pub(crate) fn sync_directory(directory: &Path) -> io::Result<()> {
    let directory = if directory.as_os_str().is_empty() {
        Path::new(".")
    } else {
        directory
    };
    match File::open(directory)?.sync_all() {
        Err(cause) if cause.raw_os_error() == Some(libc::EINVAL) => Ok(()),
        other => other,
    }
}

/// Returns the path at which the next content of `path` is written before the rename.
pub(crate) fn temporary(path: &Path) -> PathBuf {
    beside(path, ".new")
}

pub(crate) fn kept(path: &Path) -> PathBuf {
    beside(path, ".damaged")
}

fn beside(path: &Path, suffix: &str) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(suffix);
    PathBuf::from(name)
}
