//! Starts a workload process: checks the request, prepares everything that the child needs, and reports the
//! protections.

use std::ffi::OsString;
use std::fs::{self, OpenOptions};
use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::PathBuf;

use crate::cgroup::{self, Entrances, Group, Layout, Limits, Resource};
use crate::child::{Failed, Plan, Step};
use crate::command;
use crate::engines;
use crate::error::{HostError, Kind, describe};
use crate::landlock::{self, Access};
use crate::mark::Mark;
use crate::network::Network;
use crate::pacing;
use crate::places::{Own, Places};
use crate::process::{Applied, Process};
use crate::seccomp::{self, UnixSockets};
use crate::starter::{self, Remains, Started};
use crate::streams::Streams;
use crate::sys;

/// Reported for a protection that this machine does not have.
pub(crate) const UNENFORCED: &str = "unenforced";
/// Reported for a limit that was not requested.
const UNLIMITED: &str = "unlimited";
/// When memory runs out, a workload must die before the agent does (proc(5), `oom_score_adj`).
const OOM_SCORE: &str = "500";

/// A command to start, and its limits.
#[derive(Debug, Clone, Default)]
pub struct Request {
    /// The command and its arguments.
    pub argv: Vec<OsString>,
    /// The whole environment.
    pub env: Vec<(OsString, OsString)>,
    /// Working directory, which the command may always write; its user becomes the owner.
    pub directory: PathBuf,
    /// Memory, in bytes.
    pub memory_bytes: Option<u64>,
    /// Processor time, in processors.
    pub cpu_cores: Option<f64>,
    /// Bytes of memory, and processors' worth of time, that all groups with the same first part of the name share.
    pub lent: (Option<u64>, Option<f64>),
    /// Processes and threads.
    pub max_processes: u64,
    /// The hard limit of open files for each process.
    pub max_files: u64,
    /// Bytes of the largest file it may write.
    pub max_file_bytes: Option<u64>,
    /// User to run as; ours when `None`.
    pub uid: Option<u32>,
    /// Group to run as; the number of the user when `None`.
    pub gid: Option<u32>,
    /// Further groups of that user, those of devices that it may use.
    pub groups: Vec<u32>,
    /// A directory of its own for temporary files, mounted as `/tmp` where mounts are possible.
    pub temporary: Option<PathBuf>,
    /// Files that the command finds in place of others, where mounts are possible: each with the path that it covers.
    pub covers: Vec<(PathBuf, PathBuf)>,
    /// Other paths that the command may write.
    pub writable: Vec<PathBuf>,
    /// Other paths that the command may read and run.
    pub readable: Vec<PathBuf>,
    /// Paths without links that mounts hide from a command of our own user, except what it may write or read in them.
    pub hidden: Vec<PathBuf>,
    /// Other names of files that it may use: the links on their way stay visible.
    pub names: Vec<PathBuf>,
    /// Whether our user's session, with its bus or SSH agent, has sockets with a path, and whether it has abstract ones.
    pub session_sockets: (bool, bool),
    /// Name of its control group, below ours; begins with `swarmlet`.
    pub cgroup: Option<PathBuf>,
    /// Sockets of container engines at other than the usual places, or that may appear later.
    pub engines: Vec<PathBuf>,
    /// Whether the command has a network with nothing in it but itself.
    pub offline: bool,
    /// Whether the command may run only while this node holds its lease: the guard ends it when the agent does not.
    pub leased: bool,
}

/// Starts a process.
pub fn spawn(request: &Request) -> Result<Process, HostError> {
    let group = group(request)?;
    match attempt(request, group) {
        Err(Attempt::Group) => attempt(request, None).map_err(Attempt::into_error),
        other => other.map_err(Attempt::into_error),
    }
}

/// The reason why an attempt failed.
enum Attempt {
    /// The child could not enter its group; the next attempt does without one.
    Group,
    Failed(HostError),
}

impl Attempt {
    fn into_error(self) -> HostError {
        match self {
            Attempt::Group => failed(Step::Group.words(), "refused"),
            Attempt::Failed(error) => error,
        }
    }
}

impl From<HostError> for Attempt {
    fn from(error: HostError) -> Self {
        Attempt::Failed(error)
    }
}

fn failed(step: &str, why: impl std::fmt::Display) -> HostError {
    HostError::new(Kind::SpawnFailed, format!("{step}: {why}"))
}

pub(crate) fn at(step: &'static str) -> impl Fn(io::Error) -> HostError {
    move |cause| failed(step, describe(&cause))
}

