//! The state that the threads of a member share: the member itself, the jobs for its disk, and the results for its
//! owner.

use std::fs::File;
use std::io::{self, Read, Write as _};
use std::os::fd::{AsRawFd, RawFd};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use swarmlet_quorum::{Committed, Member, Role, Write};

use super::Status;
use super::post::{self, Post};
use super::told::Told;
use super::veil::Veil;
use crate::error::{HostError, Kind};
use crate::sys;

/// Bytes of the newest entries that stay for members which are a little behind: the next leader can then send them
/// these entries instead of a copy of its database.
const TAIL: u64 = 4 << 20;

/// A member, and the threads that wait for it.
pub(crate) struct Desk {
    state: Mutex<State>,
    /// Wakes the thread of the disk.
    work: Condvar,
    /// Wakes the thread of the clock: there are other members, or this one ends.
    company: Condvar,
    /// Readable while there is something for the owner.
    bell: File,
}

struct State {
    member: Member,
    /// Everything that the next sync writes.
    write: Option<Write>,
    /// The index up to which no file is needed, and the index up to which such files were removed.
    droppable: u64,
    dropped: u64,
    told: Told,
    /// Tickets whose entries will never be committed, because other committed entries took their places.
    lost: Vec<u64>,
    /// Reads by their tickets, and the entry that the database must show before each is answered.
    reads: Vec<(u64, u64)>,
    post: Post,
    veil: Arc<Veil>,
    is_role_new: bool,
    has_others: bool,
    /// The reason why the member failed, until the owner took it.
    failure: Option<HostError>,
    has_failed: bool,
    is_closing: bool,
    rings: bool,
    files: Files,
}

/// The state of the files.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Files {
    pub first: u64,
    pub bytes: u64,
    pub syncs: u64,
}

/// A job for the disk.
pub(crate) enum Job {
    Write(Write),
    DropTo(u64),
}

impl Desk {
    pub fn new(member: Member, files: Files) -> io::Result<Self> {
        let state = State {
            has_others: member.has_others(),
            member,
            write: None,
            droppable: 0,
            dropped: 0,
            told: Told::default(),
            lost: Vec::new(),
            reads: Vec::new(),
            post: Post::default(),
            veil: Arc::default(),
            is_role_new: false,
            failure: None,
            has_failed: false,
            is_closing: false,
            rings: false,
            files,
        };
        Ok(Self {
            state: Mutex::new(state),
            work: Condvar::new(),
            company: Condvar::new(),
            bell: File::from(sys::eventfd()?),
        })
    }

    pub fn bell(&self) -> RawFd {
        self.bell.as_raw_fd()
    }

    /// Runs `question` with the member, and collects the work that follows. Returns `None` if the member has failed.
    pub fn ask<T>(&self, question: impl FnOnce(&mut Member) -> T) -> Option<T> {
        self.ask_in(self.state(), question)
    }

    fn ask_in<T>(
        &self,
        mut state: MutexGuard<'_, State>,
        question: impl FnOnce(&mut Member) -> T,
    ) -> Option<T> {
        if state.has_failed {
            return None;
        }
        let had_others = state.has_others;
        // The library panics in a state that it thinks impossible. That must not end the process.
        let answer = catch_unwind(AssertUnwindSafe(|| {
            let answer = question(&mut state.member);
            state.follow();
            answer
        }));
        if answer.is_err() {
            let detail = "the rules of agreement were broken; the program's output says how";
            state.fail(HostError::new(Kind::LogStopped, detail));
        }
        if state.has_others != had_others {
            self.company.notify_all();
        }
        self.tell(&mut state);
        answer.ok()
    }

    /// Runs `question` with the member, unless it is being closed; returns whether the member accepted.
    pub fn offer(&self, question: impl FnOnce(&mut Member) -> bool) -> bool {
        let state = self.state();
        !state.is_closing && self.ask_in(state, question) == Some(true)
    }

    /// Drops the log up to `index`, except for entries that others may need.
    pub fn drop_to(&self, index: u64) {
        let dropped = self.ask(|member| {
            let spared = member.has_others().then(|| member.before_newest(TAIL));
            member.drop_to(spared.map_or(index, |most| index.min(most)))
        });
        if let Some(index) = dropped {
            self.state().droppable = index;
            self.work.notify_all();
        }
    }

    /// Returns committed entries, oldest first; after the last one, once, the reason why the member failed.
    pub fn take(&self, most: usize) -> Result<Vec<Committed>, HostError> {
        let mut state = self.state();
        let taken = state.told.take(most);
        let failure = state.failure.take_if(|_| taken.is_empty() && most > 0);
        self.tell(&mut state);
        failure.map_or(Ok(taken), Err)
    }

    pub fn status(&self) -> Status {
        let state = self.state();
        Status {
            term: state.member.role().term,
            last: state.member.last().index,
            committed: state.member.committed(),
            matched: state.member.matched(),
            first: state.files.first,
            bytes: state.files.bytes,
            syncs: state.files.syncs,
        }
    }

    /// Returns the leader; none while this member is being closed or has failed.
    pub fn role(&self) -> Role {
        let mut state = self.state();
        state.is_role_new = false;
        self.tell(&mut state);
        let role = state.member.role();
        if state.has_ended() {
            Role {
                term: role.term,
                ..Role::default()
            }
        } else {
            role
        }
    }

    /// Returns messages for other members, each with the number of its member.
    pub fn outgoing(&self) -> Vec<(u64, Vec<u8>)> {
        let (messages, veil) = self.take_from(|state| (state.post.take(), Arc::clone(&state.veil)));
        let covered = messages.into_iter().filter_map(|one| veil.cover(one));
        covered.map(|one| (one.to, post::pack(&one))).collect()
    }

