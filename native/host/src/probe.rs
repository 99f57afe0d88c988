//! Remembers the result of a costly test of the machine: a success forever, and a failure for a short time.
//!
//! A failure may be temporary: the test also fails while memory, processes or open files have run out.

use std::sync::{Mutex, OnceLock, PoisonError};
use std::time::{Duration, Instant};

/// How long after a failure the test is not repeated.
pub(crate) const RETRY_AFTER: Duration = Duration::from_secs(60);

/// What a test has found, or when it last failed.
pub(crate) struct Probe<T> {
    found: OnceLock<T>,
    /// Locked while the test runs, so that it runs in one thread at a time.
    failed_at: Mutex<Option<Instant>>,
}

impl<T> Probe<T> {
    pub(crate) const fn new() -> Self {
        Self {
            found: OnceLock::new(),
            failed_at: Mutex::new(None),
        }
    }

    /// Returns what `test` has found. Runs it unless it has succeeded before, or failed shortly before `now`.
    pub(crate) fn get(&self, now: Instant, test: impl FnOnce() -> Option<T>) -> Option<&T> {
        let mut failed_at = self
            .failed_at
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        let is_due =
            failed_at.is_none_or(|then| now.saturating_duration_since(then) >= RETRY_AFTER);
        if is_due && self.found.get().is_none() {
            match test() {
                Some(found) => return Some(self.found.get_or_init(|| found)),
                None => *failed_at = Some(now),
            }
        }
        self.found.get()
    }
}
