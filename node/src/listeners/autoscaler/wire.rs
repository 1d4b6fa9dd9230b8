//! Unary gRPC calls, and the fields of the autoscaler's `externalgrpc.proto` and Kubernetes' `v1.Node` that
//! are used here.
//!
//! Messages with the same layout share a type: a repeated field also encodes and decodes an optional one.

use std::{collections::BTreeMap, time::Duration};

use bytes::Bytes;
use drivers_openstack::scaling::{self, InstanceState};
use futures::stream;
use http::{Request, Response, header::CONTENT_TYPE};
use http_body_util::Limited;
use hyper::body::Incoming;
use prost::Message;
use raft::RawCodec;
use tonic::{Status, Streaming, body::Body, codec::EncodeBody, metadata::GRPC_CONTENT_TYPE};

const SERVICE: &str = "/clusterautoscaler.cloudprovider.v1.externalgrpc.CloudProvider/";
/// Room for a hundred Nodes with their labels and annotations.
const MAX_REQUEST_BYTES: usize = 256 << 10;
/// The limit of a whole call.
const TIMEOUT: Duration = Duration::from_secs(20);

/// Passes a request's method and message to `call`.
pub(super) async fn respond<F>(
    request: Request<Incoming>,
    call: impl FnOnce(String, Bytes) -> F,
) -> Response<Body>
where
    F: Future<Output = Result<Vec<u8>, Status>>,
{
    let Some(method) = request.uri().path().strip_prefix(SERVICE).map(str::to_owned) else {
        return Status::unimplemented("there is no such service").into_http();
    };
    let result = tokio::time::timeout(TIMEOUT, async {
        let body = Limited::new(request.into_body(), MAX_REQUEST_BYTES);
        let mut messages = Streaming::new_request(RawCodec, body, None, Some(MAX_REQUEST_BYTES));
        let (Ok(Some(message)), Ok(None)) = (messages.message().await, messages.message().await) else {
            return Err(Status::invalid_argument(
                "the request is not one uncompressed message within the size limit",
            ));
        };
        call(method, message).await
    });
    let reply =
        match result.await.unwrap_or_else(|_| Err(Status::deadline_exceeded("the call has timed out"))) {
            Ok(reply) => stream::iter([Ok(Bytes::from(reply))]),
            Err(status) => return status.into_http(),
        };
    let mut response =
        Response::new(Body::new(EncodeBody::new_server(RawCodec, reply, None, Default::default(), None)));
    response.headers_mut().insert(CONTENT_TYPE, GRPC_CONTENT_TYPE);
    response
}

