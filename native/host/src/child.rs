//! Runs the steps of a new child until its exec.
//!
//! The child may share the memory of a process with threads, so it may only call async-signal-safe functions: no
//! allocation, no locks, nothing of Rust's runtime. The parent prepares everything that needs memory in [`Plan`], and
//! the child only reads it. The child reports a failed step and its errno through a pipe that exec closes.
//!
//! Listed for `unsafe`.

#![allow(unsafe_code)]

use std::ffi::CString;
use std::fs;
use std::io;
use std::os::fd::{AsRawFd, OwnedFd, RawFd};
use std::ptr;
use std::sync::atomic::AtomicI32;

use crate::cgroup::Entrances;
use crate::landlock;
use crate::mark;
use crate::network::Network;
use crate::pids::{self, Pids};
use crate::places::Places;
use crate::registry::Birth;
use crate::sys;
use crate::userns::WAITS;

/// More capabilities than any kernel has; the first unknown one ends the loop.
const CAPABILITIES_MAX: libc::c_ulong = 64;
/// Signals are numbered from 1 to this.
const SIGNAL_MAX: libc::c_int = 64;
/// The last descriptor to close on a kernel that cannot mark a range, if the open ones cannot be listed either.
const DESCRIPTORS_MAX: RawFd = 1 << 16;

// 32-bit ARM kept its 16-bit calls under the plain names.
#[cfg(any(target_arch = "arm", target_arch = "x86"))]
const SYS_SET_IDS: [libc::c_long; 3] = [
    libc::SYS_setgroups32,
    libc::SYS_setresgid32,
    libc::SYS_setresuid32,
];
#[cfg(not(any(target_arch = "arm", target_arch = "x86")))]
const SYS_SET_IDS: [libc::c_long; 3] = [
    libc::SYS_setgroups,
    libc::SYS_setresgid,
    libc::SYS_setresuid,
];

/// A step on the way to exec.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
pub(crate) enum Step {
    Session = 1,
    Group,
    Streams,
    Directory,
    Places,
    Network,
    Processes,
    Limits,
    User,
    Capabilities,
    ParentDeath,
    NoNewPrivileges,
    Files,
    Signals,
    SystemCalls,
    Exec,
}

impl Step {
    const ALL: [Step; 16] = [
        Step::Session,
        Step::Group,
        Step::Streams,
        Step::Directory,
        Step::Places,
        Step::Network,
        Step::Processes,
        Step::Limits,
        Step::User,
        Step::Capabilities,
        Step::ParentDeath,
        Step::NoNewPrivileges,
        Step::Files,
        Step::Signals,
        Step::SystemCalls,
        Step::Exec,
    ];

    /// Returns the step with this number in a report.
    pub(crate) fn known(number: u8) -> Option<Self> {
        Self::ALL.into_iter().find(|step| *step as u8 == number)
    }

    /// Describes the step, for the detail of an error.
    pub(crate) fn words(self) -> &'static str {
        match self {
            Step::Session => "making a session",
            Step::Group => "entering the control group",
            Step::Streams => "connecting its input and output",
            Step::Directory => "entering the directory",
            Step::Places => "making its own mounts",
            Step::Network => "keeping it from the network",
            Step::Processes => "hiding other processes",
            Step::Limits => "setting resource limits",
            Step::User => "changing the user",
            Step::Capabilities => "dropping capabilities",
            Step::ParentDeath => "tying it to the agent's life",
            Step::NoNewPrivileges => "giving up new privileges",
            Step::Files => "restricting files",
            Step::Signals => "resetting signals",
            Step::SystemCalls => "restricting system calls",
            Step::Exec => "starting the command",
        }
    }
}

