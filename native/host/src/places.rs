//! Gives a workload its own `/tmp`, `/dev/shm` and terminals.
//!
//! These places are open to every user of a machine, so a workload may use none of them. It gets its own instead, by
//! mounts that only the workload sees (mount_namespaces(7)). Temporary files are in its directory and count as its
//! disk; shared memory counts as its memory and ends with it. Where mounts are not possible, the workload has only its
//! directory.
//!
//! The same mounts give it its own `/proc` ([`crate::pids`]), and hide the files of our user ([`crate::view`]).
//!
//! Sometimes the workload's directory or program is itself in `/tmp`. Such paths stay visible.
//!
//! Listed for `unsafe`: a new child makes the mounts by the kernel's own calls.

#![allow(unsafe_code)]

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::{CStr, CString};
use std::fs::{self, File};
use std::io;
use std::os::fd::{AsRawFd, OwnedFd, RawFd};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::ptr;
use std::time::Instant;

use crate::landlock;
use crate::pids::{self, Pids};
use crate::points::{self, End, Point};
use crate::probe::Probe;
use crate::spawn::{self, Request};
use crate::sys;
use crate::userns::{self, Right};
use crate::view::{self, Cover};

/// The directories for temporary files.
const TEMPORARY: [&str; 2] = ["/tmp", "/var/tmp"];
/// The directory of named shared memory and semaphores (shm_overview(7), sem_overview(7)).
const MEMORY: &str = "/dev/shm";
/// The directory of pseudo-terminals (pts(4)).
const TERMINALS: &str = "/dev/pts";
const TERMINAL_OPTIONS: &str = "newinstance,ptmxmode=0666,mode=0620";
/// The group `tty`, which older C libraries look for; only root can name it.
const TERMINAL_GROUP: &str = ",gid=5";

/// Options of a file system that holds nothing but mount points.
const POINTS_OPTIONS: &str = "mode=0755,size=64k";

/// Where the cover of a hidden directory is put together; no path that stays visible in it can be here.
const WORKBENCH: &str = TERMINALS;
/// Our user may own the control groups of its workloads, with their limits.
const GROUPS: &str = "/sys/fs/cgroup";

/// One call of mount(2).
struct Mount {
    /// The mount points to make first.
    points: Vec<Point>,
    source: CString,
    target: CString,
    kind: CString,
    flags: libc::c_ulong,
    options: CString,
    /// Whether the workload also starts without it.
    is_optional: bool,
}

/// A path that stays visible, although a mount covers what is around it.
#[derive(Debug, Clone)]
pub(crate) struct Kept {
    pub(crate) path: PathBuf,
    pub(crate) is_writable: bool,
}

/// What a running workload has of its own.
#[derive(Debug, Clone, Default)]
pub(crate) struct Own {
    /// Places that all users of a machine share, such as `/tmp`.
    pub(crate) places: Vec<&'static str>,
    /// Whether it has its own process numbers and `/proc`.
    pub(crate) processes: bool,
    /// Whether mounts hide the files that it may not use.
    pub(crate) view: bool,
}

/// The places of one workload, planned before its process is made.
pub(crate) struct Places {
    /// The user namespace to enter first, where mounts need one.
    namespace: Option<RawFd>,
    /// Keeps that namespace open, where it is this workload's alone.
    private: Option<OwnedFd>,
    /// The namespace in which these places exist already: then nothing is mounted.
    made: Option<OwnedFd>,
    mounts: Vec<Mount>,
    /// The rules to add to the workload's ruleset once the places exist.
    rules: Vec<(CString, u64)>,
    /// The working directory, entered again by its name, which may lead over a mount now.
    directory: CString,
    own: Own,
    /// Whether the workload runs as our user.
    shares_user: bool,
    pids: Option<Pids>,
}

impl Places {
    /// Plans the places of a workload; returns `None` where mounts are not possible, and for a workload that runs as
    /// root like us.
    ///
    /// # Errors
    /// Only mounts can hide files here, and these cannot be planned.
    pub(crate) fn of(request: &Request) -> io::Result<Option<Self>> {
        let hides = !request.hidden.is_empty() && !spawn::own_user(request);
        let is_needed = hides && landlock::version() == 0;
        let Some(mut places) = Self::plan_shared_places(request) else {
            let is_lost = is_needed && can_hide();
            return if is_lost {
                Err(io::ErrorKind::PermissionDenied.into())
            } else {
                Ok(None)
            };
        };
        places.own.processes = has_own_processes();
        places.pids = places.own.processes.then_some(Pids::Own);
        if hides && landlock::version() < landlock::NAMED_SOCKETS_SINCE {
            places.hide(request)?;
        }
        if is_needed && !places.own.processes {
            // Within one user namespace it would find the files of other workloads below their `/proc/PID/root`.
            let private = places.private.insert(userns::make()?);
            places.namespace = Some(private.as_raw_fd());
        }
        Ok(Some(places))
    }

