//! `/v1/x509keypairs` (classic API): stores certificates and keys for a cluster, with no other effect. The
//! private key is encrypted. Only its creator and administrators can read it, and never in a list.

pub(crate) mod classic;
mod operations;
