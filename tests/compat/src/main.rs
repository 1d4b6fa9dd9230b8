//! `record-compat BINARY MAKEFILE CLUSTER-VERSION|RELEASE`: writes a fixture. `cargo xtask record-compat`
//! calls it.

use std::path::Path;

use anyhow::{Context as _, Result, bail};
use compat::Fixture;

#[tokio::main]
async fn main() -> Result<()> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [binary, makefile, name] = arguments.as_slice() else {
        bail!("usage: record-compat BINARY MAKEFILE CLUSTER-VERSION|RELEASE")
    };
    let fixture = name.parse().ok().map(Fixture::new).or_else(|| Fixture::release(name));
    fixture
        .with_context(|| format!("{name} is neither a cluster version nor in RELEASES"))?
        .record(Path::new(binary), Path::new(makefile))
        .await
}
