//! Judges whether a running cluster of Magnum can be adopted. Pure: the caller reads the [`Evidence`], and
//! [`inspect`] returns a [`Report`].
//!
//! Magnum, Cluster API, the cloud and the cluster's Nodes must agree (`groups`, `machines`,
//! `infrastructure`), nothing may be under way (`activity`), and each setting must be one that a driver
//! writes (`settings`). For a cluster that passes, [`import_request`] writes the [`description`] that the
//! members take. The caller renders the next nodes from that, and [`rehearsal`] compares them with the running
//! ones.
//!
//! # Invariants
//! * A missing field, a failed read and an unknown setting are obstacles. No default stands in for them.
//! * Each object is parsed into the types of [`foreign`]. One that does not fit them is an obstacle too.
//! * [`Evidence`] holds no key, token or file content, so it can be attached to a bug report.

mod activity;
mod describe;
pub mod description;
mod driver;
mod error;
mod evidence;
mod facts;
mod flags;
pub mod foreign;
mod groups;
mod hardware;
mod infrastructure;
mod inheritance;
mod keys;
mod machines;
mod observed;
pub mod rehearsal;
mod report;
mod settings;

pub use activity::PAUSE_ANNOTATION;
pub use describe::{Originals, import_request};
pub use driver::Driver;
pub use error::Error;
pub use evidence::{Evidence, KEYS, Resource};
use facts::Facts;
pub use report::{Code, Difference, Group, Obstacle, Report, Verdict};

/// Reports each obstacle to the adoption of a cluster.
pub fn inspect(evidence: &Evidence) -> Report {
    let facts = Facts::of(evidence);
    let mut report = Report::new(&facts, &evidence.failures);
    for invalid in &facts.invalid {
        report.refuse(Code::Unreadable, invalid.to_string());
    }
    // After a failed read, an object that is missing from the facts may well exist.
    let is_complete = evidence.failures.is_empty() && facts.invalid.is_empty();
    let driver = Driver::of(&facts);
    if is_complete || facts.cluster.backend_name().is_some() {
        activity::check_magnum(&facts, driver == Ok(Driver::Heat), &mut report);
    }
    match driver {
        Ok(Driver::Heat) => {
            report.driver = Some(Driver::Heat);
            activity::check_stack(&facts, &mut report);
        }
        Ok(driver) => {
            report.driver = Some(driver);
            activity::check_objects(&facts, &mut report);
            settings::check(&facts.objects, &mut report);
            if is_complete && let Some(cluster) = foreign::only(&facts.objects.clusters) {
                keys::check(evidence, facts.cluster.backend_name().unwrap_or_default(), &mut report);
                groups::check(&facts, cluster, driver, &mut report);
                machines::check(&facts, &mut report);
                infrastructure::check(&facts, cluster, &mut report);
                observed::note_differences(&facts, driver, &mut report);
            }
        }
        Err(reason) if is_complete => report.refuse(Code::Driver, reason),
        Err(_) => {}
    }
    report.conclude()
}
