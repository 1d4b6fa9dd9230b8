//! Notation for things that exist on one Docker Engine only: `NAME@ENGINE`.
//!
//! Members can have different engines behind the same driver. A member announces `local@ENGINE` beside
//! `local`, and a cluster's backend id is stored as `NETWORK@ENGINE`. Both are text fields that members of
//! version 0.1.0 carry along unread, so no cluster version is needed.
//!
//! A member announces the existing servers of the drivers `attach` and `marathon` in the same way.

const SEPARATOR: char = '@';

/// Appends the engine's ID, if there is one, to a driver name or a backend id.
pub fn join(name: &str, engine: Option<&str>) -> String {
    match engine {
        Some(engine) => format!("{name}{SEPARATOR}{engine}"),
        None => name.to_owned(),
    }
}

/// The inverse of [`join`].
pub fn split(text: &str) -> (&str, Option<&str>) {
    match text.split_once(SEPARATOR) {
        Some((name, engine)) => (name, Some(engine)),
        None => (text, None),
    }
}

/// The backend id and the engine ID that are recorded for a cluster.
pub fn recorded(cluster: &model::cluster::Cluster) -> (Option<&str>, Option<&str>) {
    let joined = cluster.observed.as_ref().and_then(|observed| observed.backend_id.as_deref());
    let (backend_id, engine) = split(joined.unwrap_or_default());
    (Some(backend_id).filter(|id| !id.is_empty()), engine)
}