fn group(request: &Request) -> Result<Option<Group>, HostError> {
    let Some(name) = &request.cgroup else {
        return Ok(None);
    };
    if !cgroup::is_ours(name) {
        let detail = format!("{} is no name for a group of ours", name.display());
        return Err(HostError::new(Kind::SpawnFailed, detail));
    }
    let limits = Limits {
        memory_bytes: request.memory_bytes,
        cpu_cores: request.cpu_cores,
        processes: Some(request.max_processes),
    };
    let (memory_bytes, cpu_cores) = request.lent;
    let lent = Limits {
        memory_bytes,
        cpu_cores,
        processes: None,
    };
    Group::create(&Layout::here(), name, &limits, &lent).map_err(|cgroup::InUse| {
        let detail = format!("the control group {} is in use", name.display());
        HostError::new(Kind::SpawnFailed, detail)
    })
}

fn attempt(request: &Request, group: Option<Group>) -> Result<Process, Attempt> {
    let places = Places::of(request).map_err(at(Step::Places.words()))?;
    let own = places
        .as_ref()
        .map(Places::own)
        .cloned()
        .unwrap_or_default();
    let mut protection = Protection::new(request, group.as_ref(), &own)?;
    let mark = Mark::next(request.cgroup.as_deref(), request.leased);
    let entrances = match &group {
        Some(group) => group.entrances().map_err(|_| Attempt::Group)?,
        None => Entrances::default(),
    };
    let (streams, output) = Streams::piped()?;
    Streams::give(request, &output)?;
    let network = if request.offline {
        Network::Own
    } else {
        Network::Shared
    };
    let surroundings = (places, network);
    let plan = plan(
        request,
        &mut protection,
        entrances,
        surroundings,
        mark,
        streams,
    )?;
    match launch(plan) {
        Ok(started) => {
            if protection.paced.or(request.lent.1).is_some() {
                pacing::hold(started.pid, mark, protection.paced, request.lent.1);
            }
            let applied = protection.applied;
            Process::new(started, Some(output), applied, own, group, mark)
                .map_err(|cause| at("watching it")(cause).into())
        }
        Err(cause) => {
            starter::tidy(Remains {
                group,
                ..Remains::default()
            });
            Err(explain(request, cause))
        }
    }
}

/// Starts a command beside a running process, within all limits of that process: as the same user, in the same control
/// group and places. The command counts as a part of the process and ends with it, at the latest.
///
/// `request` is the request of the process, with another command. `streams` are those of the caller, if it has any.
pub fn spawn_beside(
    request: &Request,
    process: &Process,
    streams: Option<Streams>,
) -> Result<Process, HostError> {
    let bounds = process.with_group(|group| {
        let entrances = group.map_or(Ok(Entrances::default()), Group::entrances);
        let entrances = entrances.map_err(at(Step::Group.words()))?;
        Ok((Protection::new(request, group, process.own())?, entrances))
    });
    let gone = || Err(failed("starting a command beside it", "it has ended"));
    let (mut protection, entrances) = bounds.unwrap_or_else(gone)?;
    let places = Places::those_of(process.pid(), process.own(), request)
        .map_err(at("entering the workload's mounts"))?;
    let mark = process.mark();
    let (streams, output) = match streams {
        Some(streams) => {
            Streams::give(request, &streams.descriptors)?;
            (streams, None)
        }
        None => {
            let (streams, output) = Streams::piped()?;
            Streams::give(request, &output)?;
            (streams, Some(output))
        }
    };
    let network = if request.offline {
        Network::of(process.pid()).map_err(at(Step::Network.words()))?
    } else {
        Network::Shared
    };
    let surroundings = (places, network);
    let plan = plan(
        request,
        &mut protection,
        entrances,
        surroundings,
        mark,
        streams,
    )?;
    let started = launch(plan).map_err(|cause| explain(request, cause).into_error())?;
    Process::guest(started, output, protection.applied).map_err(at("watching it"))
}

/// Starts a plan; when memory runs out, the kernel kills the new process before the agent.
fn launch(plan: Plan) -> Result<Started, Failed> {
    let started = starter::start(plan)?;
    let _ = fs::write(format!("/proc/{}/oom_score_adj", started.pid), OOM_SCORE);
    Ok(started)
}

