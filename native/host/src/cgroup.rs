//! Limits workloads by control groups, the only way to limit a whole session's memory, processor time and number of
//! processes.
//!
//! Supports both versions of control groups, also mixed on one machine. Makes a group by name, below the group of this
//! process or beside it in a systemd unit. Reports for each resource whether it is limited.

mod layout;
mod limits;
mod tree;
mod unit;

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File, OpenOptions};
use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::fs::MetadataExt;
use std::path::{Component, Path, PathBuf};
use std::sync::{Mutex, PoisonError};

pub(crate) use layout::Layout;
pub(crate) use limits::{Limits, Resource};
pub(crate) use unit::{GUARD, MOST_PATH, take_back};
#[cfg(test)]
pub(crate) use unit::{Home, Seen, home, is_ours as is_own_process};

use crate::sys;
use limits::RESOURCES;
use tree::{empty, kill_members, make, members, open_unified, remove_below};

/// The beginning of the name of every group that we make, so that no other group can be hit.
const NAME_BEGINNING: &str = "swarmlet";

/// Groups of this process by name. The lock is held while a group is made or removed, because groups share the
/// directories above them.
static GROUPS: Mutex<Groups> = Mutex::new(Groups {
    last: 0,
    named: BTreeMap::new(),
});

struct Groups {
    last: u64,
    named: BTreeMap<PathBuf, Holder>,
}

/// The group that holds a name. A new group may take the name over from one that is being removed, which then leaves
/// the directory alone.
#[derive(Clone, Copy)]
struct Holder {
    number: u64,
    in_use: bool,
}

/// The error for a name that is in use.
#[derive(Debug)]
pub(crate) struct InUse;

/// One directory of a group, and the directory above it, which stays.
#[derive(Debug)]
struct Place {
    directory: PathBuf,
    above: PathBuf,
    unified: bool,
}

/// The open descriptors through which a new process enters a group.
#[derive(Debug, Default)]
pub(crate) struct Entrances {
    /// The directory in the unified tree, for making a process there, and the file for moving an existing one there.
    pub(crate) home: Option<[OwnedFd; 2]>,
    /// The `tasks` files in the trees of single controllers, for moving a process there.
    pub(crate) others: Vec<OwnedFd>,
}

/// A group of one workload: one directory in the unified tree, or several in trees of controllers.
#[derive(Debug)]
pub(crate) struct Group {
    name: PathBuf,
    number: u64,
    places: Vec<Place>,
    limited: Vec<(Resource, &'static str)>,
}

impl Group {
    /// Makes the group `name` below our own with `limits`, and ends processes that an earlier run left in it.
    ///
    /// `lent` limits all groups together whose names have the same first part. Returns `None` when a group cannot limit
    /// any requested resource here. The name must have passed [`is_ours`].
    ///
    /// # Errors
    /// A group of this name is in use by this process.
    pub(crate) fn create(
        layout: &Layout,
        name: &Path,
        limits: &Limits,
        lent: &Limits,
    ) -> Result<Option<Self>, InUse> {
        let mut groups = GROUPS.lock().unwrap_or_else(PoisonError::into_inner);
        if groups.named.get(name).is_some_and(|holder| holder.in_use) {
            return Err(InUse);
        }
        let mut group = Self {
            name: name.to_owned(),
            number: groups.last + 1,
            places: Vec::new(),
            limited: Vec::new(),
        };
        groups.last = group.number;
        let asked: Vec<Resource> = RESOURCES
            .into_iter()
            .filter(|resource| limits.asks(*resource))
            .collect();
        group.create_unified(layout, name, [limits, lent], &asked);
        group.create_legacy(layout, name, [limits, lent], &asked);
        if group.limited.is_empty() {
            return Ok(None);
        }
        let holder = Holder {
            number: group.number,
            in_use: true,
        };
        groups.named.insert(name.to_owned(), holder);
        Ok(Some(group))
    }

