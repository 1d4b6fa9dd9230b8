//! Faults that a simulated disk can inject.

use std::ops::Range;
use std::time::Duration;

use crate::disk::Space;

/// The part of the unflushed data that survives a crash.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum CrashKeeps {
    /// Nothing: the harshest power loss.
    #[default]
    Nothing,
    /// A random prefix, as when the disk was writing in the background.
    Prefix,
    /// Everything: the process was killed, but the machine kept running.
    Everything,
}

/// The faults in force. Probabilities are per call, from 0 to 1.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Faults {
    /// The duration of a flush or another file job. An empty range means no delay, and then no clock is
    /// needed.
    pub delay: Range<Duration>,
    /// A submit or file write fails with an I/O error; sticky for the engine.
    pub write_error: f64,
    /// A flush fails with an I/O error after its delay; sticky for the engine.
    pub flush_error: f64,
    /// A read fails with an I/O error.
    pub read_error: f64,
    /// A row that is read has one flipped bit, which its checksum finds.
    pub rot: f64,
    /// Every write fails with "no space left"; sticky for the engine.
    pub full: bool,
    /// The size that the disk reports; it limits nothing.
    pub space: Option<Space>,
    /// The unflushed data that survives a crash.
    pub crash: CrashKeeps,
}
