//! The calls that Nova, Neutron, Cinder and Octavia have in common, on resources as JSON.

use http::{HeaderName, HeaderValue, Method, StatusCode};
use input::percent::encoded;
use serde_json::{Value, json};

use crate::{
    error::Error,
    ident::{is_id, segment},
    page,
    session::{Session, Target, ensure_success, invalid_response, read_at},
    transport::HttpResponse,
};

const VERSION: HeaderName = HeaderName::from_static("openstack-api-version");

/// The resources of one kind.
#[derive(Clone, Copy, Debug)]
pub struct Collection {
    /// The service.
    pub target: Target,
    path: &'static str,
    /// The key of one resource in a body. That of a list has an `s` more.
    pub key: &'static str,
}

#[expect(missing_docs, reason = "OpenStack's names")]
impl Collection {
    pub const NETWORKS: Self = Self { target: Target::NEUTRON, path: "/networks", key: "network" };
    pub const SUBNETS: Self = Self { target: Target::NEUTRON, path: "/subnets", key: "subnet" };
    pub const SUBNET_POOLS: Self = Self { target: Target::NEUTRON, path: "/subnetpools", key: "subnetpool" };
    pub const ROUTERS: Self = Self { target: Target::NEUTRON, path: "/routers", key: "router" };
    pub const PORTS: Self = Self { target: Target::NEUTRON, path: "/ports", key: "port" };
    pub const FLOATING_IPS: Self = Self { target: Target::NEUTRON, path: "/floatingips", key: "floatingip" };
    pub const SECURITY_GROUPS: Self =
        Self { target: Target::NEUTRON, path: "/security-groups", key: "security_group" };
    pub const RULES: Self =
        Self { target: Target::NEUTRON, path: "/security-group-rules", key: "security_group_rule" };
    pub const NETWORK_QUOTAS: Self = Self { target: Target::NEUTRON, path: "/quotas", key: "quota" };
    pub const SERVERS: Self = Self { target: Target::NOVA, path: "/servers", key: "server" };
    pub const SERVER_GROUPS: Self =
        Self { target: Target::NOVA, path: "/os-server-groups", key: "server_group" };
    pub const SNAPSHOTS: Self = Self { target: Target::CINDER, path: "/snapshots", key: "snapshot" };
    pub const VOLUMES: Self = Self { target: Target::CINDER, path: "/volumes", key: "volume" };
    pub const BALANCERS: Self =
        Self { target: Target::OCTAVIA, path: "/lbaas/loadbalancers", key: "loadbalancer" };
    pub const LISTENERS: Self = Self { target: Target::OCTAVIA, path: "/lbaas/listeners", key: "listener" };
    pub const BALANCER_FLAVORS: Self =
        Self { target: Target::OCTAVIA, path: "/lbaas/flavors", key: "flavor" };
    pub const PROVIDERS: Self = Self { target: Target::OCTAVIA, path: "/lbaas/providers", key: "provider" };
    pub const MONITORS: Self =
        Self { target: Target::OCTAVIA, path: "/lbaas/healthmonitors", key: "healthmonitor" };
    pub const POOLS: Self = Self { target: Target::OCTAVIA, path: "/lbaas/pools", key: "pool" };
}

/// Every method fails if the request fails, or if the service responds with an error that the method does not
/// name.
impl Collection {
    /// Lists the resources that match the query, from all pages. A service may ignore a filter that it does
    /// not know.
    pub async fn list(self, session: &Session, query: &[(&str, &str)]) -> Result<Vec<Value>, Error> {
        let detail = if matches!(self.key, "server" | "volume") { "/detail" } else { "" };
        let query: Vec<_> = query.iter().map(|(name, value)| format!("{name}={}", encoded(value))).collect();
        let path = format!("{}{detail}?{}", self.path, query.join("&"));
        page::all_with_headers(session, self.target, &path, &format!("{}s", self.key), &self.headers()).await
    }

    /// Lists the resources whose `field` has this value.
    pub async fn with(self, session: &Session, field: &str, value: &str) -> Result<Vec<Value>, Error> {
        let mut found = self.list(session, &[(field, value)]).await?;
        found.retain(|resource| resource[field] == value);
        Ok(found)
    }

