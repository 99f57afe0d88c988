//! Watches, signals and reaps a workload process.

use std::io;
use std::os::fd::{AsRawFd, IntoRawFd, OwnedFd, RawFd};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::thread;

use crate::cgroup::Group;
use crate::mark::Mark;
use crate::pacing;
use crate::places::Own;
use crate::registry;
use crate::session::Whole;
use crate::starter::{self, Remains, Started};
use crate::sys::{self, Ended, Wait};

/// The mechanism of each protection of a process, by the field names of the node's profile.
pub type Applied = [(&'static str, &'static str); 6];

/// A spawned process, leader of its own session. Only this value waits for it.
///
/// When the process ends, everything that it left in its session or control group is killed. Only then is the process
/// reaped, after which its number can mean another one. If this value is dropped while the process runs, a thread of
/// this crate kills and reaps everything.
#[derive(Debug)]
pub struct Process {
    pid: i32,
    exit: OwnedFd,
    output: Mutex<[Output; 2]>,
    applied: Applied,
    own: Own,
    mark: Option<Mark>,
    /// Whether the process is a part of another workload, which ends what this one leaves.
    is_guest: bool,
    state: Mutex<State>,
}

#[derive(Debug)]
enum Output {
    Ours(OwnedFd),
    Handed(RawFd),
}

#[derive(Debug)]
struct State {
    ended: Option<Ending>,
    out_of_memory: Option<bool>,
    out_of_processes: Option<bool>,
    group: Option<Group>,
    /// The init of the workload's own namespace of process numbers.
    init: Option<i32>,
}

/// The end of a process.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Ending {
    /// The end that the kernel reported.
    Known(Ended),
    /// Other code in this process has reaped it.
    Lost,
}

impl Process {
    pub(crate) fn new(
        Started { pid, init }: Started,
        output: Option<[OwnedFd; 2]>,
        applied: Applied,
        own: Own,
        group: Option<Group>,
        mark: Option<Mark>,
    ) -> io::Result<Self> {
        match watch(pid) {
            Ok(exit) => Ok(Self {
                pid,
                exit,
                output: Mutex::new(
                    output.map_or([Output::Handed(-1), Output::Handed(-1)], |both| {
                        both.map(Output::Ours)
                    }),
                ),
                applied,
                own,
                mark,
                is_guest: false,
                state: Mutex::new(State {
                    ended: None,
                    out_of_memory: None,
                    out_of_processes: None,
                    group,
                    init,
                }),
            }),
            Err(cause) => {
                let pid = Some(pid);
                starter::tidy(Remains {
                    pid,
                    init,
                    group,
                    mark,
                });
                Err(cause)
            }
        }
    }

    /// Makes the value for a process that was started beside another; without `output` if the caller has that.
    pub(crate) fn guest(
        started: Started,
        output: Option<[OwnedFd; 2]>,
        applied: Applied,
    ) -> io::Result<Self> {
        let mut made = Self::new(started, output, applied, Own::default(), None, None)?;
        made.is_guest = true;
        Ok(made)
    }

    pub(crate) fn mark(&self) -> Option<Mark> {
        self.mark
    }

    /// Runs `use_it` with the control group, if there is one; returns `None` once the process has ended.
    pub(crate) fn with_group<T>(&self, use_it: impl FnOnce(Option<&Group>) -> T) -> Option<T> {
        let state = self.state();
        let runs = state.ended.is_none();
        runs.then(|| use_it(state.group.as_ref()))
    }

    /// Its process number, which is also that of its session.
    pub fn pid(&self) -> i32 {
        self.pid
    }

    /// A descriptor that is readable once the process ended. It stays ours.
    pub fn exit_fd(&self) -> RawFd {
        self.exit.as_raw_fd()
    }

    /// Hands over the read end of its standard output; the caller closes it.
    pub fn stdout_fd(&self) -> RawFd {
        self.hand_over(0)
    }

    /// Hands over the read end of its standard error; the caller closes it.
    pub fn stderr_fd(&self) -> RawFd {
        self.hand_over(1)
    }

