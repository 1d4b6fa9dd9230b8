//! Sends a read to each service that a member needs, so that an idle member notices an outage too.

use std::{sync::Arc, time::Duration};

use api::{Condition, Severity};
use drivers_core::{Caller, Registry};
use futures::future::{join_all, join4};
use http::Method;
use model::id::ClusterId;
use openstack_client::{Credentials, Error, HttpTransport, Limits, Session, Target};
use raft::Handle;
use tokio::time::{sleep, timeout};

use super::kind::{self, Refine as _};
use crate::{base::config::Config, server::identity};

/// The time limit of one attempt.
const TIMEOUT: Duration = Duration::from_secs(15);
/// A failure counts if it repeats after this pause.
const CONFIRMATION: Duration = Duration::from_secs(1);

const REACH: &str = "check that it runs, and that this host reaches its URL";

/// The services of one member.
pub(super) struct Services {
    accounts: Vec<Account>,
    registry: Registry,
    snapshots: Option<drivers_openstack::Settings>,
    has_docker: bool,
}

/// A Keystone user, with the services that the member calls as that user.
struct Account {
    /// The section or the key of its credentials.
    subject: &'static str,
    session: Session,
    /// That of a failed login.
    severity: Severity,
    /// The catalog must have these.
    required: Vec<Target>,
    optional: Vec<Target>,
}

impl Services {
    /// # Errors
    /// Fails if CA certificates cannot be parsed.
    pub(super) fn new(config: &Config, registry: Registry) -> Result<Self, crate::Error> {
        let account = |subject, session, required: &[Target], optional: &[Target]| Account {
            subject,
            session,
            severity: Severity::Warning,
            required: required.to_vec(),
            optional: optional.to_vec(),
        };
        let mut accounts = Vec::new();
        if let Some(keystone) = &config.keystone {
            let stores = config.secrets.certificates_in_barbican.then_some(Target::BARBICAN);
            let own = account("keystone", identity::session(keystone)?, stores.as_slice(), &[]);
            // Without it, no new token is accepted.
            accounts.push(Account { severity: Severity::Alarm, ..own });
        }
        if let Some(trusts) = &config.drivers.trusts {
            let session = session(&trusts.auth_url, &trusts.administrator, trusts.authorities.as_deref())?;
            accounts.push(account("keystone.trustee_domain_admin_name", session, &[], &[]));
        }
        let of_cloud = |cloud: &drivers_cloud::settings::Settings| {
            let opened = session(&cloud.auth_url, &cloud.credentials, cloud.authorities.as_deref());
            opened.map(|session| session.at(cloud.interface, cloud.region.clone()))
        };
        let optional = [Target::CINDER, Target::OCTAVIA];
        if let Some(settings) = &config.drivers.openstack {
            let required = [Target::NOVA, Target::NEUTRON, Target::GLANCE];
            accounts.push(account("drivers.openstack", of_cloud(&settings.cloud)?, &required, &optional));
        }
        if let Some(cloud) = &config.drivers.heat {
            accounts.push(account("drivers.heat", of_cloud(cloud)?, &[Target::HEAT], &optional));
        }
        let snapshots = config.drivers.openstack.clone();
        Ok(Self { accounts, registry, snapshots, has_docker: config.drivers.local.is_some() })
    }

    pub(super) async fn check(&self, handle: &Handle) -> Vec<Condition> {
        // These calls concern no cluster.
        let caller = |step| Caller {
            member: handle.member(),
            incarnation: handle.incarnation(),
            cluster: ClusterId::default(),
            epoch: 0,
            operation: None,
            step,
        };
        let (accounts, servers, docker, store) = join4(
            join_all(self.accounts.iter().map(Account::check)),
            caller("check-server").makes(self.check_servers()),
            caller("engine-id").makes(self.check_docker()),
            self.check_store(),
        )
        .await;
        accounts.into_iter().flatten().chain(servers).chain(docker).chain(store).collect()
    }

