//! Notation for things that exist on one Docker Engine only: `NAME@ENGINE`.
//!
//! Members can have different engines behind the same driver. A member announces `local@ENGINE` beside
//! `local`, and a cluster's backend id is stored as `NETWORK@ENGINE`. Both are text fields that members of
//! version 0.1.0 carry along unread, so no cluster version is needed.

const SEPARATOR: char = '@';

/// Appends the engine's ID, if there is one, to a driver name or a backend id.
pub fn join(name: &str, engine: Option<&str>) -> String {
    engine.map_or_else(|| name.to_owned(), |engine| format!("{name}{SEPARATOR}{engine}"))
}

/// The inverse of [`join`].
pub fn split(text: &str) -> (&str, Option<&str>) {
    text.split_once(SEPARATOR).map_or((text, None), |(name, engine)| (name, Some(engine)))
}

/// The backend id and the engine ID that are recorded for a cluster.
pub fn recorded(cluster: &model::cluster::Cluster) -> (Option<&str>, Option<&str>) {
    let (backend_id, engine) = split(
        cluster.observed.as_ref().and_then(|observed| observed.backend_id.as_deref()).unwrap_or_default(),
    );
    (Some(backend_id).filter(|id| !id.is_empty()), engine)
}