    /// Lists the resources of Neutron or Octavia with this ID, or else this name.
    pub async fn named(self, session: &Session, ident: &str) -> Result<Vec<Value>, Error> {
        let by_id = if is_id(ident) { self.with(session, "id", ident).await? } else { Vec::new() };
        if by_id.is_empty() { self.with(session, "name", ident).await } else { Ok(by_id) }
    }

    /// Lists a collection below one resource, such as the `members` of a pool.
    pub async fn children(self, session: &Session, id: &str, name: &str) -> Result<Vec<Value>, Error> {
        page::all(session, self.target, &format!("{}/{name}?", self.path_of(id)?), name).await
    }

    /// Returns a resource; `None` on 404. `suffix` is empty, or a further part of the path such as
    /// `/details`.
    pub async fn show(self, session: &Session, id: &str, suffix: &str) -> Result<Option<Value>, Error> {
        match self.send(session, Method::GET, &(self.path_of(id)? + suffix), None).await {
            Err(error) if error.status() == Some(StatusCode::NOT_FOUND.as_u16()) => Ok(None),
            response => read_at(self.target.name, &response?, self.key).map(Some),
        }
    }

    /// Creates a resource, and returns its ID. `body` has the fields beside the resource's, such as Nova's
    /// scheduler hints.
    pub async fn create(self, session: &Session, resource: Value, mut body: Value) -> Result<String, Error> {
        body[self.key] = resource;
        let response = self.post(session, &body).await?;
        let created: Value = read_at(self.target.name, &response, self.key)?;
        let id = created["id"].as_str().filter(|id| segment(id).is_some());
        id.map(str::to_owned).ok_or_else(|| invalid_response(self.target.name, "the new resource has no ID"))
    }

    /// Creates several resources in Neutron, either all or none.
    pub async fn create_all(self, session: &Session, resources: Vec<Value>) -> Result<(), Error> {
        let body = json!({format!("{}s", self.key): resources});
        self.send(session, Method::POST, self.path, Some(&body)).await.map(drop)
    }

    /// Sends a `PUT` to a resource, or with a `suffix` such as `/members` to a path below it.
    pub async fn put(self, session: &Session, id: &str, suffix: &str, body: &Value) -> Result<(), Error> {
        self.send(session, Method::PUT, &(self.path_of(id)? + suffix), Some(body)).await.map(drop)
    }

    /// Starts deleting a resource; a load balancer with all its parts. A 404 counts as success.
    pub async fn delete(self, session: &Session, id: &str) -> Result<(), Error> {
        let query = if self.key == Self::BALANCERS.key { "?cascade=true" } else { "" };
        match self.send(session, Method::DELETE, &(self.path_of(id)? + query), None).await {
            Err(error) if error.status() == Some(StatusCode::NOT_FOUND.as_u16()) => Ok(()),
            response => response.map(drop),
        }
    }

    fn path_of(self, id: &str) -> Result<String, Error> {
        segment(id)
            .map(|id| format!("{}/{id}", self.path))
            .ok_or_else(|| Error::Settings(format!("{id:?} is no ID of a {}", self.key)))
    }

    /// Nova accepts tags for a new server from microversion 2.52 (Pike).
    fn headers(self) -> Vec<(HeaderName, HeaderValue)> {
        let version = (VERSION, HeaderValue::from_static("compute 2.52"));
        if self.target.name == Target::NOVA.name { vec![version] } else { Vec::new() }
    }

    /// Nova refuses a port with a minimum bandwidth before microversion 2.72 (Stein), which older clouds lack.
    async fn post(self, session: &Session, body: &Value) -> Result<HttpResponse, Error> {
        if self.key == Self::SERVERS.key {
            let version = [(VERSION, HeaderValue::from_static("compute 2.72"))];
            let response = session.ask(self.target, Method::POST, self.path, Some(body), &version).await?;
            if response.status != StatusCode::NOT_ACCEPTABLE {
                return ensure_success(self.target.name, response);
            }
        }
        self.send(session, Method::POST, self.path, Some(body)).await
    }

    async fn send(
        self,
        session: &Session,
        method: Method,
        path: &str,
        body: Option<&Value>,
    ) -> Result<HttpResponse, Error> {
        ensure_success(self.target.name, session.ask(self.target, method, path, body, &self.headers()).await?)
    }
}
