//! Which driver a new cluster gets, and what a driver cannot do at all.
//!
//! Driver names are words that members announce, so that a rolling upgrade may bring one. Magnum chose among its own drivers by the server
//! type, the distribution of the image and the engine; those triplets and their names are known here ([`MAGNUM`]), so that templates made
//! for them keep their meaning, and each is carried out by the driver of ours for its engine. A cluster that no member of this
//! configuration could make is refused at once, in plain words.

use model::{Fault, View, cluster::Observed, member, template::TemplateWish};

use crate::{decode::fields::shortened, error::Error, settings::Drivers};

/// Magnum's own drivers through all its releases: name, server type, distribution, engine.
const MAGNUM: [(&str, &str, &str, &str); 7] = [
    ("k8s_coreos_v1", "vm", "coreos", "kubernetes"),
    ("k8s_fedora_atomic_v1", "vm", "fedora-atomic", "kubernetes"),
    ("k8s_fedora_coreos_v1", "vm", "fedora-coreos", "kubernetes"),
    ("k8s_fedora_ironic_v1", "bm", "fedora", "kubernetes"),
    ("mesos_ubuntu_v1", "vm", "ubuntu", "mesos"),
    ("swarm_fedora_atomic_v1", "vm", "fedora-atomic", "swarm"),
    ("swarm_fedora_atomic_v2", "vm", "fedora-atomic", "swarm-mode"),
];

/// Drivers of ours, announced or not.
const OWN: [&str; 4] = ["attach", "heat", "local", "marathon"];

/// Precedes the ID of a Docker Engine in announced drivers and in stored backend ids (`drivers::engine_id`).
const ENGINE: char = '@';

/// The provisioner's id of a cluster, without the ID of its Docker Engine.
pub(crate) fn backend_id(observed: &Observed) -> Option<&str> {
    observed.backend_id.as_deref()?.split(ENGINE).next().filter(|id| !id.is_empty())
}

/// The usual driver of an engine, where there is one.
fn usual(coe: &str) -> Option<&'static str> {
    match coe {
        "swarm" | "swarm-mode" => Some("local"),
        "mesos" => Some("marathon"),
        _ => None,
    }
}

/// Engines a driver is known not to make; of drivers this program does not know nothing is said.
fn unfit(driver: &str, coe: &str) -> bool {
    match driver {
        "local" => coe == "mesos",
        "attach" => coe != "kubernetes",
        "marathon" => coe != "mesos",
        _ => false,
    }
}

/// # Errors
/// 400 for what one Docker Engine cannot do for one cluster: `what` completes "a cluster of this driver cannot …". What other drivers
/// cannot do they say themselves, as the reason why the operation failed.
pub(crate) fn changes_machines(driver: &str, what: &str) -> Result<(), Error> {
    if driver != "local" {
        return Ok(());
    }
    Err(Error::invalid(format!("a cluster of the driver local cannot {what}: it is a part of one Docker Engine, which others look after")))
}

/// # Errors
/// 400 where further node groups cannot be had: a cluster of machines on one Docker Engine has two kinds of them. Where a cluster has no machines of its
/// own a group is a number that is asked for, and nothing stands in its way.
pub(crate) fn keeps_groups(driver: &str, coe: &str) -> Result<(), Error> {
    if driver != "local" || coe == "swarm" {
        return Ok(());
    }
    Err(Error::invalid(format!("a cluster of the driver local and the coe {coe} has the two node groups it was made with, and no others")))
}

/// # Errors
/// 400 where nothing trusts the cluster's own authority: a Kubernetes that was there before has one of its own.
pub(crate) fn admits(driver: &str) -> Result<(), Error> {
    if driver != "attach" {
        return Ok(());
    }
    Err(Error::invalid(
        "a kubeconfig would open nothing: a cluster of the driver attach is on a Kubernetes that others look after; only they let people in",
    ))
}

/// # Errors
/// 400 where machines take no other credentials than a trust, and nobody lends one: the members are not told how, or who asks is of another project.
pub(crate) fn entrusts(driver: &str, lent: bool) -> Result<(), Error> {
    if driver != "heat" || lent {
        return Ok(());
    }
    Err(Error::invalid(
        "a cluster of the driver heat gets another trust as its credentials, lent by a member of its project where keystone.trustee_domain_name is \
         configured; there is none to be had",
    ))
}

/// # Errors
/// 400 for a driver nobody has heard of: neither ours nor Magnum's, and announced by no member.
pub(crate) fn known(view: &(impl View + ?Sized), driver: &str) -> Result<(), Error> {
    if OWN.contains(&driver) || MAGNUM.iter().any(|(name, ..)| *name == driver) || announced(view, driver)? {
        return Ok(());
    }
    Err(Error::invalid(format!("there is no driver {:?}", shortened(driver))))
}