    /// Plans the workload's own versions of the places that all users share.
    fn plan_shared_places(request: &Request) -> Option<Self> {
        let ours = sys::effective_uid();
        let uid = request.uid.unwrap_or(ours);
        if ours == 0 && uid == ours {
            return None;
        }
        let temporary = request.temporary.as_deref()?;
        let directory = fs::canonicalize(&request.directory).ok()?;
        let written = std::iter::once(&directory).chain(&request.writable);
        let program = request.argv.first().map(PathBuf::from);
        let read = request.readable.iter().chain(&program);
        let all = written
            .map(|path| (path, true))
            .chain(read.map(|path| (path, false)));
        let kept: Vec<Kept> = all
            .filter(|(path, _)| concerns(path) && path.exists())
            .map(|(path, is_writable)| Kept {
                path: path.clone(),
                is_writable,
            })
            .collect();
        // In a user namespace a capability opens no directory of another user's, so nothing below it can be mounted.
        let mut named = std::iter::once(&directory).chain(kept.iter().map(|one| &one.path));
        if ours != 0 && !named.all(|path| sys::is_reached(path)) {
            return None;
        }
        let mut places = Self::new(&directory, temporary, uid, request.memory_bytes, &kept)?;
        for (file, covered) in &request.covers {
            places.bind(file, covered).ok()?;
            // First of all, since other mounts may hide the file.
            let mount = places.mounts.pop()?;
            let is_optional = true;
            places.mounts.insert(
                0,
                Mount {
                    is_optional,
                    ..mount
                },
            );
        }
        Some(places)
    }

    /// Plans the places for a workload of user `uid` in `directory`, a path without links; returns `None` where mounts
    /// are not possible.
    ///
    /// `temporary` is the workload's directory for temporary files; the paths in `kept` stay visible.
    fn new(
        directory: &Path,
        temporary: &Path,
        uid: u32,
        memory_bytes: Option<u64>,
        kept: &[Kept],
    ) -> Option<Self> {
        let shares_user = uid == sys::effective_uid();
        let mut places = Self::with_devices(right()?, directory, shares_user, memory_bytes, kept)?;
        // An earlier workload may have put anything in the place of this directory.
        let facts = fs::symlink_metadata(temporary).ok()?;
        if facts.is_dir() && facts.uid() == uid {
            let temporary = fs::canonicalize(temporary).ok()?;
            for place in TEMPORARY {
                let before = places.mounts.len();
                // A full disk may have no room for the mount points; then the place stays closed.
                if places.cover(place, &temporary, kept).is_err() {
                    places.mounts.truncate(before);
                }
            }
        }
        Some(places)
    }

    /// Returns the places of the running process `pid`, which has `own`; `None` if it has none.
    ///
    /// # Errors
    /// We may not enter them. A command must not run outside, where it would see more than the process.
    pub(crate) fn those_of(pid: i32, own: &Own, request: &Request) -> io::Result<Option<Self>> {
        if own.places.is_empty() && !own.processes && !own.view {
            return Ok(None);
        }
        let open = |kind| sys::out_of_the_way(File::open(format!("/proc/{pid}/ns/{kind}"))?.into());
        let has_namespace = right().and_then(Right::namespace).is_some();
        let private = has_namespace.then(|| open("user")).transpose()?;
        let mut places = Self {
            namespace: private.as_ref().map(AsRawFd::as_raw_fd),
            private,
            made: Some(open("mnt")?),
            mounts: Vec::new(),
            rules: Vec::new(),
            directory: text(&fs::canonicalize(&request.directory)?)?,
            own: Own {
                places: Vec::new(),
                ..*own
            },
            shares_user: !spawn::own_user(request),
            pids: own
                .processes
                .then(|| open("pid").map(Pids::Of))
                .transpose()?,
        };
        for place in &own.places {
            let rights = match *place {
                TERMINALS => landlock::of_terminals(),
                _ => landlock::of_its_own(places.shares_user),
            };
            places.open(place, rights)?;
        }
        Ok(Some(places))
    }

