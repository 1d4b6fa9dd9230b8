//! The API over a real member of a group of one, on a simulated disk.
#![expect(clippy::unwrap_used, clippy::expect_used, clippy::panic, reason = "tests")]

mod actions;
mod admin;
mod battery;
mod canaries;
mod certificates;
mod cloud;
mod clusters;
mod containers;
mod cost;
mod credentials;
mod drivers;
mod dry_run;
mod events;
mod federations;
mod http_rules;
mod keypairs;
mod keystone;
mod lookups;
mod nodegroups;
mod openapi;
mod operations;
mod owner;
mod policy;
mod privileged;
mod quotas;
mod rows;
mod schema;
mod server;
mod services;
mod several;
mod templates;
mod tenants;
mod trusts;
mod watching;
mod workloads;
