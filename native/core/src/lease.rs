//! Keeps the coordinator's leases: which nodes are alive, suspect or lost.
//!
//! | state   | what is known                                                        | becomes suspect            | becomes lost          |
//! |---------|----------------------------------------------------------------------|----------------------------|-----------------------|
//! | alive   | connected, recent heartbeat                                          | 2.5 intervals of silence, or disconnected | `lease_ms` of silence |
//! | suspect | silent for 2.5 intervals, or not connected (also [`LeaseTable::expect`]) | -                          | `lease_ms` of silence |
//! | lost    | silent for `lease_ms`                                                 | -                          | -                     |
//!
//! A heartbeat or an admission makes any state alive. Silence counts from the last heartbeat, admission, expectation
//! or end of a hold. A held node neither becomes suspect nor lost: its connection is not read because *we* are busy.
//!
//! A heartbeat writes two numbers and moves no timer: the timer of a node fires at the latest 2.5 intervals after it
//! was set, looks at what has happened since, and is set again. So each node has at most one live timer in a heap,
//! the hot path is one hash lookup without allocation, and a fired timer costs O(log n).

use std::cmp::Reverse;
use std::collections::{BinaryHeap, HashMap};
use std::hash::{BuildHasherDefault, Hasher};
use std::ops::Range;

use crate::Uid;
use crate::heartbeat_frames::{Lease, Reading};

/// Milliseconds of the boot clock.
pub type Millis = u64;

/// A change of a node's lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Change {
    /// A node that was not in the table was admitted.
    Joined,
    /// Its heartbeats are late or its connection is gone; the lease still holds.
    Suspect,
    /// Its lease lapsed.
    Lost,
    /// It was suspect or lost and is alive again.
    Back,
}

impl Change {
    /// Returns the word of the LEASE event.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Joined => "joined",
            Self::Suspect => "suspect",
            Self::Lost => "lost",
            Self::Back => "back",
        }
    }
}

/// A change of one node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Transition {
    /// The node.
    pub uid: Uid,
    /// The change.
    pub change: Change,
    /// The length of the node's silence before it.
    pub age_ms: Millis,
}

/// The changes that a heartbeat made; usually none.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Beat {
    /// `Back`, when the node was suspect or lost.
    pub transition: Option<Transition>,
    /// The node's health, if it is new: the first report, or another value than before.
    pub health: Option<u8>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    Alive,
    Suspect,
    Lost,
}

#[derive(Debug)]
struct Entry {
    state: State,
    /// The node's connection, while there is one.
    conn: Option<u64>,
    lease: Lease,
    /// The time from which silence counts.
    since: Millis,
    /// The end of an earlier, longer lease, before which the node is not lost.
    owed_until: Millis,
    /// The last reading and when it came.
    reading: Option<(Millis, Reading)>,
    held: bool,
    /// When the node's only valid timer fires; any other timer of this node is stale.
    timer: Option<Millis>,
}

impl Entry {
    fn suspect_after(&self) -> Millis {
        suspect_after(self.lease)
    }

    fn lost_at(&self) -> Millis {
        (self.since + Millis::from(self.lease.lease_ms)).max(self.owed_until)
    }

    /// Returns when silence changes this node's state, unless a heartbeat comes before.
    fn deadline(&self) -> Option<Millis> {
        if self.held {
            return None;
        }
        let lost = self.lost_at();
        match self.state {
            State::Alive => Some(lost.min(self.since + self.suspect_after())),
            State::Suspect => Some(lost),
            State::Lost => None,
        }
    }

    /// Changes the state if the node has been silent for too long at `now`.
    fn lapse(&mut self, now: Millis) -> Option<Change> {
        if self.deadline()? > now {
            return None;
        }
        let is_lost = now >= self.lost_at();
        self.state = if is_lost { State::Lost } else { State::Suspect };
        Some(if is_lost {
            Change::Lost
        } else {
            Change::Suspect
        })
    }

    /// Makes the node alive; returns the length of its silence if it was not alive before.
    fn revive(&mut self, now: Millis) -> Option<Millis> {
        let silent = now.saturating_sub(self.since);
        self.since = self.since.max(now);
        let was = std::mem::replace(&mut self.state, State::Alive);
        (was != State::Alive).then_some(silent)
    }
}

