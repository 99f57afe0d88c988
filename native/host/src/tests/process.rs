use std::ffi::CString;
use std::fs::{self, File};
use std::io::Read;
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::cgroup::Entrances;
use crate::child::Plan;
use crate::network::Network;
use crate::process::watch_by_thread;
use crate::starter::{self, Remains};
use crate::sys::{self, Ended, Wait};

/// Kernels before 5.3 have no pidfd: there the descriptor must become readable, and the child must still wait to be
/// reaped.
#[test]
#[allow(clippy::zombie_processes)] // it is reaped by hand: that is what is tested
fn the_fallback_for_old_kernels_rings_and_reaps_nothing() {
    let child = Command::new("/bin/sh")
        .args(["-c", "exit 7"])
        .spawn()
        .unwrap();
    let pid = child.id() as i32;
    let bell = watch_by_thread(pid).unwrap();
    assert!(sys::wait_readable(&bell, 10_000).unwrap());
    assert_eq!(sys::wait(pid, Wait::Reap).unwrap(), Some(Ended::Exited(7)));
}

/// Returns a group of version 2 that this process may make; most machines with version 1 also have an empty tree of
/// version 2.
fn group_here() -> Option<PathBuf> {
    let name = format!("swarmlet-test-{}", std::process::id());
    ["/sys/fs/cgroup", "/sys/fs/cgroup/unified"]
        .iter()
        .filter(|root| Path::new(root).join("cgroup.controllers").exists())
        .map(|root| Path::new(root).join(&name))
        .find(|group| fs::create_dir(group).is_ok())
}

fn open(path: &Path, write: bool) -> OwnedFd {
    let file = File::options().read(!write).write(write).open(path);
    sys::out_of_the_way(file.unwrap().into()).unwrap()
}

#[test]
fn a_child_begins_in_the_group_that_it_is_for() {
    let Some(group) = group_here() else {
        eprintln!("skipped: no group of the second version can be made here");
        return;
    };
    let text = |text: &str| CString::new(text).unwrap();
    let run = |home: Option<[OwnedFd; 2]>| {
        let (mut read, write) = sys::pipe()
            .map(|(read, write)| (File::from(read), write))
            .unwrap();
        let plan = Plan {
            candidates: vec![text("/bin/cat")],
            argv: vec![text("cat"), text("/proc/self/cgroup")],
            env: Vec::new(),
            directory: open(Path::new("/"), false),
            stdin: open(Path::new("/dev/null"), false),
            stdout: write.try_clone().unwrap(),
            stderr: write,
            is_terminal: false,
            entrances: Entrances {
                home,
                others: Vec::new(),
            },
            limits: Vec::new(),
            places: None,
            network: Network::Shared,
            mark: None,
            user: None,
            groups: Vec::new(),
            drop_groups: false,
            ruleset: None,
            filter: None,
        };
        let pid = starter::start(plan).unwrap().pid;
        let mut said = String::new();
        read.read_to_string(&mut said).unwrap();
        assert_eq!(sys::wait(pid, Wait::Sleep).unwrap(), Some(Ended::Exited(0)));
        starter::tidy(Remains {
            pid: Some(pid),
            ..Remains::default()
        });
        said
    };
    let entrance = || open(&group.join("cgroup.procs"), true);
    let name = group.file_name().unwrap().to_str().unwrap();
    let made_there = run(Some([open(&group, false), entrance()]));
    // On older kernels, and under engines that hide the call, the child enters the group by itself.
    let moved_there = run(Some([open(Path::new("/"), false), entrance()]));
    let elsewhere = run(None);
    fs::remove_dir(&group).unwrap();
    assert!(made_there.contains(name), "{made_there}");
    assert!(moved_there.contains(name), "{moved_there}");
    assert!(!elsewhere.contains(name), "{elsewhere}");
}
