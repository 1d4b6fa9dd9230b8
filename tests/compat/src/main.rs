//! `record-compat BINARY CLUSTER-VERSION`: writes the fixture of a cluster version. `scripts/record-compat.sh` calls it.

use std::path::Path;

use anyhow::{Result, bail};

#[tokio::main]
async fn main() -> Result<()> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [binary, version] = arguments.as_slice() else { bail!("usage: record-compat BINARY CLUSTER-VERSION") };
    compat::Fixture::new(version.parse()?).record(Path::new(binary)).await
}
