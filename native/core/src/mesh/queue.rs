//! Queues statements to send: those sent least often first, each a number of times that grows with log n.

use std::collections::VecDeque;

use super::table::Slot;
use super::wire::Payload;
use crate::Uid;

/// A statement to send, by the place where its bytes are kept. A statement that was replaced there in the meantime is
/// not sent any more.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Item {
    /// Keys and record of a member, in this version of it.
    Introduction(Slot, u32),
    /// The record of a member, in this version of it.
    Record(Slot, u32),
    /// One of the accusations of a member, in this version of it.
    Accusation(Slot, u32, Uid),
    /// The verdict that a member is down, in this version of it.
    Down(Slot, u32),
    /// The verdict that removed a member.
    Tombstone(Uid),
    /// A user event.
    Event(Uid, u64),
}

/// The result of writing an item into a packet.
pub(super) enum Written {
    Yes,
    NoRoom,
    Stale,
}

/// Items by how often they were sent.
pub(super) struct Queue {
    levels: Vec<VecDeque<Item>>,
    told: Vec<(usize, Item)>,
    len: usize,
    capacity: usize,
}

/// The most levels: 16 times log10 of the most members.
const LEVELS: usize = 81;
/// How many items of one level may not fit before the next level is tried.
const MISSES: usize = 3;

impl Queue {
    pub fn new(capacity: usize) -> Self {
        Self {
            levels: vec![VecDeque::new(); LEVELS],
            told: Vec::with_capacity(64),
            len: 0,
            capacity,
        }
    }

    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    pub fn len(&self) -> usize {
        self.len
    }

    /// Adds an item, before all others when it is `pressing`. A full queue drops an item that was sent most often.
    pub fn push(&mut self, item: Item, pressing: bool) {
        if self.len >= self.capacity {
            let fullest = self.levels.iter_mut().rev().find(|level| !level.is_empty());
            if fullest.and_then(VecDeque::pop_front).is_some() {
                self.len -= 1;
            }
        }
        if let Some(level) = self.levels.first_mut() {
            if pressing {
                level.push_front(item);
            } else {
                level.push_back(item);
            }
            self.len += 1;
        }
    }

    /// Writes as many items as fit into `out`, up to `size` bytes of it, and counts them as sent. Drops items that were
    /// sent `limit` times.
    pub fn pack(
        &mut self,
        out: &mut Payload,
        size: usize,
        limit: usize,
        mut write: impl FnMut(&Item, &mut Payload, usize) -> Written,
    ) {
        let levels = limit.clamp(1, LEVELS);
        let mut unseen = self.len;
        for (times, level) in self.levels.iter_mut().enumerate() {
            if unseen == 0 {
                break;
            }
            unseen = unseen.saturating_sub(level.len());
            let mut misses = 0;
            for _ in 0..level.len() {
                if misses == MISSES {
                    break;
                }
                let Some(item) = level.pop_front() else {
                    break;
                };
                match write(&item, out, size) {
                    Written::Yes => {
                        self.len -= 1;
                        self.told.push((times + 1, item));
                    }
                    Written::NoRoom => {
                        misses += 1;
                        level.push_back(item);
                    }
                    Written::Stale => self.len -= 1,
                }
            }
        }
        while let Some((times, item)) = self.told.pop() {
            if let Some(level) = self.levels.get_mut(times).filter(|_| times < levels) {
                level.push_back(item);
                self.len += 1;
            }
        }
    }
}
