//! The monotonic clock of a run.
//!
//! Clients, fault injectors and samplers share it, so that their records can be ordered. Histories contain no
//! wall-clock time.

use std::time::Duration;

use tokio::time::Instant;

/// Nanoseconds since the start of the run, monotonic.
#[derive(Clone, Copy, Debug)]
pub struct Clock {
    start: Instant,
}

impl Clock {
    /// Starts at zero, now.
    pub fn start() -> Self {
        Self { start: Instant::now() }
    }

    /// Nanoseconds since [`Clock::start`]; saturates after 584 years.
    pub fn now(&self) -> u64 {
        nanos(self.start.elapsed())
    }
}

/// Converts a duration to nanoseconds, saturating.
pub fn nanos(duration: Duration) -> u64 {
    u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX)
}

/// Milliseconds with a fraction, for people.
pub fn millis(nanos: u64) -> f64 {
    Duration::from_nanos(nanos).as_secs_f64() * 1e3
}
