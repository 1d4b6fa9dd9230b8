//! Python interpreters, and virtual environments in the cache.

use anyhow::Result;

use crate::{
    files::{self, cache},
    install::{self, LIMIT},
};

/// Pip compiles the packages that have no wheel for the interpreter.
const COMPILERS: &[&str] = &["gcc", "g++"];

#[derive(Clone, Copy)]
pub(crate) enum Python {
    /// The version in `.python-version`.
    Current,
    /// 3.11, for the old clients and the old OpenStack release, which use modules that later versions lack.
    Old,
}

impl Python {
    fn version(self) -> Result<String> {
        match self {
            Self::Current => Ok(files::read(".python-version")?.trim().to_owned()),
            Self::Old => Ok("3.11".to_owned()),
        }
    }

    /// The machine's interpreter of this version, or else conda-forge's.
    pub(crate) fn interpreter(self) -> Result<String> {
        let version = self.version()?;
        let name = format!("python{version}");
        // Debian ships `ensurepip` and the headers in packages of their own.
        let probe = "import ensurepip, os, sys, sysconfig; \
                     os.stat(sysconfig.get_path('include') + '/Python.h'); print(sys.executable)";
        let usable = |program: &str| cmd!("{program} -c {probe}").read().ok();
        if let Some(found) = usable(&name) {
            return Ok(found);
        }
        let of_debian = format!("/usr/bin/{name}");
        if files::exists(&of_debian) {
            install::debian(&[&format!("{name}-venv"), &format!("{name}-dev")])?;
            if let Some(found) = usable(&of_debian) {
                return Ok(found);
            }
        }
        let prefix = install::conda(&name, &[&format!("python={version}"), "pip"])?;
        Ok(format!("{prefix}/bin/{name}"))
    }

    /// A virtual environment with these packages.
    pub(crate) fn venv(self, name: &str, packages: &[&str]) -> Result<String> {
        self.fill(name, &packages.join(" "), packages)
    }

    /// The same with exactly the versions of a requirements file.
    pub(crate) fn pinned(self, name: &str, requirements: &str) -> Result<String> {
        self.fill(name, &files::read(requirements)?, &["--no-deps", "-r", requirements])
    }

    fn fill(self, name: &str, packages: &str, arguments: &[&str]) -> Result<String> {
        let directory = cache(name);
        // It only links to its interpreter, which an upgrade may have removed, or which the machine that
        // filled the cache had.
        if !files::exists(&format!("{directory}/bin/python")) {
            files::remove(&format!("{directory}/complete"))?;
        }
        let recipe = format!("Python {}\n{packages}", self.version()?);
        install::once(&directory, &recipe, || {
            install::debian(COMPILERS)?;
            let interpreter = self.interpreter()?;
            cmd!("{interpreter} -m venv {directory}").quietly()?;
            let pip = || {
                cmd!("{directory}/bin/pip install -q --disable-pip-version-check {arguments...}")
                    .limit(LIMIT)
                    .quietly()
            };
            // Package indexes have short outages.
            pip().or_else(|_| pip())
        })
    }
}

/// A directory for `PYTHONPATH` with these packages. The virtual environment has their requirements, and
/// stays as it is.
pub(crate) fn beside(venv: &str, directory: &str, packages: &[&str]) -> Result<()> {
    // Some are compiled for one version of Python.
    let recipe = format!("{} {}", packages.join(" "), cmd!("{venv}/bin/python --version").read()?);
    let pip = cmd!(
        "{venv}/bin/pip install -q --disable-pip-version-check --no-deps --target {directory} {packages...}"
    );
    install::once(directory, &recipe, || pip.limit(LIMIT).quietly()).map(drop)
}
