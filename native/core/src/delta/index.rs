//! Finds places in an old file by a few bytes, in memory that has a limit however large the file is.

/// The places that are kept for one hash.
const WAYS: usize = 4;
/// Of a small file, every fourth place is kept.
const LEAST_STRIDE: usize = 4;
/// Of a large file, at most so many places are kept, which take 64 MiB.
const MOST_PLACES: usize = 1 << 24;
/// The low bits of an entry are further bits of the hash, which spare the search most reads of the old file.
const CHECK_BITS: u32 = 7;
const CHECK: u32 = (1 << CHECK_BITS) - 1;

/// Evenly spaced places of an old file, by the hashes of their first eight bytes.
pub struct Index {
    /// Above its check, each entry has 0, or 1 more than the number of a place.
    buckets: Vec<[u32; WAYS]>,
    /// A power of two, so that a search in odd steps meets the places.
    stride: usize,
}

impl Index {
    /// Reads all of `old`.
    #[must_use]
    pub fn new(old: &[u8]) -> Self {
        let stride = old
            .len()
            .div_ceil(MOST_PLACES)
            .max(LEAST_STRIDE)
            .next_power_of_two();
        let mut buckets = vec![[0; WAYS]; old.len() / stride / WAYS + 1];
        let count = buckets.len();
        for (seed, number) in old.array_windows().step_by(stride).zip(1..) {
            let (bucket, check) = hash(*seed, count);
            if let Some(bucket) = buckets.get_mut(bucket) {
                bucket.copy_within(..WAYS - 1, 1);
                bucket[0] = (number << CHECK_BITS) | check;
            }
        }
        Self { buckets, stride }
    }

    /// Returns offsets at which the old file may begin with `seed`.
    pub(super) fn find(&self, seed: [u8; 8]) -> impl Iterator<Item = usize> {
        let (bucket, check) = hash(seed, self.buckets.len());
        let entries = self.buckets.get(bucket).into_iter().flatten();
        let alike = entries.filter(move |&entry| entry & CHECK == check);
        let numbers = alike.filter_map(|entry| (entry >> CHECK_BITS).checked_sub(1));
        numbers.map(|number| number as usize * self.stride)
    }
}

/// Returns the bucket of a seed among `count`, and its check.
fn hash(seed: [u8; 8], count: usize) -> (usize, u32) {
    let mixed = u64::from_le_bytes(seed).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    let hash = (mixed ^ (mixed >> 29)).wrapping_mul(0xff51_afd7_ed55_8ccd);
    (
        (((hash >> 32) * count as u64) >> 32) as usize,
        hash as u32 >> (u32::BITS - CHECK_BITS),
    )
}
