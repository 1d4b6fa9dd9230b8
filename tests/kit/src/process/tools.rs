//! Finds and runs system tools.

use std::{
    env,
    path::{Path, PathBuf},
    time::Duration,
};

use super::run;
use crate::Error;

/// The limit for one call of a tool.
const LIMIT: Duration = Duration::from_secs(60);

/// The path of an installed tool. Debian keeps some tools outside the `PATH` of ordinary users.
pub fn find_tool(name: &str) -> Option<PathBuf> {
    let path = env::var_os("PATH").unwrap_or_default();
    let system = ["/usr/sbin", "/sbin", "/usr/bin", "/bin"].map(PathBuf::from);
    system
        .into_iter()
        .chain(env::split_paths(&path))
        .map(|directory| directory.join(name))
        .find(|path| path.is_file())
}

/// The path of a tool, or its bare name, so that starting a missing tool fails with that name.
pub fn tool(name: &str) -> PathBuf {
    find_tool(name).unwrap_or_else(|| Path::new(name).to_owned())
}

/// Runs a tool and returns its standard output.
pub async fn run_tool(name: &str, arguments: &[&str]) -> Result<String, Error> {
    run(&tool(name), arguments, LIMIT).await
}
