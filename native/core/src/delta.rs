//! Describes a new file by the bytes of an old one, in blocks that each stand alone.
//!
//! A step of a block copies old bytes and then inserts new ones. Edits change single bytes of what was copied: a
//! rebuilt program differs from its predecessor mostly in addresses, which all move by the same few amounts. So an
//! edit is stored as a difference, and each kind of value has its own section, for the compressor that follows.
//!
//! | section | content |
//! |---|---|
//! | head | the lengths of the next three sections |
//! | steps | for each: the jump in the old file, the bytes to copy, the bytes to insert |
//! | runs | for each run of edits: the bytes of the result before it, and its length |
//! | differences | a byte for each edit, which is added to the old byte |
//! | inserts | the new bytes |
//!
//! Numbers are LEB128, and a jump has its sign in the lowest bit.

mod index;
mod search;

pub use index::Index;

use crate::bytes::Reader;
use search::Step;

/// The most bytes that one block yields.
pub const BLOCK: usize = 1 << 20;
/// The most bytes of a block itself.
pub const MOST_BYTES: usize = 3 * BLOCK;

/// Returns the block that yields `new`, or its first [`BLOCK`] bytes.
#[must_use]
pub fn encode(index: &Index, old: &[u8], new: &[u8]) -> Vec<u8> {
    let new = new.get(..BLOCK).unwrap_or(new);
    let [mut steps, mut runs, mut differences, mut inserts] = [const { Vec::new() }; 4];
    let (mut rest, mut old_end, mut edits_end) = (new, 0, 0);
    for Step { from, copy, insert } in search::find_steps(index, old, new) {
        let jump = (from as i64).wrapping_sub(old_end as i64);
        for number in [
            ((jump << 1) ^ (jump >> 63)) as u64,
            copy as u64,
            insert as u64,
        ] {
            put_number(&mut steps, number);
        }
        let start = new.len() - rest.len();
        let copied = rest.split_off(..copy).unwrap_or_default();
        let source = tail(old, from);
        let mut at = count_equal(copied, source);
        while let (Some(copied @ [_, ..]), Some(source @ [_, ..])) =
            (copied.get(at..), source.get(at..))
        {
            let edits = copied
                .iter()
                .zip(source)
                .take_while(|(new, old)| new != old);
            let before = differences.len();
            differences.extend(edits.map(|(new, old)| new.wrapping_sub(*old)));
            let count = differences.len() - before;
            put_number(&mut runs, (start + at - edits_end) as u64);
            put_number(&mut runs, count as u64);
            edits_end = start + at + count;
            at += count + count_equal(tail(copied, count), tail(source, count));
        }
        inserts.extend_from_slice(rest.split_off(..insert).unwrap_or_default());
        old_end = from + copy;
    }
    let mut head = Vec::new();
    for section in [&steps, &runs, &differences] {
        put_number(&mut head, section.len() as u64);
    }
    [head, steps, runs, differences, inserts].concat()
}

/// Returns the bytes that a block yields; `None` if it is damaged, or `read_old` fails.
///
/// `read_old` fills a buffer with the old bytes from an offset on.
pub fn decode(
    block: &[u8],
    read_old: &mut dyn FnMut(u64, &mut [u8]) -> Option<()>,
) -> Option<Vec<u8>> {
    let mut inserts = Reader(block);
    let mut length = || take_length(&mut inserts);
    let lengths = [length()?, length()?, length()?];
    let [steps, runs, differences] = lengths.map(|length| inserts.take(length).map(Reader));
    let (mut steps, mut runs, mut differences) = (steps?, runs?, differences?);
    let (mut new, mut old_end) = (Vec::new(), 0_u64);
    while !steps.is_empty() {
        let jump = take_number(&mut steps)?;
        let from = old_end.checked_add_signed((jump >> 1) as i64 ^ -((jump & 1) as i64))?;
        let (copy, insert) = (take_length(&mut steps)?, take_length(&mut steps)?);
        let start = new.len();
        if start + copy + insert > BLOCK {
            return None;
        }
        new.resize(start + copy, 0);
        read_old(from, new.get_mut(start..)?)?;
        new.extend_from_slice(inserts.take(insert)?);
        old_end = from.checked_add(copy as u64)?;
    }
    let mut rest = new.as_mut_slice();
    while !runs.is_empty() {
        let (equal, count) = (take_length(&mut runs)?, take_length(&mut runs)?);
        let edited = rest.split_off_mut(..equal + count)?.get_mut(equal..)?;
        for (byte, difference) in edited.iter_mut().zip(differences.take(count)?) {
            *byte = byte.wrapping_add(*difference);
        }
    }
    (inserts.is_empty() && differences.is_empty()).then_some(new)
}

/// Returns how many of their first bytes two slices have in common.
fn count_equal(one: &[u8], other: &[u8]) -> usize {
    let words = one.as_chunks::<16>().0.iter().zip(other.as_chunks().0);
    let whole = 16 * words.take_while(|(one, other)| one == other).count();
    let bytes = tail(one, whole).iter().zip(tail(other, whole));
    whole + bytes.take_while(|(one, other)| one == other).count()
}

/// Returns the bytes from `at` on, which are none beyond the end.
fn tail(bytes: &[u8], at: usize) -> &[u8] {
    bytes.get(at..).unwrap_or_default()
}

fn put_number(out: &mut Vec<u8>, mut number: u64) {
    while number >= 0x80 {
        out.push(number as u8 | 0x80);
        number >>= 7;
    }
    out.push(number as u8);
}

fn take_number(reader: &mut Reader<'_>) -> Option<u64> {
    let mut number = 0;
    for shift in (0..u64::BITS).step_by(7) {
        let byte = reader.u8()?;
        number |= u64::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Some(number);
        }
    }
    None
}

fn take_length(reader: &mut Reader<'_>) -> Option<usize> {
    let length = usize::try_from(take_number(reader)?).ok()?;
    (length <= MOST_BYTES).then_some(length)
}
