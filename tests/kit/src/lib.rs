//! The test kit: real members, singly ([`Member`]) or as a [`Group`], and the mock [`backend`]s that they
//! call.
//!
//! It shares no type or crate with the product, so that it cannot share the product's mistakes. Tests in
//! other languages use the program `testkit` (`src/main.rs`).

pub mod backend;
pub mod clock;
pub mod error;
pub mod group;
pub mod member;
pub mod process;
pub mod rng;
pub mod shared_str;
pub mod wait;

pub use clock::Clock;
pub use error::Error;
pub use group::Group;
pub use member::{Cli, Member};
pub use rng::RandomSource;
pub use wait::Wait;

/// A path in the checkout that contains the working directory. It is found at run time, because checkouts
/// share their compiled programs.
pub fn checkout(name: &str) -> std::path::PathBuf {
    let current = std::env::current_dir().unwrap_or_default();
    current.ancestors().find(|directory| directory.join("tests/kit").is_dir()).unwrap_or(&current).join(name)
}
