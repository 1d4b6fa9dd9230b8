//! Selects the driver of a new cluster.
//!
//! Members announce their drivers by name, so a rolling upgrade can add one. Magnum selects a driver by
//! server type, image distribution and COE. Templates written for its drivers ([`MAGNUM`]) keep working: they
//! get the default driver for their COE.

use model::{Fault, View, cluster::Observed, driver::Capabilities, member, template::TemplateSpec};

use crate::{
    error::Error,
    rest::{call::Call, decode::fields::shortened},
    settings::Settings,
};

/// One of Magnum's drivers, and the templates for which Magnum selects it.
struct MagnumDriver {
    name: &'static str,
    server_type: &'static str,
    distro: &'static str,
    coe: &'static str,
}

/// Magnum's own drivers through all its releases.
const MAGNUM: [MagnumDriver; 7] = [
    MagnumDriver { name: "k8s_coreos_v1", server_type: "vm", distro: "coreos", coe: "kubernetes" },
    MagnumDriver {
        name: "k8s_fedora_atomic_v1",
        server_type: "vm",
        distro: "fedora-atomic",
        coe: "kubernetes",
    },
    MagnumDriver {
        name: "k8s_fedora_coreos_v1",
        server_type: "vm",
        distro: "fedora-coreos",
        coe: "kubernetes",
    },
    MagnumDriver { name: "k8s_fedora_ironic_v1", server_type: "bm", distro: "fedora", coe: "kubernetes" },
    MagnumDriver { name: "mesos_ubuntu_v1", server_type: "vm", distro: "ubuntu", coe: "mesos" },
    MagnumDriver { name: "swarm_fedora_atomic_v1", server_type: "vm", distro: "fedora-atomic", coe: "swarm" },
    MagnumDriver {
        name: "swarm_fedora_atomic_v2",
        server_type: "vm",
        distro: "fedora-atomic",
        coe: "swarm-mode",
    },
];

/// Precedes the ID of a Docker Engine in announced drivers and in stored backend ids
/// (`drivers_core::engine_id`).
const ENGINE: char = '@';

/// The provisioner's id of a cluster, without the ID of its Docker Engine.
pub(crate) fn backend_id(observed: &Observed) -> Option<&str> {
    observed.backend_id.as_deref()?.split(ENGINE).next().filter(|id| !id.is_empty())
}

/// A driver's declaration; `None` for a driver that only members of a later release have.
pub(crate) fn capabilities(call: &Call<'_>, driver: &str) -> Option<&'static dyn Capabilities> {
    declared(&call.app.settings, driver)
}

/// Runs one check of a driver's declaration.
///
/// # Errors
/// 400 with the driver's message.
pub(crate) fn check(
    call: &Call<'_>,
    driver: &str,
    check: impl FnOnce(&dyn Capabilities) -> Result<(), String>,
) -> Result<(), Error> {
    let Some(driver) = capabilities(call, driver) else { return Ok(()) };
    check(driver).map_err(Error::invalid)
}

/// # Errors
/// 400 for a name that is neither in the catalog nor one of Magnum's, and that no member announces.
pub(crate) fn check_exists(call: &Call<'_>, view: &(impl View + ?Sized), driver: &str) -> Result<(), Error> {
    if capabilities(call, driver).is_some()
        || is_magnum(driver)
        || announced(view, &call.app.settings)?.iter().any(|name| name == driver)
    {
        return Ok(());
    }
    Err(Error::invalid(format!("there is no driver {:?}", shortened(driver))))
}

/// The driver that `template` names, unless it leaves the choice open or names one of Magnum's.
pub fn named(template: &TemplateSpec) -> Option<&str> {
    template.driver.as_deref().filter(|driver| !is_magnum(driver))
}

/// The driver for a cluster of `template`.
///
/// # Errors
/// 400 if no member has a suitable driver.
pub(super) fn choose(
    view: &(impl View + ?Sized),
    template: &TemplateSpec,
    settings: &Settings,
) -> Result<String, Error> {
    let announced = announced(view, settings)?;
    let cluster_version = model::meta::cluster_version(view)?;
    let driver = select(template, settings, &announced, cluster_version)?;
    Ok(driver.to_owned())
}

fn select<'a>(
    template: &'a TemplateSpec,
    settings: &'a Settings,
    announced: &[String],
    cluster_version: u32,
) -> Result<&'a str, Error> {
    let coe = template.coe.as_str();
    let driver = match template.driver.as_deref().or(settings.drivers.default.as_deref()) {
        Some(driver) if !is_magnum(driver) => driver,
        magnum => {
            let driver = default_for(coe, settings, announced, cluster_version)?;
            check_magnum_driver(template, magnum, driver, settings)?;
            driver.name()
        }
    };
    if declared(settings, driver).is_some_and(|driver| !driver.coes().contains(&coe)) {
        return Err(unsupported_coe(driver, coe));
    }
    enabled(driver, settings)?;
    if !announced.iter().any(|name| name == driver) {
        return Err(not_on_any_member(driver, coe));
    }
    if let Some(declared) = declared(settings, driver) {
        check_version(declared, cluster_version)?;
    }
    Ok(driver)
}

