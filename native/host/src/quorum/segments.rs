//! Keeps the log in files. Each is named after its first entry, and continues where the one before it ends.

use std::collections::VecDeque;
use std::fs::{self, File, OpenOptions};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use swarmlet_quorum::{HardState, Place, Write, record};

use crate::error::{HostError, Kind};
use crate::files::{replace, sync_directory};

/// Bytes after which another file begins. The first write of a file may be longer.
const MOST: u64 = 4 << 20;
/// Zeros by which a file is extended at once. A write into them changes no metadata of the file, so that a sync writes
/// a quarter as much. On a full disk they leave room for a while.
const ROOM: usize = 64 << 10;
const PREFIX: &str = "log-";
/// The prefix for the file of a restarted log until all others are gone.
const ANEW: &str = "anew-";

/// The files of a log, the last of which is open.
#[derive(Debug)]
pub(super) struct Segments {
    directory: PathBuf,
    /// The first index and the bytes of each.
    files: VecDeque<(u64, u64)>,
    open: File,
    /// The end of the zeros in the open file.
    room: u64,
    last: Place,
}

/// Returns the name of the file that begins with the entry `first`.
pub(super) fn name(first: u64) -> String {
    format!("{PREFIX}{first:016x}")
}

/// Replaces the log with one that begins behind `before`. After a crash at any moment, one of the two is whole.
pub(super) fn begin_anew(directory: &Path, before: Place, state: &HardState) -> io::Result<()> {
    let path = directory.join(format!("{ANEW}{:016x}", before.index + 1));
    replace(&path, &[&record::begin(before, &[], state)])?;
    take_over(directory)
}

/// Completes [`begin_anew`], also after a crash.
fn take_over(directory: &Path) -> io::Result<()> {
    let Some(&first) = firsts(directory, ANEW)?.last() else {
        return Ok(());
    };
    for old in firsts(directory, PREFIX)? {
        fs::remove_file(directory.join(name(old)))?;
    }
    sync_directory(directory)?;
    let path = directory.join(format!("{ANEW}{first:016x}"));
    fs::rename(path, directory.join(name(first)))?;
    sync_directory(directory)
}

impl Segments {
    /// Reads a log, and cuts off an unfinished write.
    ///
    /// # Errors
    /// A file is damaged or missing, or the disk refuses.
    pub fn open(directory: &Path) -> Result<(Self, record::Found), HostError> {
        let fails = |cause: io::Error| HostError::from_io(Kind::LogUnreadable, directory, &cause);
        let firsts = take_over(directory).and_then(|()| firsts(directory, PREFIX));
        let firsts = firsts.map_err(fails)?;
        let mut found = None;
        let mut files = VecDeque::new();
        for (number, first) in firsts.iter().enumerate() {
            let path = directory.join(name(*first));
            let is_last = number + 1 == firsts.len();
            let one = read(&path, found, is_last)?;
            files.push_back((*first, one.length as u64));
            found = Some(one);
        }
        let (Some(found), Some((first, _))) = (found, files.back()) else {
            let detail = format!("{}: it holds no log", directory.display());
            return Err(HostError::new(Kind::LogDamaged, detail));
        };
        let path = directory.join(name(*first));
        let (open, room) = settle(directory, &path, &found)
            .map_err(|cause| HostError::from_io(Kind::LogUnwritable, &path, &cause))?;
        let last = found.last();
        let directory = directory.to_owned();
        let segments = Self {
            directory,
            files,
            open,
            room,
            last,
        };
        Ok((segments, found))
    }

    /// Writes to the log and syncs it.
    ///
    /// # Errors
    /// The disk refuses. Nothing may be added after that.
    pub fn add(&mut self, write: &Write) -> Result<(), HostError> {
        let added = record::add(write);
        let done = if self.is_full(write, added.len() as u64) {
            self.begin(write)
        } else {
            self.append(&added)
        };
        done.map_err(|cause| HostError::from_io(Kind::LogUnwritable, &self.path(), &cause))?;
        if let Some(last) = write.entries.last() {
            self.last = Place {
                term: last.term,
                index: last.index,
            };
        }
        Ok(())
    }

