//! The task that repeats a member's checks.
//!
//! Each kind of check has its own loop, so that a hanging disk or service delays no other.

use drivers_core::Registry;
use tokio::{
    task::spawn_blocking,
    time::{Instant, sleep},
};
use tokio_util::sync::CancellationToken;

use super::{
    Conditions, directories::Directories, files::Files, fitness::Fitness, log::Log, query_members,
    services::Services,
};
use crate::{
    Error,
    base::config::{self, Config},
};

/// Keeps a member's [`Conditions`] current.
pub(crate) struct Monitor {
    conditions: Conditions,
    intervals: config::Conditions,
    directories: Directories,
    services: Services,
}

impl Monitor {
    /// # Errors
    /// Fails if CA certificates cannot be parsed.
    pub(crate) fn new(config: &Config, conditions: Conditions, registry: Registry) -> Result<Self, Error> {
        let services = Services::new(config, registry)?;
        Ok(Self { conditions, intervals: config.conditions, directories: Directories::new(config), services })
    }

    pub(crate) async fn run(self, stop: CancellationToken) {
        let Self { conditions, intervals, mut directories, services } = self;
        let handle = &conditions.sources.handle;
        let check_files = async {
            let mut files = Files::default();
            // The start has just read them.
            loop {
                sleep(intervals.interval).await;
                refresh_certificates(&conditions).await;
                let Some(diagnostics) = conditions.sources.diagnostics.upgrade() else { return };
                let found = files.check(&diagnostics).await;
                conditions.checked().files = found;
            }
        };
        let check_directories = async {
            loop {
                sleep(intervals.interval).await;
                let found = directories.check().await;
                conditions.checked().directories = found;
            }
        };
        let check_services = async {
            loop {
                sleep(intervals.service_interval).await;
                let found = services.check(handle).await;
                conditions.checked().services = Some(found);
            }
        };
        let compare = async {
            let mut log = Log::default();
            let mut fitness = Fitness::new(handle.member(), intervals.service_interval);
            loop {
                let statuses = query_members(handle, &handle.status()).await;
                conditions.checked().withdrawn = fitness.update(&statuses, Instant::now());
                conditions.checked().newest_backup_s = super::group::newest_backup_s(&statuses);
                let mut all = conditions.of_group(&statuses);
                conditions.checked().group.clone_from(&all);
                all.retain(|condition| condition.member.is_none_or(|member| member == handle.member().0));
                log.update(&all);
                sleep(intervals.interval).await;
            }
        };
        let all = async { tokio::join!(check_files, check_directories, check_services, compare) };
        stop.run_until_cancelled(all).await;
    }
}

/// Takes over the periods of renewed certificates.
async fn refresh_certificates(conditions: &Conditions) {
    let jobs = conditions.sources.jobs.clone();
    let mut certificates = conditions.checked().certificates.clone();
    let refreshed = spawn_blocking(move || {
        for certificate in &mut certificates {
            certificate.refresh(&jobs);
        }
        certificates
    });
    if let Ok(certificates) = refreshed.await {
        conditions.checked().certificates = certificates;
    }
}
