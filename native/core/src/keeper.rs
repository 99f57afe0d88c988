//! Keeps the node's side of its lease: when to send heartbeats, and whether the lease is still held.
//!
//! The lease counts from the moment at which the last *acknowledged* heartbeat was *sent* (N4). The coordinator
//! received it no earlier, so it counts the node as down no earlier than `lease_ms` after that moment. The node itself
//! ends its lease after two thirds of that (10 s of 15 s), and has the last third to end workloads that must not run
//! twice. A shorter lease takes back nothing that an acknowledgement has given: the coordinator waits for that too.

use crate::heartbeat_frames::Lease;
use crate::lease::Millis;

/// The most heartbeats that wait for an acknowledgement; older ones cannot extend the lease.
const IN_FLIGHT: usize = 8;

/// A change of the node's lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Standing {
    /// The first acknowledgement since start or since a lapse.
    Held,
    /// A heartbeat was not acknowledged in time; the lease is still held.
    Unanswered,
    /// Nothing was acknowledged for too long.
    Lapsed,
}

impl Standing {
    /// Returns the word of the LEASE event.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Held => "held",
            Self::Unanswered => "unanswered",
            Self::Lapsed => "lapsed",
        }
    }
}

/// The lease of this node. It outlives connections: heartbeats on a new connection extend it.
#[derive(Debug, Default)]
pub struct LeaseKeeper {
    lease: Option<Lease>,
    /// When the next heartbeat is due; `None` while not connected.
    beat_at: Option<Millis>,
    seq: u32,
    sent: [Option<(u32, Millis)>; IN_FLIGHT],
    /// When the last acknowledged heartbeat was sent, while the lease is held.
    held_since: Option<Millis>,
    /// The latest end of the lease that any acknowledgement has given.
    held_until: Millis,
}

impl LeaseKeeper {
    /// Applies the intervals of a LEASE frame; the first heartbeat is due at once.
    pub fn granted(&mut self, lease: Lease, now: Millis) {
        self.lease = Some(lease);
        self.beat_at = Some(now);
    }

    /// Makes the next heartbeat due at once, because there is news for the coordinator; does nothing while not
    /// connected.
    pub fn hurry(&mut self, now: Millis) {
        self.beat_at = self.beat_at.map(|at| at.min(now));
    }

    /// Stops sending heartbeats; the lease runs on.
    pub fn disconnected(&mut self) {
        self.beat_at = None;
    }

    /// Returns the number of the heartbeat to send now, if one is due, and records when it was sent.
    ///
    /// Call it when the frame can be written at once: the lease counts from `now`.
    pub fn beat(&mut self, now: Millis) -> Option<u32> {
        let lease = self.lease?;
        let due = self.beat_at.filter(|at| *at <= now)?;
        let interval = Millis::from(lease.heartbeat_ms);
        // Keeps the rhythm after a late call, but sends no burst for the beats that were missed.
        let next = due + interval;
        self.beat_at = Some(if next > now { next } else { now + interval });
        self.seq = self.seq.wrapping_add(1);
        self.sent.rotate_right(1);
        if let Some(slot) = self.sent.first_mut() {
            *slot = Some((self.seq, now));
        }
        Some(self.seq)
    }

    /// Handles an acknowledgement; ignores one for a heartbeat that was never sent, or long ago.
    pub fn acked(&mut self, seq: u32, now: Millis) -> Option<Standing> {
        let sent_at = self
            .sent
            .iter()
            .flatten()
            .find(|(number, _)| *number == seq)?
            .1;
        let before = self.held_since;
        if before.is_some_and(|since| since >= sent_at) || sent_at + self.patience()? <= now {
            return None;
        }
        self.held_since = Some(sent_at);
        self.held_until = self.held_until.max(sent_at + self.patience()?);
        before.is_none().then_some(Standing::Held)
    }

    /// Reports once that the lease has lapsed by `now`, with the age of the last acknowledged heartbeat.
    pub fn lapse(&mut self, now: Millis) -> Option<(Standing, Millis)> {
        let since = self.held_since?;
        if now < self.held_until {
            return None;
        }
        self.held_since = None;
        Some((Standing::Lapsed, now.saturating_sub(since)))
    }

    /// Returns when to call [`LeaseKeeper::beat`] or [`LeaseKeeper::lapse`] next.
    pub fn next_deadline(&self) -> Option<Millis> {
        match (self.beat_at, self.lapse_at()) {
            (Some(beat), Some(lapse)) => Some(beat.min(lapse)),
            (one, other) => one.or(other),
        }
    }

    /// Returns when the next heartbeat is due; `None` while not connected.
    pub fn beat_at(&self) -> Option<Millis> {
        self.beat_at
    }

    /// Returns when the lease lapses unless something is acknowledged before; `None` while it is not held.
    pub fn lapse_at(&self) -> Option<Millis> {
        self.held_since.map(|_| self.held_until)
    }

    /// Returns whether the lease is held, as of the last call.
    pub fn is_held(&self) -> bool {
        self.held_since.is_some()
    }

    /// Returns how long the lease lasts after the sending of an acknowledged heartbeat: two thirds of the
    /// coordinator's.
    fn patience(&self) -> Option<Millis> {
        self.lease.map(|lease| Millis::from(lease.lease_ms) * 2 / 3)
    }
}
