//! `record-compat BINARY MAKEFILE COMMIT`: writes the fixture of a release. `cargo xtask record-compat` calls
//! it.

use std::path::Path;

use anyhow::{Context as _, Result, bail};
use compat::Fixture;

#[tokio::main]
async fn main() -> Result<()> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [binary, makefile, commit] = arguments.as_slice() else {
        bail!("usage: record-compat BINARY MAKEFILE COMMIT")
    };
    let fixture = Fixture::release(commit).with_context(|| {
        format!("only a release has a fixture; add {commit} to RELEASES in tests/compat/src/lib.rs")
    })?;
    fixture.record(Path::new(binary), Path::new(makefile)).await
}