    /// Plans the places that need no file: shared memory and terminals.
    fn with_devices(
        right: &Right,
        directory: &Path,
        shares_user: bool,
        memory_bytes: Option<u64>,
        kept: &[Kept],
    ) -> Option<Self> {
        let mut places = Self {
            namespace: right.namespace(),
            private: None,
            made: None,
            mounts: Vec::new(),
            rules: Vec::new(),
            directory: text(directory).ok()?,
            own: Own::default(),
            shares_user,
            pids: None,
        };
        let size = memory_bytes.map_or(String::new(), |bytes| format!(",size={bytes}"));
        let options = format!("mode=1777{size}");
        let rights = landlock::of_its_own(shares_user);
        places.add(MEMORY, "tmpfs", libc::MS_NODEV, &options, rights, kept)?;
        let group = right.namespace().map_or(TERMINAL_GROUP, |_| "");
        let options = format!("{TERMINAL_OPTIONS}{group}");
        let (flags, rights) = (libc::MS_NOEXEC, landlock::of_terminals());
        places.add(TERMINALS, "devpts", flags, &options, rights, kept)?;
        Some(places)
    }

    /// Plans a file system of its own at `place`, unless `place` does not exist or something in it must stay visible.
    fn add(
        &mut self,
        place: &'static str,
        kind: &str,
        flags: libc::c_ulong,
        options: &str,
        rights: u64,
        kept: &[Kept],
    ) -> Option<()> {
        if kept.iter().any(|one| one.path.starts_with(place)) || !is_directory(place) {
            return Some(());
        }
        let flags = flags | libc::MS_NOSUID;
        self.mount(Path::new(kind), Path::new(place), kind, flags, options)
            .and_then(|()| self.open(place, rights))
            .ok()
    }

    /// Plans to mount `temporary` over `place`, and in it the paths that must stay visible.
    fn cover(&mut self, place: &'static str, temporary: &Path, kept: &[Kept]) -> io::Result<()> {
        let Some(steps) = steps(Path::new(place), kept).filter(|_| is_directory(place)) else {
            return Ok(());
        };
        let mut made = BTreeSet::new();
        for step in &steps {
            let (point, found) = (temporary.join(&step.below), &step.kept.path);
            let mut needed = Vec::new();
            match points::first_of_several(&step.below) {
                _ if !step.needs_point => {}
                None => points::on_disk(&point, found)?,
                Some(first) => {
                    let above = temporary.join(first);
                    if made.insert(first.to_owned()) {
                        points::on_disk(&above, temporary)?;
                        let flags = libc::MS_NODEV | libc::MS_NOSUID;
                        self.mount(Path::new("tmpfs"), &above, "tmpfs", flags, POINTS_OPTIONS)?;
                    }
                    needed =
                        points::plan_path(temporary, &step.below, End::Like(found), &mut made)?;
                }
            }
            self.bind(found, &point)?;
            if let Some(mount) = self.mounts.last_mut() {
                mount.points = needed;
            }
            if !step.kept.is_writable {
                self.make_read_only(&point, sys::restrictions(found)?)?;
            }
        }
        self.bind(temporary, Path::new(place))?;
        self.open(place, landlock::of_its_own(self.shares_user))
    }

    /// Plans to hide the request's hidden paths, and the shared places of which the workload has no version of its own.
    fn hide(&mut self, request: &Request) -> io::Result<()> {
        let mut links = BTreeMap::new();
        for name in &request.names {
            view::follow_links(name, &mut links);
        }
        let own: Vec<PathBuf> = self.own.places.iter().map(PathBuf::from).collect();
        let written = std::iter::once(&request.directory).chain(&request.writable);
        let written = written.chain(&own).map(|path| (path, true));
        let kept: Vec<Kept> = written
            .chain(request.readable.iter().map(|path| (path, false)))
            .filter_map(|(path, is_writable)| {
                let path = view::follow_links(path, &mut links)?;
                Some(Kept { path, is_writable })
            })
            .collect();
        let mut hidden = request.hidden.clone();
        hidden.extend(is_directory(MEMORY).then(|| MEMORY.into()));
        for cover in view::plan_covers(&hidden, &kept, &links) {
            self.put_cover(&cover)?;
        }
        if let Ok(restrictions) = sys::restrictions(Path::new(GROUPS)) {
            self.make_read_only(Path::new(GROUPS), restrictions)?;
            self.make_last_optional(); // it may be a plain directory
        }
        self.own.view = true;
        Ok(())
    }

