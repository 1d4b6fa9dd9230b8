//! `/v1/nodes` (classic API): node records with no other effect. The nodes of clusters are listed too, but
//! change only with their cluster.

pub(crate) mod classic;
pub(crate) mod current;
pub(crate) mod operations;