/// Returns the first usable default driver of a COE. Without one, it returns the one that comes closest, so
/// that the caller's checks can name the obstacle.
fn default_for(
    coe: &str,
    settings: &Settings,
    announced: &[String],
    cluster_version: u32,
) -> Result<&'static dyn Capabilities, Error> {
    let mut defaults = settings.catalog.to_vec();
    defaults.retain(|driver| driver.coes().contains(&coe) && driver.is_default_for(coe));
    let mut on_members = defaults.clone();
    on_members.retain(|driver| announced.iter().any(|name| name == driver.name()));
    if defaults.len() > 1 && on_members.is_empty() {
        let names: Vec<&str> = defaults.iter().map(|driver| driver.name()).collect();
        return Err(not_on_any_member(&names.join(" or "), coe));
    }
    let usable = on_members.iter().find(|driver| is_usable(**driver, settings, cluster_version));
    match usable.or(on_members.first()).or(defaults.first()) {
        Some(driver) => Ok(*driver),
        None => Err(Error::invalid(format!(
            "there is no default driver for the COE {coe}; name one in the template"
        ))),
    }
}

/// The drivers that a new cluster may name.
pub(crate) fn usable<'a>(
    view: &dyn View,
    settings: &'a Settings,
) -> Result<impl Iterator<Item = &'static dyn Capabilities> + use<'a>, Error> {
    let announced = announced(view, settings)?;
    let version = model::meta::cluster_version(view)?;
    let is_announced = move |driver: &&dyn Capabilities| announced.iter().any(|name| name == driver.name());
    let on_members = settings.catalog.iter().copied().filter(is_announced);
    Ok(on_members.filter(move |driver| is_usable(*driver, settings, version)))
}

fn is_usable(driver: &dyn Capabilities, settings: &Settings, cluster_version: u32) -> bool {
    enabled(driver.name(), settings).is_ok() && check_version(driver, cluster_version).is_ok()
}

/// A driver may need commands that are written only after the upgrade is finalized.
fn check_version(driver: &dyn Capabilities, cluster_version: u32) -> Result<(), Error> {
    let needed = driver.cluster_version();
    if cluster_version < needed {
        let remedy = "an operator must run `jeroboam upgrade finalize`";
        return Err(Error::invalid(format!(
            "driver {} needs cluster version {needed}; {remedy}",
            driver.name()
        )));
    }
    Ok(())
}

fn not_on_any_member(driver: &str, coe: &str) -> Error {
    Error::invalid(format!("the COE {coe} needs driver {driver}, which is not enabled on any member"))
}

