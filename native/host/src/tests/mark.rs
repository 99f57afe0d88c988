use std::path::Path;

use crate::mark::{Mark, Starts, next_start, node, parse};

#[test]
fn a_mark_is_read_back_from_limits_of_32_bits() {
    for leased in [false, true] {
        let mark = Mark::next(Some(Path::new("swarmlet-a/b")), leased).unwrap();
        let [soft, hard] = mark.limits();
        assert!(soft <= hard && hard < u64::from(u32::MAX));
        assert_eq!(Mark::read((soft, hard)), Some(mark));
        assert_eq!(mark.node, node(Path::new("swarmlet-a/other")));
    }
}

#[test]
fn the_starts_of_two_agents_are_told_apart_also_where_numbers_begin_again() {
    let last = (1 << 30) - 2;
    for first in [0, 7, last - 1, last] {
        let after = |count| (first + count) % ((1 << 30) - 1);
        let open = Starts { first, end: None };
        let closed = Starts {
            first,
            end: Some(after(3)),
        };
        for (count, in_closed) in [(0, true), (2, true), (3, false), (1000, false)] {
            assert!(open.contain(after(count)));
            assert_eq!(closed.contain(after(count)), in_closed, "{first} {count}");
        }
        assert!(!open.contain(after(1 << 29)));
    }
    assert!(
        !Starts {
            first: next_start(),
            end: Some(next_start())
        }
        .contain(next_start())
    );
}

#[test]
fn every_start_has_a_mark_of_its_own() {
    let next = || Mark::next(None, false).unwrap().start;
    assert_ne!(next(), next());
}

#[test]
fn usual_limits_are_no_mark() {
    for limits in [(u64::MAX, u64::MAX), (0, 0), (1024, 4096), (5, u64::MAX)] {
        assert_eq!(Mark::read(limits), None, "{limits:?}");
    }
    assert_eq!(Mark::of(std::process::id() as i32), None);
}

#[test]
fn the_limits_that_everybody_may_read_tell_the_same() {
    let text = b"Max pending signals       5  5  signals\nMax file locks            7                    2147483648           locks\n";
    assert_eq!(parse(text), Some((7, 1 << 31)));
    assert_eq!(parse(b"Max file locks   unlimited unlimited locks"), None);
    assert_eq!(parse(b"Max file locks"), None);
    assert_eq!(parse(b""), None);
}
