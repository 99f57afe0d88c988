//! Helps the table to draw a few slots at random, and to hash identifiers.

use std::hash::{BuildHasher, Hasher};

use super::table::Slot;

/// A few different slots.
pub(super) struct Drawn<const N: usize> {
    slots: [Slot; N],
    len: usize,
}

impl<const N: usize> Default for Drawn<N> {
    fn default() -> Self {
        Self {
            slots: [0; N],
            len: 0,
        }
    }
}

impl<const N: usize> Drawn<N> {
    pub fn add(&mut self, slot: Slot, limit: usize, except: Option<Slot>) {
        let full = self.len >= limit || Some(slot) == except || self.as_slice().contains(&slot);
        if let Some(place) = self.slots.get_mut(self.len).filter(|_| !full) {
            *place = slot;
            self.len += 1;
        }
    }

    pub fn as_slice(&self) -> &[Slot] {
        self.slots.get(..self.len).unwrap_or_default()
    }
}

/// Hashes identifiers with a seed. Identifiers are random already, and only the coordinator chooses them.
#[derive(Clone)]
pub(super) struct Seeded(pub u64);

impl BuildHasher for Seeded {
    type Hasher = Mixer;

    fn build_hasher(&self) -> Mixer {
        Mixer(self.0)
    }
}

/// The state of [`Seeded`].
pub(super) struct Mixer(u64);

impl Hasher for Mixer {
    #[inline]
    fn write(&mut self, mut bytes: &[u8]) {
        while let Some((word, rest)) = bytes.split_first_chunk() {
            self.0 = fold(self.0 ^ u64::from_le_bytes(*word));
            bytes = rest;
        }
        for byte in bytes {
            self.0 = fold(self.0 ^ u64::from(*byte));
        }
    }

    /// Ignores the length, which is the same for all identifiers.
    fn write_usize(&mut self, _: usize) {}

    fn finish(&self) -> u64 {
        self.0
    }
}

/// Spreads the bits of a word with one multiplication.
fn fold(word: u64) -> u64 {
    let product = u128::from(word) * 0x9e37_79b9_7f4a_7c15;
    product as u64 ^ (product >> 64) as u64
}
