//! Members with different existing servers.

use std::fs;

use serde_json::json;

use super::Tenant;
use crate::{Member, group::wait_until, said};

#[test]
fn a_cluster_goes_only_to_members_that_have_its_server() {
    let mut tenant = Tenant::with_mocks(2);
    let member = &mut tenant.members[1];
    let keys = ["drivers.attach.kubeconfigs", "drivers.marathon.servers"];
    for key in keys {
        let renamed = member.settings[key].replace("lab=", "second=");
        member.set(key, &renamed);
    }
    member.stop();
    member.start(&[]);
    member.status_with("attach@second");
    member.status_with("member 2 has another drivers.attach.kubeconfigs than member 1");
    tenant.text("template create a --coe kubernetes --driver attach --image none --field tls_disabled=true");
    tenant.text("template create m --coe mesos --driver marathon --image none --field tls_disabled=true");
    for (number, template) in ["a", "a", "a", "m", "m"].iter().enumerate() {
        tenant.text(&format!("cluster create c{number} -t {template} --label attach_to=second --wait"));
    }
    tenant.text("cluster create first -t a --label attach_to=lab --wait");
}

#[test]
fn a_cluster_leaves_a_member_that_alone_cannot_reach_its_server() {
    let mut tenant = Tenant::with_mocks(2);
    tenant.text("template create a --coe kubernetes --driver attach --image none --field tls_disabled=true");
    tenant.text("cluster create moved -t a --wait");
    // Only the withdrawal can overrule a pin.
    said(&tenant.members[0].ask(&["ownership", "pin", "moved", "2"]));
    let directory = tempfile::tempdir().unwrap();
    let kubeconfig = directory.path().join("kubeconfig");
    let unreachable = json!({
        "current-context": "c",
        "clusters": [{"name": "k", "cluster": {"server": "http://127.0.0.1:1"}}],
        "contexts": [{"name": "c", "context": {"cluster": "k"}}],
    });
    fs::write(&kubeconfig, unreachable.to_string()).unwrap();
    let list = json!([format!("lab={}", kubeconfig.display())]).to_string();
    tenant.members[1].set("drivers.attach.kubeconfigs", &list);
    for member in &mut tenant.members {
        member.set("conditions.interval", "200ms");
        member.set("conditions.service_interval", "1s");
        member.stop();
        member.start(&[]);
        member.status_with("2 of 2 voters up");
    }
    let first = &mut tenant.members[0];
    let owns = |asked: &Member, number| {
        said(&asked.ask(&["ownership", "map", "--member", number])).contains("moved")
    };
    wait_until("the pin is honoured", || owns(first, "2"));
    first.status_with("the driver attach@lab takes no clusters");
    wait_until("the cluster has moved", || owns(first, "1"));
}
