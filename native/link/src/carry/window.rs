//! The bytes that the peer of a stream may have under way. A small window grows while its stream is fast.

use std::time::{Duration, Instant};

/// Bytes by which all windows of an engine may have grown together.
pub(super) const SPARE: usize = 32 * 1024 * 1024;
/// A window doubles when all of it was used within this time.
const FAST: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(super) struct Window {
    pub size: usize,
    /// Bytes of `size` that were taken from the spare ones.
    pub grown: usize,
    most: usize,
    /// Bytes that were written since `since`.
    used: usize,
    since: Instant,
}

impl Window {
    pub fn new(size: usize, most: usize, now: Instant) -> Self {
        Self {
            size,
            grown: 0,
            most,
            used: 0,
            since: now,
        }
    }

    /// Counts written bytes; returns by how many of `spare` the window has grown.
    pub fn count(
        &mut self,
        bytes: usize,
        spare: &mut usize,
        now: impl FnOnce() -> Instant,
    ) -> usize {
        self.used += bytes;
        if self.used < self.size {
            return 0;
        }
        let now = now();
        let is_fast = now.saturating_duration_since(self.since) <= FAST;
        (self.used, self.since) = (0, now);
        let room = self.most.saturating_sub(self.size).min(*spare);
        let more = if is_fast { self.size.min(room) } else { 0 };
        *spare -= more;
        self.size += more;
        self.grown += more;
        more
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_fast_stream_grows_and_no_further_than_its_limit_or_the_spare_bytes() {
        let (now, mut spare) = (Instant::now(), 100);
        let mut slow = Window::new(10, 70, now);
        assert_eq!(slow.count(10, &mut spare, || now + 2 * FAST), 0);
        let mut fast = Window::new(10, 70, now);
        let steps = [9, 1, 20, 40, 70].map(|bytes| fast.count(bytes, &mut spare, || now));
        assert_eq!((steps, fast.grown, spare), ([0, 10, 20, 30, 0], 60, 40));
        let mut last = Window::new(50, 500, now);
        assert_eq!((last.count(50, &mut spare, || now), spare), (40, 0));
    }
}
