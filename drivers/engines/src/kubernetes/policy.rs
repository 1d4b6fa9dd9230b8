//! The network policy that isolates tenants on a shared server.
//!
//! It admits ingress from the same namespace and from outside the cluster, but not from other pods. Egress is
//! unrestricted: other tenants have their own policy, and DNS must work. Enforcement needs a network plugin
//! that supports policies.

use drivers_core::{Mark, mark};
use http::Method;
use serde_json::{Value, json};

use crate::kubernetes::{
    client::{Client, Payload},
    error::CallError,
    object::MANAGER,
};

/// The name of the policy in each namespace.
pub(crate) const NAME: &str = "jeroboam-tenant";

/// Returns the peers for all addresses except the pod CIDRs `pods`.
fn outside(pods: &[String]) -> Value {
    let ranges = |all: &str, six: bool| {
        let except: Vec<&String> = pods.iter().filter(|range| range.contains(':') == six).collect();
        json!({"ipBlock": {"cidr": all, "except": except}})
    };
    json!([ranges("0.0.0.0/0", false), ranges("::/0", true)])
}

/// Builds the policy for a namespace.
pub fn policy(mark: &Mark, namespace: &str, pods: &[String]) -> Value {
    let mut from = vec![json!({"podSelector": {}})];
    // Without known pod CIDRs, no external traffic is admitted.
    if !pods.is_empty() {
        from.extend(outside(pods).as_array().cloned().unwrap_or_default());
    }
    json!({
        "apiVersion": "networking.k8s.io/v1",
        "kind": "NetworkPolicy",
        "metadata": {
            "name": NAME,
            "namespace": namespace,
            "labels": {mark::CLUSTER: mark.cluster.to_string()},
            "annotations": {mark::EPOCH: mark.epoch.to_string(), mark::OPERATION: mark.operation.to_string()},
        },
        "spec": {"podSelector": {}, "policyTypes": ["Ingress"], "ingress": [{"from": from}]},
    })
}

/// Applies the policy to one of our namespaces.
pub async fn apply(client: &Client, mark: &Mark, namespace: &str, pods: &[String]) -> Result<(), CallError> {
    let path = format!(
        "/apis/networking.k8s.io/v1/namespaces/{namespace}/networkpolicies/{NAME}?fieldManager={MANAGER}&\
         force=true"
    );
    client.object(Method::PATCH, &path, &Payload::Apply(policy(mark, namespace, pods))).await.map(|_| ())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kubernetes::object::list;

    fn from(pods: &[&str]) -> Vec<Value> {
        let pods: Vec<String> = pods.iter().map(|range| (*range).to_owned()).collect();
        let mark = Mark { cluster: Default::default(), epoch: 3, operation: Default::default() };
        list(&policy(&mark, "n", &pods), "/spec/ingress/0/from").to_vec()
    }

    #[test]
    fn pods_of_other_namespaces_are_kept_out() {
        assert_eq!(from(&[]), [json!({"podSelector": {}})]);
        let four = json!({"ipBlock": {"cidr": "0.0.0.0/0", "except": ["10.1.0.0/16"]}});
        let six = json!({"ipBlock": {"cidr": "::/0", "except": ["fd00::/64"]}});
        assert_eq!(from(&["10.1.0.0/16", "fd00::/64"]), [json!({"podSelector": {}}), four, six]);
    }
}