    async fn check_servers(&self) -> Vec<Condition> {
        let mut checks = Vec::new();
        for (driver, provisioner) in self.registry.provisioners() {
            checks.extend(provisioner.servers().into_iter().map(|name| async move {
                let error = confirmed(|| provisioner.check_server(name)).await?;
                let problem = format!("the server {name} of the driver {driver} cannot be used: {error}");
                let remedy =
                    format!("check that it runs, and its address and credentials in [drivers.{driver}]");
                Some(kind::SERVICE.warning(problem, remedy).about(format!("drivers.{driver}/{name}")))
            }));
        }
        join_all(checks).await.into_iter().flatten().collect()
    }

    async fn check_docker(&self) -> Option<Condition> {
        let (_, local) =
            self.registry.provisioners().find(|(name, _)| *name == "local" && self.has_docker)?;
        let error = confirmed(|| async { local.engine_id().await.map(drop) }).await?;
        let remedy = "start Docker and add the member's user to the group docker, or make drivers.docker.endpoint empty";
        Some(
            kind::SERVICE
                .warning(format!("the Docker Engine cannot be used: {error}"), remedy)
                .about("drivers.docker"),
        )
    }

    async fn check_store(&self) -> Option<Condition> {
        let settings = self.snapshots.as_ref()?;
        let store = settings.snapshots.as_ref()?;
        let error = confirmed(|| store.check_access(settings.cloud.authorities.as_deref())).await?;
        let remedy = "mount the directory, or check the bucket and its key; `jeroboam doctor` also tries to write there";
        Some(kind::SERVICE.warning(error, remedy).about("drivers.openstack.snapshot_store"))
    }
}

impl Account {
    async fn check(&self) -> Vec<Condition> {
        let section = self.subject;
        if let Some(failure) = confirmed(|| self.session.check()).await {
            let (problem, remedy) = match failure {
                Failure::Error(Error::Rejected(rejection)) => (rejection.reason(), rejection.remedy()),
                Failure::Error(error @ Error::Credentials(_)) => (
                    error.to_string(),
                    format!("correct the credentials of {section}, and restart the member"),
                ),
                other => (format!("Keystone cannot be used for {section}: {other}"), REACH.to_owned()),
            };
            return vec![kind::SERVICE.raise(self.severity, problem, remedy).about(section)];
        }
        let mut targets = self.required.clone();
        for target in &self.optional {
            if !self.session.lacks(*target).await {
                targets.push(*target);
            }
        }
        join_all(targets.into_iter().map(|target| self.check_service(target)))
            .await
            .into_iter()
            .flatten()
            .collect()
    }

    /// A service's root needs no rights, and costs it nothing. Any status but a server's error shows that it
    /// runs.
    async fn check_service(&self, target: Target) -> Option<Condition> {
        let ask = || async {
            let response = self.session.ask(target, Method::GET, "/", None, &[]).await;
            let status = response.map_err(|error| error.to_string())?.status;
            if status.is_server_error() { Err(format!("it responded with {status}")) } else { Ok(()) }
        };
        let error = confirmed(ask).await?;
        let problem = format!("{} cannot be used for {}: {error}", target.name, self.subject);
        let remedy = format!("{REACH} in the catalog's region and interface");
        Some(kind::SERVICE.warning(problem, remedy).about(format!("{}/{}", self.subject, target.name)))
    }
}

fn session(
    auth_url: &str,
    credentials: &Credentials,
    authorities: Option<&[u8]>,
) -> Result<Session, crate::Error> {
    let transport = HttpTransport::new(Limits::default(), authorities).map_err(crate::Error::failed)?;
    Ok(Session::new(auth_url, credentials.clone(), Arc::new(transport)))
}

#[derive(derive_more::Display)]
enum Failure<E> {
    #[display("it has not responded within {} s", TIMEOUT.as_secs())]
    Timeout,
    Error(E),
}

/// Returns the failure of a check, unless a second attempt succeeds.
async fn confirmed<E, F: Future<Output = Result<(), E>>>(check: impl Fn() -> F) -> Option<Failure<E>> {
    let attempt = || async {
        match timeout(TIMEOUT, check()).await {
            Ok(result) => result.err().map(Failure::Error),
            Err(_) => Some(Failure::Timeout),
        }
    };
    attempt().await?;
    sleep(CONFIRMATION).await;
    attempt().await
}