fn size(count: u32) -> i32 {
    count.try_into().unwrap_or(i32::MAX)
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct GroupRequest {
    #[prost(string, tag = "1")]
    pub id: String,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct SizeRequest {
    #[prost(int32, tag = "1")]
    pub delta: i32,
    #[prost(string, tag = "2")]
    pub id: String,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct NodesRequest {
    #[prost(message, repeated, tag = "1")]
    pub nodes: Vec<NodeReference>,
    #[prost(string, tag = "2")]
    pub id: String,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct NodeReference {
    #[prost(string, tag = "1")]
    pub provider_id: String,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct Groups {
    #[prost(message, repeated, tag = "1")]
    groups: Vec<Group>,
}

#[derive(Clone, PartialEq, Message)]
struct Group {
    #[prost(string, tag = "1")]
    id: String,
    #[prost(int32, tag = "2")]
    min_size: i32,
    #[prost(int32, tag = "3")]
    max_size: i32,
}

impl Groups {
    pub(super) fn of<'a>(groups: impl Iterator<Item = &'a scaling::Group>) -> Self {
        let group = |scaling::Group { spec, .. }: &scaling::Group| Group {
            id: spec.name.clone(),
            min_size: size(spec.min_node_count),
            max_size: size(spec.max_node_count.unwrap_or_default()),
        };
        Self { groups: groups.map(group).collect() }
    }
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct TargetSize {
    #[prost(int32, tag = "1")]
    size: i32,
}

impl TargetSize {
    pub(super) fn of(group: &scaling::Group) -> Self {
        Self { size: size(group.target_size()) }
    }
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct Instances {
    #[prost(message, repeated, tag = "1")]
    instances: Vec<Instance>,
}

#[derive(Clone, PartialEq, Message)]
struct Instance {
    #[prost(string, tag = "1")]
    id: String,
    #[prost(message, required, tag = "2")]
    status: InstanceStatus,
}

#[derive(Clone, PartialEq, Message)]
struct InstanceStatus {
    #[prost(int32, tag = "1")]
    state: i32,
    #[prost(message, optional, tag = "2")]
    error: Option<InstanceError>,
}

#[derive(Clone, PartialEq, Message)]
struct InstanceError {
    #[prost(string, tag = "1")]
    code: String,
    #[prost(string, tag = "2")]
    message: String,
    #[prost(int32, tag = "3")]
    class: i32,
}

const RUNNING: i32 = 1;
const CREATING: i32 = 2;
const DELETING: i32 = 3;
const OTHER_ERROR_CLASS: i32 = 99;

impl Instances {
    pub(super) fn of(group: &scaling::Group) -> Self {
        let instance = |instance: &scaling::Instance| {
            let (state, reason) = match &instance.state {
                InstanceState::Running => (RUNNING, None),
                InstanceState::Creating => (CREATING, None),
                // The autoscaler heeds the errors of this state only.
                InstanceState::Failed(reason) => (CREATING, Some(reason.clone())),
                InstanceState::Deleting => (DELETING, None),
            };
            let error = reason.map(|message| InstanceError {
                code: "NodeFailed".to_owned(),
                message,
                class: OTHER_ERROR_CLASS,
            });
            Instance { id: instance.id.clone(), status: InstanceStatus { state, error } }
        };
        Self { instances: group.instances.iter().map(instance).collect() }
    }
}

/// Autoscalers up to 1.33 read the first field, and later ones the second.
#[derive(Clone, PartialEq, Message)]
pub(super) struct NodeTemplate {
    #[prost(message, repeated, tag = "1")]
    node: Vec<Node>,
    #[prost(bytes = "vec", tag = "2")]
    node_bytes: Vec<u8>,
}

#[derive(Clone, PartialEq, Message)]
struct Node {
    #[prost(message, required, tag = "1")]
    metadata: Metadata,
    #[prost(message, required, tag = "2")]
    spec: NodeSpec,
    #[prost(message, required, tag = "3")]
    status: NodeStatus,
}

#[derive(Clone, PartialEq, Message)]
struct Metadata {
    #[prost(string, tag = "1")]
    name: String,
    #[prost(btree_map = "string, string", tag = "11")]
    labels: BTreeMap<String, String>,
}

#[derive(Clone, PartialEq, Message)]
struct NodeSpec {
    #[prost(message, repeated, tag = "5")]
    taints: Vec<Taint>,
}

#[derive(Clone, PartialEq, Message)]
struct Taint {
    #[prost(string, tag = "1")]
    key: String,
    #[prost(string, tag = "2")]
    value: String,
    #[prost(string, tag = "3")]
    effect: String,
}

#[derive(Clone, PartialEq, Message)]
struct NodeStatus {
    #[prost(btree_map = "string, message", tag = "1")]
    capacity: BTreeMap<String, Quantity>,
    #[prost(btree_map = "string, message", tag = "2")]
    allocatable: BTreeMap<String, Quantity>,
    #[prost(message, repeated, tag = "4")]
    conditions: Vec<Condition>,
}

#[derive(Clone, PartialEq, Message)]
struct Quantity {
    #[prost(string, tag = "1")]
    text: String,
}

#[derive(Clone, PartialEq, Message)]
struct Condition {
    #[prost(string, tag = "1")]
    kind: String,
    #[prost(string, tag = "2")]
    status: String,
}

impl NodeTemplate {
    pub(super) fn of(group: &scaling::Group) -> Option<Self> {
        let scaling::Template { millicores, memory_mb, pods, resources: extended, labels } =
            group.template.clone()?;
        let is_whole = millicores.is_multiple_of(1000);
        let cpu = if is_whole { (millicores / 1000).to_string() } else { format!("{millicores}m") };
        let resources = [("cpu", cpu), ("memory", format!("{memory_mb}Mi")), ("pods", pods.to_string())];
        let resources = resources
            .into_iter()
            .chain(extended.iter().map(|(name, amount)| (name.as_str(), amount.to_string())));
        let capacity =
            BTreeMap::from_iter(resources.map(|(name, text)| (name.to_owned(), Quantity { text })));
        let taint = |taint: model::nodegroup::Taint| Taint {
            key: taint.key,
            value: taint.value.unwrap_or_default(),
            effect: taint.effect,
        };
        let conditions = vec![Condition { kind: "Ready".to_owned(), status: "True".to_owned() }];
        let node = Node {
            metadata: Metadata { name: format!("template-{}", group.spec.serial), labels },
            spec: NodeSpec { taints: group.spec.node_taints.iter().cloned().map(taint).collect() },
            status: NodeStatus { allocatable: capacity.clone(), capacity, conditions },
        };
        Some(Self { node_bytes: node.encode_to_vec(), node: vec![node] })
    }
}
