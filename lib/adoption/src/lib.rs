//! Judges whether a running cluster of Magnum can be adopted. Pure: the caller reads the [`Evidence`], and
//! [`inspect`] returns a [`Report`].
//!
//! Magnum, Cluster API, the cloud and the cluster's Nodes must agree (`groups`, `machines`,
//! `infrastructure`), nothing may be under way (`activity`), and each setting must be one that a driver
//! writes (`settings`). For a cluster that passes, [`import_request`] writes the [`description`] that the
//! members take.
//!
//! # Invariants
//! * A missing field, a failed read and an unknown setting are obstacles. No default stands in for them.
//! * [`Evidence`] holds no key, token or file content, so it can be attached to a bug report.

mod activity;
mod describe;
pub mod description;
mod driver;
mod evidence;
mod flags;
mod groups;
mod infrastructure;
mod inheritance;
mod json;
mod keys;
mod machines;
mod report;
mod settings;

pub use activity::PAUSE_ANNOTATION;
pub use describe::{Originals, import_request};
pub use driver::Driver;
pub use evidence::{Evidence, KEYS, Resource, server_of};
pub use report::{Code, Group, Obstacle, Report, Verdict};

/// Reports each obstacle to the adoption of a cluster.
pub fn inspect(evidence: &Evidence) -> Report {
    let mut report = Report::new(evidence);
    // After a failed read, an object that is missing from the evidence may well exist.
    let is_complete = evidence.failures.is_empty();
    if is_complete || evidence.backend_name().is_some() {
        activity::check_magnum(evidence, &mut report);
    }
    match Driver::of(evidence) {
        Ok(Driver::Heat) => {
            report.driver = Some(Driver::Heat);
            activity::check_stack(evidence, &mut report);
        }
        Ok(driver) => {
            report.driver = Some(driver);
            activity::check_objects(evidence, &mut report);
            settings::check(evidence, &mut report);
            if is_complete {
                keys::check(evidence, &mut report);
                groups::check(evidence, driver, &mut report);
                machines::check(evidence, &mut report);
                infrastructure::check(evidence, &mut report);
            }
        }
        Err(reason) if is_complete => report.refuse(Code::Driver, reason),
        Err(_) => {}
    }
    report.conclude()
}
