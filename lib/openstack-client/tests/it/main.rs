//! Tests the service clients against a fake cloud over real HTTP: requests, responses and missing responses.
#![expect(clippy::unwrap_used, clippy::panic, reason = "tests")]

mod accounts;
mod balancers;
mod cloud;
mod contract;
mod guests;
mod lookups;
mod secrets;
mod trusts;
mod volumes;
