//! Paths that stay visible in a covered place.

use std::path::Path;

use crate::places::{Kept, steps};

fn kept(paths: &[(&str, bool)]) -> Vec<Kept> {
    let kept = paths.iter().map(|(path, is_writable)| Kept {
        path: path.into(),
        is_writable: *is_writable,
    });
    kept.collect()
}

/// Returns the mounts below `/tmp`, and whether each needs a mount point.
fn mounted(paths: &[(&str, bool)]) -> Option<Vec<(String, bool)>> {
    let kept = kept(paths);
    let steps = steps(Path::new("/tmp"), &kept)?;
    let shown =
        |step: &crate::places::Step<'_>| (step.below.display().to_string(), step.needs_point);
    Some(steps.iter().map(shown).collect())
}

#[test]
fn nothing_is_mounted_for_what_lies_elsewhere() {
    let elsewhere = [
        ("/usr", false),
        ("/var/lib/swarmlet/work/a", true),
        ("/tmpfs", false),
    ];
    assert_eq!(mounted(&elsewhere), Some(vec![]));
}

#[test]
fn a_place_that_is_lent_as_a_whole_stays_as_it_is() {
    assert_eq!(
        mounted(&[("/tmp", false), ("/tmp/data/work/a", true)]),
        None
    );
    assert_eq!(mounted(&[("/", false)]), None);
}

#[test]
fn what_holds_another_comes_first_and_is_enough_unless_the_other_may_be_written() {
    let paths = [
        ("/tmp/venv/lib/python3", false),
        ("/tmp/venv/lib", false),
        ("/tmp/data/work/a", true),
        ("/tmp/data/work/a/tool", false),
        ("/tmp/venv/lib/cache", true),
    ];
    let expected = [
        ("data/work/a", true),
        ("venv/lib", true),
        ("venv/lib/cache", false),
    ];
    let expected = expected.map(|(path, needs)| (path.to_owned(), needs));
    assert_eq!(mounted(&paths), Some(expected.to_vec()));
}
