//! Two checksummed slots for one payload: whatever instruction a crash interrupts, one whole slot remains.
//!
//! A slot is magic (8 bytes), version (u16), generation (u64), payload length (u32), payload, and SHA-256 of all before
//! it; integers are big endian. A save writes a temporary file, syncs it, renames it over the *older* slot and syncs
//! the directory, so the newest whole slot is untouched until a newer one is on disk. On a full disk the older slot is
//! written in its own blocks: a certificate must be renewed there too. This module does not interpret payloads.

use std::fs::{self, DirBuilder, OpenOptions};
use std::io::{self, ErrorKind, Read};
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};

use sha2::{Digest, Sha256};
use zeroize::Zeroizing;

use crate::error::{HostError, Kind};
use crate::files::{erase, kept, overwrite_whole, replace, sync_directory, temporary};
use crate::secret::scrubbed;
use crate::sys;

const VERSION: u16 = 1;
const HEADER: usize = 8 + 2 + 8 + 4;
const CHECKSUM: usize = 32;
/// Room beyond a file's length, so that reading it never moves what was read to a larger buffer.
const SPARE: usize = 64;
/// More than the journal of a node with 4,000 replicas of long environments; limits how much a damaged length can make
/// us read.
pub const PAYLOAD_MAX: usize = 64 * 1024 * 1024;
/// Bytes of the longest slot.
pub(crate) const MOST: u64 = (HEADER + PAYLOAD_MAX + CHECKSUM) as u64;

/// A payload; zeroed on drop, because it may hold a key.
pub type Payload = Zeroizing<Vec<u8>>;

/// The result of reading a slot file.
#[derive(Debug)]
pub enum Reading {
    /// The file does not exist.
    Missing,
    /// The file exists and is not a whole slot of this magic and version.
    Damaged {
        /// Owned by this user, and closed to everyone else.
        private: bool,
    },
    /// A whole slot.
    Whole {
        /// The number of the save that wrote the slot.
        generation: u64,
        /// The saved bytes.
        payload: Payload,
        /// Owned by this user, and closed to everyone else.
        private: bool,
    },
}

/// The kinds of failure that a store reports.
#[derive(Debug, Clone, Copy)]
pub struct Kinds {
    /// Neither slot is whole.
    pub damaged: Kind,
    /// A slot cannot be read.
    pub unreadable: Kind,
    /// A slot cannot be written.
    pub unwritable: Kind,
    /// Set when slots hold a secret: a slot open to others is then refused by this kind.
    pub permissions: Option<Kind>,
}

/// Two slots `a` and `b` under a directory.
#[derive(Debug)]
pub struct Slots {
    directory: PathBuf,
    magic: [u8; 8],
    kinds: Kinds,
    /// Allows one save at a time within this process, and remembers the slots after it. Between processes, the owner of
    /// the directory locks it.
    saving: Mutex<[Option<Known>; 2]>,
}

/// A whole slot that need not be read again while its file is the same.
#[derive(Debug, Clone, Copy)]
struct Known {
    generation: u64,
    file: Facts,
}

/// Identifies a file: device, number, length, and when content and attributes changed.
type Facts = (u64, u64, u64, [i64; 4]);

impl Slots {
    /// Uses `directory`, which the first save makes.
    pub fn new(directory: PathBuf, magic: [u8; 8], kinds: Kinds) -> Self {
        Self {
            directory,
            magic,
            kinds,
            saving: Mutex::default(),
        }
    }

    /// Makes a store for content that is no secret, such as a journal.
    pub fn plain(directory: PathBuf, magic: [u8; 8]) -> Self {
        let kinds = Kinds {
            damaged: Kind::SlotsDamaged,
            unreadable: Kind::SlotsUnreadable,
            unwritable: Kind::SlotsUnwritable,
            permissions: None,
        };
        Self::new(directory, magic, kinds)
    }

    /// The directory of the slots.
    pub(crate) fn directory(&self) -> &Path {
        &self.directory
    }

    /// Paths of both slots.
    pub fn paths(&self) -> [PathBuf; 2] {
        [self.directory.join("a"), self.directory.join("b")]
    }

    /// Returns generation and payload of the newest whole slot, or `None` when no slot is there.
    pub fn load(&self) -> Result<Option<(u64, Payload)>, HostError> {
        let mut newest: Option<(u64, Payload)> = None;
        let mut damaged = Vec::new();
        for path in self.paths() {
            match self.read(&path)? {
                Reading::Missing => {}
                Reading::Damaged { .. } => damaged.push(path.display().to_string()),
                Reading::Whole {
                    generation,
                    payload,
                    ..
                } => {
                    if newest.as_ref().is_none_or(|(best, _)| generation > *best) {
                        newest = Some((generation, payload));
                    }
                }
            }
        }
        if newest.is_none() && !damaged.is_empty() {
            let detail = format!("not whole: {}", damaged.join(" and "));
            return Err(HostError::new(self.kinds.damaged, detail));
        }
        Ok(newest)
    }

