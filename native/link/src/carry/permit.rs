//! Python's approval of further connections on streams whose first connection it has checked.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Holds until it is revoked or its time is over. Connections that are open by then go on.
#[derive(Clone, Debug)]
pub struct Permit {
    is_revoked: Arc<AtomicBool>,
    issued: Instant,
    life: Duration,
}

impl Permit {
    /// Returns a permit that holds for `life` at most.
    pub fn new(life: Duration) -> Self {
        Self {
            is_revoked: Arc::default(),
            issued: Instant::now(),
            life,
        }
    }

    /// Ends this permit and its clones.
    pub fn revoke(&self) {
        self.is_revoked.store(true, Ordering::SeqCst);
    }

    /// Returns whether a stream may take another connection.
    pub fn holds(&self) -> bool {
        !self.is_revoked.load(Ordering::SeqCst) && self.issued.elapsed() < self.life
    }
}