/// Everything that the child needs, prepared by its parent.
pub(crate) struct Plan {
    /// Paths to try in turn, as `execvp` would.
    pub(crate) candidates: Vec<CString>,
    pub(crate) argv: Vec<CString>,
    pub(crate) env: Vec<CString>,
    /// The working directory, open.
    pub(crate) directory: OwnedFd,
    pub(crate) stdin: OwnedFd,
    pub(crate) stdout: OwnedFd,
    pub(crate) stderr: OwnedFd,
    /// Whether the streams are a terminal, which becomes that of the child's session.
    pub(crate) is_terminal: bool,
    /// The control groups to enter.
    pub(crate) entrances: Entrances,
    /// Each resource with its limits.
    pub(crate) limits: Vec<(libc::c_int, libc::rlimit)>,
    /// The child's own versions of places that all users share.
    pub(crate) places: Option<Places>,
    pub(crate) network: Network,
    /// The mark of the workload's processes: soft and hard limit on file locks.
    pub(crate) mark: Option<[u64; 2]>,
    /// User and group to become.
    pub(crate) user: Option<(u32, u32)>,
    /// Further groups of that user.
    pub(crate) groups: Vec<libc::gid_t>,
    /// Whether to give up all further groups, where that is possible.
    pub(crate) drop_groups: bool,
    pub(crate) ruleset: Option<OwnedFd>,
    pub(crate) filter: Option<&'static [libc::sock_filter]>,
}

impl Plan {
    /// Returns the command's namespace of process numbers, unless it shares ours.
    pub(crate) fn pids(&self) -> Option<&Pids> {
        self.places.as_ref()?.pids()
    }
}

/// The reason why no child runs.
#[derive(Debug)]
pub(crate) enum Failed {
    /// No child was made, or it did not answer in time.
    Fork(io::Error),
    /// This step of the child failed.
    At(Step, io::Error),
}

/// The pointers of a plan, in the form the kernel wants them.
pub(crate) struct Raw {
    candidates: Vec<*const libc::c_char>,
    argv: Vec<*const libc::c_char>,
    env: Vec<*const libc::c_char>,
    home: Option<[RawFd; 2]>,
    entrances: Vec<RawFd>,
    filter: libc::sock_fprog,
    directory: RawFd,
    streams: [RawFd; 3],
    ruleset: Option<RawFd>,
    parent: libc::pid_t,
    report: RawFd,
    /// The agent's end of the pipe for reports.
    listener: RawFd,
    /// The places for the numbers of the init and the command, where the child makes these.
    siblings: Option<*const [AtomicI32; 2]>,
    /// For kernels that cannot mark a range: no descriptor has this number or a higher one.
    descriptors_end: RawFd,
}

fn terminated(texts: &[CString]) -> Vec<*const libc::c_char> {
    texts
        .iter()
        .map(|text| text.as_ptr())
        .chain(std::iter::once(ptr::null()))
        .collect()
}

impl Raw {
    pub(crate) fn new(plan: &Plan, [listener, report]: [&OwnedFd; 2], birth: &Birth) -> Self {
        let filter = plan.filter.unwrap_or_default();
        let Entrances { home, others } = &plan.entrances;
        Self {
            candidates: terminated(&plan.candidates),
            argv: terminated(&plan.argv),
            env: terminated(&plan.env),
            home: home
                .as_ref()
                .map(|both| both.each_ref().map(AsRawFd::as_raw_fd)),
            entrances: others.iter().map(AsRawFd::as_raw_fd).collect(),
            filter: libc::sock_fprog {
                len: filter.len() as u16,
                filter: filter.as_ptr().cast_mut(),
            },
            directory: plan.directory.as_raw_fd(),
            streams: [&plan.stdin, &plan.stdout, &plan.stderr].map(AsRawFd::as_raw_fd),
            ruleset: plan.ruleset.as_ref().map(AsRawFd::as_raw_fd),
            parent: std::process::id() as libc::pid_t,
            report: report.as_raw_fd(),
            listener: listener.as_raw_fd(),
            siblings: birth
                .siblings
                .as_ref()
                .map(|both| ptr::from_ref(both.places())),
            descriptors_end: descriptors_end(),
        }
    }

    /// Returns the directory of the group in which the child may be made.
    pub(crate) fn home(&self) -> Option<RawFd> {
        self.home.map(|[directory, _]| directory)
    }
}

/// Returns a number above all open descriptors, with room for those that other threads open in the meantime (exec
/// closes them anyway). Returns 0 where the kernel can mark a range.
pub(crate) fn descriptors_end() -> RawFd {
    if sys::mark_from(u32::MAX) {
        return 0;
    }
    let highest = fs::read_dir("/proc/self/fd").ok().and_then(|entries| {
        entries
            .filter_map(|entry| entry.ok()?.file_name().to_str()?.parse::<RawFd>().ok())
            .max()
    });
    highest.map_or(DESCRIPTORS_MAX, |highest| highest.saturating_add(64))
}

