//! One member of the group that keeps the log, with its files and its threads.
//!
//! `swarmlet_quorum` decides, and this module writes. Only one thread waits for the disk, so that a disk that hangs
//! stops nothing but writes. Entries that are proposed during a sync share the next sync. Another thread counts time.
//! The owner carries the messages between members.

pub(crate) mod desk;
mod founding;
mod pace;
mod post;
mod segments;
pub(crate) mod told;
mod veil;

use std::io;
use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::{self, JoinHandle};

use desk::{Desk, Files, Job};
use segments::Segments;
use swarmlet_core::mesh::packet::MeshSecret as Secret;
use swarmlet_quorum::{Committed, Member, Start};
pub use swarmlet_quorum::{Members, Place, Role};
use veil::Veil;

use crate::error::{HostError, Kind};
use crate::sys;

const STACK: usize = 256 * 1024;

/// A running member.
pub struct Quorum {
    desk: Arc<Desk>,
    threads: Mutex<Vec<JoinHandle<()>>>,
}

/// The progress of a member, and the size of its files.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Status {
    /// Grows with each election.
    pub term: u64,
    /// The index of the last entry.
    pub last: u64,
    /// The index of the last entry that a majority has on disk.
    pub committed: u64,
    /// The last entry that each other member has, if this one leads.
    pub matched: Vec<(u64, u64)>,
    /// The first index in the files.
    pub first: u64,
    /// The bytes of all files together.
    pub bytes: u64,
    /// Writes that were synced since the start.
    pub syncs: u64,
}

impl Quorum {
    /// Makes `directory` for the member `id`, whose log continues after `before`, the last entry in its database.
    ///
    /// # Errors
    /// The directory exists already, or it cannot be written.
    pub fn found(directory: &Path, id: u64, before: Place) -> Result<(), HostError> {
        founding::found(directory, id, before)
    }

    /// Makes the log of a closed member continue after `before`, for a database that is a copy of another member's.
    ///
    /// # Errors
    /// The files are damaged, the copy is older than they are, or the disk refuses.
    pub fn begin_anew(directory: &Path, before: Place) -> Result<(), HostError> {
        founding::begin_anew(directory, before)
    }

    /// Starts a member from its directory, for a database that shows the entries up to `applied`; `members` are those
    /// at that entry. A member that only votes has no database: its owner stores such an entry and the members there.
    ///
    /// # Errors
    /// The files are damaged, do not hold that entry, or the disk refuses.
    pub fn open(
        directory: &Path,
        applied: Place,
        members: Members,
        votes_only: bool,
    ) -> Result<Self, HostError> {
        let id = founding::member(directory)?;
        let (files, found) = Segments::open(directory)?;
        let start = Start {
            id,
            applied,
            members,
            before: found.before,
            entries: found.entries,
            state: found.state,
            origin: random()?,
            votes_only,
        };
        let member = Member::new(start).map_err(|_| founding::not_here(directory, applied))?;
        let fails = |cause| HostError::from_io(Kind::LogStopped, directory, &cause);
        let desk = Arc::new(Desk::new(member, facts(&files, 0)).map_err(fails)?);
        // The member may have stood for election, which must be written.
        desk.ask(|_| ());
        let (disk, time) = (Arc::clone(&desk), Arc::clone(&desk));
        let threads = vec![
            spawn("swarmlet-log", move || write(&disk, files)).map_err(fails)?,
            spawn("swarmlet-quorum", move || pace::keep(&time)).map_err(fails)?,
        ];
        Ok(Self {
            desk,
            threads: Mutex::new(threads),
        })
    }

    /// Returns a descriptor that is readable while there is something for the owner.
    pub fn event_fd(&self) -> i32 {
        self.desk.bell()
    }

    /// Proposes an entry; returns false if this member does not lead, has too much in progress, or has ended.
    pub fn propose(&self, ticket: u64, entry: Vec<u8>) -> bool {
        self.desk.offer(|member| member.propose(ticket, entry))
    }

    /// Requests a read that includes every change that was confirmed before; returns false if this member cannot tell.
    pub fn read(&self, ticket: u64) -> bool {
        self.desk.offer(|member| member.read(ticket))
    }

    /// Returns the tickets of reads that may be answered; each once.
    pub fn readable(&self) -> Vec<u64> {
        self.desk.readable()
    }