    fn create_unified(
        &mut self,
        layout: &Layout,
        name: &Path,
        [limits, lent]: [&Limits; 2],
        asked: &[Resource],
    ) {
        for above in &layout.unified {
            let Some(directory) = open_unified(above, name, asked) else {
                continue;
            };
            let before = self.limited.len();
            let shared = shared(above, name);
            for resource in asked {
                if let Some(shared) = &shared {
                    lent.share(shared, *resource, true);
                }
                if limits.write_unified(&directory, *resource).is_ok() {
                    self.limited.push((*resource, "cgroup-v2"));
                }
            }
            if self.limited.len() > before {
                self.add(directory, above, true);
                return;
            }
            remove_below(&directory, above);
        }
    }

    fn create_legacy(
        &mut self,
        layout: &Layout,
        name: &Path,
        [limits, lent]: [&Limits; 2],
        asked: &[Resource],
    ) {
        for resource in asked {
            if self.how(*resource).is_some() {
                continue;
            }
            let Some(above) = layout.legacy(*resource) else {
                continue;
            };
            if let Some(shared) = shared(above, name) {
                let _ = fs::create_dir(&shared);
                lent.share(&shared, *resource, false);
            }
            let directory = above.join(name);
            if !make(&directory) {
                continue;
            }
            if limits.write_legacy(&directory, *resource).is_ok() {
                self.limited.push((*resource, "cgroup-v1"));
                self.add(directory, above, false);
            } else {
                remove_below(&directory, above);
            }
        }
    }

    fn add(&mut self, directory: PathBuf, above: &Path, unified: bool) {
        self.places.push(Place {
            directory,
            above: above.to_owned(),
            unified,
        });
    }

    /// Returns the name of the mechanism that limits a resource, for reports; `None` when there is none.
    pub(crate) fn how(&self, resource: Resource) -> Option<&'static str> {
        self.limited
            .iter()
            .find(|(limited, _)| *limited == resource)
            .map(|(_, how)| *how)
    }

    /// Opens the descriptors through which a process enters the group.
    pub(crate) fn entrances(&self) -> io::Result<Entrances> {
        let mut entrances = Entrances::default();
        for place in &self.places {
            let open = |file: &str| {
                let path = place.directory.join(file);
                let file = OpenOptions::new().write(true).open(path)?;
                sys::out_of_the_way(file.into())
            };
            if place.unified {
                let directory = sys::out_of_the_way(File::open(&place.directory)?.into())?;
                entrances.home = Some([directory, open("cgroup.procs")?]);
            } else {
                // A thread that moves only itself does not have to wait (Linux 5.5), and a new process is one thread.
                entrances.others.push(open("tasks")?);
            }
        }
        Ok(entrances)
    }

    /// Returns the inode of the group in the unified tree, by which the kernel names it.
    pub(crate) fn id(&self) -> Option<u64> {
        let place = self.places.iter().find(|place| place.unified)?;
        Some(fs::metadata(&place.directory).ok()?.ino())
    }

    /// Returns the processes in the group.
    pub(crate) fn members(&self) -> Vec<i32> {
        self.places
            .first()
            .map(|place| members(&place.directory))
            .unwrap_or_default()
    }

    /// Returns whether the kernel killed a process of the group for lack of memory; `None` when the kernel does not
    /// report that.
    pub(crate) fn out_of_memory(&self) -> Option<bool> {
        self.happened("memory.events", "oom_kill ")
            .or_else(|| self.happened("memory.oom_control", "oom_kill "))
    }

    /// Returns whether the kernel refused the group a process because of its limit; `None` when the kernel does not
    /// report that.
    pub(crate) fn out_of_processes(&self) -> Option<bool> {
        self.happened("pids.events", "max ")
    }

