//! The published clients: their names, launch commands and package directories.

use std::path::{Path, PathBuf};

/// A client as it was published.
#[derive(Debug)]
pub(super) struct Client {
    /// The name and version, which is also the directory name.
    pub(super) name: &'static str,
    /// The contents of the client's `commands` file.
    pub(super) commands: &'static str,
    /// Whether it only knows Keystone's API v2.0.
    pub(super) old_keystone: bool,
    start: Start,
}

/// The replacement for the first word of a command.
#[derive(Debug)]
enum Start {
    /// A program that its packages brought.
    Installed(&'static str),
    /// A file of ours.
    Ours(&'static str),
}

/// Describes a client whose commands are in the directory of its name.
macro_rules! client {
    ($name:literal, $start:expr) => {
        Client {
            name: $name,
            commands: include_str!(concat!("../../../clients/", $name, "/commands")),
            old_keystone: false,
            start: $start,
        }
    };
}

/// All clients, oldest first.
pub(super) const CLIENTS: &[Client] = &[
    client!("magnum-0.2.1", Start::Ours("launch.py")),
    Client { old_keystone: true, ..client!("magnum-1.1.0", Start::Ours("launch.py")) },
    client!("magnum-2.0.0", Start::Ours("launch.py")),
    client!("magnum-2.3.1", Start::Installed("magnum")),
    client!("magnum-2.17.0", Start::Installed("magnum")),
    client!("openstack-4.9.0", Start::Installed("openstack")),
    client!("openstack-5.0.0", Start::Installed("openstack")),
    client!("sdk-4.22.0", Start::Ours("sdk.py")),
    client!("ansible-12.3.0", Start::Installed("ansible")),
];

impl Client {
    /// Returns the executable and its leading arguments. `installed` is the target directory of
    /// `cargo xtask clients install`.
    pub(super) fn program(&self, installed: &Path) -> (PathBuf, Vec<String>) {
        let programs = self.programs(installed);
        match self.start {
            Start::Installed(name) => (programs.join(name), Vec::new()),
            Start::Ours(file) => (programs.join("python"), vec![ours(file).display().to_string()]),
        }
    }

    /// Returns the directory of the client's executables.
    pub(super) fn programs(&self, installed: &Path) -> PathBuf {
        installed.join(self.name).join("bin")
    }

    /// Returns whether the client is completely installed.
    pub(super) fn is_installed(&self, installed: &Path) -> bool {
        installed.join(self.name).join("complete").is_file()
    }
}

/// Returns the path of a support file.
pub(super) fn ours(file: &str) -> PathBuf {
    testkit::checkout("jepsen/clients").join(file)
}
