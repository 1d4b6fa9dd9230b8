//! `/v1/certificates`: shows a cluster's CAs, signs with them and rotates them. A cluster is created with one
//! CA per purpose of its COE (`ca_cert_type`). `/v1/clusters/{cluster}/kubeconfig` issues a client
//! certificate.
//!
//! A CSR's subject is signed unchanged, so a signature can grant cluster admin rights. By default, only the
//! cluster's creator may therefore sign or read the CA; other project members may only rotate it.

pub(crate) mod classic;
pub(crate) mod current;
pub(crate) mod kubeconfig;
pub(crate) mod login;
mod operations;
