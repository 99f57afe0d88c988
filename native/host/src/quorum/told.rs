//! Queues committed entries for the owner, and prepares each for it.

use std::collections::VecDeque;

use swarmlet_quorum::{Committed, Members};

/// Entries that the owner has not taken yet.
///
/// A change of several votes takes two entries, and between them the voters of both sides must agree. The owner gets
/// both and everything between them together, so that no database, nor a copy of one, ever stops between them.
#[derive(Debug, Default)]
pub(crate) struct Told {
    entries: VecDeque<Committed>,
    /// The number of entries that can be returned.
    ready: usize,
    is_between: bool,
    /// Whether all entries wait: the owner must not show new votes before they can replace this leader.
    pub is_held: bool,
}

impl Told {
    pub fn add(&mut self, committed: Vec<Committed>) {
        for one in committed {
            self.is_between = is_between(self.is_between, &one);
            self.entries.push_back(one);
            if !self.is_between {
                self.ready = self.entries.len();
            }
        }
    }

    pub fn is_empty(&self) -> bool {
        self.ready == 0 || self.is_held
    }

    /// Returns `most` entries, and those that must go with them.
    pub fn take(&mut self, most: usize) -> Vec<Committed> {
        if self.is_held {
            return Vec::new();
        }
        let (mut count, mut between) = (0, false);
        for one in self.entries.iter().take(self.ready) {
            if count >= most && !between {
                break;
            }
            between = is_between(between, one);
            count += 1;
        }
        self.ready -= count;
        self.entries.drain(..count).map(settled).collect()
    }
}

/// Returns whether votes are being changed after an entry; `before` says whether they were before it.
fn is_between(before: bool, entry: &Committed) -> bool {
    entry.members.as_ref().map_or(before, is_joint)
}

fn is_joint(members: &Members) -> bool {
    !members.voters_outgoing.is_empty()
}

/// Leaves out the members of a change that is not complete yet.
fn settled(mut entry: Committed) -> Committed {
    entry.members = entry.members.filter(|members| !is_joint(members));
    entry
}