/// Returns after how many milliseconds of silence a node is suspect: 2.5 heartbeat intervals.
pub fn suspect_after(lease: Lease) -> Millis {
    (Millis::from(lease.heartbeat_ms) * 5).div_ceil(2)
}

/// The leases of all nodes of a coordinator. Every `now` is in milliseconds of the boot clock and never goes back.
#[derive(Debug, Default)]
pub struct LeaseTable {
    nodes: HashMap<Uid, Entry, BuildHasherDefault<UidHasher>>,
    timers: BinaryHeap<Reverse<(Millis, Uid)>>,
}

impl LeaseTable {
    /// Makes `conn` the connection of `uid` from now on, in place of any other.
    pub fn admit(&mut self, uid: Uid, conn: u64, lease: Lease, now: Millis) -> Option<Transition> {
        let Some(entry) = self.nodes.get_mut(&uid) else {
            self.insert(uid, State::Alive, Some(conn), lease, now);
            return Some(Transition {
                uid,
                change: Change::Joined,
                age_ms: 0,
            });
        };
        entry.conn = Some(conn);
        entry.lease = lease;
        entry.held = false;
        let silent = entry.revive(now);
        self.arm(uid, now);
        silent.map(|age_ms| Transition {
            uid,
            change: Change::Back,
            age_ms,
        })
    }

    /// Starts the lease of a node that is not connected, as if it were suspect since now.
    ///
    /// Does nothing when the node is in the table already: that entry is more accurate.
    pub fn expect(&mut self, uid: Uid, lease: Lease, now: Millis) {
        if !self.nodes.contains_key(&uid) {
            self.insert(uid, State::Suspect, None, lease, now);
        }
    }

    /// Keeps a node from being lost before `until`, as it may still hold an earlier, longer lease.
    ///
    /// Does nothing for an unknown node, which holds no lease.
    pub fn owe(&mut self, uid: &Uid, until: Millis) {
        if let Some(entry) = self.nodes.get_mut(uid) {
            entry.owed_until = entry.owed_until.max(until);
        }
    }

    /// Records a heartbeat of an admitted node; ignores one of an unknown node.
    #[inline]
    pub fn heartbeat(&mut self, uid: &Uid, reading: &Reading, now: Millis) -> Beat {
        let Some(entry) = self.nodes.get_mut(uid) else {
            return Beat::default();
        };
        let known = entry.reading.map(|(_, before)| before.health);
        entry.reading = Some((now, *reading));
        let silent = entry.revive(now);
        let unarmed = entry.timer.is_none();
        if unarmed {
            self.arm(*uid, now);
        }
        Beat {
            transition: silent.map(|age_ms| Transition {
                uid: *uid,
                change: Change::Back,
                age_ms,
            }),
            health: (known != Some(reading.health)).then_some(reading.health),
        }
    }

    /// Records that connection `conn` ended; does nothing unless it is the connection of `uid`.
    pub fn disconnected(&mut self, uid: &Uid, conn: u64, now: Millis) -> Option<Transition> {
        let entry = self
            .nodes
            .get_mut(uid)
            .filter(|entry| entry.conn == Some(conn))?;
        entry.conn = None;
        self.release(uid, now);
        let entry = self
            .nodes
            .get_mut(uid)
            .filter(|entry| entry.state == State::Alive)?;
        entry.state = State::Suspect;
        Some(Transition {
            uid: *uid,
            change: Change::Suspect,
            age_ms: now.saturating_sub(entry.since),
        })
    }

    /// Stops the clock of a node whose connection we have stopped reading.
    pub fn hold(&mut self, uid: &Uid) {
        if let Some(entry) = self.nodes.get_mut(uid).filter(|entry| entry.conn.is_some()) {
            entry.held = true;
        }
    }

    /// Ends a hold. The node gets a whole lease again, since frames that it sent in the meantime are not read yet.
    pub fn release(&mut self, uid: &Uid, now: Millis) {
        if let Some(entry) = self.nodes.get_mut(uid).filter(|entry| entry.held) {
            entry.held = false;
            entry.since = entry.since.max(now);
            self.arm(*uid, now);
        }
    }

    /// Drops a node without a transition; returns whether it was there.
    pub fn forget(&mut self, uid: &Uid) -> bool {
        let known = self.nodes.remove(uid).is_some();
        self.compact();
        known
    }

