//! Schedules the heartbeats of each identity of this process, and reports when its lease lapses.
//!
//! A lease belongs to an identity, not to a connection: after a reconnect it continues (N4).

use std::cmp::Reverse;
use std::collections::{BinaryHeap, HashMap};
use std::hash::{BuildHasher, RandomState};

use swarmlet_core::Uid;
use swarmlet_core::heartbeat_frames::Lease;
use swarmlet_core::keeper::{LeaseKeeper, Standing};
use swarmlet_core::lease::Millis;

/// An action that is due.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Due {
    /// Send a heartbeat.
    Beat {
        /// The connection to send it on.
        conn: u64,
        /// The heartbeat's number.
        seq: u32,
    },
    /// Report the first heartbeat that was not acknowledged in time.
    Unanswered {
        /// The connection it was sent on.
        conn: u64,
        /// Milliseconds since it was sent.
        age_ms: Millis,
    },
    /// Report that the lease lapsed.
    Lapsed {
        /// The connection of the identity, or 0.
        conn: u64,
        /// Milliseconds since the last acknowledged heartbeat was sent.
        age_ms: Millis,
    },
}

#[derive(Debug, Default)]
struct Entry {
    keeper: LeaseKeeper,
    conn: Option<u64>,
    /// The longest random delay of a heartbeat, in milliseconds.
    spread: Millis,
    /// The end of the delay of a heartbeat that is due.
    put_off: Option<Millis>,
    /// The time of the entry's only valid timer.
    timer: Option<Millis>,
    /// The number of the newest heartbeat, and its sending time in microseconds, until it is acknowledged.
    asked: Option<(u32, u64)>,
    /// Time limit for an acknowledgement.
    answer_ms: Millis,
    /// The time at which the oldest unacknowledged heartbeat becomes overdue.
    overdue: Option<Millis>,
}

impl Entry {
    /// Returns the time of the next check. Only heartbeats are delayed; a lapse is reported in time.
    fn deadline(&self) -> Option<Millis> {
        let beat = self.put_off.or(self.keeper.beat_at());
        let all = [beat, self.keeper.lapse_at(), self.overdue];
        all.into_iter().flatten().min()
    }

    /// Returns the number of the heartbeat to send now, or delays a due one by up to `spread`, as `random` decides.
    fn beat(&mut self, now: Millis, random: u64) -> Option<u32> {
        if self.keeper.beat_at()? > now {
            return None;
        }
        let until = *self.put_off.get_or_insert(now + random % (self.spread + 1));
        if until > now {
            return None;
        }
        self.put_off = None;
        self.keeper.beat(now)
    }
}

/// The result of an acknowledgement.
#[derive(Clone, Copy, Debug, Default)]
pub struct Acked {
    /// The new state of the node's lease, if it changed.
    pub standing: Option<Standing>,
    /// Microseconds since the heartbeat was sent, if it is the newest and was not acknowledged before.
    pub round_us: Option<u64>,
    /// The time at which the lease lapses, unless another heartbeat is acknowledged.
    pub lapses_at: Option<Millis>,
}

/// The leases of all identities used by outbound connections.
#[derive(Debug)]
pub struct Keepers {
    nodes: HashMap<Uid, Entry>,
    timers: BinaryHeap<Reverse<(Millis, Uid)>>,
    random: u64,
}

impl Default for Keepers {
    fn default() -> Self {
        Self {
            nodes: HashMap::new(),
            timers: BinaryHeap::new(),
            // This number only spreads heartbeats over time, so nobody gains by guessing it.
            random: RandomState::new().hash_one(0u8),
        }
    }
}

impl Keepers {
    /// Applies a LEASE frame from connection `conn`; the first heartbeat is due at once.
    pub fn granted(&mut self, uid: Uid, conn: u64, lease: Lease, now: Millis) {
        let entry = self.nodes.entry(uid).or_default();
        entry.conn = Some(conn);
        (entry.asked, entry.overdue) = (None, None);
        entry.spread = Millis::from(lease.heartbeat_ms) / 10;
        entry.answer_ms = Millis::from(lease.heartbeat_ms) / 2;
        entry.put_off = Some(now);
        entry.keeper.granted(lease, now);
        self.arm(uid);
    }