/// Checks the Magnum driver that `driver` stands in for: the named one, or the one that fits the template.
fn check_magnum_driver(
    template: &TemplateSpec,
    named: Option<&str>,
    driver: &dyn Capabilities,
    settings: &Settings,
) -> Result<(), Error> {
    let kind = template.server_type.as_str();
    let distro = template.cluster_distro.as_deref();
    let coe = template.coe.as_str();
    let fits = |magnum: &&MagnumDriver| match named {
        Some(name) => magnum.name == name,
        None => magnum.server_type == kind && distro.is_none_or(|distro| magnum.distro == distro),
    };
    let found = MAGNUM.iter().filter(|magnum| magnum.coe == coe).find(fits);
    match (found, named) {
        (Some(magnum), _) => enabled(magnum.name, settings),
        (None, Some(name)) => Err(unsupported_coe(name, coe)),
        (None, None) if driver.accepts_any_image() => Ok(()),
        (None, None) => Err(Error::invalid(format!(
            "there is no driver for the server type {kind}, the distribution {} and the COE {coe}; name one \
             in the template",
            distro.unwrap_or("(none)")
        ))),
    }
}

fn declared(settings: &Settings, driver: &str) -> Option<&'static dyn Capabilities> {
    settings.catalog.iter().copied().find(|declared| declared.name() == driver)
}

/// Whether this is the name of a driver that Magnum has had in its own source.
pub fn is_magnum(driver: &str) -> bool {
    MAGNUM.iter().any(|magnum| magnum.name == driver)
}

fn unsupported_coe(driver: &str, coe: &str) -> Error {
    Error::invalid(format!("driver {driver} does not support the COE {coe}"))
}

fn enabled(driver: &str, settings: &Settings) -> Result<(), Error> {
    if settings.drivers.disabled.iter().any(|name| name == driver) {
        return Err(Error::invalid(format!("the driver {driver} is disabled in this configuration")));
    }
    Ok(())
}

/// A member serves requests before its own announcement is in the log.
fn announced(view: &(impl View + ?Sized), settings: &Settings) -> Result<Vec<String>, Fault> {
    let recorded = member::query::all(view)?.into_iter().flat_map(|member| member.drivers);
    Ok(recorded
        .chain(settings.own_drivers.iter().cloned())
        .filter(|driver| !driver.contains(ENGINE))
        .collect())
}

/// Whether a driver changes running clusters, takes snapshots and supports short-lived credentials.
pub(crate) fn maintains_clusters(call: &Call<'_>, driver: &str) -> bool {
    capabilities(call, driver).is_some_and(|driver| driver.maintains_clusters())
}

/// Returns the version for the spec of a cluster that is created, or adopts the newer labels, now.
pub(super) fn spec_version(call: &Call<'_>, view: &dyn View, driver: &str) -> Result<u32, Error> {
    let version = if maintains_clusters(call, driver) { model::meta::cluster_version(view)? } else { 0 };
    Ok(if version >= model::version::VERSIONED_SPECS { version } else { 0 })
}

/// # Errors
/// 400 that names `action`, unless the driver [maintains clusters](maintains_clusters).
pub(crate) fn require_maintenance(call: &Call<'_>, driver: &str, action: &str) -> Result<(), Error> {
    if maintains_clusters(call, driver) {
        Ok(())
    } else {
        Err(Error::invalid(format!("driver {driver} cannot {action}; driver openstack can")))
    }
}

