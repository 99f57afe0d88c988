//! The threads that make children, and that clean up after workloads for which no caller waits.
//!
//! A child gets its parent-death signal when the *thread* that made it ends. So threads that live as long as the
//! process make all children. They block all signals, which are for the threads of the interpreter.
//!
//! A thread waits until its child runs its command; meanwhile another thread takes the next job. There are as many
//! threads as children were ever needed at once, up to a few. A dead disk may hold a child and its thread for ever,
//! even after a kill; then one more thread starts.

use std::io;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, Sender};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use crate::cgroup::Group;
use crate::child::{self, Failed, Plan};
use crate::clone::{self, START};
use crate::mark::Mark;
use crate::pacing;
use crate::pids::Siblings;
use crate::registry::{self, Birth};
use crate::session::Whole;
use crate::sys::{self, Wait};

/// Pauses before a cleanup is tried again: short at first, long where a dead disk prevents it.
const RETRY: Duration = Duration::from_millis(10);
const RETRY_MOST: Duration = Duration::from_secs(2);
/// Time limit for a hanging child to die, before another thread replaces its own.
const DYING: Duration = Duration::from_secs(1);
const STACK: usize = 256 * 1024;
/// The most children that are made at once.
const AT_ONCE: usize = 4;

enum Job {
    Start(Box<Start>),
    Tidy(Remains),
}

/// A request for a child. The child's thread and the caller share its progress.
struct Start {
    plan: Plan,
    progress: Arc<Progress>,
    answer: Sender<Result<Child, Failed>>,
}

struct Progress {
    birth: Arc<Birth>,
    began: OnceLock<Instant>,
}

/// A command that runs, and the init of its namespace of numbers if that is new.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Started {
    pub(crate) pid: i32,
    pub(crate) init: Option<i32>,
}

/// A started child, which is ended if no caller takes it.
struct Child(Option<Started>);

impl Drop for Child {
    fn drop(&mut self) {
        if let Some(Started { pid, init }) = self.0 {
            tidy(Remains {
                pid: Some(pid),
                init,
                ..Remains::default()
            });
        }
    }
}

/// The jobs, which one thread at a time takes.
struct Desk {
    jobs: Receiver<Job>,
    remains: Vec<Remains>,
}

#[derive(Clone)]
struct Starter {
    /// The process of these threads: a copy made by fork does not have them.
    process: u32,
    inbox: Sender<Job>,
    desk: Arc<Mutex<Desk>>,
    /// Requested children that have not started yet.
    wanted: Arc<AtomicUsize>,
    threads: Arc<AtomicUsize>,
}

static STARTER: Mutex<Option<Starter>> = Mutex::new(None);

/// Starts a plan and returns the numbers of its processes, which are then owned.
pub(crate) fn start(plan: Plan) -> Result<Started, Failed> {
    let siblings = plan.pids().map(|_| Siblings::new());
    let birth = Arc::new(Birth::new(siblings.transpose().map_err(Failed::Fork)?));
    let gone = || Failed::Fork(io::ErrorKind::BrokenPipe.into());
    let starter = starter().map_err(Failed::Fork)?;
    let threads = starter.threads.load(Ordering::Relaxed);
    if starter.wanted.fetch_add(1, Ordering::Relaxed) >= threads && threads < AT_ONCE {
        let _ = starter.hire(); // else the child waits for a thread
    }
    let (answer, answered) = mpsc::channel();
    let progress = Arc::new(Progress {
        birth,
        began: OnceLock::new(),
    });
    let wanted = Start {
        plan,
        progress: Arc::clone(&progress),
        answer,
    };
    starter
        .inbox
        .send(Job::Start(Box::new(wanted)))
        .map_err(|_| gone())?;
    loop {
        // Time that earlier requests take does not count.
        let spent = progress.began.get().map(Instant::elapsed);
        match answered.recv_timeout(START.saturating_sub(spent.unwrap_or_default())) {
            Ok(made) => return made.map(|mut child| child.0.take().unwrap_or_default()),
            Err(RecvTimeoutError::Disconnected) => return Err(gone()),
            Err(RecvTimeoutError::Timeout) if spent.is_some_and(|spent| spent >= START) => break,
            Err(RecvTimeoutError::Timeout) => {}
        }
    }
    for pid in progress.birth.pids() {
        let _ = sys::kill(pid, libc::SIGKILL);
    }
    if answered.recv_timeout(DYING).is_err() {
        let _ = starter.hire();
    }
    Err(Failed::Fork(io::ErrorKind::TimedOut.into()))
}

/// Reaps and removes the remains of a workload: at once if possible, else in a thread.
pub(crate) fn tidy(mut remains: Remains) {
    if !remains.tidy()
        && let Ok(starter) = starter()
    {
        let _ = starter.inbox.send(Job::Tidy(remains));
    }
}