/// Runs the child: takes every step in order and becomes the command. `is_home` is whether it was made in its group.
///
/// # Safety
/// Only in a new child, whose signals are blocked. All pointers and descriptors in `raw` must be valid there; they are,
/// since the child has the parent's memory, or a copy of it, and a copy of its descriptors.
pub(crate) unsafe fn run(raw: &Raw, plan: &Plan, is_home: bool) -> ! {
    // SAFETY: direct calls into the kernel or async-signal-safe libc functions (signal-safety(7)), with pointers
    // into `raw` and `plan` or to locals.
    unsafe {
        must(raw, Step::Session, libc::setsid());
        let moves = raw.home.filter(|_| !is_home).map(|[_, entrance]| entrance);
        for entrance in moves.iter().chain(&raw.entrances) {
            // "0" stands for the writing process.
            let written = libc::write(*entrance, c"0".as_ptr().cast(), 1);
            must(raw, Step::Group, written as libc::c_int);
        }
        // Before the streams, one of which may have its number.
        libc::close(raw.listener);
        for (stream, from) in (0..).zip(&raw.streams) {
            must(raw, Step::Streams, libc::dup2(*from, stream));
        }
        libc::umask(0o077);
        must(raw, Step::Directory, libc::fchdir(raw.directory));
        if let Some(places) = &plan.places {
            must(raw, Step::Places, places.enter(raw.ruleset));
        }
        must(raw, Step::Network, plan.network.enter());
        if let Some(mark) = &plan.mark {
            let none: *const u64 = ptr::null();
            let marked = libc::syscall(libc::SYS_prlimit64, 0, mark::LOCKS, mark.as_ptr(), none);
            must(raw, Step::Limits, marked as libc::c_int);
        }
        drop_bounding_set();
        let (Some(namespace), Some(siblings)) = (plan.pids(), raw.siblings) else {
            become_command(raw, plan)
        };
        let [init, command] = &*siblings;
        must(raw, Step::Processes, namespace.enter());
        if matches!(namespace, Pids::Own) {
            let failure = AtomicI32::new(0);
            let made = pids::run_sibling(init, &|| become_init(raw, plan, &failure));
            must(raw, Step::Processes, made);
            if let errno @ 1.. = failure.into_inner() {
                fail(raw, Step::Processes, errno)
            }
        }
        if let Some(ruleset) = raw.ruleset {
            let opened = landlock::allow_here(ruleset, pids::PROC, landlock::READ);
            must(raw, Step::Files, opened);
        }
        let made = pids::run_sibling(command, &|| {
            must(raw, Step::Session, libc::setsid());
            become_command(raw, plan)
        });
        must(raw, Step::Processes, made);
        libc::_exit(0)
    }
}

/// Takes the steps of the first process in a new namespace of numbers, which waits for ever on an empty pipe. `failure`
/// gets the `errno` if `/proc` cannot be mounted or the program does not start.
///
/// # Safety
/// As of [`run`].
unsafe fn become_init(raw: &Raw, plan: &Plan, failure: &AtomicI32) -> ! {
    // Two pipes, because `cat` may refuse to copy a file to itself. The init holds the input's other end.
    let mut pipes = [[0; 2]; 2];
    // SAFETY: as of `run`.
    unsafe {
        let open = |ends: &mut [RawFd; 2]| libc::pipe2(ends.as_mut_ptr(), libc::O_CLOEXEC) >= 0;
        if pids::mount_proc() >= 0 && pipes.iter_mut().all(open) {
            let [[read, write], [_, output]] = pipes;
            for (stream, from) in (0..).zip([read, output, write]) {
                must(raw, Step::Processes, libc::dup2(from, stream));
            }
            libc::chdir(c"/".as_ptr());
            libc::signal(libc::SIGCHLD, libc::SIG_IGN); // the kernel then reaps orphans
            give_up_privileges(raw, plan);
            close_on_exec(raw);
            if raw.ruleset.is_none() {
                filter_calls(raw); // only Landlock keeps the workload out of this process' memory
            }
            let (argv, env) = ([WAITS.as_ptr(), ptr::null()], [ptr::null()]);
            libc::execve(WAITS.as_ptr(), argv.as_ptr(), env.as_ptr());
        }
        failure.store(errno(), std::sync::atomic::Ordering::Release);
        libc::_exit(127)
    }
}