    /// Handles a message from another member; drops it when it makes no sense, or comes too late.
    pub fn receive(&self, message: &[u8]) {
        let veil = Arc::clone(&self.state().veil);
        if let Some(message) = post::unpack(message).and_then(|one| veil.lift(one)) {
            let goes_on = |member: &mut Member| {
                member.receive(message);
                !member.has_forgotten()
            };
            if !self.offer(goes_on) && self.ask(|member| member.has_forgotten()) == Some(true) {
                let detail =
                    "it lacks entries that it had confirmed, so its files are an older copy";
                self.fail(HostError::new(Kind::LogDamaged, detail));
            }
        }
    }

    /// Sets the members that only vote.
    pub(super) fn spare(&self, veil: Veil) {
        self.state().veil = Arc::new(veil);
    }

    /// Returns the tickets whose entries will never be committed; each once.
    pub fn lost(&self) -> Vec<u64> {
        std::mem::take(&mut self.state().lost)
    }

    /// Returns the tickets of reads that may be answered; each once.
    pub fn readable(&self) -> Vec<u64> {
        self.take_from(|state| {
            let shown = state.member.shown();
            let mut able = Vec::new();
            state.reads.retain(|(ticket, index)| {
                let must_wait = *index > shown;
                able.extend((!must_wait).then_some(*ticket));
                must_wait
            });
            able
        })
    }

    /// Returns the members that need a copy of the database; each once until [`Desk::shipped`].
    pub fn lacking(&self) -> Vec<u64> {
        self.take_from(|state| state.post.lacking())
    }

    /// Records whether a copy reached member `to`.
    pub fn shipped(&self, to: u64, is_there: bool) {
        self.state().post.shipped(to);
        self.ask(|member| member.shipped(to, is_there));
    }

    fn take_from<T>(&self, what: impl FnOnce(&mut State) -> T) -> T {
        let mut state = self.state();
        let taken = what(&mut state);
        self.tell(&mut state);
        taken
    }

    /// Refuses further proposals; the thread of the disk ends after the remaining jobs.
    pub fn close(&self) {
        self.state().is_closing = true;
        self.work.notify_all();
        self.company.notify_all();
    }

    /// Waits for a job; returns `None` once the member is closed or has failed.
    pub fn next(&self) -> Option<Job> {
        let mut state = self.state();
        loop {
            if state.has_failed {
                return None;
            }
            if let Some(write) = state.write.take() {
                return Some(Job::Write(write));
            }
            if state.droppable > state.dropped {
                state.dropped = state.droppable;
                return Some(Job::DropTo(state.dropped));
            }
            if state.is_closing {
                return None;
            }
            state = self
                .work
                .wait(state)
                .unwrap_or_else(PoisonError::into_inner);
        }
    }

    /// Waits until there are other members; returns false once this one ends.
    pub fn wait_for_others(&self) -> bool {
        let is_alone = |state: &mut State| !state.has_others && !state.has_ended();
        let state = self.company.wait_while(self.state(), is_alone);
        !state.unwrap_or_else(PoisonError::into_inner).has_ended()
    }

    /// Waits for `time`; returns false once this member ends.
    pub fn rest(&self, time: Duration) -> bool {
        let goes_on = |state: &mut State| !state.has_ended();
        let rested = self.company.wait_timeout_while(self.state(), time, goes_on);
        !rested.unwrap_or_else(PoisonError::into_inner).0.has_ended()
    }

    /// Records the state of the files after a job.
    pub fn note(&self, files: Files) {
        self.state().files = files;
    }

    pub fn fail(&self, cause: HostError) {
        let mut state = self.state();
        state.fail(cause);
        self.tell(&mut state);
    }

    /// Wakes the disk's thread and the owner if there is something for them.
    fn tell(&self, state: &mut State) {
        if state.write.is_some() || state.has_failed {
            self.work.notify_all();
        }
        let has_news = state.has_news();
        // Neither can fail: the counter is one or zero.
        if has_news && !state.rings {
            let _ = (&self.bell).write(&1_u64.to_ne_bytes());
        } else if !has_news && state.rings {
            let _ = (&self.bell).read(&mut [0; 8]);
        }
        state.rings = has_news;
    }

    fn state(&self) -> MutexGuard<'_, State> {
        // A member that panicked is not used again, and nothing else under this lock can be half changed.
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    /// Collects the work that the member requests.
    fn follow(&mut self) {
        loop {
            let work = self.member.work();
            self.member.offer_database();
            let is_idle = work.write.is_none() && work.committed.is_empty();
            match (&mut self.write, work.write) {
                (Some(earlier), Some(later)) => earlier.join(later),
                (none, Some(write)) => *none = Some(write),
                _ => {}
            }
            if work.committed.iter().any(|one| one.members.is_some()) {
                self.has_others = self.member.has_others();
            }
            self.told.add(work.committed);
            self.told.is_held = self.member.is_spreading_votes();
            self.lost.extend(work.lost);
            self.reads.extend(work.readable);
            self.post.put(work.send);
            self.is_role_new |= work.role.is_some();
            if is_idle {
                return;
            }
        }
    }

    /// Returns whether there is something for the owner.
    fn has_news(&self) -> bool {
        let is_quiet = self.told.is_empty() && self.post.is_empty() && !self.is_role_new;
        let shown = self.member.shown();
        let is_readable = self.reads.iter().any(|(_, index)| *index <= shown);
        !is_quiet || is_readable || self.failure.is_some()
    }

    fn has_ended(&self) -> bool {
        self.is_closing || self.has_failed
    }

    fn fail(&mut self, cause: HostError) {
        if !self.has_failed {
            self.has_failed = true;
            self.failure = Some(cause);
            self.write = None;
            self.told.is_held = false;
        }
    }
}