fn starter() -> io::Result<Starter> {
    let mut current = STARTER.lock().unwrap_or_else(PoisonError::into_inner);
    let process = std::process::id();
    if let Some(starter) = current.as_ref().filter(|one| one.process == process) {
        return Ok(starter.clone());
    }
    let (inbox, jobs) = mpsc::channel();
    let remains = Vec::new();
    let starter = Starter {
        process,
        inbox,
        desk: Arc::new(Mutex::new(Desk { jobs, remains })),
        wanted: Arc::default(),
        threads: Arc::default(),
    };
    starter.hire()?;
    *current = Some(starter.clone());
    Ok(starter)
}

impl Starter {
    /// Starts one more thread for jobs. It never ends, because that would kill its children.
    fn hire(&self) -> io::Result<()> {
        let (desk, waiting) = (Arc::clone(&self.desk), Arc::clone(&self.wanted));
        let work = move || {
            sys::block_signals();
            child::drop_bounding_set();
            loop {
                let wanted = desk.lock().unwrap_or_else(PoisonError::into_inner).next();
                begin(*wanted, &waiting);
            }
        };
        thread::Builder::new()
            .name("swarmlet-starter".to_owned())
            .stack_size(STACK)
            .spawn(work)?;
        self.threads.fetch_add(1, Ordering::Relaxed);
        Ok(())
    }
}

impl Desk {
    /// Cleans up until a child is requested.
    fn next(&mut self) -> Box<Start> {
        let mut pause = RETRY;
        loop {
            let next = if self.remains.is_empty() {
                self.jobs.recv().map_err(|_| RecvTimeoutError::Disconnected)
            } else {
                self.jobs.recv_timeout(pause)
            };
            pause = match next {
                Err(RecvTimeoutError::Timeout) => (pause * 2).min(RETRY_MOST),
                _ => RETRY,
            };
            match next {
                Ok(Job::Start(wanted)) => return wanted,
                Ok(Job::Tidy(more)) => self.remains.push(more),
                Err(RecvTimeoutError::Timeout) => {}
                // The inbox is static and never dropped; ending would kill every workload.
                Err(RecvTimeoutError::Disconnected) => thread::park(),
            }
            self.remains.retain_mut(|left| !left.tidy());
        }
    }
}

/// Makes a child and sends the result. Ends and reaps a child that failed, later if a file system holds it.
fn begin(wanted: Start, waiting: &AtomicUsize) {
    let Start {
        plan,
        progress,
        answer,
    } = wanted;
    let _ = progress.began.set(Instant::now());
    registry::owned().expect(&progress.birth);
    let made = clone::begin(&plan, &progress.birth);
    registry::owned().born(&progress.birth);
    // This comes before the answer: the caller may request the next child at once, and this thread is free for it.
    waiting.fetch_sub(1, Ordering::Relaxed);
    let birth = &progress.birth;
    let [init, command] = birth.siblings.as_ref().map_or([None; 2], Siblings::pids);
    let pid = command.or(birth.pid());
    if let (Some(_), Some(child)) = (command, birth.pid()) {
        reap_child(child);
    }
    let child = Child(pid.map(|pid| Started { pid, init }));
    let made = match made {
        Ok(()) if birth.siblings.is_some() && command.is_none() => {
            Err(Failed::Fork(io::ErrorKind::Interrupted.into())) // the child was killed
        }
        other => other,
    };
    let _ = match made {
        Ok(()) => answer.send(Ok(child)),
        Err(failed) => {
            if let (Some(pid), Failed::At(..)) = (pid, &failed) {
                let _ = sys::wait(pid, Wait::Sleep); // the child is about to end by itself
            }
            drop(child);
            answer.send(Err(failed))
        }
    };
}

/// Ends and reaps a child whose only job was to make the command's process.
fn reap_child(pid: i32) {
    let _ = sys::kill(pid, libc::SIGKILL);
    let _ = sys::wait(pid, Wait::Sleep);
    let _ = sys::wait(pid, Wait::Reap);
    registry::owned().remove(pid);
}

/// The remains of a workload: a child to reap, a group to remove.
#[derive(Debug, Default)]
pub(crate) struct Remains {
    pub(crate) pid: Option<i32>,
    /// The init of its namespace of numbers.
    pub(crate) init: Option<i32>,
    pub(crate) group: Option<Group>,
    pub(crate) mark: Option<Mark>,
}

impl Remains {
    /// Cleans up as far as possible now; returns true when nothing is left.
    fn tidy(&mut self) -> bool {
        if let Some(pid) = self.pid {
            let whole = Whole {
                leader: pid,
                group: self.group.as_ref(),
                mark: self.mark,
                is_guest: false,
            };
            pacing::forget(pid);
            whole.kill();
            // The child has ended, even if other code reaped it.
            if !matches!(sys::wait(pid, Wait::Reap), Ok(None)) {
                registry::owned().remove(pid);
                self.pid = None;
            }
        }
        if let Some(init) = self.init {
            let _ = sys::kill(init, libc::SIGKILL);
            if !matches!(sys::wait(init, Wait::Reap), Ok(None)) {
                registry::owned().remove(init);
                self.init = None;
            }
        }
        if self.pid.is_none() && self.group.as_mut().is_none_or(Group::remove) {
            self.group = None;
        }
        self.pid.is_none() && self.init.is_none() && self.group.is_none()
    }
}
