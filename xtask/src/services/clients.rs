//! The published clients of `jepsen/clients`, each in a virtual environment with exactly the versions listed
//! there.

use anyhow::{Result, ensure};

use crate::{
    command::Variables,
    files::{self, cache},
    python::Python,
};

fn names() -> Vec<String> {
    let directories = files::list("jepsen/clients")
        .into_iter()
        .filter(|path| files::exists(&format!("{path}/requirements.txt")));
    directories.map(|path| files::base_name(&path).to_owned()).collect()
}

/// Clients from before 2025 import modules that Python has since removed.
fn python_of(client: &str) -> Python {
    if client.starts_with("magnum-") { Python::Old } else { Python::Current }
}

/// Installs these, or else all. One that fails does not keep the others from being installed.
pub(crate) fn install(wanted: &[&str]) -> Result<()> {
    let names = names();
    for name in wanted {
        ensure!(
            names.iter().any(|known| known == name),
            "there is no client {name}; there are: {}",
            names.join(" ")
        );
    }
    let mut missing = Vec::new();
    for name in names.iter().filter(|name| wanted.is_empty() || wanted.contains(&name.as_str())) {
        if let Err(error) = python_of(name)
            .pinned(&format!("clients/{name}"), &format!("jepsen/clients/{name}/requirements.txt"))
        {
            say!("{error:#}");
            missing.push(name.as_str());
        }
    }
    if !missing.is_empty() {
        skip!(
            "clients could not be installed; to try again: cargo xtask clients install {}",
            missing.join(" ")
        );
    }
    Ok(())
}

pub(crate) fn variables() -> Variables {
    vec![("JEROBOAM_TEST_CLIENTS", cache("clients"))]
}
