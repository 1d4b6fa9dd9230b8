//! The real services that tests use, on loopback.
//!
//! Each `up` returns a [`Cleanup`](crate::wait::Cleanup) that stops the service unless it was running before.

pub(crate) mod clients;
pub(crate) mod docker;
pub(crate) mod keystone;
pub(crate) mod kubernetes;
pub(crate) mod openstack;
pub(crate) mod release;
