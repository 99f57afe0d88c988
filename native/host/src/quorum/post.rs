//! Collects messages for other members, and the members that need a copy of the database because messages are not
//! enough.

use std::collections::BTreeMap;
use std::mem;

use swarmlet_core::crc32;
use swarmlet_quorum::{Message, MessageType, decode, encode};

/// The most messages that wait for the owner. Any may be lost: members send important ones again.
const MOST: usize = 4096;

#[derive(Debug, Default)]
pub(super) struct Post {
    messages: Vec<Message>,
    /// The members that need a copy, and whether the owner knows.
    lacking: BTreeMap<u64, bool>,
}

impl Post {
    pub fn put(&mut self, messages: Vec<Message>) {
        for message in messages {
            if message.msg_type == MessageType::MsgSnapshot {
                self.lacking.entry(message.to).or_insert(false);
            } else if self.messages.len() < MOST {
                self.messages.push(message);
            }
        }
    }

    pub fn is_empty(&self) -> bool {
        self.messages.is_empty() && self.lacking.values().all(|is_known| *is_known)
    }

    pub fn take(&mut self) -> Vec<Message> {
        mem::take(&mut self.messages)
    }

    /// Returns the members that need a copy and that the owner does not know yet.
    pub fn lacking(&mut self) -> Vec<u64> {
        let unknown = self.lacking.iter_mut().filter(|(_, is_known)| !**is_known);
        unknown
            .map(|(id, is_known)| {
                *is_known = true;
                *id
            })
            .collect()
    }

    /// Removes a member from those that need a copy. If it still needs one, the owner gets it again.
    pub fn shipped(&mut self, to: u64) {
        self.lacking.remove(&to);
    }
}

/// Encodes a message, with a checksum behind it.
pub(super) fn pack(message: &Message) -> Vec<u8> {
    let mut out = encode(message);
    let sum = crc32(&out);
    out.extend_from_slice(&sum.to_be_bytes());
    out
}

/// Decodes the result of [`pack`]; refuses copies of the database, which are not sent as messages.
pub(super) fn unpack(bytes: &[u8]) -> Option<Message> {
    let (body, sum) = bytes.split_last_chunk::<4>()?;
    let is_whole = crc32(body) == u32::from_be_bytes(*sum);
    let message: Message = decode(body).ok().filter(|_| is_whole)?;
    (message.msg_type != MessageType::MsgSnapshot).then_some(message)
}