    fn hand_over(&self, stream: usize) -> RawFd {
        let mut output = self.output.lock().unwrap_or_else(PoisonError::into_inner);
        let Some(slot) = output.get_mut(stream) else {
            return -1;
        };
        let handed = match std::mem::replace(slot, Output::Handed(-1)) {
            Output::Ours(descriptor) => descriptor.into_raw_fd(),
            Output::Handed(descriptor) => descriptor,
        };
        *slot = Output::Handed(handed);
        handed
    }

    /// The protections that the process really has.
    pub fn applied(&self) -> &Applied {
        &self.applied
    }

    /// Returns the id of its own control group of version 2, while that exists.
    pub fn cgroup_id(&self) -> Option<u64> {
        self.state().group.as_ref()?.id()
    }

    /// The shared places, such as `/tmp`, of which the process has its own.
    pub fn places(&self) -> &[&'static str] {
        &self.own.places
    }

    pub(crate) fn own(&self) -> &Own {
        &self.own
    }

    /// Returns `None` while the process runs, else its end.
    pub fn poll(&self) -> Option<Ending> {
        let mut state = self.state();
        if state.ended.is_none() {
            match sys::wait(self.pid, Wait::Peek) {
                Ok(None) => {}
                Ok(Some(ended)) => self.bury(&mut state, Ending::Known(ended)),
                Err(_) => self.bury(&mut state, Ending::Lost),
            }
        }
        state.ended
    }

    /// Whether the kernel killed a process of the workload for lack of memory; `None` when that is unknown, or while it
    /// runs.
    pub fn out_of_memory(&self) -> Option<bool> {
        self.state().out_of_memory
    }

    /// Whether the workload reached its limit of processes; `None` when that is unknown, or while it runs.
    pub fn out_of_processes(&self) -> Option<bool> {
        self.state().out_of_processes
    }

    /// Sends a signal to the whole workload; returns false when it has ended.
    pub fn signal(&self, number: i32) -> bool {
        let state = self.state();
        if state.ended.is_some() || !matches!(sys::wait(self.pid, Wait::Peek), Ok(None)) {
            return false;
        }
        let whole = self.whole(&state);
        if number == libc::SIGKILL {
            whole.kill();
        } else {
            pacing::wake(self.pid, number);
            whole.signal(number);
        }
        true
    }

    fn whole<'a>(&self, state: &'a State) -> Whole<'a> {
        Whole {
            leader: self.pid,
            group: state.group.as_ref(),
            mark: self.mark,
            is_guest: self.is_guest,
        }
    }

    /// Kills the processes that the leader left, and only then reaps the leader: until then no other process gets its
    /// number.
    fn bury(&self, state: &mut State, ending: Ending) {
        pacing::forget(self.pid);
        if ending != Ending::Lost {
            self.whole(state).kill();
            let _ = sys::wait(self.pid, Wait::Reap);
        }
        registry::owned().remove(self.pid);
        let group = state.group.as_ref();
        state.out_of_memory = group.and_then(Group::out_of_memory);
        state.out_of_processes = group.and_then(Group::out_of_processes);
        state.ended = Some(ending);
        let group = state.group.take();
        starter::tidy(Remains {
            init: state.init.take(),
            group,
            ..Remains::default()
        });
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        if self.poll().is_none() {
            let group = self.state().group.take();
            let init = self.state().init.take();
            let pid = Some(self.pid);
            let mark = self.mark;
            starter::tidy(Remains {
                pid,
                init,
                group,
                mark,
            });
        }
    }
}

/// Returns a descriptor that becomes readable when `pid` ends, without reaping it.
pub(crate) fn watch(pid: i32) -> io::Result<OwnedFd> {
    sys::pidfd_open(pid).or_else(|_| watch_by_thread(pid))
}

/// Does the same for kernels before 5.3, with a thread that waits for the end of the process.
pub(crate) fn watch_by_thread(pid: i32) -> io::Result<OwnedFd> {
    let bell = sys::eventfd()?;
    let ringing = bell.try_clone()?;
    thread::Builder::new()
        .name("swarmlet-watch".to_owned())
        .stack_size(64 * 1024)
        .spawn(move || {
            sys::block_signals();
            let _ = sys::wait(pid, Wait::Sleep);
            sys::eventfd_ring(&ringing);
        })?;
    Ok(bell)
}
