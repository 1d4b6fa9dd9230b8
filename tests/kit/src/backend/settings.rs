//! The members' configuration for the mock backends.

use std::{fs, path::Path};

use serde_json::json;

use super::{Backend, cloud};
use crate::{Error, group::Settings};

impl Backend {
    /// Returns the settings that point all four drivers at this backend, and writes the files that they name
    /// into `directory`.
    pub fn member_settings(&self, directory: &Path) -> Result<Settings, Error> {
        fs::create_dir_all(directory).map_err(Error::file("create", directory))?;
        let write = |name: &str, text: &str| {
            let path = directory.join(name);
            fs::write(&path, text).map_err(Error::file("write", &path)).map(|()| path.display().to_string())
        };
        let kubeconfig = json!({
            "current-context": "c",
            "clusters": [{"name": "k", "cluster": {"server": self.kubernetes()}}],
            "contexts": [{"name": "c", "context": {"cluster": "k"}}],
        });
        let settings = [
            ("drivers.docker.endpoint", self.endpoint()),
            ("drivers.heat.auth_url", self.identity()),
            ("drivers.heat.region", "RegionOne".to_owned()),
            ("drivers.heat.application_credential", "conductor-credential".to_owned()),
            ("drivers.heat.application_credential_secret_file", write("credential", cloud::SECRET)?),
            ("drivers.heat.api_cidr", "127.0.0.0/8".to_owned()),
            ("drivers.heat.poll", "200ms".to_owned()),
            (
                "drivers.attach.kubeconfigs",
                json!([format!("lab={}", write("kubeconfig", &kubeconfig.to_string())?)]).to_string(),
            ),
            ("drivers.marathon.servers", json!([format!("lab={0},{0}", self.marathon())]).to_string()),
        ];
        Ok(settings.into_iter().map(|(key, value)| (key.to_owned(), value)).collect())
    }
}