/// Prepares everything that a child needs.
fn plan(
    request: &Request,
    protection: &mut Protection,
    entrances: Entrances,
    (places, network): (Option<Places>, Network),
    mark: Option<Mark>,
    streams: Streams,
) -> Result<Plan, HostError> {
    let [stdin, stdout, stderr] = streams.descriptors;
    Ok(Plan {
        candidates: command::candidates(&request.argv, &request.env)?,
        argv: command::texts(request.argv.iter().map(OsString::as_os_str))?,
        env: command::environment(&request.env)?,
        directory: directory(request)?,
        stdin,
        stdout,
        stderr,
        is_terminal: streams.is_terminal,
        entrances,
        places,
        network,
        limits: std::mem::take(&mut protection.limits),
        mark: mark.map(Mark::limits),
        user: user(request),
        groups: request.groups.clone(),
        drop_groups: protection.exposed,
        ruleset: protection.ruleset.take(),
        filter: protection.filter,
    })
}

fn explain(request: &Request, cause: Failed) -> Attempt {
    let (step, cause) = match cause {
        Failed::Fork(cause) => return at("making a process")(cause).into(),
        Failed::At(Step::Group, _) => return Attempt::Group,
        Failed::At(step, cause) => (step, cause),
    };
    let command = request
        .argv
        .first()
        .map(|word| word.to_string_lossy().into_owned());
    let command = command.unwrap_or_default();
    let error = match (step, cause.raw_os_error()) {
        (Step::Exec, Some(libc::ENOENT)) => HostError::new(
            Kind::CommandNotFound,
            format!("{command} or the interpreter it names does not exist"),
        ),
        (Step::Exec, Some(libc::EACCES | libc::EPERM)) => HostError::new(
            Kind::CommandForbidden,
            format!("{command} may not be executed"),
        ),
        (Step::Exec, Some(libc::ENOEXEC)) => failed(&command, "not a program for this machine"),
        _ => at(step.words())(cause),
    };
    error.into()
}

/// The soft limit of open files: `select(2)` fails with higher descriptors. A program may raise it.
const SOFT_FILES: u64 = 1024;

fn limit(soft: u64, hard: u64) -> libc::rlimit {
    libc::rlimit {
        rlim_cur: sys::limit_value(soft),
        rlim_max: sys::limit_value(hard),
    }
}

/// The protections of a process, and their names in reports.
struct Protection {
    limits: Vec<(libc::c_int, libc::rlimit)>,
    ruleset: Option<OwnedFd>,
    filter: Option<&'static [libc::sock_filter]>,
    /// Whether the process keeps our groups and they give access to a container engine.
    exposed: bool,
    /// The limit in processors that pauses enforce.
    paced: Option<f64>,
    applied: Applied,
}

impl Protection {
    fn new(request: &Request, group: Option<&Group>, own: &Own) -> Result<Self, HostError> {
        let by_group = |resource| group.and_then(|group| group.how(resource));
        let files = request
            .max_files
            .min(hard_limit(libc::RLIMIT_NOFILE as libc::c_int));
        let mut limits = vec![
            (libc::RLIMIT_CORE as libc::c_int, limit(0, 0)),
            (
                libc::RLIMIT_NOFILE as libc::c_int,
                limit(files.min(SOFT_FILES), files),
            ),
        ];
        if let Some(bytes) = request.max_file_bytes {
            let bytes = bytes.min(hard_limit(libc::RLIMIT_FSIZE as libc::c_int));
            limits.push((libc::RLIMIT_FSIZE as libc::c_int, limit(bytes, bytes)));
        }
        let memory = match (request.memory_bytes, by_group(Resource::Memory)) {
            (None, _) => UNLIMITED,
            (Some(_), Some(how)) => how,
            (Some(bytes), None) => {
                // Data, not address space: many runtimes reserve far more addresses than they use.
                let bytes = bytes.min(hard_limit(libc::RLIMIT_DATA as libc::c_int));
                limits.push((libc::RLIMIT_DATA as libc::c_int, limit(bytes, bytes)));
                "rlimit"
            }
        };
        let by_pauses = request
            .cpu_cores
            .filter(|_| by_group(Resource::Cpu).is_none());
        let cpu = match (request.cpu_cores, by_group(Resource::Cpu)) {
            (None, _) => UNLIMITED,
            (Some(_), how) => how.unwrap_or(pacing::HOW),
        };
        let pids = match (by_group(Resource::Pids), own_user(request)) {
            (Some(how), _) => how,
            (None, true) => {
                let most = request
                    .max_processes
                    .min(hard_limit(libc::RLIMIT_NPROC as libc::c_int));
                limits.push((libc::RLIMIT_NPROC as libc::c_int, limit(most, most)));
                "rlimit"
            }
            // This limit counts all processes of a user, so the agent's other processes would use it up.
            (None, false) => UNENFORCED,
        };
        let ruleset = ruleset(request)?;
        let files = describe_files(own_user(request), own.view);
        let exposed = !own_user(request) && engines::within_reach(&request.engines);
        let filter = filter(if exposed || reaches_session(request, own) {
            UnixSockets::Refused
        } else {
            UnixSockets::Allowed
        });
        let calls = filter.as_ref().map_or(UNENFORCED, |_| "seccomp");
        Ok(Self {
            limits,
            ruleset,
            filter,
            exposed,
            paced: by_pauses,
            applied: [
                ("memory", memory),
                ("cpu", cpu),
                ("pids", pids),
                ("files", files),
                ("syscalls", calls),
                ("engine", engine(own_user(request), exposed)),
            ],
        })
    }
}

