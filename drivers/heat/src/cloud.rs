//! The Heat client, and the mapping of its failures to [`Error`].
//!
//! All requests carry the caller, token requests included, so that a proxy in front of the cloud can fence or
//! log them. Errors are classified by status code, Heat's error type and transport failure, never by message
//! text.

use std::{sync::Arc, time::Duration};

use drivers_cloud::services;
use drivers_core::{DesiredCluster, Error, caller::CallerTransport};
use http::Method;
use model::id::ClusterId;
use openstack_client::{HttpResponse, HttpTransport, Limits, Session, Target, cinder, nova, octavia};
use serde_json::Value;

use crate::Settings;

/// Limits of one request; Heat is slow.
const LIMITS: Limits =
    Limits { whole: Duration::from_secs(20), connect: Duration::from_secs(5), bytes: 8 << 20 };
/// Backoff after an overload response without `Retry-After`.
pub(super) const OVERLOAD_BACKOFF: Duration = Duration::from_secs(5);

/// A session with an OpenStack cloud.
#[derive(Debug)]
pub(super) struct Cloud {
    /// Also used for Cinder, Nova and Octavia.
    pub(super) session: Session,
}

impl Cloud {
    /// Creates the session without connecting. Fails if the settings are invalid.
    pub(super) fn new(settings: &Settings) -> Result<Self, Error> {
        let wire = HttpTransport::new(LIMITS, settings.authorities.as_deref()).map_err(transport_error)?;
        let session =
            Session::new(&settings.auth_url, settings.credentials.clone(), Arc::new(CallerTransport(wire)));
        Ok(Self { session: session.at(settings.interface, settings.region.clone()) })
    }

    /// Sends a request to Heat. `path` is percent-encoded and relative to the project. Any status but 401 is
    /// `Ok`.
    pub(super) async fn ask(
        &self,
        method: Method,
        path: &str,
        body: Option<&Value>,
    ) -> Result<HttpResponse, Error> {
        self.session.ask(Target::HEAT, method, path, body, &[]).await.map_err(transport_error)
    }

    /// Fetches the public key of the cluster's key pair. Key pairs belong to a user, so this needs the trust,
    /// and returns `None` without one.
    pub(super) async fn public_key(&self, desired: &DesiredCluster) -> Result<Option<String>, Error> {
        let (Some(name), Some(trust)) = (&desired.spec.keypair, &desired.trust) else { return Ok(None) };
        match nova::public_key(&self.session.with_credentials(trust.credentials()), name).await {
            Err(openstack_client::Error::NoEndpoint { .. }) => Ok(None),
            key => key.map_err(|error| {
                Error::from_openstack("failed to read the cluster's key pair with its trust", &error)
            }),
        }
    }

    /// Returns the URL at which nodes reach Keystone. The one in Heat's signal credentials is often internal.
    pub(super) async fn public_auth_url(&self) -> Result<Option<String>, Error> {
        self.session.public_auth_url().await.map_err(transport_error)
    }

    /// Lists Cinder's availability zones.
    pub(super) async fn volume_zones(&self) -> Result<Vec<String>, Error> {
        Ok(if_accessible(cinder::zones(&self.session).await)?.unwrap_or_default())
    }

    /// Returns the API's load balancer if it has failed or is being deleted. `template/cluster.yaml` sets its
    /// description.
    pub(super) async fn failed_api_load_balancer(
        &self,
        cluster: ClusterId,
    ) -> Result<Option<octavia::Balancer>, Error> {
        let description = format!("API of the cluster {cluster}");
        let found = if_accessible(octavia::described(&self.session, &description).await)?;
        Ok(found
            .into_iter()
            .flatten()
            .find(|balancer| matches!(balancer.provisioning_status.as_str(), "ERROR" | "PENDING_DELETE")))
    }

    /// Starts deleting it with its parts, and returns whether there is none. Heat deletes the parts one by
    /// one, which Octavia refuses while the load balancer is in `ERROR`.
    pub(super) async fn delete_failed_api_load_balancer(&self, cluster: ClusterId) -> Result<bool, Error> {
        let Some(balancer) = self.failed_api_load_balancer(cluster).await? else { return Ok(true) };
        if balancer.provisioning_status == "ERROR" {
            octavia::remove(&self.session, &balancer.id).await.map_err(transport_error)?;
        }
        Ok(false)
    }

    /// Lists the load balancers that Kubernetes created for services and ingresses. They are outside the
    /// stack and block the deletion of its network. Without access to Octavia there seem to be none, and the
    /// deletion names their ports.
    pub(super) async fn service_load_balancers(
        &self,
        cluster: ClusterId,
    ) -> Result<Vec<octavia::Balancer>, Error> {
        Ok(if_accessible(octavia::of_cluster(&self.session, &cluster.to_string()).await)?.unwrap_or_default())
    }

    /// Starts deleting those load balancers and their floating IPs. Returns whether none is left.
    pub(super) async fn delete_service_load_balancers(&self, cluster: ClusterId) -> Result<bool, Error> {
        services::delete_load_balancers(&self.session, &cluster.to_string()).await.map_err(transport_error)
    }
}

/// Returns the result of a read, or `None` if the cloud lacks the service or the driver's user may not use
/// it.
pub(super) fn if_accessible<T>(result: Result<T, openstack_client::Error>) -> Result<Option<T>, Error> {
    services::optional(result).map_err(transport_error)
}