    /// Returns the slots that exist and are not whole.
    pub fn damaged(&self) -> Result<Vec<PathBuf>, HostError> {
        let mut found = Vec::new();
        for path in self.paths() {
            if matches!(self.read(&path)?, Reading::Damaged { .. }) {
                found.push(path);
            }
        }
        Ok(found)
    }

    /// Writes `payload` over the slot that is not the newest whole one; returns its generation once it is on disk.
    ///
    /// When no slot is whole, damaged ones are first moved aside to `a.damaged` and `b.damaged`.
    pub fn save(&self, payload: &[u8]) -> Result<u64, HostError> {
        if payload.len() > PAYLOAD_MAX {
            let detail = format!("{} bytes are more than a slot holds", payload.len());
            return Err(HostError::new(self.kinds.unwritable, detail));
        }
        let mut saving = self.saving.lock().unwrap_or_else(PoisonError::into_inner);
        let [in_a, in_b] = std::mem::take(&mut *saving);
        self.make_directory()?;
        let [a, b] = self.paths();
        let (first, second) = (self.known_at(&a, in_a)?, self.known_at(&b, in_b)?);
        if first.is_none() && second.is_none() {
            self.keep_damaged()?;
        }
        let generations = [first, second].map(|slot| slot.map(|slot| slot.generation));
        let generation = generations.into_iter().max().flatten();
        let generation = generation.unwrap_or(0).saturating_add(1);
        let (head, checksum) = frame(&self.magic, generation, payload);
        let content = [&head, payload, &checksum];
        let into_a = first_is_older(generations);
        let target = if into_a { &a } else { &b };
        match replace(target, &content) {
            Err(cause) if matches!(cause.raw_os_error(), Some(libc::ENOSPC | libc::EDQUOT)) => {
                // A crash can destroy a slot that is written in its own blocks, so both generations are read from the
                // files again.
                let generations = [self.generation_at(&a)?, self.generation_at(&b)?];
                let target = if first_is_older(generations) { &a } else { &b };
                overwrite_whole(target, &content, cause)
                    .map_err(|cause| self.unwritable(target, &cause))?;
            }
            other => {
                other.map_err(|cause| self.unwritable(target, &cause))?;
                let written = facts(target).map(|file| Known { generation, file });
                *saving = if into_a {
                    [written, second]
                } else {
                    [first, written]
                };
            }
        }
        Ok(generation)
    }

    /// Returns the whole slot at `path`, if there is one; reads the file unless it is the `known` one.
    fn known_at(&self, path: &Path, known: Option<Known>) -> Result<Option<Known>, HostError> {
        let Some(file) = facts(path) else {
            return Ok(None);
        };
        if known.is_some_and(|known| known.file == file) {
            return Ok(known);
        }
        let generation = self.generation_at(path)?;
        Ok(generation.map(|generation| Known { generation, file }))
    }

    /// Overwrites and removes both slots, and the files that crashes or damage left beside them.
    ///
    /// Overwriting is a best effort (flash and copy-on-write file systems keep old blocks); removal is not.
    pub fn wipe(&self) -> Result<(), HostError> {
        let _one = self.saving.lock().unwrap_or_else(PoisonError::into_inner);
        for slot in self.paths() {
            for path in [temporary(&slot), kept(&slot), slot] {
                erase(&path).map_err(|cause| self.unwritable(&path, &cause))?;
            }
        }
        match sync_directory(&self.directory) {
            Err(cause) if cause.kind() != ErrorKind::NotFound => {
                Err(self.unwritable(&self.directory, &cause))
            }
            _ => Ok(()),
        }
    }

    fn read(&self, path: &Path) -> Result<Reading, HostError> {
        let reading = read(path, &self.magic)
            .map_err(|cause| HostError::from_io(self.kinds.unreadable, path, &cause))?;
        match (&reading, self.kinds.permissions) {
            (
                Reading::Whole { private: false, .. } | Reading::Damaged { private: false },
                Some(kind),
            ) => {
                let detail = format!(
                    "{} can be read by others or belongs to another user",
                    path.display()
                );
                Err(HostError::new(kind, detail))
            }
            _ => Ok(reading),
        }
    }

    /// Returns the generation of a whole slot; `None` for a missing or damaged slot, which the next save replaces.
    fn generation_at(&self, path: &Path) -> Result<Option<u64>, HostError> {
        match read(path, &self.magic) {
            Ok(Reading::Whole { generation, .. }) => Ok(Some(generation)),
            Ok(_) => Ok(None),
            Err(cause) => Err(HostError::from_io(self.kinds.unreadable, path, &cause)),
        }
    }

