//! Python's approval of further connections on streams whose first connection it has checked.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// The time after which Python checks a connection again, even if nothing has changed.
const LIFE: Duration = Duration::from_secs(10);

#[derive(Debug, Default)]
struct Ledger {
    revocations: u64,
    last_number: u64,
    /// When each open connection began, by its number.
    open: BTreeMap<u64, Instant>,
}

/// Issues permits, revokes all of them at once, and knows the open connections that they have admitted.
#[derive(Clone, Debug, Default)]
pub struct Permits(Arc<Mutex<Ledger>>);

impl Permits {
    /// Returns a permit for one stream.
    pub fn issue(&self) -> Permit {
        Permit {
            issuer: self.clone(),
            revocations: self.lock().revocations,
            ends: Instant::now() + LIFE,
        }
    }

    /// Ends all permits issued so far. Open connections go on.
    pub fn revoke(&self) {
        self.lock().revocations += 1;
    }

    /// Returns whether an admitted connection is open, and younger than `age`.
    pub fn has_recent(&self, age: Duration) -> bool {
        let newest = self.lock().open.values().next_back().copied();
        newest.is_some_and(|began| began.elapsed() < age)
    }

    fn lock(&self) -> MutexGuard<'_, Ledger> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Lets a stream take further connections, until it is revoked or its time is over.
#[derive(Clone, Debug)]
pub struct Permit {
    issuer: Permits,
    revocations: u64,
    ends: Instant,
}

impl Permit {
    pub(super) fn holds(&self, now: Instant) -> bool {
        now < self.ends && self.issuer.lock().revocations == self.revocations
    }

    /// Admits a connection if the permit holds.
    pub(super) fn admit(&self, now: Instant) -> Option<Admission> {
        let mut ledger = self.issuer.lock();
        ledger.last_number += 1;
        let (issuer, number) = (self.issuer.clone(), ledger.last_number);
        ledger.open.insert(number, now);
        drop(ledger);
        // In this order a revocation either stops the connection or finds it.
        let admission = Admission { issuer, number };
        self.holds(now).then_some(admission)
    }
}

/// Counts a connection as open until it is dropped.
#[derive(Debug)]
pub(super) struct Admission {
    issuer: Permits,
    number: u64,
}

impl Drop for Admission {
    fn drop(&mut self) {
        self.issuer.lock().open.remove(&self.number);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_permit_ends_with_its_time_or_with_a_later_revocation() {
        let (permits, now) = (Permits::default(), Instant::now());
        let earlier = permits.issue();
        permits.revoke();
        assert!(earlier.admit(now).is_none() && !permits.has_recent(Duration::MAX));
        let later = permits.issue();
        assert!(later.holds(now) && !later.holds(Instant::now() + LIFE));
    }
}