/// Whether the nodes of a driver are servers of an OpenStack cloud.
pub(crate) fn creates_servers(call: &Call<'_>, driver: &str) -> bool {
    capabilities(call, driver).is_some_and(|driver| driver.creates_servers())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::settings::Drivers;

    fn selected(
        announced: &[&str],
        (kind, distro, coe): (&str, Option<&str>, &str),
        named: Option<&str>,
    ) -> Result<String, u16> {
        let template = TemplateSpec {
            server_type: kind.to_owned(),
            cluster_distro: distro.map(str::to_owned),
            coe: coe.to_owned(),
            driver: named.map(str::to_owned),
            ..TemplateSpec::default()
        };
        let drivers = Drivers { disabled: vec!["swarm_fedora_atomic_v2".to_owned()], default: None };
        let settings = Settings { drivers, catalog: drivers::CATALOG, ..Settings::default() };
        let announced: Vec<String> = announced.iter().map(|name| (*name).to_owned()).collect();
        select(&template, &settings, &announced, model::version::VERSION)
            .map(str::to_owned)
            .map_err(|error| error.status().as_u16())
    }

    #[test]
    fn templates_for_magnums_drivers_get_the_default_driver() {
        let without_heat = ["local", "marathon"];
        for (triplet, named, expected) in [
            (("vm", None, "swarm"), None, Ok("local")),
            (("vm", Some("fedora-atomic"), "swarm"), None, Ok("local")),
            (("vm", None, "swarm"), Some("swarm_fedora_atomic_v1"), Ok("local")),
            (("vm", None, "mesos"), None, Ok("marathon")),
            (("vm", Some("ubuntu"), "mesos"), Some("mesos_ubuntu_v1"), Ok("marathon")),
            (("bm", None, "swarm"), None, Err(400)),
            (("vm", Some("ubuntu"), "swarm"), None, Err(400)),
            (("vm", None, "swarm-mode"), None, Err(400)),
            (("vm", Some("fedora-atomic"), "mesos"), None, Err(400)),
            (("vm", None, "kubernetes"), None, Err(400)),
            (("vm", None, "kubernetes"), Some("swarm_fedora_atomic_v1"), Err(400)),
        ] {
            assert_eq!(
                selected(&without_heat, triplet, named),
                expected.map(str::to_owned),
                "{triplet:?} {named:?}"
            );
        }
    }

    #[test]
    fn kubernetes_defaults_to_heat_where_it_is_configured() {
        for (distro, named) in
            [(None, None), (Some("ubuntu"), None), (Some("fedora-coreos"), Some("k8s_fedora_coreos_v1"))]
        {
            assert_eq!(
                selected(&["attach", "heat", "local"], ("vm", distro, "kubernetes"), named).unwrap(),
                "heat"
            );
        }
        assert_eq!(selected(&["heat", "openstack"], ("vm", None, "kubernetes"), None).unwrap(), "openstack");
        assert_eq!(selected(&["heat", "local"], ("vm", None, "swarm"), None).unwrap(), "local");
        assert_eq!(selected(&["heat"], ("vm", None, "swarm"), None).unwrap(), "heat");
    }

    #[test]
    fn a_driver_with_a_ledger_is_not_selected_before_the_upgrade_is_finalized() {
        let settings = Settings { catalog: drivers::CATALOG, ..Settings::default() };
        let announced = ["heat", "openstack"].map(str::to_owned);
        let unnamed = TemplateSpec { coe: "kubernetes".to_owned(), ..TemplateSpec::default() };
        let named = TemplateSpec { driver: Some("openstack".to_owned()), ..unnamed.clone() };
        assert_eq!(select(&unnamed, &settings, &announced, 13).ok(), Some("heat"));
        assert_eq!(select(&unnamed, &settings, &announced, 14).ok(), Some("openstack"));
        for (template, announced) in [(&named, &announced[..]), (&unnamed, &announced[1..])] {
            let error = select(template, &settings, announced, 13).unwrap_err();
            assert!(format!("{error:?}").contains("needs cluster version 14"), "{error:?}");
        }
    }

    #[test]
    fn the_engine_is_not_part_of_the_backend_id() {
        for (stored, shown) in [("net", Some("net")), ("net@engine", Some("net")), ("@engine", None)] {
            assert_eq!(
                backend_id(&Observed { backend_id: Some(stored.to_owned()), ..Observed::default() }),
                shown
            );
        }
    }

    #[test]
    fn magnums_drivers_are_sorted_and_unique() {
        assert!(MAGNUM.windows(2).all(|pair| matches!(pair, [one, two] if one.name < two.name)));
    }
}
