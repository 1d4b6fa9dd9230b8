//! Never built: Cargo demands a target. `Cargo.toml` gives the purpose of this package.

fn main() {}