    /// Reports every node whose silence has lasted too long by `now`, longest overdue first.
    pub fn due(&mut self, now: Millis, report: &mut impl FnMut(Transition)) {
        while let Some(Reverse((at, uid))) = self
            .timers
            .peek()
            .copied()
            .filter(|Reverse((at, _))| *at <= now)
        {
            self.timers.pop();
            let Some(entry) = self
                .nodes
                .get_mut(&uid)
                .filter(|entry| entry.timer == Some(at))
            else {
                continue;
            };
            entry.timer = None;
            if let Some(change) = entry.lapse(now) {
                report(Transition {
                    uid,
                    change,
                    age_ms: now.saturating_sub(entry.since),
                });
            }
            self.arm(uid, now);
        }
    }

    /// Returns the connected nodes whose next heartbeat was due within a time and has not come.
    pub fn overdue(&self, within: Range<Millis>) -> impl Iterator<Item = Uid> + '_ {
        let is_overdue = move |entry: &Entry| {
            let due = entry.since + Millis::from(entry.lease.heartbeat_ms);
            within.contains(&due) && entry.conn.is_some() && !entry.held
        };
        let found = self.nodes.iter().filter(move |(_, one)| is_overdue(one));
        found.map(|(uid, _)| *uid)
    }

    /// Returns when to call [`LeaseTable::due`] next: never too late, at times too early.
    pub fn next_deadline(&self) -> Option<Millis> {
        self.timers.peek().map(|Reverse((at, _))| *at)
    }

    /// Returns the age in milliseconds of the last heartbeat of a node, and its reading.
    pub fn reading(&self, uid: &Uid, now: Millis) -> Option<(Millis, Reading)> {
        let (at, reading) = self.nodes.get(uid)?.reading?;
        Some((now.saturating_sub(at), reading))
    }

    /// Returns the lease a node was given.
    pub fn lease(&self, uid: &Uid) -> Option<Lease> {
        self.nodes.get(uid).map(|entry| entry.lease)
    }

    /// Returns how many nodes are in the table.
    pub fn len(&self) -> usize {
        self.nodes.len()
    }

    /// Returns whether no node is in the table.
    pub fn is_empty(&self) -> bool {
        self.nodes.is_empty()
    }

    /// Returns how many timers are kept, stale ones included.
    pub fn timers(&self) -> usize {
        self.timers.len()
    }

    fn insert(&mut self, uid: Uid, state: State, conn: Option<u64>, lease: Lease, now: Millis) {
        let entry = Entry {
            state,
            conn,
            lease,
            since: now,
            owed_until: 0,
            reading: None,
            held: false,
            timer: None,
        };
        self.nodes.insert(uid, entry);
        self.arm(uid, now);
    }

    /// Sets the timer of a node if it has none that fires early enough.
    ///
    /// The timer fires at the deadline, but within 2.5 intervals, so that a later heartbeat can never need an earlier
    /// timer. A held node needs no timer: its release sets one.
    fn arm(&mut self, uid: Uid, now: Millis) {
        let Some(entry) = self.nodes.get_mut(&uid) else {
            return;
        };
        let Some(deadline) = entry.deadline() else {
            return;
        };
        let at = deadline.min(now + entry.suspect_after());
        if entry.timer.is_none_or(|set| set > at) {
            entry.timer = Some(at);
            self.timers.push(Reverse((at, uid)));
            self.compact();
        }
    }

    /// Drops stale timers once there are more of them than nodes, so that churn cannot fill the memory.
    fn compact(&mut self) {
        if self.timers.len() > 2 * self.nodes.len() + 64 {
            let nodes = &self.nodes;
            self.timers.retain(|Reverse((at, uid))| {
                nodes.get(uid).is_some_and(|entry| entry.timer == Some(*at))
            });
        }
    }
}

/// Mixes a UUID into a hash. UUIDs are given by the coordinator, so no one can choose them to collide.
#[derive(Debug, Default)]
struct UidHasher(u64);

impl Hasher for UidHasher {
    fn finish(&self) -> u64 {
        self.0
    }

    fn write(&mut self, bytes: &[u8]) {
        for chunk in bytes.chunks(8) {
            let word = chunk
                .iter()
                .fold(0, |word, byte| word << 8 | u64::from(*byte));
            self.0 = (self.0.rotate_left(29) ^ word).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        }
        self.0 ^= self.0 >> 32;
    }
}
