//! Fault injection for the test build.
//!
//! Rules come from `JEROBOAM_FAULTS` at startup, or from `jeroboam-faulty fault arm` at run time:
//!
//! ```text
//! step::call::after=kill@2;raft::apply::before=stop
//! ```
//!
//! `panic` panics, `kill` and `stop` raise SIGKILL or SIGSTOP, and `lost` discards a response (at points that
//! have one). `@2` triggers on the second hit after arming; the default is the first. `@2+` also triggers on
//! every later hit. Any other action is passed to the `fail` crate (`return`, `sleep(50)`, `off`), for points
//! that are not in the list.
//!
//! Each trigger first prints a line on standard error: `fault point NAME: kill at time 2`.

mod points;
mod rule;

use std::{
    io::Write as _,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};

use model::fail;
use nix::sys::signal::{Signal, raise};

pub use points::{Point, points};
pub use rule::{Action, Rule};

/// Arms the rules in `JEROBOAM_FAULTS`, if it is set.
///
/// # Errors
/// Fails if a rule is invalid.
pub fn from_environment() -> Result<(), String> {
    match std::env::var("JEROBOAM_FAULTS") {
        Ok(orders) => arm(&orders),
        Err(_) => Ok(()),
    }
}

/// Arms a semicolon-separated list of rules.
///
/// # Errors
/// Fails at the first invalid rule; earlier rules stay armed.
pub fn arm(orders: &str) -> Result<(), String> {
    for rule in orders.split(';').map(str::trim).filter(|rule| !rule.is_empty()) {
        install(rule.parse()?)?;
    }
    Ok(())
}

/// Disarms all fault points.
pub fn disarm() {
    for (name, _) in fail::list() {
        fail::remove(name);
    }
}

/// Returns the names of the armed fault points.
pub fn armed() -> Vec<String> {
    let mut all: Vec<String> = fail::list().into_iter().map(|(name, _)| name).collect();
    all.sort();
    all
}

fn install(rule: Rule) -> Result<(), String> {
    let name = rule.point.clone();
    if let Action::Other(action) = &rule.action {
        return fail::cfg(name, action);
    }
    let known = points();
    let Some(point) = known.iter().find(|point| point.name == name) else {
        return Err(format!("there is no fault point {name}; `fault points` lists them"));
    };
    if rule.action == Action::Lost && !point.answer {
        return Err(format!("{name} has no response to lose"));
    }
    let reached = Arc::new(AtomicU64::new(0));
    fail::cfg_callback(name, move || {
        let time = reached.fetch_add(1, Ordering::SeqCst) + 1;
        if time == rule.time || (rule.always && time > rule.time) {
            trigger(&rule, time);
        }
    })
}

#[expect(clippy::panic, reason = "this is what was asked for")]
fn trigger(rule: &Rule, time: u64) {
    let point = &rule.point;
    log(&format!("fault point {point}: {} at time {time}\n", rule.action.word()));
    let result = match &rule.action {
        Action::Panic => panic!("fault point {point}"),
        // `raise` signals the calling thread, so it executes no further instruction.
        Action::Kill => raise(Signal::SIGKILL).map_err(|error| error.to_string()),
        Action::Stop => raise(Signal::SIGSTOP).map_err(|error| error.to_string()),
        Action::Lost => fail::cfg(format!("{point}/lost"), "1*return->off"),
        Action::Other(_) => Ok(()),
    };
    if let Err(error) = result {
        log(&format!("fault point {point}: {error}\n"));
    }
}

/// Writes the line in one call, so that it is not interleaved. A closed standard error is ignored.
fn log(line: &str) {
    std::io::stderr().write_all(line.as_bytes()).unwrap_or(());
}

#[cfg(test)]
mod tests {
    use super::*;

    fn answer() -> Result<u32, &'static str> {
        model::fault_point!("step::call::after", Err("lost"));
        Ok(1)
    }

    #[test]
    fn response_is_dropped_once_at_the_set_time() {
        arm("step::call::after=lost@2").unwrap();
        assert_eq!([answer(), answer(), answer()], [Ok(1), Err("lost"), Ok(1)]);
        arm("step::call::after=panic").unwrap();
        assert!(std::panic::catch_unwind(answer).is_err());
        assert_eq!(answer(), Ok(1));
        disarm();
        assert!(armed().is_empty());
    }

    #[test]
    fn invalid_fault_commands_are_refused() {
        assert!(arm("no::such::point=kill").unwrap_err().contains("no::such::point"));
        assert!(arm("step::intent::before=lost").unwrap_err().contains("no response to lose"));
        assert!(arm("step::intent::before").is_err());
    }
}