/// The driver of a cluster of this template.
///
/// # Errors
/// 400 if no member has one.
pub(super) fn choose(view: &(impl View + ?Sized), template: &TemplateWish, drivers: &Drivers) -> Result<String, Error> {
    let coe = &template.coe;
    let named = template.driver.as_deref().or(drivers.default.as_deref());
    let driver = match named {
        Some(driver) if !MAGNUM.iter().any(|(name, ..)| *name == driver) => driver,
        _ => of_magnum(template, named, drivers)?,
    };
    if unfit(driver, coe) {
        return Err(Error::invalid(format!("the driver {driver} makes no clusters of the coe {coe}")));
    }
    enabled(driver, drivers)?;
    if announced(view, driver)? {
        Ok(driver.to_owned())
    } else {
        Err(Error::invalid(format!("no member of this configuration has the driver {driver}, which the coe {coe} needs")))
    }
}

/// The driver of ours that stands in for the one of Magnum that is named, or that fits.
fn of_magnum(template: &TemplateWish, named: Option<&str>, drivers: &Drivers) -> Result<&'static str, Error> {
    let (kind, distro, coe) = (template.server_type.as_str(), template.cluster_distro.as_deref(), template.coe.as_str());
    let fits = |driver: &&(&str, &str, &str, &str)| match named {
        Some(name) => driver.0 == name && driver.3 == coe,
        None => driver.1 == kind && distro.is_none_or(|distro| driver.2 == distro) && driver.3 == coe,
    };
    let Some((name, ..)) = MAGNUM.iter().find(fits) else {
        return Err(Error::invalid(match named {
            Some(name) => format!("the driver {name} makes no clusters of the coe {coe}"),
            None => {
                format!("there is no driver for the server type {kind}, the distribution {} and the coe {coe}", distro.unwrap_or("(none)"))
            }
        }));
    };
    enabled(name, drivers)?;
    usual(coe).ok_or_else(|| Error::invalid(format!("there is no driver for the coe {coe} in this configuration")))
}

fn enabled(driver: &str, drivers: &Drivers) -> Result<(), Error> {
    if drivers.disabled.iter().any(|name| name == driver) {
        return Err(Error::invalid(format!("the driver {driver} is disabled in this configuration")));
    }
    Ok(())
}

fn announced(view: &(impl View + ?Sized), driver: &str) -> Result<bool, Fault> {
    Ok(!driver.contains(ENGINE) && member::query::all(view)?.iter().any(|member| member.drivers.iter().any(|name| name == driver)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn stands_in(kind: &str, distro: Option<&str>, coe: &str, named: Option<&str>) -> Result<&'static str, u16> {
        let template = TemplateWish {
            server_type: kind.to_owned(),
            cluster_distro: distro.map(str::to_owned),
            coe: coe.to_owned(),
            ..TemplateWish::default()
        };
        let drivers = Drivers { disabled: vec!["swarm_fedora_atomic_v2".to_owned()], default: None };
        of_magnum(&template, named, &drivers).map_err(|error| error.status().as_u16())
    }

    #[test]
    fn the_triplets_of_magnum_have_a_meaning() {
        assert_eq!(stands_in("vm", None, "swarm", None), Ok("local"));
        assert_eq!(stands_in("vm", Some("fedora-atomic"), "swarm", None), Ok("local"));
        assert_eq!(stands_in("vm", None, "swarm", Some("swarm_fedora_atomic_v1")), Ok("local"));
        assert_eq!(stands_in("vm", None, "mesos", None), Ok("marathon"));
        assert_eq!(stands_in("vm", Some("ubuntu"), "mesos", Some("mesos_ubuntu_v1")), Ok("marathon"));
        for (kind, distro, coe, named) in [
            ("bm", None, "swarm", None),
            ("vm", Some("ubuntu"), "swarm", None),
            ("vm", None, "swarm-mode", None),
            ("vm", Some("fedora-atomic"), "mesos", None),
            ("vm", None, "kubernetes", None),
            ("vm", None, "kubernetes", Some("swarm_fedora_atomic_v1")),
        ] {
            assert_eq!(stands_in(kind, distro, coe, named), Err(400), "{kind} {distro:?} {coe} {named:?}");
        }
    }

    #[test]
    fn further_node_groups_are_refused_only_where_no_machines_would_come() {
        assert_eq!(keeps_groups("local", "swarm-mode").unwrap_err().status(), 400);
        for (driver, coe) in [("heat", "swarm-mode"), ("heat", "kubernetes"), ("local", "swarm"), ("racks", "swarm")] {
            assert!(keeps_groups(driver, coe).is_ok(), "{driver} {coe}");
        }
    }

    #[test]
    fn machines_of_a_cloud_get_no_other_credentials_than_a_trust() {
        assert_eq!(entrusts("heat", false).unwrap_err().status(), 400);
        assert!(entrusts("heat", true).is_ok() && entrusts("racks", false).is_ok());
    }

    #[test]
    fn the_engine_is_not_part_of_the_backend_id() {
        for (stored, shown) in [("net", Some("net")), ("net@engine", Some("net")), ("@engine", None)] {
            assert_eq!(backend_id(&Observed { backend_id: Some(stored.to_owned()), ..Observed::default() }), shown);
        }
    }

    #[test]
    fn magnums_drivers_stand_in_order_and_once() {
        assert!(MAGNUM.windows(2).all(|pair| matches!(pair, [one, two] if one.0 < two.0)));
    }
}
