//! One route of the [table](mod@crate::router).

use futures::future::BoxFuture;
use http::Method;

use super::{
    call::{Call, Params},
    reply::{Declared, UntypedReply},
};
use crate::error::Error;

/// The query parameter that restricts a request about containers or workloads to one cluster.
pub(super) const CLUSTER_PARAMETER: &str = "bay_ident";

/// A request handler.
pub(crate) type Handler = for<'a> fn(&'a Call<'a>) -> BoxFuture<'a, Result<UntypedReply, Error>>;

/// A route's authentication and content types.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Form {
    /// No token and no microversion.
    Public,
    /// No token.
    PublicVersioned,
    /// JSON in and out.
    Json,
    /// JSON out; also accepts a form body.
    Mixed,
    /// JSON, or server-sent events on request.
    JsonOrEvents,
    /// The response is not JSON.
    AnyType,
}

/// The supported HTTP methods.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Verb {
    Get,
    Post,
    Put,
    Patch,
    Delete,
}

impl Verb {
    /// Converts a method; `HEAD` maps to `GET`.
    pub(crate) fn of(method: &Method) -> Option<Self> {
        match method.as_str() {
            "GET" | "HEAD" => Some(Self::Get),
            "POST" => Some(Self::Post),
            "PUT" => Some(Self::Put),
            "PATCH" => Some(Self::Patch),
            "DELETE" => Some(Self::Delete),
            _ => None,
        }
    }

    /// The method's name.
    pub(crate) const fn word(self) -> &'static str {
        match self {
            Self::Get => "GET",
            Self::Post => "POST",
            Self::Put => "PUT",
            Self::Patch => "PATCH",
            Self::Delete => "DELETE",
        }
    }
}

/// One entry of the route table.
#[derive(derive_more::Debug)]
#[debug("{} {}", self.verb.word(), self.path)]
pub(crate) struct Route {
    pub(crate) verb: Verb,
    pub(crate) path: &'static str,
    /// The accepted query parameters.
    pub(crate) query: &'static [&'static str],
    pub(crate) form: Form,
    pub(crate) handler: Handler,
    /// Lists the responses that the handler's return type declares.
    pub(crate) responses: fn() -> Vec<Declared>,
}

impl Route {
    /// Whether the route is served without a token.
    pub(crate) fn is_public(&self) -> bool {
        matches!(self.form, Form::Public | Form::PublicVersioned)
    }

    /// Whether the route supports dry runs ([`crate::rest::dry_run`]).
    pub(crate) fn supports_dry_run(&self) -> bool {
        self.supports_sequence()
            || (self.verb == Verb::Delete && matches!(self.path, "/v1/clusters" | "/v1/clusters/{cluster}"))
            || ["/v1/jeroboam/import/", "/v1/clusters/{cluster}/actions/"]
                .iter()
                .any(|start| self.path.starts_with(start))
    }

    /// Whether later dry runs can build on this route's ([`crate::rest::sequence`]).
    pub(crate) fn supports_sequence(&self) -> bool {
        let of_cluster = self.path.strip_prefix("/v1/clusters/{cluster}/");
        let changes_nodes = matches!(
            of_cluster,
            Some("actions/resize" | "actions/upgrade" | "nodegroups" | "nodegroups/{nodegroup}")
        );
        match self.verb {
            Verb::Patch | Verb::Delete if self.path == "/v1/containers/{container}" => true,
            Verb::Post => {
                matches!(self.path, "/v1/bays" | "/v1/clusters" | "/v1/clustertemplates" | "/v1/containers")
                    || changes_nodes
            }
            Verb::Patch => {
                matches!(
                    self.path,
                    "/v1/bays/{bay}" | "/v1/clusters/{cluster}" | "/v1/clustertemplates/{template}"
                ) || changes_nodes
            }
            Verb::Delete => changes_nodes,
            Verb::Get | Verb::Put => false,
        }
    }
}

/// A matched route and its path parameters.
#[derive(Debug)]
pub(crate) struct Matched {
    pub(crate) route: &'static Route,
    pub(crate) params: Params,
}

/// The collections that the version document links to.
pub(crate) const COLLECTIONS: [&str; 16] = [
    "baymodels",
    "bays",
    "certificates",
    "clusters",
    "clustertemplates",
    "containers",
    "credentials",
    "federations",
    "mservices",
    "nodes",
    "pods",
    "quotas",
    "rcs",
    "services",
    "stats",
    "x509keypairs",
];
