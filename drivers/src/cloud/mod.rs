//! The parts that the drivers [`heat`](crate::heat) and [`native`](crate::native) share: settings, labels, add-ons and address checks.

pub mod addons;
pub(crate) mod addresses;
pub(crate) mod capabilities;
pub(crate) mod kubeadm;
pub(crate) mod labels;
pub(crate) mod node_labels;
pub(crate) mod services;
pub mod settings;
pub(crate) mod sweep;
pub(crate) mod tenants;
