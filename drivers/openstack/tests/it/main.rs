//! The clients of a cloud's services against a small cloud that speaks real HTTP: what they ask for, what they make of answers and of none.
#![expect(clippy::unwrap_used, clippy::panic, reason = "tests")]

mod balancers;
mod cloud;
mod guests;
mod looking;
mod real_cloud;
mod secrets;
mod trusts;
mod volumes;
mod world;
