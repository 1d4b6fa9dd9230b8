//! Finds the API's listener on a load balancer.
//!
//! Tenants add listeners and pools of their own, to save a load balancer, and Octavia lists both in no order.
//! So the API's listener is the one on its port, and the API's pool is the default pool of that listener.

use openstack_client::{Collection, Error, Session};
use serde::Deserialize;

/// One of Octavia's listeners.
#[derive(Clone, Debug, Deserialize)]
pub struct Listener {
    /// Its ID.
    pub id: String,
    /// The pool to which it forwards.
    pub default_pool_id: Option<String>,
    /// The ranges that it admits. Without any, it admits everyone.
    pub allowed_cidrs: Option<Vec<String>>,
    /// Such as `ACTIVE` or `PENDING_UPDATE`.
    pub provisioning_status: String,
    /// False if a user has disabled it.
    pub admin_state_up: Option<bool>,
    protocol: String,
    protocol_port: u16,
    loadbalancers: Vec<Parent>,
}

#[derive(Clone, Debug, Deserialize)]
struct Parent {
    id: String,
}

impl Listener {
    /// Returns the listener of the load balancer `balancer` on this TCP port.
    ///
    /// # Errors
    /// Fails if the request does.
    pub async fn find(session: &Session, balancer: &str, port: u16) -> Result<Option<Self>, Error> {
        for json in Collection::LISTENERS.list(session, &[("load_balancer_id", balancer)]).await? {
            // One that cannot be read counts as missing, and a missing listener keeps every master.
            let Ok(listener) = Self::deserialize(json) else { continue };
            // A service that does not know the filter lists the whole project.
            let is_on_balancer = listener.loadbalancers.iter().any(|parent| parent.id == balancer);
            // These two can share a port's number with a TCP listener.
            let is_tcp = !["UDP", "SCTP"].contains(&listener.protocol.as_str());
            if is_on_balancer && is_tcp && listener.protocol_port == port {
                return Ok(Some(listener));
            }
        }
        Ok(None)
    }
}
