//! Limits processor time where no control group can: a workload that used up its share is stopped until it has earned
//! more. For other programs on the machine this has the same effect as a group; the workload runs in short turns.
//!
//! Workloads in control groups are stopped too while containers have a part of what is lent: no group holds both.
//!
//! One thread does this for all workloads, and runs only while any of them needs it.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use crate::mark::Mark;
use crate::procs::{self, Stat};
use crate::session::Whole;
use crate::sys;

/// The name of this mechanism in reports.
pub(crate) const HOW: &str = "pauses";
/// Pauses between two checks: while a workload uses the processor, and while none does.
const LOOK: Duration = Duration::from_millis(100);
const IDLE_LOOK: Duration = Duration::from_millis(250);
/// Seconds of its share that a workload may save up, and may overdraw: after a quiet time it gets neither a long turn
/// nor a long rest.
const SAVED_S: f64 = 0.25;
const OVERDRAWN_S: f64 = 1.0;

/// A workload's share of the processors, and the time that it has left.
#[derive(Debug)]
pub(crate) struct Budget {
    cores: f64,
    left_s: f64,
}

impl Budget {
    pub(crate) fn new(cores: f64) -> Self {
        let left_s = cores * SAVED_S;
        Self { cores, left_s }
    }

    /// Records that `spent_s` of processor time were used in `passed_s`; returns whether the workload must rest now.
    pub(crate) fn settle(&mut self, passed_s: f64, spent_s: f64) -> bool {
        let earned = (self.left_s + passed_s * self.cores).min(self.cores * SAVED_S);
        self.left_s = (earned - spent_s).max(-self.cores * OVERDRAWN_S);
        self.left_s < 0.0
    }
}

/// A workload with limited processor time.
#[derive(Debug)]
struct Paced {
    leader: i32,
    mark: Option<Mark>,
    /// `None` where a control group limits it.
    budget: Option<Budget>,
    /// Processor time of all its processes at the last check.
    used_s: f64,
    seen: Instant,
    is_overdrawn: bool,
    rests: bool,
    /// Whether the agent has stopped it; then only the agent continues it.
    is_paused: bool,
}

static PACED: Mutex<Pacer> = Mutex::new(Pacer {
    thread_of: 0,
    lent: None,
    left: None,
    shared: None,
    workloads: Vec::new(),
});

struct Pacer {
    /// The process whose thread checks the workloads; 0 for none. A copy made by fork has no such thread.
    thread_of: u32,
    /// The cores that the node lends, and those that its containers leave.
    lent: Option<f64>,
    left: Option<f64>,
    /// The share of all workloads together, and the time of its last check.
    shared: Option<(Budget, Instant)>,
    workloads: Vec<Paced>,
}

fn pacer() -> MutexGuard<'static, Pacer> {
    PACED.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Limits a workload to `cores` from now on, unless a control group does, and all workloads together to `lent`. The
/// leader must not be reaped before [`forget`].
pub(crate) fn hold(leader: i32, mark: Option<Mark>, cores: Option<f64>, lent: Option<f64>) {
    let mut pacer = pacer();
    if pacer.workloads.is_empty() {
        pacer.lent = lent;
        pacer.share();
    }
    pacer.workloads.push(Paced {
        leader,
        mark,
        budget: cores.map(Budget::new),
        used_s: 0.0,
        seen: Instant::now(),
        is_overdrawn: false,
        rests: false,
        is_paused: false,
    });
    begin(&mut pacer);
}

/// Limits all workloads together to the `cores` that containers leave them; with `None` they have all that is lent.
pub fn leave_processors(cores: Option<f64>) {
    let mut pacer = pacer();
    pacer.left = cores;
    pacer.share();
    begin(&mut pacer);
}

impl Pacer {
    fn share(&mut self) {
        let cores = self.left.or(self.lent);
        self.shared = cores.map(|cores| (Budget::new(cores), Instant::now()));
    }

