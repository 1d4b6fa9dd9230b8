//! Older releases of both Cluster API drivers, with the Magnum of their time. It runs beside
//! [the current one](super::magnum) with a database of its own, and shares its management cluster.

use anyhow::{Result, bail};

use super::{cluster_api, magnum};
use crate::{
    files::{self, cache},
    python,
    services::{
        keystone::PASSWORD,
        openstack::{self, OpenStack},
    },
};

const VARIABLE: &str = "TEST_CLOUD_OLDER_MAGNUM";
const CHART: &str = "older/openstack-cluster";
const PORT: u16 = 15523;
/// These drivers call the services' own clients, which Magnum 23 has replaced with the SDK.
const PYTHON: &[&str] =
    &["magnum==20.0.0", "magnum-capi-helm==1.2.0", "magnum-cluster-api==0.28.0", "haproxyadmin==0.2.4"];

fn is_wanted() -> Result<bool> {
    match files::variable(VARIABLE).as_deref() {
        None | Some("0") => Ok(false),
        Some("1") => Ok(true),
        Some(_) => bail!("{VARIABLE} must be 0 or 1"),
    }
}

fn python_packages() -> String {
    cache("machines/programs/older-magnum")
}

pub(super) fn install() -> Result<()> {
    if !is_wanted()? {
        return Ok(());
    }
    cluster_api::provided(CHART)?;
    python::beside(&openstack::install_magnum()?, &python_packages(), &[PYTHON, magnum::REQUIRED].concat())?;
    magnum::use_vxlan(&python_packages())
}

pub(super) fn start(cloud: &OpenStack) -> Result<()> {
    if !is_wanted()? {
        return Ok(());
    }
    let packages = python_packages();
    let config = format!("{}/older.conf", magnum::state());
    let connection = cloud.command("echo ${database:older_magnum}")?.read()?;
    let chart = cluster_api::provided(CHART)?;
    let values =
        [("packages", &*packages), ("connection", &connection), ("chart", &chart), ("password", PASSWORD)];
    files::write(&config, files::template("cluster-api/older-magnum.conf", &values)?)?;
    let statements = "create database if not exists older_magnum character set utf8mb3; \
                      grant all on older_magnum.* to 'cloud'@'127.0.0.1';";
    cloud.command("mariadb --no-defaults -uroot -S ${run}/maria.sock")?.input(statements).quietly()?;
    // This Magnum creates a trustee for each cluster, and takes every user of their domain for one.
    cmd!("openstack --os-cloud admin domain create --or-show trustees").quietly()?;
    cmd!("openstack --os-cloud admin role add --user admin --domain trustees admin").quietly()?;
    let python = |arguments: &str| {
        cloud.command(&format!(
            "-u REQUESTS_CA_BUNDLE -u CURL_CA_BUNDLE PYTHONPATH={packages}:${{variable:PYTHONPATH}}
             PATH=${{variable:TEST_CLOUD_MAGNUM_PATH}} ${{bin}}/python {arguments}
             --config-file ${{etc}}/magnum/magnum.conf --config-file {config}"
        ))
    };
    python(&format!("{packages}/bin/magnum-db-manage"))?.args(["upgrade"]).quietly()?;
    cloud.daemon("older-magnum-conductor").start(python(&format!("{packages}/bin/magnum-conductor"))?)?;
    let api = python(&format!("${{helpers}}/wsgi.py older_magnum_api:application() {PORT}"))?;
    cloud.daemon("older-magnum").start(api)?.wait_for_http(&format!("http://127.0.0.1:{PORT}/"))?;
    say!("the older Magnum is at http://127.0.0.1:{PORT}/v1");
    Ok(())
}
