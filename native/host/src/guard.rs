//! The guard: a small process beside the agent that ends workloads when the agent cannot.
//!
//! When the agent dies, for whatever reason, the guard ends the agent's process workloads with all processes that they
//! started. Workloads that may run only under the lease end with the lease, even while the agent hangs. Containers
//! among these run until then, and an agent that restarts in time takes them over with the rest of their lease.
//!
//! The agent and the guard share one page of memory, so that an acknowledged heartbeat costs nothing but a store. The
//! pipe between them closes when the agent is gone. At that moment the guard writes a record for the next agent to a
//! file, once.

pub(crate) mod birth;
pub(crate) mod engine;
mod page;
mod watch;

use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::os::fd::{AsRawFd, OwnedFd, RawFd};
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::atomic::AtomicU64;
use std::thread;
use std::time::{Duration, Instant};

use crate::cgroup::Layout;
use crate::error::{HostError, Kind, describe};
use crate::mark;
use crate::process;
use crate::registry;
use crate::sys::{self, Wait};
use crate::time;

pub(crate) use page::{Page, RECORD_BYTES, Record};
pub(crate) use watch::end;

/// Time limit for the guard of an earlier agent to write its record.
const RECORD_PATIENCE: Duration = Duration::from_secs(3);
const PAUSE: Duration = Duration::from_millis(5);

/// The guard of this process, which runs until this is dropped or the process ends.
#[derive(Debug)]
pub struct Guard {
    page: &'static Page,
    pid: i32,
    exit: OwnedFd,
    bell: File,
    inherited: u64,
}

impl Guard {
    /// Starts the guard of the node whose control groups are called `group`.
    ///
    /// `record` is the file with the record of an earlier agent's guard; this call replaces it.
    ///
    /// # Errors
    /// No process can be made.
    pub fn start(record: &Path, group: &Path, node: &str) -> Result<Self, HostError> {
        let failed = |cause: io::Error| {
            HostError::new(
                Kind::SpawnFailed,
                format!("the guard: {}", describe(&cause)),
            )
        };
        let earlier = earlier(record);
        let page = Page::new(mark::node(group), mark::next_start(), node).map_err(failed)?;
        if let Some(earlier) = &earlier {
            page.inherit(earlier);
        }
        // This call moves the agent to its own group, and the guard starts there too.
        if let Some(unit) = Layout::here().unit {
            page.in_unit(&unit.join(group));
        }
        let (news, bell) = sys::pipe().map_err(failed)?;
        let fresh = fresh(record);
        // The lock is held until the guard's process number is known, so that no other code reaps the guard.
        let mut owned = registry::owned();
        let pid = birth::give(page, news, fresh.as_ref().map(|(file, _)| file)).map_err(failed)?;
        owned.insert(pid);
        drop(owned);
        // From here on the earlier guard sees that its record was replaced, and leaves everything to this guard.
        let replaced = fresh.is_some_and(|(_, path)| fs::rename(path, record).is_ok());
        if !replaced {
            let _ = fs::remove_file(record);
        }
        Ok(Self {
            page,
            pid,
            exit: process::watch(pid).map_err(failed)?,
            bell: bell.into(),
            inherited: earlier.map_or(0, |earlier| earlier.lapses_at),
        })
    }

    /// Returns the end of an earlier agent's lease, in milliseconds of the boot clock; 0 when that is not known.
    pub fn inherited(&self) -> u64 {
        self.inherited
    }

    /// Returns the place for the end of the lease, in milliseconds of the boot clock.
    pub fn lapses_at(&self) -> &'static AtomicU64 {
        self.page.lapses_at()
    }

    /// Returns a descriptor that is readable once the guard has ended; the guard never ends by itself before this is
    /// dropped.
    pub fn exit_fd(&self) -> RawFd {
        self.exit.as_raw_fd()
    }

    /// Announces a workload that may run only under the lease; for a container, `engine` is the socket of its engine.
    pub fn cover(&self, engine: Option<&str>) {
        self.page.cover(engine);
        let _ = (&self.bell).write(&[1]);
    }
}

impl Drop for Guard {
    fn drop(&mut self) {
        let is_alive = matches!(sys::wait(self.pid, Wait::Peek), Ok(None));
        self.page.close(mark::next_start());
        // If the guard was killed, workloads go on under the next guard, and so must their limits.
        if is_alive {
            self.page.take_back();
        }
        // If this is process 1 of a container, the kernel ends the guard with it, before the guard could do anything.
        if std::process::id() == 1 && self.page.has_containers() {
            engine::end(self.page);
        }
        // The guard ends by itself now, perhaps after this process.
        if !matches!(sys::wait(self.pid, Wait::Reap), Ok(None)) {
            registry::owned().remove(self.pid);
        }
    }
}

/// Waits for the record of an earlier agent's guard, and returns the record if it is from this boot.
fn earlier(path: &Path) -> Option<Record> {
    let file = OpenOptions::new().read(true).open(path).ok()?;
    let deadline = Instant::now() + RECORD_PATIENCE;
    while !sys::lock(&file) {
        if Instant::now() > deadline {
            return None;
        }
        thread::sleep(PAUSE);
    }
    let mut text = [0; RECORD_BYTES];
    let count = file.read_at(&mut text, 0).ok()?;
    Record::parse(text.get(..count)?, &time::boot_id()?)
}

/// Makes the file for the new guard's record, with room on the disk for it, and locks it.
fn fresh(path: &Path) -> Option<(File, PathBuf)> {
    let mut name = path.as_os_str().to_owned();
    name.push(".new");
    let _ = fs::remove_file(&name);
    let file = OpenOptions::new()
        .write(true)
        .create_new(true)
        .mode(0o600)
        .open(&name)
        .ok()?;
    let ready = file.write_all_at(&[b' '; RECORD_BYTES], 0).is_ok() && sys::lock(&file);
    if !ready {
        let _ = fs::remove_file(&name);
    }
    ready.then_some((file, name.into()))
}
