//! Tests where the agent of a systemd unit puts itself and its workloads, from paths and the properties of groups.

use std::path::{Path, PathBuf};

use super::Scratch;
use crate::cgroup::{GUARD, Home, Layout, Seen, home, is_own_process, take_back};

const ROOT: &str = "/sys/fs/cgroup";
const UNIT: &str = "/sys/fs/cgroup/system.slice/swarmlet.service";

fn seen(delegated: bool, alone: bool) -> Seen {
    Seen {
        delegated,
        controllers: "cpu memory pids".to_owned(),
        alone,
    }
}

/// Decides for a process in `own`; `delegated` is a delegated group, and `alone` is whether the process is alone in its
/// group.
fn decide(own: &str, delegated: &str, alone: bool) -> Home {
    home(Path::new(ROOT), Path::new(own), |path| {
        seen(path == Path::new(delegated), alone)
    })
}

fn below(path: &str) -> PathBuf {
    Path::new(UNIT).join(path)
}

#[test]
fn an_agent_leaves_a_group_that_is_handed_to_its_unit() {
    let expected = Home::Below(UNIT.into());
    assert_eq!(decide(UNIT, UNIT, true), expected);
    assert_eq!(decide(UNIT, UNIT, false), expected);
    // The group is not delegated, or is not marked as such (systemd before 251, a kernel before 5.7).
    assert_eq!(decide(UNIT, "", true), expected);
}

#[test]
fn an_agent_stays_where_others_are_too() {
    for own in [UNIT, "/sys/fs/cgroup/user.slice/session-3.scope"] {
        assert_eq!(decide(own, "", false), Home::Own, "{own}");
    }
}

#[test]
fn an_agent_that_is_below_its_unit_stays_there() {
    let unit = Home::Beside(UNIT.into());
    let own = below("swarmlet-agent");
    assert_eq!(decide(own.to_str().unwrap(), "", false), unit);
    // DelegateSubgroup=main
    let own = below("main");
    assert_eq!(decide(own.to_str().unwrap(), UNIT, true), unit);
}

#[test]
fn a_unit_of_a_users_systemd_is_not_taken_for_a_part_of_that() {
    let manager = "/sys/fs/cgroup/user.slice/user@1000.service";
    let own = format!("{manager}/run-1.scope");
    assert_eq!(decide(&own, manager, false), Home::Own);
    assert_eq!(decide(&own, manager, true), Home::Below(own.into()));
}

#[test]
fn the_root_of_the_tree_is_nobodys_unit() {
    for own in [ROOT, "/", "", "/sys/fs/cgroupfs/x"] {
        assert_eq!(decide(own, own, true), Home::Own, "{own}");
    }
    // Groups directly below the root belong to systemd.
    let own = "/sys/fs/cgroup/swarmlet-agent";
    assert_eq!(decide(own, ROOT, false), Home::Own);
}

#[test]
fn without_controllers_there_is_nothing_to_leave_for() {
    for controllers in ["", "cpuset hugetlb", "memoryx"] {
        let hybrid = |_: &Path| Seen {
            controllers: controllers.to_owned(),
            ..seen(true, true)
        };
        let found = home(Path::new(ROOT), Path::new(UNIT), hybrid);
        assert_eq!(found, Home::Own, "{controllers}");
    }
}

#[test]
fn own_processes_are_this_one_its_children_and_earlier_guards() {
    for (pid, parent, name, expected) in [
        (7, 1, "swarmlet", true),
        (8, 7, "sh", true),
        (9, 1, "swarmlet-guard", true),
        (9, 1, "swarmlet-guards", false),
        (9, 1, "sh", false),
    ] {
        let found = is_own_process(7, pid, parent, name.as_bytes());
        assert_eq!(found, expected, "{name}");
    }
    assert!(GUARD.to_bytes().len() < 16, "the kernel keeps 15 bytes");
}

fn layout(own: &str) -> Layout {
    let mounts = format!("1 0 0:1 / {ROOT} rw - cgroup2 cgroup2 rw");
    Layout::parse(&mounts, &format!("0::{own}\n"))
}

#[test]
fn groups_are_made_in_the_units_and_never_in_the_trees_root() {
    let own = "/system.slice/swarmlet.service";
    let all = |_: &Path| seen(true, true);
    let inside = layout(own).managed(all, |unit| unit == Path::new(UNIT));
    assert_eq!(inside.candidates(), [Path::new(UNIT)]);
    assert_eq!(inside.unit.as_deref(), Some(Path::new(UNIT)));
    // The agent of a user without rights to the group stays there, and uses what is available.
    let refused = layout(own).managed(all, |_| false);
    assert_eq!(refused.candidates(), [Path::new(UNIT)]);
    assert_eq!(refused.unit, None);
    let root = layout("/").managed(all, |_| true);
    assert!(root.candidates().is_empty() && root.unit.is_none());
    let none = Layout::default().managed(all, |_| true);
    assert_eq!(none, Layout::default());
}

#[test]
fn controllers_go_back_from_the_innermost_group_outwards() {
    let scratch = Scratch::new("take-back");
    for group in ["unit", "unit/swarmlet-x", "other"] {
        scratch.file(&format!("{group}/cgroup.subtree_control"), "");
    }
    take_back(scratch.path().join("unit/swarmlet-x").to_str().unwrap());
    for group in ["unit", "unit/swarmlet-x"] {
        let text = scratch.read(&format!("{group}/cgroup.subtree_control"));
        assert_eq!(text, "-memory -cpu -pids");
    }
    assert_eq!(scratch.read("other/cgroup.subtree_control"), "");
    // None of these is a group.
    for nonsense in ["", "x", "/", &"/x".repeat(1000)] {
        take_back(nonsense);
    }
}
