//! Blocks of deltas yield the new bytes, are small for small changes, and are refused if damaged.
#![allow(clippy::indexing_slicing, reason = "a test fails by panicking")]

use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use swarmlet_core::delta::{BLOCK, Index, MOST_BYTES, decode, encode};

fn make_noise(mut seed: u64, length: usize) -> Vec<u8> {
    let next = || {
        seed = seed.wrapping_mul(0x5851_f42d_4c95_7f2d).wrapping_add(1);
        (seed >> 56) as u8
    };
    std::iter::repeat_with(next).take(length).collect()
}

fn apply(old: &[u8], block: &[u8]) -> Option<Vec<u8>> {
    decode(block, &mut |offset, buffer| {
        let from = old.get(usize::try_from(offset).ok()?..)?;
        buffer.copy_from_slice(from.get(..buffer.len())?);
        Some(())
    })
}

/// Returns the size of the block for `new`, which it checks.
fn measure(old: &[u8], new: &[u8]) -> usize {
    let block = encode(&Index::new(old), old, new);
    assert!(apply(old, &block).as_deref() == Some(new));
    block.len()
}

#[test]
fn moved_and_edited_bytes_cost_little() {
    let old = make_noise(1, 200_000);
    assert!(measure(&old, &old) < 16);
    let mut new = [&old[150_001..], b"a new line", &old[..100_000]].concat();
    assert!(measure(&old, &new) < 40);
    new.iter_mut().step_by(100).for_each(|byte| *byte ^= 4);
    assert!(measure(&old, &new) < 4 * new.len() / 100);
}

#[test]
fn old_bytes_are_found_again_after_many_new_ones() {
    let old = make_noise(1, 100_000);
    let new = [&make_noise(2, 500_000), &old[7..]].concat();
    assert!(measure(&old, &new) < 500_100);
}

#[test]
fn a_block_stays_within_its_limit_if_every_other_byte_is_edited() {
    let old = make_noise(1, BLOCK);
    let mut new = old.clone();
    for chunk in new.chunks_mut(256) {
        chunk[32..]
            .iter_mut()
            .step_by(2)
            .for_each(|byte| *byte ^= 1);
    }
    assert!(measure(&old, &new) <= MOST_BYTES);
}

#[test]
fn a_block_that_asks_for_too_much_is_refused() {
    let old = vec![0; 2 * BLOCK];
    assert_eq!(
        apply(&old, &[5, 0, 0, 0, 0x80, 0x80, 0x40, 0]).map(|new| new.len()),
        Some(BLOCK)
    );
    assert_eq!(apply(&old, &[5, 0, 0, 0, 0x81, 0x80, 0x40, 0]), None);
    assert_eq!(
        apply(&old[..3], &[3, 0, 0, 0, 4, 0]),
        None,
        "beyond the old bytes"
    );
    assert_eq!(apply(&old, &[3, 0, 0, 1, 4, 0]), None, "before them");
    assert_eq!(
        apply(&old, &[3, 2, 1, 0, 4, 0, 4, 1, 9]),
        None,
        "an edit beyond the result"
    );
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(0), ..ProptestConfig::default() })]

    #[test]
    fn any_new_bytes_are_rebuilt(
        old in proptest::collection::vec(0_u8..3, 0..2000),
        pieces in proptest::collection::vec((0_usize..2000, 0_usize..300, any::<u8>()), 0..20),
    ) {
        let mut new = Vec::new();
        for (from, length, byte) in pieces {
            new.extend(old.iter().skip(from).take(length));
            new.push(byte);
        }
        measure(&old, &new);
    }
}
