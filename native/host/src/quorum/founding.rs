//! Makes the directory of a member, reads the member's number, and restarts its log behind a copy of a database.

use std::fs::{self, DirBuilder};
use std::io::{self, ErrorKind};
use std::os::unix::fs::DirBuilderExt;
use std::path::Path;

use swarmlet_core::crc32;
use swarmlet_quorum::{HardState, Place, record};

use super::segments::{self, Segments};
use crate::error::{HostError, Kind};
use crate::files::{replace, sync_directory, temporary};

/// The file with the member's number.
const MEMBER: &str = "member";

/// Makes `directory` for the member `id`, whose log continues after `before`.
///
/// A crash leaves the whole directory or none.
///
/// # Errors
/// The directory exists already, or it cannot be written.
pub(super) fn found(directory: &Path, id: u64, before: Place) -> Result<(), HostError> {
    let made = temporary(directory);
    let fails = |cause: io::Error| HostError::from_io(Kind::LogUnwritable, directory, &cause);
    let done = clear(&made)
        .and_then(|()| fill(&made, id, before))
        .and_then(|()| fs::rename(&made, directory));
    if let Err(cause) = done {
        let _ = clear(&made);
        return Err(fails(cause));
    }
    directory
        .parent()
        .map_or(Ok(()), sync_directory)
        .map_err(fails)
}

/// Makes a log continue after `before`, for a database that is a copy of another member's. Term and vote stay as they
/// are, or the member could vote twice in a term.
///
/// # Errors
/// The files are damaged, the copy is older than they are, or the disk refuses.
pub(super) fn begin_anew(directory: &Path, before: Place) -> Result<(), HostError> {
    let (_, found) = Segments::open(directory)?;
    if found.has(before) {
        // This member has confirmed the entries that follow, and the others may rely on them.
        return Ok(());
    }
    if before < found.before {
        return Err(not_here(directory, before));
    }
    let mut state = found.state;
    if state.term < before.term {
        state = HardState {
            term: before.term,
            ..HardState::default()
        };
    }
    state.commit = before.index;
    segments::begin_anew(directory, before, &state)
        .map_err(|cause| HostError::from_io(Kind::LogUnwritable, directory, &cause))
}

/// Returns the error for a database that does not fit the log.
pub(super) fn not_here(directory: &Path, applied: Place) -> HostError {
    let (place, Place { term, index }) = (directory.display(), applied);
    let detail = format!(
        "{place}: the database is at entry {index} of term {term}, which is not in this log"
    );
    HostError::new(Kind::LogDamaged, detail)
}

/// Returns the number of the member that `directory` belongs to.
pub(super) fn member(directory: &Path) -> Result<u64, HostError> {
    let path = directory.join(MEMBER);
    let text =
        fs::read(&path).map_err(|cause| HostError::from_io(Kind::LogUnreadable, &path, &cause))?;
    let number = text
        .get(..16)
        .and_then(|digits| std::str::from_utf8(digits).ok())
        .and_then(|digits| u64::from_str_radix(digits, 16).ok());
    number
        .filter(|id| line(*id).as_bytes() == text)
        .ok_or_else(|| {
            let detail = format!("{}: it is not as it was written", path.display());
            HostError::new(Kind::LogDamaged, detail)
        })
}

fn clear(directory: &Path) -> io::Result<()> {
    match fs::remove_dir_all(directory) {
        Err(cause) if cause.kind() != ErrorKind::NotFound => Err(cause),
        _ => Ok(()),
    }
}

fn fill(directory: &Path, id: u64, before: Place) -> io::Result<()> {
    let state = HardState {
        term: before.term,
        commit: before.index,
        ..HardState::default()
    };
    DirBuilder::new().mode(0o700).create(directory)?;
    replace(&directory.join(MEMBER), &[line(id).as_bytes()])?;
    let log = directory.join(segments::name(before.index + 1));
    replace(&log, &[&record::begin(before, &[], &state)])
}

/// Returns the number with its checksum: a member with the number of another one could vote twice.
fn line(id: u64) -> String {
    format!("{id:016x} {:08x}\n", crc32(&id.to_be_bytes()))
}