    /// Removes the files whose entries are all at or before `index`, except for the last file.
    pub fn drop_to(&mut self, index: u64) -> Result<(), HostError> {
        while self.files.get(1).is_some_and(|next| next.0 <= index + 1) {
            let path = self.directory.join(name(self.first()));
            // Each removal is synced before the next one, so that no file between others is ever missing.
            fs::remove_file(&path)
                .and_then(|()| sync_directory(&self.directory))
                .map_err(|cause| HostError::from_io(Kind::LogUnwritable, &path, &cause))?;
            self.files.pop_front();
        }
        Ok(())
    }

    /// Returns the first index in the oldest file.
    pub fn first(&self) -> u64 {
        self.files.front().map_or(0, |file| file.0)
    }

    /// Returns the bytes of all files together.
    pub fn bytes(&self) -> u64 {
        self.files.iter().map(|file| file.1).sum()
    }

    fn path(&self) -> PathBuf {
        let first = self.files.back().map_or(0, |file| file.0);
        self.directory.join(name(first))
    }

    /// Returns whether a write begins another file. A write that replaces entries stays in the file of those.
    fn is_full(&self, write: &Write, added: u64) -> bool {
        let next = self.last.index + 1;
        let goes_on = write.entries.first().is_some_and(|one| one.index == next);
        let (first, length) = self.files.back().copied().unwrap_or_default();
        goes_on && next > first && length + added > MOST
    }

    fn begin(&mut self, write: &Write) -> io::Result<()> {
        let first = self.last.index + 1;
        let path = self.directory.join(name(first));
        let content = record::begin(self.last, &write.entries, &write.state);
        replace(&path, &[&content])?;
        self.open = OpenOptions::new().write(true).open(path)?;
        self.room = content.len() as u64;
        self.files.push_back((first, content.len() as u64));
        Ok(())
    }

    fn append(&mut self, added: &[u8]) -> io::Result<()> {
        let length = self.files.back().map_or(0, |file| file.1);
        let end = length + added.len() as u64;
        let written = self.open.write_all_at(added, length).and_then(|()| {
            self.make_room(end);
            self.open.sync_data()
        });
        if let Err(cause) = written {
            // The system may still show data that the disk refused. The next start must not trust them.
            let _ = self.open.set_len(length);
            return Err(cause);
        }
        if let Some(file) = self.files.back_mut() {
            file.1 = end;
        }
        Ok(())
    }

    /// Extends a file whose zeros are used up, if the disk has room.
    fn make_room(&mut self, end: u64) {
        if end > self.room {
            let is_there = self.open.write_all_at(&vec![0; ROOM], end).is_ok();
            self.room = end + if is_there { ROOM as u64 } else { 0 };
        }
    }
}

/// Returns the first index of each file of a kind, in order, and removes unfinished files.
fn firsts(directory: &Path, prefix: &str) -> io::Result<Vec<u64>> {
    let mut firsts = Vec::new();
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        let found = entry.file_name();
        let Some(digits) = found.to_str().and_then(|found| found.strip_prefix(prefix)) else {
            continue;
        };
        match u64::from_str_radix(digits, 16) {
            Ok(first) => firsts.push(first),
            Err(_) => fs::remove_file(entry.path())?,
        }
    }
    firsts.sort_unstable();
    Ok(firsts)
}

/// Reads a file that continues `earlier`. Only the last one may end in the middle of a write.
fn read(
    path: &Path,
    earlier: Option<record::Found>,
    is_last: bool,
) -> Result<record::Found, HostError> {
    let file =
        fs::read(path).map_err(|cause| HostError::from_io(Kind::LogUnreadable, path, &cause))?;
    let damaged = |at: usize| {
        let detail = format!("{}: it is damaged at byte {at}", path.display());
        HostError::new(Kind::LogDamaged, detail)
    };
    let found = record::follow(earlier, &file).map_err(|cause| damaged(cause.at))?;
    if is_last || !found.is_torn {
        Ok(found)
    } else {
        Err(damaged(found.length))
    }
}

/// Opens the last file to add records to it, and syncs everything that was read from it. Returns its length, too.
fn settle(directory: &Path, path: &Path, found: &record::Found) -> io::Result<(File, u64)> {
    let open = OpenOptions::new().write(true).open(path)?;
    if found.is_torn {
        open.set_len(found.length as u64)?;
    }
    open.sync_all()?;
    sync_directory(directory)?;
    let length = open.metadata()?.len();
    Ok((open, length))
}
