//! Lists the children that belong to a [`crate::Process`], so that no other code reaps them.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicI32, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crate::pids::Siblings;

static OWNED: Mutex<Owned> = Mutex::new(Owned {
    children: BTreeSet::new(),
    births: Vec::new(),
});

/// The numbers of owned children, and of those that are being made.
#[derive(Debug)]
pub(crate) struct Owned {
    children: BTreeSet<i32>,
    births: Vec<Arc<Birth>>,
}

/// A child that is being made. The kernel writes its number here before it runs.
#[derive(Debug)]
pub(crate) struct Birth {
    child: AtomicI32,
    /// The processes that the child makes for us, where the command runs in another namespace of numbers.
    pub(crate) siblings: Option<Siblings>,
}

impl Birth {
    pub(crate) fn new(siblings: Option<Siblings>) -> Self {
        let child = AtomicI32::new(0);
        Self { child, siblings }
    }

    /// Returns the numbers of all processes so far.
    pub(crate) fn pids(&self) -> impl Iterator<Item = i32> {
        let siblings = self.siblings.iter().flat_map(Siblings::pids);
        siblings.chain([self.pid()]).flatten()
    }

    /// The child's number; `None` before there is a child.
    pub(crate) fn pid(&self) -> Option<i32> {
        Some(self.child.load(Ordering::Acquire)).filter(|pid| *pid > 0)
    }

    /// Returns the address at which the kernel writes the number.
    pub(crate) fn place(&self) -> *mut i32 {
        self.child.as_ptr()
    }

    /// Stores the number again: emulators write it into the child's memory alone.
    pub(crate) fn note(&self, pid: i32) {
        self.child.store(pid, Ordering::Release);
    }
}

impl Owned {
    pub(crate) fn contains(&self, pid: i32) -> bool {
        let mut unborn = self.births.iter().flat_map(|birth| birth.pids());
        self.children.contains(&pid) || unborn.any(|one| one == pid)
    }

    pub(crate) fn insert(&mut self, pid: i32) {
        self.children.insert(pid);
    }

    pub(crate) fn remove(&mut self, pid: i32) {
        self.children.remove(&pid);
    }

    /// Owns the child of `birth` from its first moment until [`Owned::born`].
    pub(crate) fn expect(&mut self, birth: &Arc<Birth>) {
        self.births.push(Arc::clone(birth));
    }

    /// Ends the making of a child; if there is a child, it is owned like any other.
    pub(crate) fn born(&mut self, birth: &Arc<Birth>) {
        self.births.retain(|other| !Arc::ptr_eq(other, birth));
        self.children.extend(birth.pids());
    }
}

/// Returns the owned children. Hold the lock while you reap one, so that no child is reaped twice.
pub(crate) fn owned() -> MutexGuard<'static, Owned> {
    OWNED.lock().unwrap_or_else(PoisonError::into_inner)
}
