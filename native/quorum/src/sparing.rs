//! Chooses the messages that a voting-only member need not get. Such a member keeps its log on a memory card, and each
//! entry costs a write there. While a majority of coordinators answers, the member gets entries only now and then.
//! Leaving a message out is always safe, since `raft` sends it again.

use std::collections::BTreeMap;

use raft::eraftpb::{Message, MessageType};

/// Ticks without an answer after which another member counts as gone.
const SILENCE: u64 = 3;
/// Ticks between two sends of entries, and the bytes that may wait until then.
const EVERY: u64 = 600;
const MOST_BYTES: usize = 1 << 20;
/// One of this many heartbeats is sent.
const BEATS: u64 = 8;
/// Entries by which a member may be behind and still count as following.
const BEHIND: u64 = 64;

/// The answers of other members to a leader.
#[derive(Debug, Default)]
pub(crate) struct Sparing {
    now: u64,
    answered: BTreeMap<u64, u64>,
    sent: u64,
    waiting: usize,
    beats: u64,
}

impl Sparing {
    pub fn tick(&mut self) {
        self.now += 1;
    }

    /// Records an answer.
    pub fn heard(&mut self, message: &Message) {
        if matches!(
            message.msg_type,
            MessageType::MsgAppendResponse | MessageType::MsgHeartbeatResponse
        ) {
            self.answered.insert(message.from, self.now);
        }
    }

    /// Returns whether a member answered lately and has nearly all entries.
    pub fn follows(&self, id: u64, matched: u64, last: u64) -> bool {
        let answered = self.answered.get(&id);
        answered.is_some_and(|at| self.now - at <= SILENCE) && matched + BEHIND >= last
    }

    /// Returns whether a message to a voting-only member can be left out while others are enough for a majority.
    pub fn spares(&mut self, message: &Message) -> bool {
        match message.msg_type {
            MessageType::MsgHeartbeat => {
                self.beats += 1;
                !self.beats.is_multiple_of(BEATS)
            }
            MessageType::MsgAppend if !message.entries.is_empty() => {
                let bytes: usize = message.entries.iter().map(|one| one.data.len()).sum();
                self.waiting = self.waiting.saturating_add(bytes);
                let is_due = self.now >= self.sent + EVERY || self.waiting >= MOST_BYTES;
                if is_due {
                    (self.sent, self.waiting) = (self.now, 0);
                }
                !is_due
            }
            _ => false,
        }
    }
}
