//! Grants the peer of a stream new credit for the bytes that were passed on.

use std::io;
use std::time::Instant;

use swarmlet_core::frame::Kind;

use super::stream::{Channel, Turn};
use super::window::Window;

#[derive(Debug)]
pub(super) struct Grants {
    pub window: Window,
    /// Bytes that were received and passed on.
    pub passed: u64,
    /// Bytes that the peer may send again, but has no credit for yet.
    owed: usize,
    /// Bytes of `owed` that the engine's thread accepts already.
    promised: usize,
}

impl Grants {
    /// The first grant is the whole window, unless the peer `is_told` of that already.
    pub fn new(window: u32, most_window: u32, is_told: bool) -> Self {
        let owed = if is_told { 0 } else { window as usize };
        Self {
            window: Window::new(window as usize, most_window as usize, Instant::now()),
            passed: 0,
            owed,
            promised: owed,
        }
    }

    /// Counts bytes that were passed on; the window may grow by some of the `spare` ones.
    pub fn count(&mut self, bytes: usize, spare: &mut usize) {
        self.owed += bytes + self.window.count(bytes, spare, Instant::now);
        self.passed += bytes as u64;
    }

    /// Returns whether a quarter of the window is owed.
    pub fn is_due(&self) -> bool {
        self.owed >= self.window.size.div_ceil(4)
    }

    /// Sends a grant if one is due; returns false when the connection has no room for it.
    pub fn settle(&mut self, channel: &Channel, turn: &Turn<'_>) -> io::Result<bool> {
        if !self.is_due() {
            return Ok(true);
        }
        // The limit rises first: the peer may use the credit before this thread goes on.
        turn.inbox.granted(channel.key, self.owed - self.promised);
        self.promised = self.owed;
        let count = u32::try_from(self.owed).unwrap_or(u32::MAX);
        let is_sent = channel.send(turn, Kind::Credit, &count.to_be_bytes())?;
        if is_sent {
            (self.owed, self.promised) = (0, 0);
        }
        Ok(is_sent)
    }
}
