//! Tests the reconciler on the kit's fake cloud in virtual time, and on a real cloud.
#![expect(clippy::unwrap_used, clippy::panic, reason = "tests")]

mod cases;
mod life_cycles;
mod link;
mod real_cloud;
mod sample;
mod world;