    /// Makes every heartbeat due at once, without a random delay.
    pub fn hurry(&mut self, now: Millis) {
        let connected: Vec<Uid> = self
            .nodes
            .iter_mut()
            .filter(|(_, entry)| entry.conn.is_some())
            .map(|(uid, entry)| {
                entry.keeper.hurry(now);
                entry.put_off = Some(now);
                *uid
            })
            .collect();
        for uid in connected {
            self.arm(uid);
        }
    }

    /// Handles an acknowledgement from connection `conn`.
    pub fn acked(&mut self, uid: &Uid, conn: u64, seq: u32, now: Millis, now_us: u64) -> Acked {
        let mine = |entry: &&mut Entry| entry.conn == Some(conn);
        let Some(entry) = self.nodes.get_mut(uid).filter(mine) else {
            return Acked::default();
        };
        let standing = entry.keeper.acked(seq, now);
        let newest = entry.asked.take_if(|(number, _)| *number == seq);
        entry.overdue = entry.asked.map(|_| now + entry.answer_ms);
        let lapses_at = entry.keeper.lapse_at();
        self.arm(*uid);
        Acked {
            standing,
            round_us: newest.map(|(_, sent_us)| now_us.saturating_sub(sent_us)),
            lapses_at,
        }
    }

    /// Stops the heartbeats on `conn`, which has ended; the lease runs on.
    pub fn disconnected(&mut self, uid: &Uid, conn: u64) {
        if let Some(entry) = self
            .nodes
            .get_mut(uid)
            .filter(|entry| entry.conn == Some(conn))
        {
            entry.conn = None;
            entry.put_off = None;
            (entry.asked, entry.overdue) = (None, None);
            entry.keeper.disconnected();
        }
        self.arm(*uid);
    }

    /// Reports everything that is due.
    pub fn due(&mut self, now: Millis, now_us: u64, report: &mut impl FnMut(Due)) {
        while let Some(Reverse((at, uid))) = self.timers.peek().copied() {
            if at > now {
                return;
            }
            self.timers.pop();
            let random = self.next_random();
            let Some(entry) = self
                .nodes
                .get_mut(&uid)
                .filter(|entry| entry.timer == Some(at))
            else {
                continue;
            };
            entry.timer = None;
            if let Some((_, age_ms)) = entry.keeper.lapse(now) {
                report(Due::Lapsed {
                    conn: entry.conn.unwrap_or(0),
                    age_ms,
                });
            }
            if let Some((conn, since)) = entry.conn.zip(entry.overdue.take_if(|at| *at <= now)) {
                let age_ms = now - since + entry.answer_ms;
                report(Due::Unanswered { conn, age_ms });
            }
            if let Some((conn, seq)) = entry.conn.zip(entry.beat(now, random)) {
                if entry.asked.replace((seq, now_us)).is_none() {
                    entry.overdue = Some(now + entry.answer_ms);
                }
                report(Due::Beat { conn, seq });
            }
            self.arm(uid);
        }
    }

    /// Returns when [`Keepers::due`] is to be called next.
    pub fn next_deadline(&self) -> Option<Millis> {
        self.timers.peek().map(|Reverse((at, _))| *at)
    }

    fn arm(&mut self, uid: Uid) {
        let Some(entry) = self.nodes.get_mut(&uid) else {
            return;
        };
        let Some(at) = entry.deadline() else { return };
        if entry.timer.is_none_or(|set| set > at) {
            entry.timer = Some(at);
            self.timers.push(Reverse((at, uid)));
        }
    }

    /// SplitMix64 (Steele, Lea, Flood 2014).
    fn next_random(&mut self) -> u64 {
        self.random = self.random.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut mixed = self.random;
        mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ (mixed >> 31)
    }
}
