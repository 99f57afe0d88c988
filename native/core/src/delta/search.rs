//! Lines the bytes of a new file up with those of an old one, where most of them are equal.
//!
//! The idea is that of Colin Percival's bsdiff: stay with an alignment across single differences, and leave it only
//! for one that is clearly better.

use super::{Index, count_equal, tail};

/// The bytes by which two alignments are compared.
const WINDOW: usize = 64;
/// The equal bytes that another alignment must gain, since a step costs some.
const GAIN: usize = 12;
/// The equal bytes with which another alignment must begin.
const LEAST_EQUAL: usize = 8;
/// The bytes that it may take over from the one before it; without a limit the search takes quadratic time.
const MOST_BACK: usize = 1024;
/// The search looks at fewer places the longer it finds nothing, but at one of so many.
const MOST_SKIP: usize = 31;

/// Copies `copy` old bytes at `from`, with edits, and then inserts `insert` new ones.
pub(super) struct Step {
    pub from: usize,
    pub copy: usize,
    pub insert: usize,
}

/// An offset in the new file, and the one in the old file that lines up with it.
#[derive(Clone, Copy)]
struct Anchor {
    new: usize,
    old: usize,
}

/// Returns the steps that yield `new`.
pub(super) fn find_steps(index: &Index, old: &[u8], new: &[u8]) -> Vec<Step> {
    let (mut steps, mut at, mut misses) = (Vec::new(), 0, 0);
    let mut last = Anchor {
        new: 0,
        old: old.len(),
    };
    loop {
        let aligned = |at: usize| tail(old, last.old + (at - last.new));
        let equal = count_equal(tail(new, at), aligned(at));
        at += equal;
        misses = if equal < LEAST_EQUAL { misses + 1 } else { 0 };
        if at >= new.len() {
            let rest = tail(new, last.new);
            let copy = reach(rest.iter().zip(tail(old, last.old)));
            steps.push(Step {
                from: last.old,
                copy,
                insert: rest.len() - copy,
            });
            return steps;
        }
        let Some(better) = find_better(index, old, tail(new, at), aligned(at)) else {
            at += (misses >> 8).min(MOST_SKIP) | 1;
            continue;
        };
        let between = new.get(last.new..at).unwrap_or_default();
        let (copy, back) = share_out(
            between,
            tail(old, last.old),
            old.get(..better).unwrap_or_default(),
        );
        steps.push(Step {
            from: last.old,
            copy,
            insert: between.len() - copy - back,
        });
        last = Anchor {
            new: at - back,
            old: better - back,
        };
    }
}

/// Returns the offset of old bytes that resemble `new` clearly more than the `aligned` ones do.
fn find_better(index: &Index, old: &[u8], new: &[u8], aligned: &[u8]) -> Option<usize> {
    let window = new.get(..WINDOW).unwrap_or(new);
    let score = |old: &[u8]| {
        window
            .iter()
            .zip(old)
            .filter(|(new, old)| new == old)
            .count()
    };
    let places = index
        .find(*new.first_chunk()?)
        .filter(|&at| count_equal(window, tail(old, at)) >= LEAST_EQUAL);
    let (best, at) = places.map(|at| (score(tail(old, at)), at)).max()?;
    (best >= score(aligned) + GAIN).then_some(at)
}

/// Returns how many bytes `between` two anchors go with the old bytes `after` the first, and `before` the second.
fn share_out(between: &[u8], after: &[u8], before: &[u8]) -> (usize, usize) {
    let forward = reach(between.iter().zip(after));
    let back = reach(
        between
            .iter()
            .rev()
            .zip(before.iter().rev())
            .take(MOST_BACK),
    );
    let start = between.len() - back;
    if forward <= start {
        return (forward, back);
    }
    let shared = tail(between, start).iter().take(forward - start);
    let olds = tail(after, start)
        .iter()
        .zip(tail(before, before.len() - back));
    let leads = shared
        .zip(olds)
        .map(|(new, (first, second))| i32::from(new == first) - i32::from(new == second));
    let cut = start + find_peak(leads);
    (cut, between.len() - cut)
}

/// Returns the number of pairs up to which the equal ones outnumber the others most.
fn reach<'a>(pairs: impl Iterator<Item = (&'a u8, &'a u8)>) -> usize {
    find_peak(pairs.map(|(new, old)| if new == old { 1 } else { -1 }))
}

/// Returns the number of values with the greatest sum.
fn find_peak(values: impl Iterator<Item = i32>) -> usize {
    let (mut sum, mut best, mut peak) = (0, 0, 0);
    for (value, count) in values.zip(1..) {
        sum += value;
        if sum > best {
            (best, peak) = (sum, count);
        }
    }
    peak
}