/// Takes the last steps, in the process that becomes the command.
///
/// # Safety
/// As of [`run`].
unsafe fn become_command(raw: &Raw, plan: &Plan) -> ! {
    // SAFETY: as of `run`.
    unsafe {
        if plan.is_terminal {
            must(raw, Step::Streams, libc::ioctl(0, libc::TIOCSCTTY as _, 0));
        }
        for (resource, limit) in &plan.limits {
            must(raw, Step::Limits, libc::setrlimit(*resource as _, limit));
        }
        give_up_privileges(raw, plan);
        if let Some(ruleset) = raw.ruleset {
            let entered = libc::syscall(landlock::SYS_RESTRICT_SELF, ruleset, 0);
            must(raw, Step::Files, entered as libc::c_int);
        }
        reset_signals(raw);
        close_on_exec(raw);
        filter_calls(raw);
        execute(raw)
    }
}

/// Becomes the plan's user for good, and ties the process to the agent's life.
unsafe fn give_up_privileges(raw: &Raw, plan: &Plan) {
    // SAFETY: as of `run`.
    unsafe {
        if let Some((uid, gid)) = plan.user {
            become_user(raw, uid, gid, &plan.groups);
        } else if plan.drop_groups {
            // This needs a privilege; without it the filter keeps the workload from the container engine.
            let [setgroups, ..] = SYS_SET_IDS;
            libc::syscall(setgroups, 0, ptr::null::<libc::gid_t>());
        }
        drop_capabilities(raw);
        // A change of user clears this setting, so it comes after.
        let tied = sys::prctl(libc::PR_SET_PDEATHSIG, libc::SIGKILL as libc::c_ulong, 0);
        must(raw, Step::ParentDeath, tied);
        if is_orphan(raw) {
            // The agent died before the signal for its death was set.
            libc::_exit(127);
        }
        let given_up = sys::prctl(libc::PR_SET_NO_NEW_PRIVS, 1, 0);
        must(raw, Step::NoNewPrivileges, given_up);
    }
}

/// Returns whether the agent has died.
unsafe fn is_orphan(raw: &Raw) -> bool {
    let mut report = libc::pollfd {
        fd: raw.report,
        events: 0,
        revents: 0,
    };
    // SAFETY: a local that outlives the call.
    unsafe {
        match raw.siblings {
            None => libc::getppid() != raw.parent,
            // The parent has no number in this namespace, but a pipe that nobody reads has an error.
            Some(_) => libc::poll(&mut report, 1, 0) > 0,
        }
    }
}

unsafe fn filter_calls(raw: &Raw) {
    // SAFETY: as of `run`.
    unsafe {
        if raw.filter.len > 0 {
            let filtered = sys::prctl(
                libc::PR_SET_SECCOMP,
                libc::SECCOMP_MODE_FILTER as libc::c_ulong,
                &raw.filter as *const libc::sock_fprog as libc::c_ulong,
            );
            must(raw, Step::SystemCalls, filtered);
        }
    }
}

/// Reports a failed step and ends the child.
unsafe fn must(raw: &Raw, step: Step, result: libc::c_int) {
    if result < 0 {
        // SAFETY: as of `run`.
        unsafe { fail(raw, step, errno()) }
    }
}

unsafe fn errno() -> libc::c_int {
    // SAFETY: libc keeps errno of this thread at the address it gives.
    unsafe { *libc::__errno_location() }
}

unsafe fn fail(raw: &Raw, step: Step, errno: libc::c_int) -> ! {
    let [a, b, c, d] = errno.to_ne_bytes();
    let report = [step as u8, a, b, c, d];
    // SAFETY: five bytes of a local; less than a pipe takes at once.
    unsafe {
        libc::write(raw.report, report.as_ptr().cast(), report.len());
        libc::_exit(127)
    }
}

