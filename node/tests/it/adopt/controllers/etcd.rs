//! The members of a cluster's etcd, as far as the replacement of a master needs them.

use std::{
    collections::BTreeSet,
    future,
    sync::{Arc, Mutex},
};

use bytes::Bytes;
use http::{Response, request::Parts};
use serde_json::{Value, json};
use testkit::backend::{
    Tls,
    kubernetes::etcd,
    listener::{self, Body},
    magnum::MagnumCluster,
};

pub(in crate::adopt) struct Etcd {
    tls: Tls,
    /// Their addresses, which are also their IDs.
    members: Arc<Mutex<BTreeSet<String>>>,
}

impl Etcd {
    pub(super) fn new(cluster: &MagnumCluster) -> Self {
        let authority = &cluster.etcd;
        let tls =
            Tls::issue_for_all(&authority.certificate, &authority.key, &["localhost".to_owned()]).unwrap();
        let masters = cluster.machines.iter().filter(|machine| machine.is_master);
        Self { tls, members: Arc::new(Mutex::new(masters.map(|master| master.address.clone()).collect())) }
    }

    pub(super) fn join(&self, address: &str) {
        self.members.lock().unwrap().insert(address.to_owned());
    }

    /// Responds to a request for the `portforward` of a member's pod.
    pub(in crate::adopt) fn forward_port(&self, head: Parts) -> Response<Body> {
        let members = Arc::clone(&self.members);
        let respond = move |head: Parts, body: Bytes| {
            let mut members = members.lock().unwrap();
            let body = match head.uri.path() {
                "/v3/maintenance/status" => etcd::status(1, 1, false),
                "/v3/cluster/member/list" => etcd::member_list(members.iter().map(String::as_str)),
                "/v3/cluster/member/remove" => {
                    members.remove(serde_json::from_slice::<Value>(&body).unwrap()["ID"].as_str().unwrap());
                    json!({})
                }
                _ => json!({}),
            };
            future::ready(Ok(listener::whole("application/json", body.to_string().into())))
        };
        etcd::forward_port(head, listener::in_memory(&self.tls, respond).unwrap()).unwrap()
    }
}
