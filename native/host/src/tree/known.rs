//! Remembers the digests of small files, so that a later walk need not read those that have not changed.

use std::collections::BTreeMap;

use sha2::{Digest as _, Sha256};

use super::walk::Status;

/// The first half of a SHA-256.
pub type Digest = [u8; 16];

/// The most files that are remembered. Each takes about 50 bytes.
const MOST_FILES: usize = 500_000;

/// Returns the digest of some bytes.
pub(super) fn hash(data: &[u8]) -> Digest {
    Sha256::digest(data)
        .first_chunk()
        .copied()
        .unwrap_or_default()
}

/// The digests of files that have neither holes nor attributes, by the digests of their stamps.
#[derive(Default)]
pub struct Known(BTreeMap<u128, Digest>);

impl Known {
    /// Returns the files that [`Self::pack`] has described, for a walk in another process.
    pub fn unpack(packed: &[u8]) -> Self {
        let mut known = Self::default();
        for [stamp, digest] in packed.as_chunks().0.as_chunks().0 {
            known.0.insert(u128::from_le_bytes(*stamp), *digest);
        }
        known
    }

    /// Returns the stamp and the digest of each file, joined.
    pub fn pack(&self) -> Vec<u8> {
        let pairs = self
            .0
            .iter()
            .map(|(stamp, digest)| [stamp.to_le_bytes(), *digest]);
        pairs.collect::<Vec<_>>().into_flattened().into_flattened()
    }

    /// Forgets each file whose digest is not among some that are sorted and joined.
    pub fn keep(&mut self, digests: &[u8]) {
        let (digests, _) = digests.as_chunks();
        let number = |digest: &Digest| u128::from_be_bytes(*digest);
        self.0.retain(|_, digest| {
            digests
                .binary_search_by_key(&number(digest), number)
                .is_ok()
        });
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn add(&mut self, status: &Status, digest: Digest) {
        if self.0.len() < MOST_FILES {
            self.0.insert(stamp(status), digest);
        }
    }

    pub(super) fn find(&self, status: &Status) -> Option<Digest> {
        self.0.get(&stamp(status)).copied()
    }
}

/// Returns the digest of device, inode, size and times: while they stay, so do a file's content and attributes.
fn stamp(status: &Status) -> u128 {
    let (modified, changed) = (status.modified, status.changed);
    let nanoseconds = u64::from(modified.1) << 32 | u64::from(changed.1);
    let numbers = [
        status.device,
        status.inode,
        status.size,
        modified.0.cast_unsigned(),
        changed.0.cast_unsigned(),
        nanoseconds,
    ];
    u128::from_le_bytes(hash(numbers.map(u64::to_le_bytes).as_flattened()))
}
