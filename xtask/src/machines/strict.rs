//! The strict test cloud. It is seeded like any other, and then changed.

use anyhow::{Context, Result};

use crate::{files, services::openstack::OpenStack};

/// Does nothing the second time, so that the users of tests get no exemptions.
pub(super) fn tighten(cloud: &OpenStack) -> Result<()> {
    let path = cloud.keystone.config();
    let config = files::read(&path)?;
    let rules = files::template("keystone-strict.conf", &[])?;
    if config.contains("[security_compliance]") {
        return Ok(());
    }
    cloud.command("${bin}/python -m testcloud.strict")?.run()?;
    cloud.keystone.restart(|| files::write(&path, config + &rules))
}

/// Ages Keystone's accounts. The restart drops its cache.
pub(super) fn pass_days(cloud: &OpenStack, days: &str) -> Result<()> {
    let days: u16 = days.parse().with_context(|| format!("{days} is no number of days"))?;
    let arguments = [format!("{}/keystone.db", cloud.keystone.run), days.to_string()];
    cloud.keystone.restart(|| cloud.command("${bin}/python -m testcloud.pass_days")?.args(arguments).run())
}
