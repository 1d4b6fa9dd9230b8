//! `jeroboam import`

use std::{collections::BTreeMap, path::PathBuf, time::Duration};

use clap::{ArgGroup, Args, Subcommand};
use jeroboam_client::{login, output::Output};
use openstack_client::{Limits, Profile, Session};

use super::Common;
use crate::{
    Error,
    base::{config, private_file},
    tools::import::{conf, objects, service::Service},
};

/// The exit status if some objects were refused or differ.
pub(super) const INCOMPLETE: u8 = 6;

/// The timeout of one request. Magnum takes many seconds for a page of clusters.
const TIMEOUT: Duration = Duration::from_secs(120);

#[derive(Debug, Subcommand)]
pub(super) enum Import {
    /// Copy the cluster templates and quotas of all projects from a running Magnum
    ///
    /// Keeps UUIDs, owners and timestamps. Never changes Magnum and never overwrites, so it is safe to
    /// repeat. Needs an administrator's credentials in clouds.yaml or the OS_* variables. Exits with 6 if an
    /// object was refused or differs from the one in Jeroboam.
    Magnum(Objects),
    /// Translate magnum.conf into a configuration file, and name each option that has no equivalent
    MagnumConf(Conf),
}

#[derive(Debug, Args)]
#[command(group = ArgGroup::new("endpoints").required(true).multiple(true))]
pub(super) struct Objects {
    /// Magnum's URL [default: the container-infra endpoint of the catalog]
    #[arg(long, value_name = "URL", group = "endpoints", value_parser = parse_url)]
    from: Option<String>,
    /// Jeroboam's URL [default: the container-infra endpoint of the catalog]
    #[arg(long, value_name = "URL", group = "endpoints", value_parser = parse_url)]
    to: Option<String>,
    /// Validate and compare everything, but change nothing
    #[arg(long)]
    dry_run: bool,
    /// Replace a driver name in the templates, for example k8s_capi_helm_v1=openstack
    #[arg(long, value_name = "OLD=NEW", value_parser = parse_mapping)]
    map_driver: Vec<(String, String)>,
    /// Do not check that the templates' images, flavors and networks exist
    #[arg(long)]
    skip_lookups: bool,
}

#[derive(Debug, Args)]
pub(super) struct Conf {
    /// magnum.conf, then any files that override it
    #[arg(required = true, value_name = "FILE")]
    files: Vec<PathBuf>,
    /// Write the configuration, with its secrets, to a new file that only you can read
    #[arg(long = "output", short = 'o', value_name = "FILE")]
    destination: Option<PathBuf>,
    /// Print passwords instead of redacting them
    #[arg(long, conflicts_with = "destination")]
    show_secrets: bool,
}

impl Import {
    pub(super) const fn needs_running_member(&self) -> bool {
        matches!(self, Self::Magnum(_))
    }

    pub(super) fn run(&self, common: &Common, output: Output) -> Result<u8, Error> {
        match self {
            Self::Magnum(objects) => objects.run(common, output),
            Self::MagnumConf(conf) => {
                conf.run(common, output)?;
                Ok(0)
            }
        }
    }
}

impl Objects {
    fn run(&self, common: &Common, output: Output) -> Result<u8, Error> {
        let usage = |message: &str| config::Error(message.to_owned());
        if common.data_dir.is_some() || !common.set.is_empty() {
            return Err(usage(
                "the import reaches Jeroboam through its REST API; remove --data-dir and --set, and use --to",
            )
            .into());
        }
        let drivers: BTreeMap<_, _> = self.map_driver.iter().cloned().collect();
        if drivers.len() < self.map_driver.len() {
            return Err(usage("--map-driver names a driver twice").into());
        }
        let administrator = Administrator::find(common, "the import")?;
        let magnum = administrator.service("Magnum", self.from.as_deref())?;
        let jeroboam = administrator.service("Jeroboam", self.to.as_deref())?;
        let import = objects::Import {
            magnum,
            jeroboam,
            dry_run: self.dry_run,
            skip_lookups: self.skip_lookups,
            drivers,
        };
        let report = administrator.runtime()?.block_on(import.run())?;
        output.print(&report, &report.text())?;
        match &report.error {
            Some(error) => {
                Err(Error::Unreachable(format!("the import stopped early, and can be repeated: {error}")))
            }
            None if report.is_complete() => Ok(0),
            None => Ok(INCOMPLETE),
        }
    }
}

/// The cloud login of a command that reads Magnum, or sets the cloud up.
pub(super) struct Administrator(pub(super) Profile);

impl Administrator {
    /// `action` names the command in errors.
    pub(super) fn find(common: &Common, action: &str) -> Result<Self, Error> {
        let missing = || {
            config::Error(format!(
                "{action} needs an administrator's credentials; use --os-cloud or an openrc file"
            ))
        };
        Ok(Self(login::profile(common.os_cloud.as_deref(), &login::variables(common))?.ok_or_else(missing)?))
    }

    pub(super) fn session(&self, types: &[&str]) -> Result<Session, config::Error> {
        self.0
            .service_session(Limits { whole: TIMEOUT, ..Limits::default() }, types)
            .map_err(|error| config::Error(error.to_string()))
    }

    /// Without a `url`, the service is that of the catalog.
    pub(super) fn service(&self, name: &'static str, url: Option<&str>) -> Result<Service, config::Error> {
        let session = self.session(&jeroboam_client::api::OPTION_TYPES)?;
        Ok(Service::new(name, if url.is_some() { session.with_endpoint(url) } else { session }))
    }

    pub(super) fn runtime(&self) -> Result<tokio::runtime::Runtime, Error> {
        Ok(jeroboam_client::api::cloud_runtime(&self.0)?)
    }
}

impl Conf {
    fn run(&self, common: &Common, output: Output) -> Result<(), Error> {
        let overrides = common.sources(Vec::new())?.flags;
        let mut translation =
            conf::translate(&self.files, overrides, self.show_secrets || self.destination.is_some())?;
        if let Some(path) = &self.destination {
            let text = translation.config.take().unwrap_or_default();
            private_file::create(path, &text).map_err(Error::system(path.display().to_string()))?;
        }
        output.print(&translation, translation.config.as_deref().unwrap_or_default())?;
        if !output.json {
            jeroboam_client::write_note(&translation.remarks());
        }
        Ok(())
    }
}

pub(super) fn parse_url(text: &str) -> Result<String, &'static str> {
    let uri = text
        .parse::<http::Uri>()
        .ok()
        .filter(|uri| matches!(uri.scheme_str(), Some("http" | "https")) && uri.query().is_none());
    uri.map(|_| text.to_owned()).ok_or("must be a URL such as https://controller:9511/v1")
}

fn parse_mapping(text: &str) -> Result<(String, String), &'static str> {
    let pair = text.split_once('=').filter(|(old, new)| !old.is_empty() && !new.is_empty());
    pair.map(|(old, new)| (old.to_owned(), new.to_owned())).ok_or("must be OLD=NEW")
}
