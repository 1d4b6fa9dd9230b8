//! Members with different existing servers.

use super::Tenant;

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