    /// Makes the directory, closed to others, unless it is there.
    pub(crate) fn make_directory(&self) -> Result<(), HostError> {
        if self.directory.is_dir() {
            return Ok(());
        }
        DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(&self.directory)
            .and_then(|()| self.directory.parent().map_or(Ok(()), sync_directory))
            .map_err(|cause| self.unwritable(&self.directory, &cause))
    }

    fn keep_damaged(&self) -> Result<(), HostError> {
        for path in self.paths() {
            match fs::rename(&path, kept(&path)) {
                Err(cause) if cause.kind() != ErrorKind::NotFound => {
                    return Err(self.unwritable(&path, &cause));
                }
                _ => {}
            }
        }
        Ok(())
    }

    /// The failure to write `path`, by this store's kinds.
    pub(crate) fn unwritable(&self, path: &Path, cause: &io::Error) -> HostError {
        HostError::from_io(self.kinds.unwritable, path, cause)
    }
}

/// Returns whether to write the first of two slots. `None` orders below any generation, so a missing or damaged slot is
/// written before a whole one.
fn first_is_older([first, second]: [Option<u64>; 2]) -> bool {
    first <= second
}

fn facts(path: &Path) -> Option<Facts> {
    let found = fs::symlink_metadata(path).ok()?;
    let times = [
        found.mtime(),
        found.mtime_nsec(),
        found.ctime(),
        found.ctime_nsec(),
    ];
    Some((found.dev(), found.ino(), found.len(), times))
}

/// Returns the header and the checksum that enclose a payload in its slot.
pub(crate) fn frame(
    magic: &[u8; 8],
    generation: u64,
    payload: &[u8],
) -> ([u8; HEADER], [u8; CHECKSUM]) {
    let mut head = [0; HEADER];
    head[..8].copy_from_slice(magic);
    head[8..10].copy_from_slice(&VERSION.to_be_bytes());
    head[10..18].copy_from_slice(&generation.to_be_bytes());
    head[18..].copy_from_slice(&(payload.len() as u32).to_be_bytes());
    let checksum = scrubbed(|| {
        Sha256::new_with_prefix(head)
            .chain_update(payload)
            .finalize()
    });
    (head, checksum.into())
}

/// Returns generation and payload of a whole slot's bytes.
fn decode<'a>(magic: &[u8; 8], content: &'a [u8]) -> Option<(u64, &'a [u8])> {
    let (body, checksum) = content.split_at_checked(content.len().checked_sub(CHECKSUM)?)?;
    if scrubbed(|| Sha256::digest(body)).as_slice() != checksum {
        return None;
    }
    let rest = body
        .strip_prefix(magic)?
        .strip_prefix(&VERSION.to_be_bytes())?;
    let (generation, rest) = rest.split_first_chunk::<8>()?;
    let (length, payload) = rest.split_first_chunk::<4>()?;
    (payload.len() == u32::from_be_bytes(*length) as usize)
        .then_some((u64::from_be_bytes(*generation), payload))
}

/// Reads the slot file at `path`. Bytes that a failing disk does not return count as damage.
pub(crate) fn read(path: &Path, magic: &[u8; 8]) -> io::Result<Reading> {
    // A fifo or a link put in a slot's place must neither block nor lead elsewhere.
    let opened = OpenOptions::new()
        .read(true)
        .custom_flags(libc::O_NOFOLLOW | libc::O_NONBLOCK)
        .open(path);
    let file = match opened {
        Ok(file) => file,
        Err(cause) if cause.kind() == ErrorKind::NotFound => return Ok(Reading::Missing),
        Err(cause) if cause.raw_os_error() == Some(libc::ELOOP) => {
            return Ok(Reading::Damaged { private: true });
        }
        Err(cause) => return Err(cause),
    };
    let facts = file.metadata()?;
    let private = facts.mode() & 0o077 == 0 && facts.uid() == sys::effective_uid();
    let damaged = Reading::Damaged { private };
    if !facts.is_file() || facts.len() > MOST {
        return Ok(damaged);
    }
    let mut content = Zeroizing::new(Vec::with_capacity(facts.len() as usize + SPARE));
    if let Err(cause) = file.take(MOST).read_to_end(&mut content) {
        return match cause.raw_os_error() {
            Some(libc::EIO) => Ok(damaged),
            _ => Err(cause),
        };
    }
    Ok(match decode(magic, &content) {
        Some((generation, payload)) => Reading::Whole {
            generation,
            payload: Zeroizing::new(payload.to_vec()),
            private,
        },
        None => damaged,
    })
}
