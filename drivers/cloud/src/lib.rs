//! The parts that the drivers `heat` and `openstack` share: settings, add-ons and address checks.

pub mod addons;
pub mod addresses;
pub mod capabilities;
pub mod kubeadm;
pub mod node_labels;
pub mod resources;
pub mod services;
pub mod settings;
pub mod sweep;
pub mod tenants;
