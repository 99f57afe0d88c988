//! Runs the guard. Nothing here may allocate: the guard has unmapped its memory.

use std::fs::File;
use std::os::unix::fs::{FileExt, MetadataExt};

use super::engine;
use super::page::Page;
use crate::mark::Mark;
use crate::procs::{self, Stat};
use crate::sys;
use crate::time::{self, Alarm, Heard, boot_ms};

/// Milliseconds between two checks while the lease is over: the agent may have been stopped during a start.
const AGAIN_MS: u64 = 2_000;
/// Milliseconds for which these checks go on after a workload was announced or ended; a lease may stay over for days.
const WATCHFUL_MS: u64 = 60_000;
const PAUSE_MS: u32 = 5;

/// Watches until the agent is gone and nothing is left to end.
pub(super) fn run(page: &Page, news: &File, record: Option<&File>) {
    let Some(mut alarm) = Alarm::new() else {
        return;
    };
    let (mut gone, mut was_over, mut watchful_until) = (false, false, 0);
    loop {
        let now = boot_ms();
        let due_at = page.due_at();
        let is_over = due_at.is_some_and(|at| at <= now) || (gone && due_at.is_none());
        if is_over {
            if gone && record.is_some_and(is_replaced) {
                return;
            }
            let ended = end(|mark| mark.leased && page.started(mark));
            let none_left = !page.has_containers() || engine::end(page);
            if gone && none_left {
                return;
            }
            if !was_over || ended > 0 || !none_left {
                watchful_until = now + WATCHFUL_MS;
            }
        }
        was_over = is_over;
        let next = match due_at {
            Some(at) if !is_over => Some(at),
            _ if gone || (is_over && now < watchful_until) => Some(now + AGAIN_MS),
            _ => None,
        };
        match alarm.wait((!gone).then_some(news), next) {
            Heard::Time => {}
            Heard::News => watchful_until = boot_ms() + WATCHFUL_MS,
            Heard::End => {
                gone = true;
                if !page.is_closed() {
                    page.take_back();
                }
                // Without a record no agent can take over, and there is nothing to wait for.
                let known = record.is_some_and(|record| write(page, record));
                end(|mark| page.started(mark));
                if !page.has_containers() {
                    return;
                }
                if !known {
                    page.lapses_at()
                        .store(0, std::sync::atomic::Ordering::Relaxed);
                }
            }
        }
    }
}

/// Writes the record for the next agent, and unlocks it for reading.
fn write(page: &Page, record: &File) -> bool {
    let mut boot_id = [0; 64];
    let written = time::read_boot_id(&mut boot_id)
        .and_then(|boot_id| page.record(boot_id))
        .is_some_and(|text| record.write_all_at(text.as_str().as_bytes(), 0).is_ok());
    sys::unlock(record);
    written
}

/// Returns whether a new agent has replaced this record: then the new guard knows everything that this one does.
fn is_replaced(record: &File) -> bool {
    record.metadata().is_ok_and(|found| found.nlink() == 0)
}

/// Kills every process whose mark is `wanted`, also those that start in the meantime; returns the most that lived at
/// once.
pub(crate) fn end(wanted: impl Fn(Mark) -> bool) -> usize {
    let mut most = 0;
    // A process that waits for a dead disk never dies; nothing else takes this long.
    for _ in 0..400 {
        let mut living = 0;
        procs::each(|pid| {
            let is_wanted = || Mark::of(pid).is_some_and(&wanted);
            if is_wanted() && Stat::of(pid).is_some_and(|stat| stat.state != 'Z') {
                procs::strike(pid, libc::SIGKILL, is_wanted);
                living += 1;
            }
        });
        if living == 0 {
            break;
        }
        most = most.max(living);
        time::pause(PAUSE_MS);
    }
    most
}
