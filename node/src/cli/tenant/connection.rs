//! Selects the API and the login.

use std::time::Duration;

use clap::Args;
use openstack::Profile;

use super::Client;
use crate::{
    Error,
    api_client::{Api, convert},
    cli::{Common, environment, output::Output, parse_duration},
    config,
    dev::registry::{self, Entry},
};

const LOG_IN: &str = "log in with --os-cloud, OS_CLOUD or the OS_* variables of an openrc file, or give --url and OS_TOKEN";

// The flags of all tenants' commands.
#[derive(Debug, Args)]
pub(super) struct Connection {
    /// The API's URL, instead of the catalog's. With several, separated by commas, a failed request goes to the next
    #[arg(long, global = true, env = "JEROBOAM_URL", value_delimiter = ',', value_parser = parse_url)]
    pub(super) url: Vec<String>,
    /// Repeat a request for this long while the API is unavailable
    #[arg(long, global = true, value_name = "DURATION", default_value = "30s", value_parser = parse_duration)]
    pub(super) retry_for: Duration,
    #[command(flatten)]
    pub(super) output: Output,
}

pub(in crate::cli) fn parse_url(text: &str) -> Result<String, String> {
    let is_plain = |url: &reqwest::Url| url.query().is_none() && url.fragment().is_none() && !url.authority().contains('@');
    let url = reqwest::Url::parse(text).ok().filter(|url| matches!(url.scheme(), "http" | "https") && is_plain(url));
    let url = url.ok_or("must be a URL such as https://magnum.example.org:9511, without a user or a query")?;
    Ok(url.as_str().trim_end_matches('/').trim_end_matches("/v1").to_owned())
}

/// Connects as the tenants' commands do, for another command.
pub(in crate::cli) fn connect(common: &Common, url: &[String]) -> Result<Api, Error> {
    Ok(Connection { url: url.to_vec(), retry_for: Duration::from_secs(30), output: Output { json: false } }.open(common)?.api)
}

impl Connection {
    pub(super) fn open(&self, common: &Common) -> Result<Client, Error> {
        if !self.url.is_empty() && (common.data_dir.is_some() || !common.set.is_empty()) {
            return Err(config::Error("--url and JEROBOAM_URL cannot be combined with --data-dir or --set".to_owned()).into());
        }
        let api = match self.profile(common)? {
            Some(profile) => Api::new(&profile, &self.url, self.retry_for)?,
            None => {
                let Entry { url, token, .. } = self.dev_server(common)?;
                Api::with_token(&token, &[url], self.retry_for)?
            }
        };
        Ok(Client { api, output: self.output })
    }

    fn profile(&self, common: &Common) -> Result<Option<Profile>, Error> {
        if common.selects_local_member() && self.url.is_empty() {
            return Ok(None);
        }
        let mut variables: openstack::Environment = environment().filter(|(_, value)| !value.is_empty()).collect();
        let has_keystone = common.os_cloud.is_some() || ["OS_CLOUD", "OS_AUTH_URL"].iter().any(|name| variables.contains_key(*name));
        if let Some(url) = self.url.first().filter(|_| !has_keystone) {
            variables.insert("OS_ENDPOINT".to_owned(), url.clone());
        }
        Profile::find(common.os_cloud.as_deref(), &variables).map_err(convert)
    }

    fn dev_server(&self, common: &Common) -> Result<Entry, Error> {
        let mut servers = registry::running();
        let mut missing = format!("there is no login and no development server; {LOG_IN}, or start `jeroboam server --dev`");
        if !self.url.is_empty() {
            servers.retain(|server| self.url == [server.url.as_str()]);
            missing = format!("there is no login for --url; {LOG_IN}");
        } else if common.selects_local_member() {
            let directory = common.directory()?;
            servers.retain(|server| directory.canonicalize().is_ok_and(|directory| directory == server.data_dir));
            missing = format!("no development server is running on {}; for other members, use --os-cloud or --url", directory.display());
        }
        if servers.len() > 1 {
            let urls = Vec::from_iter(servers.iter().map(|server| server.url.as_str())).join(", ");
            return Err(config::Error(format!("several development servers are running; select one with --url: {urls}")).into());
        }
        servers.pop().ok_or_else(|| config::Error(missing).into())
    }
}
