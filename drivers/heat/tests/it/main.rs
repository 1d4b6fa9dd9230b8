//! The driver `heat` on the fake cloud, and in `stacks` on a real one.
#![expect(clippy::unwrap_used, clippy::panic, reason = "tests")]

mod mock;
mod stacks;
mod volumes;
