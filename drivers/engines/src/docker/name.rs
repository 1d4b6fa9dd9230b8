//! Docker names and label filters, derived only from our IDs.

use model::id::{ClusterId, ContainerId};

/// Returns a container's name, which is unique in an engine.
pub fn container(id: ContainerId) -> String {
    format!("jeroboam-{id}")
}

/// Returns the name of a replica on a single engine. The first has the container's.
pub(crate) fn replica(id: ContainerId, index: u32) -> String {
    if index == 0 { container(id) } else { format!("jeroboam-{id}-{index}") }
}

/// Ends the name of a replica's successor, until it takes the replica's place.
pub(crate) const STAGED: &str = "-next";

/// Returns the name of a container's anonymous volume, by its index in the spec.
pub fn own_volume(id: ContainerId, index: usize) -> String {
    format!("jeroboam-{id}-{index}")
}

/// Returns the name of the volume that a replica has at a path which only its image declares.
pub(crate) fn image_volume(id: ContainerId, replica: u32, path: &str) -> String {
    format!("jeroboam-{id}-{replica}-{:.12}", model::ledger::digest(path))
}

/// Returns the name of a named volume, which a cluster's containers share.
pub(crate) fn shared_volume(id: ClusterId, name: &str) -> String {
    format!("jeroboam-{id}-{name}")
}

/// Returns the name of a cluster's network. Docker does **not** keep network names unique.
pub(crate) fn network(id: ClusterId) -> String {
    format!("jeroboam-{id}")
}

/// Returns the name of a cluster's bridge interface, which is unique in an engine. Interface names are
/// limited to 15 bytes, so it uses only the ID's last 52 bits, which are random in every kind of ID we use.
pub(crate) fn interface(id: ClusterId) -> String {
    let digits = id.uuid().simple().to_string();
    format!("jb{}", digits.get(19..).unwrap_or(&digits))
}

/// Returns the list filter for resources of any cluster.
pub(crate) fn of_any_cluster() -> std::collections::HashMap<String, Vec<String>> {
    [("label".to_owned(), vec![drivers_core::mark::CLUSTER.to_owned()])].into()
}

/// Returns the event filter for these actions on containers of any cluster.
pub(crate) fn of_events(actions: &[&str]) -> std::collections::HashMap<String, Vec<String>> {
    let actions = actions.iter().map(|&action| action.to_owned()).collect();
    let mut filter = of_any_cluster();
    filter.extend([("type".to_owned(), vec!["container".to_owned()]), ("event".to_owned(), actions)]);
    filter
}

/// Returns the list filter for resources of one cluster.
pub fn of_cluster(id: ClusterId) -> std::collections::HashMap<String, Vec<String>> {
    [("label".to_owned(), vec![format!("{}={id}", drivers_core::mark::CLUSTER)])].into()
}

/// Returns the list filter for resources of one container.
pub(crate) fn of_container(id: ContainerId) -> std::collections::HashMap<String, Vec<String>> {
    [("label".to_owned(), vec![format!("{}={id}", drivers_core::mark::CONTAINER)])].into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn interface_name_fits_the_length_limit() {
        let id: ClusterId = "01234567-89ab-4def-8123-456789abcdef".parse().unwrap();
        assert_eq!(interface(id), "jb3456789abcdef");
        assert_eq!(interface(id).len(), 15);
    }
}