    /// Plans the mounts of one cover.
    fn put_cover(&mut self, cover: &Cover<'_>) -> io::Result<()> {
        let (tmpfs, flags) = (Path::new("tmpfs"), libc::MS_NODEV | libc::MS_NOSUID);
        match fs::symlink_metadata(cover.path) {
            Ok(facts) if facts.is_dir() && sys::is_reached(cover.path) => {}
            Ok(facts) if !facts.is_symlink() && sys::is_reached(cover.path) => {
                return self.bind(Path::new("/dev/null"), cover.path);
            }
            _ => return Ok(()), // the workload cannot reach it either
        }
        if cover.steps.is_empty() && cover.links.is_empty() {
            let flags = flags | libc::MS_RDONLY;
            return self.mount(tmpfs, cover.path, "tmpfs", flags, "mode=0,size=4k");
        }
        let (bench, mut made, mut needed) = (Path::new(WORKBENCH), BTreeSet::new(), Vec::new());
        self.mount(tmpfs, bench, "tmpfs", flags, POINTS_OPTIONS)?;
        for step in cover
            .steps
            .iter()
            .filter(|step| sys::is_reached(&step.kept.path))
        {
            let (point, found) = (bench.join(&step.below), &step.kept.path);
            self.bind(found, &point)?;
            if let (true, Some(mount)) = (step.needs_point, self.mounts.last_mut()) {
                mount.points = points::plan_path(bench, &step.below, End::Like(found), &mut made)?;
            }
            if !step.kept.is_writable {
                self.make_read_only(&point, sys::restrictions(found)?)?;
            }
        }
        for (below, destination) in &cover.links {
            needed.extend(points::plan_path(
                bench,
                below,
                End::Link(destination),
                &mut made,
            )?);
        }
        self.make_read_only(bench, flags)?;
        if let Some(mount) = self.mounts.last_mut() {
            mount.points = needed;
        }
        self.mount(bench, cover.path, "none", libc::MS_MOVE, "")
    }

    /// Plans to make the mount at `point` read-only; it has to keep its `restrictions`.
    fn make_read_only(&mut self, point: &Path, restrictions: libc::c_ulong) -> io::Result<()> {
        let flags = libc::MS_BIND | libc::MS_REMOUNT | libc::MS_RDONLY | restrictions;
        self.mount(Path::new("none"), point, "none", flags, "")
    }

    fn make_last_optional(&mut self) {
        if let Some(mount) = self.mounts.last_mut() {
            mount.is_optional = true;
        }
    }

    fn bind(&mut self, source: &Path, target: &Path) -> io::Result<()> {
        self.mount(source, target, "none", libc::MS_BIND | libc::MS_REC, "")
    }

    fn mount(
        &mut self,
        source: &Path,
        target: &Path,
        kind: &str,
        flags: libc::c_ulong,
        options: &str,
    ) -> io::Result<()> {
        self.mounts.push(Mount {
            points: Vec::new(),
            source: text(source)?,
            target: text(target)?,
            kind: CString::new(kind)?,
            flags,
            options: CString::new(options)?,
            is_optional: false,
        });
        Ok(())
    }

    fn open(&mut self, place: &'static str, rights: u64) -> io::Result<()> {
        self.rules.push((text(Path::new(place))?, rights));
        self.own.places.push(place);
        Ok(())
    }

    /// Returns what the workload has of its own.
    pub(crate) fn own(&self) -> &Own {
        &self.own
    }

    /// Returns the workload's namespace of process numbers, unless it shares ours.
    pub(crate) fn pids(&self) -> Option<&Pids> {
        self.pids.as_ref()
    }

    /// Makes the places for the calling process or thread alone, and opens them in its ruleset. Returns a value below
    /// 0, with `errno` set, on failure.
    ///
    /// Async-signal-safe: it reads prepared data and calls the kernel.
    pub(crate) fn enter(&self, ruleset: Option<RawFd>) -> libc::c_int {
        // SAFETY: calls into the kernel with numbers and terminated texts that outlive them.
        unsafe {
            let enter = |namespace| libc::setns(namespace, libc::CLONE_NEWUSER);
            if self.namespace.is_some_and(|one| enter(one) < 0) {
                return -1;
            }
            let made = match &self.made {
                Some(made) => libc::setns(made.as_raw_fd(), libc::CLONE_NEWNS),
                None => self.make(),
            };
            if made < 0 {
                return -1;
            }
            for (place, rights) in &self.rules {
                if ruleset.is_some_and(|ruleset| landlock::allow_here(ruleset, place, *rights) < 0)
                {
                    return -1;
                }
            }
            libc::chdir(self.directory.as_ptr())
        }
    }
}

