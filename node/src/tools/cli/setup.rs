//! `jeroboam setup`

use std::{net::IpAddr, path::PathBuf};

use clap::Args;
use jeroboam_client::{commands::Consent, output::Output, write_note};

use super::{
    Common,
    import::{Administrator, INCOMPLETE},
};
use crate::{
    Error,
    base::config,
    tools::setup::{self, ApiUrl, Choices, ImageSource, NetworkDriver, TlsFiles},
};

/// Prepare an OpenStack cloud for Jeroboam, and write the members' files
///
/// Needs an administrator's credentials in clouds.yaml or the OS_* variables, and stores none of them. It
/// shows a plan, and creates only what is missing. Run it again once the members run, without options: it
/// then adds them to the catalog and publishes a template. Exits with 6 if it could do nothing because they
/// do not respond.
#[derive(Debug, Args)]
pub(super) struct Setup {
    /// The directory for the members' files, the CAs and the inventory. It remembers the options
    #[arg(long, default_value = "site", value_name = "DIR")]
    dir: PathBuf,
    /// The IP addresses of the members' hosts; usually three
    #[arg(long, value_name = "ADDRESS,…", value_delimiter = ',')]
    members: Vec<IpAddr>,
    /// The URL at which tenants and their servers will reach the members, such as
    /// https://containers.example.org:9511/v1
    #[arg(long, value_name = "URL")]
    api_url: Option<ApiUrl>,
    /// The range from which the members reach floating IPs; a cluster that restricts its API still admits it
    /// [default: their /24]
    #[arg(long, value_name = "CIDR", value_parser = parse_range)]
    api_cidr: Option<String>,
    /// A node image to upload, or the name or ID of a public one in Glance
    #[arg(long, value_name = "FILE|IMAGE")]
    image: Option<String>,
    /// A property of the uploaded image; may be repeated [default: os_distro=debian, and kube_version from
    /// the file's name]
    #[arg(long, value_name = "KEY=VALUE", requires = "image", value_parser = parse_property)]
    image_property: Vec<(String, String)>,
    /// The template's flavor [default: the smallest ordinary public one with 2 CPUs and a disk, preferably with 4 GiB and 20 GB]
    #[arg(long)]
    flavor: Option<String>,
    /// The template's external network [default: the only one, or Neutron's default]
    #[arg(long, value_name = "NETWORK")]
    external_network: Option<String>,
    /// The template's DNS server [default: 8.8.8.8]
    #[arg(long, value_name = "ADDRESS")]
    dns_nameserver: Option<IpAddr>,
    /// The template's pod network; flannel enforces no NetworkPolicy [default: calico]
    #[arg(long, value_name = "DRIVER")]
    network_driver: Option<NetworkDriver>,
    /// Whether the template gives Services load balancers and claims volumes, as far as the cloud has Octavia
    /// and Cinder [default: true]
    #[arg(long, value_name = "BOOL")]
    cloud_addons: Option<bool>,
    /// A domain whose projects may have clusters; may be repeated [default: all that have projects]
    #[arg(long, value_name = "NAME")]
    domain: Vec<String>,
    /// The name of the service user, and of the domain for trustees [default: jeroboam]
    #[arg(long, value_name = "NAME")]
    user: Option<String>,
    /// An existing domain for that user and its project, as where the default one is a read-only LDAP
    /// directory [default: the default domain]
    #[arg(long, value_name = "NAME")]
    user_domain: Option<String>,
    /// The certificate chain for the URL's host [default: one from a new CA]
    #[arg(long, value_name = "FILE", requires = "tls_key")]
    tls_certificate: Option<PathBuf>,
    /// Its private key
    #[arg(long, value_name = "FILE", requires = "tls_certificate")]
    tls_key: Option<PathBuf>,
    /// Its CA, unless the node image and the cloud's settings trust that already
    #[arg(long, value_name = "FILE", requires = "tls_certificate")]
    tls_ca: Option<PathBuf>,
    /// Point existing container-infra endpoints, such as Magnum's, at the members
    #[arg(long)]
    replace_endpoint: bool,
    /// Show the plan, and change nothing
    #[arg(long)]
    plan: bool,
    #[command(flatten)]
    consent: Consent,
    #[command(flatten)]
    output: Output,
}

impl Setup {
    pub(super) fn run(&self, common: &Common) -> Result<u8, Error> {
        if common.data_dir.is_some() || !common.set.is_empty() {
            return Err(config::Error(
                "the setup uses no member's files; remove --data-dir and --set".to_owned(),
            )
            .into());
        }
        let administrator = Administrator::find(common, "the setup")?;
        let tls = self.tls_certificate.as_deref().zip(self.tls_key.as_deref());
        let given = Choices {
            members: self.members.clone(),
            api_url: self.api_url.clone(),
            api_cidr: self.api_cidr.clone(),
            user: self.user.clone(),
            domains: self.domain.clone(),
            flavor: self.flavor.clone(),
            external_network: self.external_network.clone(),
            dns_nameserver: self.dns_nameserver,
            network_driver: self.network_driver,
            cloud_addons: self.cloud_addons,
            user_domain: self.user_domain.clone(),
            ..Choices::default()
        };
        let setup = setup::Setup {
            session: administrator.session(&[])?,
            cloud_authorities: administrator
                .0
                .authorities()
                .map_err(|error| config::Error(error.to_string()))?,
            directory: self.dir.clone(),
            given,
            image: self
                .image
                .as_deref()
                .map(|image| ImageSource::of(image, &self.image_property))
                .transpose()?,
            tls: tls
                .map(|(certificate, key)| TlsFiles::read(certificate, key, self.tls_ca.as_deref()))
                .transpose()?,
            replaces_endpoint: self.replace_endpoint,
        };
        let runtime = administrator.runtime()?;
        let mut report = runtime.block_on(setup.plan())?;
        if !self.plan && !report.actions.is_empty() {
            write_note(&report.plan_text());
            self.consent.ask("Go on?")?;
            report = runtime.block_on(setup.apply())?;
        }
        if self.plan {
            self.output.print(&report, &(report.plan_text() + "Nothing was changed.\n"))?;
            return Ok(0);
        }
        self.output.print(&report, &report.result_text(&self.dir))?;
        let is_stalled = report.actions.is_empty() && report.waiting.is_some();
        Ok(if is_stalled { INCOMPLETE } else { 0 })
    }
}

fn parse_property(text: &str) -> Result<(String, String), &'static str> {
    let pair = text.split_once('=').filter(|(key, _)| !key.is_empty());
    pair.map(|(key, value)| (key.to_owned(), value.to_owned())).ok_or("must be KEY=VALUE")
}

fn parse_range(text: &str) -> Result<String, &'static str> {
    model::network::parse(text)
        .map(|range| range.trunc().to_string())
        .ok_or("must be an IPv4 range such as 192.0.2.0/24")
}
