//! Encrypts the entries that a voting-only member keeps for the others: it must know which entries exist, not their
//! content.

use std::collections::BTreeSet;

use swarmlet_core::kept;
use swarmlet_core::mesh::packet::MeshSecret as Secret;
use swarmlet_quorum::{Entry, Message, hidden};

/// Separates this use of the secret from every other.
const ABOUT: &[u8] = b"swarmlet/votes/v1\0";

/// The members that only vote, and the secret that encrypts entries for them. Only the members that read entries have
/// the secret.
#[derive(Debug, Default)]
pub(super) struct Veil {
    secret: Option<Secret>,
    members: BTreeSet<u64>,
}

impl Veil {
    pub fn new(secret: Secret, members: &[u64]) -> Self {
        Self {
            secret: Some(secret),
            members: members.iter().copied().collect(),
        }
    }

    /// Encrypts the entries of a message to a voting-only member; returns `None` on failure.
    pub fn cover(&self, mut message: Message) -> Option<Message> {
        if let Some(secret) = self.secret_for(message.to) {
            for entry in &mut message.entries {
                change(entry, |about, text| {
                    let mut nonce = [0; 12];
                    getrandom::fill(&mut nonce).ok()?;
                    kept::seal(secret, nonce, about, text)
                })?;
            }
        }
        Some(message)
    }

    /// Decrypts the entries of a message from a voting-only member; returns `None` if they have changed.
    pub fn lift(&self, mut message: Message) -> Option<Message> {
        if let Some(secret) = self.secret_for(message.from) {
            for entry in &mut message.entries {
                change(entry, |about, sealed| kept::open(secret, about, sealed))?;
            }
        }
        Some(message)
    }

    fn secret_for(&self, member: u64) -> Option<&Secret> {
        self.secret
            .as_ref()
            .filter(|_| self.members.contains(&member))
    }
}

/// Changes the content of an entry, which is bound to its place.
fn change(entry: &mut Entry, how: impl Fn(&[u8], &[u8]) -> Option<Vec<u8>>) -> Option<()> {
    let about = [ABOUT, &entry.term.to_be_bytes(), &entry.index.to_be_bytes()].concat();
    let (field, from) = hidden(entry);
    let text = field.get(from..).unwrap_or_default();
    if !text.is_empty() {
        let changed = how(&about, text)?;
        field.truncate(from);
        field.extend_from_slice(&changed);
    }
    Some(())
}

#[cfg(test)]
mod tests {
    use swarmlet_quorum::EntryType;

    use super::*;

    fn message(from: u64, to: u64, entries: Vec<Entry>) -> Message {
        Message {
            from,
            to,
            entries,
            ..Message::default()
        }
    }

    fn entries() -> Vec<Entry> {
        let said = Entry {
            term: 3,
            index: 7,
            data: b"what only coordinators read".to_vec(),
            context: vec![1; 16],
            ..Entry::default()
        };
        let change = Entry {
            entry_type: EntryType::EntryConfChangeV2,
            index: 8,
            data: b"who is a member".to_vec(),
            context: [&[1; 16], &b"and why"[..]].concat(),
            ..said.clone()
        };
        let began = Entry {
            index: 9,
            data: Vec::new(),
            ..said.clone()
        };
        vec![said, change, began]
    }

    #[test]
    fn one_that_only_votes_gets_what_it_cannot_read_and_gives_it_back() {
        let veil = Veil::new(Secret::new([5; 32]), &[2]);
        let covered = veil.cover(message(1, 2, entries())).unwrap_or_default();
        let text = format!("{:?}", covered.entries);
        for secret in [&b"coordinators read"[..], b"and why"] {
            assert!(!text.contains(&format!("{secret:?}")[1..20]));
        }
        let kept = covered.entries.clone();
        assert_eq!(
            kept.get(1).map(|one| &one.data[..]),
            Some(&b"who is a member"[..])
        );
        let lifted = veil
            .lift(message(2, 1, kept.clone()))
            .map(|one| one.entries);
        assert_eq!(lifted, Some(entries()));

        let moved = kept.into_iter().map(|one| Entry {
            index: one.index + 1,
            ..one
        });
        assert_eq!(veil.lift(message(2, 1, moved.collect())), None);
    }

    #[test]
    fn others_get_it_as_it_is() {
        let veil = Veil::new(Secret::new([5; 32]), &[2]);
        let plain = message(1, 3, entries());
        assert_eq!(veil.cover(plain.clone()), Some(plain.clone()));
        assert_eq!(
            Veil::default()
                .cover(message(1, 2, entries()))
                .map(|one| one.entries),
            Some(entries())
        );
    }
}