    /// Returns up to `most` committed entries, oldest first.
    ///
    /// # Errors
    /// The member failed. This error comes once, after all entries that were committed before.
    pub fn take(&self, most: usize) -> Result<Vec<Committed>, HostError> {
        self.desk.take(most)
    }

    /// Records that the database shows all entries up to `index`.
    pub fn applied(&self, index: u64) {
        self.desk.ask(|member| member.applied(index));
    }

    /// Records that the database has all entries up to `index` on its disk, so that the log need not keep them.
    pub fn durable(&self, index: u64) {
        self.desk.drop_to(index);
    }

    /// Proposes the members of the group, with an entry that describes them.
    pub fn change(&self, ticket: u64, voters: &[u64], standbys: &[u64], entry: &[u8]) -> bool {
        self.desk
            .offer(|member| member.change(ticket, voters, standbys, entry))
    }

    /// Hands the lead over to `to`, or to the member with the newest log.
    pub fn hand_over(&self, to: Option<u64>) {
        self.desk.ask(|member| member.hand_over(to));
    }

    /// Returns the leader.
    pub fn role(&self) -> Role {
        self.desk.role()
    }

    /// Sets the other members that only vote, and the secret that encrypts entries for them. Such a member does not
    /// have the secret.
    pub fn spare(&self, secret: [u8; 32], members: &[u64]) {
        self.desk.spare(Veil::new(Secret::new(secret), members));
        self.desk
            .ask(|member| member.set_voting_only(members.iter().copied()));
    }

    /// Returns messages for other members, each with the number of its member.
    pub fn outgoing(&self) -> Vec<(u64, Vec<u8>)> {
        self.desk.outgoing()
    }

    /// Handles a message from another member, whatever its bytes are.
    pub fn receive(&self, message: &[u8]) {
        self.desk.receive(message);
    }

    /// Returns the tickets whose entries will never be committed; each once.
    pub fn lost(&self) -> Vec<u64> {
        self.desk.lost()
    }

    /// Returns the members that need a copy of the database; each once until [`Quorum::shipped`].
    pub fn lacking(&self) -> Vec<u64> {
        self.desk.lacking()
    }

    /// Records whether a copy of the database reached member `to`.
    pub fn shipped(&self, to: u64, is_there: bool) {
        self.desk.shipped(to, is_there);
    }

    /// Returns the progress of the member.
    pub fn status(&self) -> Status {
        self.desk.status()
    }

    /// Refuses further proposals, and waits until the disk has finished the earlier ones.
    pub fn close(&self) {
        self.desk.close();
        let mut threads = self.threads.lock().unwrap_or_else(PoisonError::into_inner);
        for thread in threads.drain(..) {
            // The thread cannot have panicked, because panics in the member are caught.
            let _ = thread.join();
        }
    }
}

impl Drop for Quorum {
    /// Lets the disk finish without waiting for it.
    fn drop(&mut self) {
        self.desk.close();
    }
}

fn spawn(name: &str, work: impl FnOnce() + Send + 'static) -> io::Result<JoinHandle<()>> {
    thread::Builder::new()
        .name(name.to_owned())
        .stack_size(STACK)
        .spawn(work)
}

/// Does the jobs for the disk, until the member ends.
fn write(desk: &Desk, mut files: Segments) {
    sys::block_signals();
    let mut syncs = 0;
    while let Some(job) = desk.next() {
        let done = match &job {
            Job::Write(write) => files.add(write),
            Job::DropTo(index) => files.drop_to(*index),
        };
        if let Err(cause) = done {
            return desk.fail(cause);
        }
        syncs += u64::from(matches!(job, Job::Write(_)));
        desk.note(facts(&files, syncs));
        if let Job::Write(write) = job {
            desk.ask(|member| member.written(write.number));
        }
    }
}

fn facts(files: &Segments, syncs: u64) -> Files {
    Files {
        first: files.first(),
        bytes: files.bytes(),
        syncs,
    }
}

fn random() -> Result<u64, HostError> {
    let mut bytes = [0; 8];
    getrandom::fill(&mut bytes)
        .map_err(|cause| HostError::new(Kind::RandomUnavailable, cause.to_string()))?;
    Ok(u64::from_be_bytes(bytes))
}