/// Returns the name of what keeps a workload from the files of the agent and of other workloads.
pub(crate) fn describe_files(own_user: bool, has_view: bool) -> &'static str {
    match landlock::version() {
        0 if own_user => "own user",
        0 if has_view => "mounts",
        version => landlock::describe(version),
    }
}

/// Returns whether only a ban on all Unix sockets keeps a workload from the session of our user.
fn reaches_session(request: &Request, own: &Own) -> bool {
    let ((has_named, has_abstract), version) = (request.session_sockets, landlock::version());
    let by_path = has_named && !own.view && version < landlock::NAMED_SOCKETS_SINCE;
    let by_name = has_abstract && version < landlock::ABSTRACT_SOCKETS_SINCE;
    !own_user(request) && (by_path || by_name)
}

/// Returns the name of the protection of container engines on this machine from a workload.
pub(crate) fn engine(own_user: bool, exposed: bool) -> &'static str {
    match (own_user, exposed) {
        (true, _) => "own user",
        (false, false) => "out of reach",
        (false, true) => filter(UnixSockets::Refused).map_or(UNENFORCED, |_| "no unix sockets"),
    }
}

fn hard_limit(resource: libc::c_int) -> u64 {
    sys::limits(resource).map_or(u64::MAX, |(_, hard)| hard)
}

/// Returns whether the command runs as a user other than ours.
pub(crate) fn own_user(request: &Request) -> bool {
    request.uid.is_some_and(|uid| uid != sys::effective_uid())
}

pub(crate) fn user(request: &Request) -> Option<(u32, u32)> {
    match (request.uid, request.gid) {
        (Some(uid), gid) => Some((uid, gid.unwrap_or(uid))),
        (None, Some(gid)) => Some((sys::effective_uid(), gid)),
        (None, None) => None,
    }
}

fn ruleset(request: &Request) -> Result<Option<OwnedFd>, HostError> {
    let mut writable = vec![request.directory.clone()];
    writable.extend(request.writable.iter().cloned());
    let access = Access {
        writable: &writable,
        readable: &request.readable,
        shares_user: !own_user(request),
    };
    landlock::ruleset(&access)
        .and_then(|ruleset| ruleset.map(sys::out_of_the_way).transpose())
        .map_err(at(Step::Files.words()))
}

/// Returns the system call filter, if there is one for this machine and the kernel supports filters.
pub(crate) fn filter(unix: UnixSockets) -> Option<&'static [libc::sock_filter]> {
    seccomp::here(unix).filter(|_| sys::takes_filters())
}

/// Opens the working directory and gives it to the command's user.
fn directory(request: &Request) -> Result<OwnedFd, HostError> {
    let path = &request.directory;
    let opened = OpenOptions::new()
        .read(true)
        .custom_flags(libc::O_DIRECTORY)
        .open(path)
        .map_err(|cause| match cause.raw_os_error() {
            Some(libc::ENOENT | libc::ENOTDIR) => {
                let detail = format!("{}: {}", path.display(), describe(&cause));
                HostError::new(Kind::DirectoryMissing, detail)
            }
            _ => at(Step::Directory.words())(cause),
        })?;
    if let (true, Some((uid, gid))) = (own_user(request), user(request)) {
        let facts = opened.metadata().map_err(at(Step::Directory.words()))?;
        // A read-only disk accepts no new owner, and needs none if the owner is right.
        if (facts.uid(), facts.gid()) != (uid, gid) {
            sys::give(&opened, uid, gid).map_err(at("giving it its directory"))?;
        }
    }
    sys::out_of_the_way(opened.into()).map_err(at(Step::Directory.words()))
}