impl Places {
    /// Makes the mounts in a namespace of their own.
    ///
    /// # Safety
    /// Only in a thread or process that may leave the namespace of the others.
    unsafe fn make(&self) -> libc::c_int {
        // SAFETY: calls into the kernel with numbers and terminated texts.
        unsafe {
            if libc::unshare(libc::CLONE_NEWNS) < 0 {
                return -1;
            }
            // Mounts made here do not show outside; mounts made outside later show here.
            let flags = libc::MS_REC | libc::MS_SLAVE;
            if libc::mount(ptr::null(), c"/".as_ptr(), ptr::null(), flags, ptr::null()) < 0 {
                return -1;
            }
        }
        let fails = |mount: &Mount| mount.make() < 0 && !mount.is_optional;
        -libc::c_int::from(self.mounts.iter().any(fails))
    }
}

impl Mount {
    fn make(&self) -> libc::c_int {
        if self.points.iter().any(|point| point.make() < 0) {
            return -1;
        }
        let texts: [&CStr; 4] = [&self.source, &self.target, &self.kind, &self.options];
        let [source, target, kind, options] = texts.map(CStr::as_ptr);
        // SAFETY: terminated texts that outlive the call.
        unsafe { libc::mount(source, target, kind, self.flags, options.cast()) }
    }
}

/// Returns the right to make mounts; `None` while this process cannot have it.
fn right() -> Option<&'static Right> {
    static RIGHT: Probe<Right> = Probe::new();
    let gives_it = |right: &Right| {
        let trial = Places::with_devices(right, Path::new("/"), false, None, &[]);
        trial.is_some_and(|trial| right.lets(move || trial.enter(None)))
    };
    RIGHT.get(Instant::now(), || Right::candidates().find(gives_it))
}

/// Returns whether mounts can hide files from workloads that run as our user.
pub(crate) fn can_hide() -> bool {
    sys::effective_uid() != 0 && right().is_some()
}

/// Returns whether workloads get their own process numbers and `/proc`; this is tested, not assumed.
pub fn has_own_processes() -> bool {
    static WORKS: Probe<()> = Probe::new();
    let test = || {
        let trial = Places::with_devices(right()?, Path::new("/"), false, None, &[])?;
        let attempt = move || match trial.enter(None) {
            0.. => pids::try_namespace(),
            failed => failed,
        };
        userns::succeeds_in_a_process(attempt).then_some(())
    };
    WORKS.get(Instant::now(), test).is_some()
}

/// Returns whether `path` is in one of the places, or holds one.
fn concerns(path: &Path) -> bool {
    let places = TEMPORARY.iter().chain(&[MEMORY, TERMINALS]);
    places
        .map(Path::new)
        .any(|place| path.starts_with(place) || place.starts_with(path))
}

/// A path that must stay visible in a covered place.
#[derive(Debug)]
pub(crate) struct Step<'a> {
    kept: &'a Kept,
    /// The path below the place.
    pub(crate) below: PathBuf,
    /// Whether a mount point is needed, because nothing around the path is visible.
    pub(crate) needs_point: bool,
}

/// Returns the mounts below `place` that keep all paths in `kept` visible, in order; `None` when the whole place must
/// stay visible.
pub(crate) fn steps<'a>(place: &Path, kept: &'a [Kept]) -> Option<Vec<Step<'a>>> {
    if kept.iter().any(|one| place.starts_with(&one.path)) {
        return None;
    }
    let mut inside: Vec<&Kept> = kept
        .iter()
        .filter(|one| one.path.starts_with(place))
        .collect();
    // A directory comes before the paths in it, and of the same path the writable one comes first.
    inside.sort_by(|one, other| {
        let by_path = one.path.cmp(&other.path);
        by_path.then(other.is_writable.cmp(&one.is_writable))
    });
    let mut steps: Vec<Step<'a>> = Vec::new();
    for one in inside {
        let around = steps
            .iter()
            .rfind(|step| one.path.starts_with(&step.kept.path));
        if around.is_some_and(|step| step.kept.is_writable || !one.is_writable) {
            continue;
        }
        steps.push(Step {
            kept: one,
            below: one.path.strip_prefix(place).ok()?.to_owned(),
            needs_point: around.is_none(),
        });
    }
    Some(steps)
}

fn is_directory(place: &str) -> bool {
    fs::symlink_metadata(place).is_ok_and(|facts| facts.is_dir())
}

fn text(path: &Path) -> io::Result<CString> {
    Ok(CString::new(path.as_os_str().as_bytes())?)
}
