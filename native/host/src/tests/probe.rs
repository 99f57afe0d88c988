//! When a test of the machine is repeated.

use std::time::Instant;

use crate::probe::{Probe, RETRY_AFTER};

fn must_not_run() -> Option<u8> {
    panic!("the test was repeated")
}

#[test]
fn a_success_is_kept() {
    let (probe, start) = (Probe::new(), Instant::now());
    assert_eq!(probe.get(start, || Some(7)), Some(&7));
    assert_eq!(probe.get(start + RETRY_AFTER * 9, must_not_run), Some(&7));
}

#[test]
fn a_failed_test_is_repeated_after_each_pause_until_it_succeeds() {
    let (probe, start) = (Probe::new(), Instant::now());
    for now in [start, start + RETRY_AFTER] {
        assert_eq!(probe.get(now, || None), None);
        assert_eq!(probe.get(now + RETRY_AFTER / 2, must_not_run), None);
    }
    assert_eq!(probe.get(start + RETRY_AFTER * 2, || Some(7)), Some(&7));
}