    /// Returns whether the count that follows `event` in a file of the group is above 0.
    fn happened(&self, file: &str, event: &str) -> Option<bool> {
        self.places.iter().find_map(|place| {
            let text = fs::read_to_string(place.directory.join(file)).ok()?;
            let count = text.lines().find_map(|line| line.strip_prefix(event))?;
            Some(count.trim() != "0")
        })
    }

    /// Kills the remaining processes of the group and removes the group; returns false when the caller must try again.
    pub(crate) fn remove(&mut self) -> bool {
        let mut groups = GROUPS.lock().unwrap_or_else(PoisonError::into_inner);
        match groups.named.get_mut(&self.name) {
            Some(holder) if holder.number == self.number => holder.in_use = false,
            _ => self.places.clear(),
        }
        self.places.retain(|place| {
            let removes = || remove_below(&place.directory, &place.above);
            // The kernel does not remove a group that still has processes.
            let is_gone = removes() || {
                kill_members(&place.directory);
                removes()
            };
            !is_gone
        });
        if !self.places.is_empty() {
            return false;
        }
        groups
            .named
            .retain(|_, holder| holder.number != self.number);
        true
    }
}

/// Removes a group that was not passed on: none of its processes is needed.
impl Drop for Group {
    fn drop(&mut self) {
        // A group that could not be made is dropped while the names are still locked.
        if !self.places.is_empty() {
            self.remove();
        }
    }
}

/// Kills all processes in the groups at and below `name`, removes the groups, and returns the number of processes.
///
/// Use this after an agent was killed: it does not spare groups that this process uses.
pub(crate) fn sweep(layout: &Layout, name: &Path) -> usize {
    let _one = GROUPS.lock().unwrap_or_else(PoisonError::into_inner);
    let legacy = layout.legacy.iter().map(|(_, above)| above);
    let mut killed = BTreeSet::new();
    for above in layout.unified.iter().chain(&layout.former).chain(legacy) {
        sweep_directory(&above.join(name), &mut killed);
        remove_below(&above.join(name), above);
    }
    killed.len()
}

fn sweep_directory(directory: &Path, killed: &mut BTreeSet<i32>) {
    for entry in fs::read_dir(directory).into_iter().flatten().flatten() {
        if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
            sweep_directory(&entry.path(), killed);
        }
    }
    killed.extend(members(directory));
    empty(directory);
    let _ = fs::remove_dir(directory);
}

/// Returns how groups can limit each resource here, by making a group and removing it.
pub(crate) fn probe(layout: &Layout, name: &Path) -> [Option<&'static str>; 3] {
    let limits = Limits {
        memory_bytes: Some(64 * 1024 * 1024),
        cpu_cores: Some(1.0),
        processes: Some(64),
    };
    match Group::create(layout, name, &limits, &Limits::default()) {
        Ok(Some(mut group)) => {
            let found = RESOURCES.map(|resource| group.how(resource));
            group.remove();
            // There may be no guard yet that does this when this process dies.
            let groups = GROUPS.lock().unwrap_or_else(PoisonError::into_inner);
            if let (true, Some(unit)) = (groups.named.is_empty(), &layout.unit) {
                take_back(&unit.join(name).to_string_lossy());
            }
            found
        }
        Ok(None) | Err(InUse) => [None; 3],
    }
}

/// Returns the group that `name` shares with all names that have the same first part; `None` when `name` has only one
/// part.
fn shared(above: &Path, name: &Path) -> Option<PathBuf> {
    let mut parts = name.components();
    let first = parts.next()?;
    parts.next().map(|_| above.join(first))
}

/// Returns whether `name` may be used for our groups: making a group kills the processes that are already in it.
pub(crate) fn is_ours(name: &Path) -> bool {
    let plain = name
        .components()
        .all(|part| matches!(part, Component::Normal(_)));
    let first = name.components().next();
    plain
        && first.is_some_and(|part| {
            let name = part.as_os_str().to_string_lossy();
            name.starts_with(NAME_BEGINNING) && name != unit::AGENT
        })
}