/// As [`if_accessible`], and also `None` if there is no route to the service. Heat may have one, and changes
/// then work without the check.
pub(super) fn if_reachable<T>(result: Result<T, openstack_client::Error>) -> Result<Option<T>, Error> {
    match result {
        Err(error @ openstack_client::Error::Unreachable { .. }) => {
            tracing::warn!(%error, "cannot inspect a stack's servers, images or ports; leaving them to Heat");
            Ok(None)
        }
        result => if_accessible(result),
    }
}

/// Classifies an error response from Heat.
pub(super) fn refused(response: &HttpResponse) -> Error {
    let message = response.message();
    match response.status.as_u16() {
        404 => Error::Gone(message),
        409 if is_action_in_progress(response) => {
            Error::Busy { reason: message, retry_after: retry_after(response) }
        }
        413 | 429 | 503 => Error::Busy { reason: message, retry_after: retry_after(response) },
        502 | 504 => Error::Timeout(message),
        500..=599 => Error::Broken(message),
        _ => Error::Refused(message),
    }
}

/// Returns whether Heat reports another action in progress on the stack.
fn is_action_in_progress(response: &HttpResponse) -> bool {
    let body: Value = serde_json::from_slice(&response.body).unwrap_or_default();
    body.pointer("/error/type").and_then(Value::as_str) == Some("ActionInProgress")
}

fn retry_after(response: &HttpResponse) -> Duration {
    let seconds =
        response.headers.get(http::header::RETRY_AFTER).and_then(|value| value.to_str().ok()?.parse().ok());
    seconds.map_or(OVERLOAD_BACKOFF, |seconds: u64| Duration::from_secs(seconds.clamp(1, 300)))
}

/// Classifies a request that got no response from Heat.
pub(super) fn transport_error(error: openstack_client::Error) -> Error {
    use openstack_client::Error as Cause;
    let message = error.to_string();
    match error {
        Cause::TimedOut { .. } | Cause::Lost { .. } => Error::Timeout(message),
        Cause::Unreachable { .. } | Cause::InvalidResponse { .. } => Error::Broken(message),
        // These come from Keystone. Heat was never called, so the stack is not gone, and nothing can happen
        // later.
        Cause::Refused { status: 413 | 429 | 503, .. } => {
            Error::Busy { reason: message, retry_after: OVERLOAD_BACKOFF }
        }
        Cause::Refused { status: 500..=599, .. } => Error::Broken(message),
        Cause::Rejected(_) if error.is_transient() => Error::Broken(format!("drivers.heat: {message}")),
        Cause::Credentials(_) | Cause::Rejected(_) => Error::Refused(format!("drivers.heat: {message}")),
        Cause::Refused { .. } | Cause::NoEndpoint { .. } | Cause::Settings(_) => Error::Refused(message),
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use drivers_core::Class;
    use http::{HeaderMap, StatusCode};
    use openstack_client::{Credentials, Interface, Secret};
    use testkit::backend::{Backend, cloud as fake};

    use super::*;

    fn class(status: u16, body: &'static str) -> Class {
        let status = StatusCode::from_u16(status).unwrap();
        refused(&HttpResponse {
            status,
            headers: HeaderMap::new(),
            body: Bytes::from_static(body.as_bytes()),
        })
        .class()
    }

    #[tokio::test]
    async fn heat_is_called_at_the_configured_interface() {
        let backend = Backend::start_cloud().await.unwrap();
        let credentials = Credentials::Application {
            id: "conductor-credential".to_owned(),
            secret: Secret::new(fake::SECRET),
        };
        let settings =
            Settings { auth_url: backend.identity(), credentials, region: None, ..Settings::example() };
        for interface in [Interface::Public, Interface::Internal] {
            let public = fake::Endpoint::public(fake::Service::Heat);
            let endpoint =
                |name| fake::Endpoint { interface: name, reachable: name == interface.as_str(), ..public };
            backend.cloud(|cloud| cloud.catalog = ["public", "internal"].map(endpoint).to_vec());
            let cloud = Cloud::new(&Settings { interface, ..settings.clone() }).unwrap();
            assert_eq!(cloud.ask(Method::GET, "/stacks", None).await.unwrap().status, StatusCode::OK);
        }
    }

    #[test]
    fn response_is_classified_by_status() {
        let classes = [400, 404, 409, 429, 500, 502, 503].map(|status| class(status, "{}"));
        let busy = Class::Busy;
        assert_eq!(
            classes,
            [Class::Refused, Class::Gone, Class::Refused, busy, Class::Broken, Class::Timeout, busy]
        );
        assert_eq!(
            class(409, r#"{"error": {"type": "ActionInProgress", "message": "it is at something"}}"#),
            busy
        );
    }

    #[test]
    fn keystone_failure_does_not_mean_the_stack_is_gone() {
        let keystone = |status| openstack_client::Error::Refused {
            service: "Keystone".to_owned(),
            status,
            message: "no".to_owned(),
        };
        let classes = [404, 500, 503, 504].map(|status| transport_error(keystone(status)).class());
        assert_eq!(classes, [Class::Refused, Class::Broken, Class::Busy, Class::Broken]);
    }

    #[test]
    fn only_an_unsent_request_certainly_had_no_effect() {
        let service = "Heat".to_owned();
        let reason = "reset".to_owned();
        let lost = openstack_client::Error::Lost { service: service.clone(), reason: reason.clone() };
        assert!(transport_error(lost).outcome_unknown());
        assert!(!transport_error(openstack_client::Error::Unreachable { service, reason }).outcome_unknown());
    }
}