    fn is_needed(&self) -> bool {
        let needs = |one: &Paced| self.left.is_some() || one.budget.is_some() || one.rests;
        self.workloads.iter().any(needs)
    }
}

/// Starts the thread if it is needed and does not run.
fn begin(pacer: &mut Pacer) {
    let here = std::process::id();
    if pacer.thread_of != here && pacer.is_needed() {
        let thread = thread::Builder::new()
            .name("swarmlet-pacer".to_owned())
            .stack_size(128 * 1024);
        let started = thread.spawn(|| {
            sys::block_signals();
            while let Some(pause) = look() {
                thread::sleep(pause);
            }
        });
        pacer.thread_of = if started.is_ok() { here } else { 0 };
    }
}

/// Stops limiting a workload that has ended; its leader may be reaped then.
pub(crate) fn forget(leader: i32) {
    pacer().workloads.retain(|one| one.leader != leader);
}

/// Ends a rest, so that the workload can handle `signal`; its limit applies again afterwards. Call it before sending.
pub(crate) fn wake(leader: i32, signal: i32) {
    let mut pacer = pacer();
    let Some(one) = pacer.workloads.iter_mut().find(|one| one.leader == leader) else {
        return;
    };
    if matches!(signal, libc::SIGSTOP | libc::SIGCONT) {
        one.is_paused = signal == libc::SIGSTOP;
    }
    if one.rests {
        one.budget = one.budget.as_ref().map(|old| Budget::new(old.cores));
        one.rest(false);
    }
}

/// Checks all workloads once, and returns the pause until the next check; `None` when no workload needs it.
fn look() -> Option<Duration> {
    let mut pacer = pacer();
    if !pacer.is_needed() {
        pacer.thread_of = 0;
        return None;
    }
    let mut used = vec![0.0; pacer.workloads.len()];
    procs::each(|pid| {
        let mark = Mark::of(pid);
        let owner = pacer.workloads.iter().position(|one| one.has(pid, mark));
        if let Some(place) = owner.and_then(|owner| used.get_mut(owner)) {
            *place += procs::processor_s(pid).unwrap_or(0.0);
        }
    });
    let now = Instant::now();
    let seen = pacer.workloads.iter_mut().zip(used);
    let spent_s: f64 = seen.map(|(one, used_s)| one.spend(used_s, now)).sum();
    let all_rest = pacer.shared.as_mut().is_some_and(|(budget, seen)| {
        let passed_s = (now - *seen).as_secs_f64();
        *seen = now;
        budget.settle(passed_s, spent_s)
    });
    let mut is_quiet = spent_s == 0.0;
    for one in &mut pacer.workloads {
        let rests = all_rest || one.is_overdrawn;
        is_quiet &= !rests;
        // Every check signals the whole workload: it may have started more processes in the meantime.
        if rests || one.rests {
            one.rest(rests);
        }
    }
    Some(if is_quiet { IDLE_LOOK } else { LOOK })
}

impl Paced {
    fn has(&self, pid: i32, mark: Option<Mark>) -> bool {
        match self.mark {
            Some(own) => mark == Some(own),
            None => Stat::of(pid).is_some_and(|stat| stat.session == self.leader),
        }
    }

    /// Subtracts the workload's use of processors from its budget, and returns the use since the last check.
    fn spend(&mut self, used_s: f64, now: Instant) -> f64 {
        let passed_s = (now - self.seen).as_secs_f64();
        // The time of a process that ended is lost if no parent waited for it.
        let spent_s = (used_s - self.used_s).max(0.0);
        (self.seen, self.used_s) = (now, used_s);
        let budget = self.budget.as_mut();
        self.is_overdrawn = budget.is_some_and(|budget| budget.settle(passed_s, spent_s));
        spent_s
    }

    fn rest(&mut self, rests: bool) {
        let whole = Whole {
            leader: self.leader,
            group: None,
            mark: self.mark,
            is_guest: false,
        };
        if !self.is_paused {
            whole.signal(if rests { libc::SIGSTOP } else { libc::SIGCONT });
        }
        self.rests = rests;
    }
}