/// Drops the capabilities that an exec could give back. This needs a capability itself; without it there are none to
/// drop.
///
/// The threads that make children do this once, because dropping one takes the kernel longer than checking all. A child
/// only drops those that a new namespace gave back.
pub(crate) fn drop_bounding_set() {
    for capability in 0..CAPABILITIES_MAX {
        // SAFETY: both take numbers alone.
        let failed = unsafe {
            match sys::prctl(libc::PR_CAPBSET_READ, capability, 0) {
                1 => sys::prctl(libc::PR_CAPBSET_DROP, capability, 0) < 0,
                there => there < 0,
            }
        };
        if failed {
            break;
        }
    }
}

unsafe fn become_user(raw: &Raw, uid: u32, gid: u32, groups: &[libc::gid_t]) {
    let [setgroups, setresgid, setresuid] = SYS_SET_IDS;
    // SAFETY: takes numbers, and a list that is as long as is said. Called directly: libc's wrappers would try to
    // tell the other threads, which the child does not have.
    unsafe {
        let given = libc::syscall(setgroups, groups.len(), groups.as_ptr());
        must(raw, Step::User, given as libc::c_int);
        must(
            raw,
            Step::User,
            libc::syscall(setresgid, gid, gid, gid) as libc::c_int,
        );
        must(
            raw,
            Step::User,
            libc::syscall(setresuid, uid, uid, uid) as libc::c_int,
        );
        // The kernel may have opened the memory to that user, and the child may still share it with the agent.
        sys::prctl(libc::PR_SET_DUMPABLE, 0, 0);
    }
}

/// Empties every capability set. With no_new_privs, exec gives none back, not to root either (capabilities(7)).
unsafe fn drop_capabilities(raw: &Raw) {
    // SAFETY: as of `run`.
    unsafe {
        must(raw, Step::Capabilities, sys::drop_capabilities());
    }
}

/// The size of the kernel's signal set, which is not libc's.
const SIGNAL_SET_BYTES: usize = 8;

/// Resets every signal to its default and unblocks all: an interpreter ignores some, and our thread blocks all.
unsafe fn reset_signals(raw: &Raw) {
    // SAFETY: the kernel reads at most as many bytes of an action as there are here, and zeros are the default
    // action with an empty mask in every layout of it; a set is emptied before use; both are locals.
    unsafe {
        // The kernel's own call, since libc refuses the two or three signals that it keeps for itself, and those
        // may be ignored too. Two signals cannot be set; that is no error here.
        let default = [0_u64; 8];
        let none: *const libc::c_void = ptr::null();
        for signal in 1..=SIGNAL_MAX {
            libc::syscall(
                libc::SYS_rt_sigaction,
                libc::c_long::from(signal),
                default.as_ptr(),
                none,
                SIGNAL_SET_BYTES,
            );
        }
        let mut none: libc::sigset_t = std::mem::zeroed();
        libc::sigemptyset(&mut none);
        let reset = libc::sigprocmask(libc::SIG_SETMASK, &none, ptr::null_mut());
        must(raw, Step::Signals, reset);
    }
}

/// Marks all descriptors but 0, 1 and 2 to be closed by exec; the pipe for reports must stay open until then.
unsafe fn close_on_exec(raw: &Raw) {
    if sys::mark_from(3) {
        return;
    }
    for descriptor in 3..raw.descriptors_end {
        // SAFETY: takes numbers alone.
        unsafe { libc::fcntl(descriptor, libc::F_SETFD, libc::FD_CLOEXEC) };
    }
}

/// Tries each candidate as `execvp` would; returns only through [`fail`].
unsafe fn execute(raw: &Raw) -> ! {
    let mut worst = libc::ENOENT;
    for candidate in &raw.candidates {
        if candidate.is_null() {
            break;
        }
        // SAFETY: all three are terminated arrays or strings that outlive the call.
        unsafe {
            libc::execve(*candidate, raw.argv.as_ptr(), raw.env.as_ptr());
            match errno() {
                libc::ENOENT | libc::ENOTDIR => {}
                libc::EACCES => worst = libc::EACCES,
                other => fail(raw, Step::Exec, other),
            }
        }
    }
    // SAFETY: as of `run`.
    unsafe { fail(raw, Step::Exec, worst) }
}
