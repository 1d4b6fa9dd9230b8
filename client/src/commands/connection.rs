//! Selects the API and the login.

use std::time::Duration;

use clap::Args;
use openstack_client::Profile;

use super::Client;
use crate::{
    Error, Selection,
    api::Api,
    dev_servers::{self, Entry},
    login,
    output::Output,
    parse_duration,
};

const LOG_IN: &str =
    "log in with --os-cloud, OS_CLOUD or the OS_* variables of an openrc file, or give --url and OS_TOKEN";

// The flags of all tenants' commands.
#[derive(Debug, Args)]
pub(super) struct Connection {
    /// The API's URL, instead of the catalog's. With several, separated by commas, a failed request goes to
    /// the next
    #[arg(long, global = true, env = "JEROBOAM_URL", value_delimiter = ',', value_parser = parse_url)]
    pub(super) url: Vec<String>,
    /// Repeat a request for this long while the API is unavailable
    #[arg(long, global = true, value_name = "DURATION", default_value = "30s", value_parser = parse_duration)]
    pub(super) retry_for: Duration,
    #[command(flatten)]
    pub(super) output: Output,
}

/// Parses a value of `--url`.
pub fn parse_url(text: &str) -> Result<String, String> {
    const EXPECTED: &str = "must be a URL such as https://magnum.example.org:9511, without a user or a query";
    let url = reqwest::Url::parse(text).map_err(|_| EXPECTED)?;
    let is_plain = url.query().is_none() && url.fragment().is_none() && !url.authority().contains('@');
    if !is_plain || !matches!(url.scheme(), "http" | "https") {
        return Err(EXPECTED.to_owned());
    }
    Ok(url.as_str().trim_end_matches('/').trim_end_matches("/v1").to_owned())
}

/// Connects as the tenants' commands do, for another command.
pub fn connect(selection: &dyn Selection, url: &[String]) -> Result<Api, Error> {
    let connection =
        Connection { url: url.to_vec(), retry_for: Duration::from_secs(30), output: Output { json: false } };
    Ok(connection.open(selection)?.api)
}

impl Connection {
    pub(super) fn open(&self, selection: &dyn Selection) -> Result<Client, Error> {
        if !self.url.is_empty() && selection.has_member_flags() {
            return Err(Error::Usage(
                "--url and JEROBOAM_URL cannot be combined with --data-dir or --set".to_owned(),
            ));
        }
        if selection.has_configuration() && (!self.url.is_empty() || selection.cloud_name().is_some()) {
            note!(
                "jeroboam: warning: --config (-c) and --set configure a member, and have no effect on this \
                 request"
            );
        }
        let api = match self.profile(selection)? {
            Some(profile) => Api::new(&profile, &self.url, self.retry_for)?,
            None => {
                let Entry { url, token, .. } = self.dev_server(selection)?;
                Api::with_token(&token, &[url], self.retry_for)?
            }
        };
        Ok(Client { api, output: self.output })
    }

    fn profile(&self, selection: &dyn Selection) -> Result<Option<Profile>, Error> {
        if self.url.is_empty() && selection.data_dir()?.is_some() {
            return Ok(None);
        }
        let mut variables = login::variables(selection);
        variables.retain(|_, value| !value.is_empty());
        let has_keystone = selection.cloud_name().is_some()
            || ["OS_CLOUD", "OS_AUTH_URL"].iter().any(|name| variables.contains_key(*name));
        if !has_keystone && let Some(url) = self.url.first() {
            variables.insert("OS_ENDPOINT".to_owned(), url.clone());
        }
        login::profile(selection.cloud_name(), &variables)
    }

    fn dev_server(&self, selection: &dyn Selection) -> Result<Entry, Error> {
        let mut servers = dev_servers::running();
        let mut missing = format!(
            "there is no login and no development server; {LOG_IN}, or start `jeroboam server --dev`"
        );
        if !self.url.is_empty() {
            servers.retain(|server| self.url == [server.url.as_str()]);
            missing = format!("there is no login for --url; {LOG_IN}");
        } else if let Some(directory) = selection.data_dir()? {
            servers.retain(|server| {
                directory.canonicalize().is_ok_and(|directory| directory == server.data_dir)
            });
            missing = format!(
                "no development server is running on {}; for other members, use --os-cloud or --url",
                directory.display()
            );
        }
        if servers.len() > 1 {
            let urls = Vec::from_iter(servers.iter().map(|server| server.url.as_str())).join(", ");
            return Err(Error::Usage(format!(
                "several development servers are running; select one with --url: {urls}"
            )));
        }
        servers.pop().ok_or(Error::Usage(missing))
    }
}
