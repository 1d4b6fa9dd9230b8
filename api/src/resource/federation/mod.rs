//! `/v1/federations`. Only the membership is stored; the status reports that the clusters are not configured.

pub(crate) mod current;
mod operations;
