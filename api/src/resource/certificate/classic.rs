//! The classic API's field for a certificate's cluster. Requests and responses carry it next to the current one.

pub(super) const CLUSTER: &str = "bay_uuid";
