//! The test kit: a [`Group`] of real members, and the mock [`backend`]s that they call.
//!
//! It shares no type or crate with the product, so that it cannot share the product's mistakes. Tests in other languages use the program
//! `testkit` (`src/main.rs`).

pub mod backend;
pub mod clock;
pub mod error;
pub mod group;
pub mod process;
pub mod rng;
pub mod shared_str;

pub use clock::Clock;
pub use error::Error;
pub use group::Group;
pub use rng::RandomSource;
