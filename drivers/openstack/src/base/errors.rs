//! Turns failed reads and missing things into the driver's errors.

use drivers_core::Error;

/// Classifies the error of a read. A timeout leaves nothing in doubt.
pub(crate) fn failed(subject: &str) -> impl Fn(openstack_client::Error) -> Error + '_ {
    move |error| match Error::from_openstack(&format!("failed to read {subject}"), &error) {
        Error::Timeout(reason) => Error::Broken(reason),
        error => error,
    }
}

/// Returns the one resource that a name or an ID has matched.
pub(crate) fn only<T: Clone>(kind: &str, ident: &str, ids: impl IntoIterator<Item = T>) -> Result<T, Error> {
    match Vec::from_iter(ids).as_slice() {
        [id] => Ok(id.clone()),
        [] => Err(Error::Refused(format!("the {kind} {ident:?} does not exist"))),
        _ => Err(Error::Refused(format!("more than one {kind} matches {ident:?}; name one by its ID"))),
    }
}

/// Fails if a record is missing that every cluster with resources has.
pub(crate) fn require<T>(found: Option<T>) -> Result<T, Error> {
    found.ok_or_else(|| Error::Gone("the cluster has no resources in the cloud".to_owned()))
}
