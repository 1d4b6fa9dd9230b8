//! Operations on a cluster itself: made, changed, removed.
//!
//! [`decide`] is pure; `act` makes the calls, `trust` those about what was lent to a cluster, `deposit` those about its keys in Barbican;
//! `look` turns what drivers see into what is recorded.

pub mod decide;

pub(crate) mod act;

pub(crate) mod look;

pub(crate) mod deposit;

mod trust;
