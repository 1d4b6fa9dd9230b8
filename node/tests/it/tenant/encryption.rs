//! Environments and manifests are encrypted at rest.

use std::fs;

use super::{DOCKER, Tenant};
use crate::{
    group::wait_until,
    said,
    secrets::{backup_has, canary, files_with},
};

#[test]
fn specs_stored_without_a_key_are_encrypted_and_erased_once_there_is_one() {
    let mut tenant = Tenant::new(2, |backend, directory| {
        let own = [("secrets.key_file", ""), ("raft.purge_interval", "500ms")]
            .map(|(key, value)| (key.to_owned(), value.to_owned()));
        backend.member_settings(directory).unwrap().into_iter().chain(own).collect()
    });
    tenant.text(DOCKER);
    tenant
        .text("template create k8s --coe kubernetes --driver attach --image none --field tls_disabled=true");
    tenant.text("template update docker tls_disabled=true");
    tenant.text("cluster create docker -t docker --wait");
    tenant.text("cluster create k8s -t k8s --wait");
    let store = |tenant: &Tenant, name: &str| {
        let variable = canary();
        let annotation = canary();
        tenant.text(&format!("container run --cluster docker --name {name} -e KEY={variable} busybox"));
        let manifest = format!(
            "metadata: {{name: {name}, annotations: {{a: x{annotation}}}}}\nspec: {{containers: [{{name: c, \
             image: i}}]}}"
        );
        fs::write(tenant.directory.path().join("pod.yaml"), manifest).unwrap();
        tenant.text("pod create --cluster k8s -f pod.yaml");
        [variable, annotation]
    };
    let kept = store(&tenant, "kept");
    let deleted = store(&tenant, "deleted");
    tenant.fails(
        "container run --retry-for 0s --cluster docker --registry-user u --registry-password-file pod.yaml \
         busybox",
        1,
        "secrets.key_file",
    );
    tenant.text("container delete deleted");
    tenant.text("pod delete deleted");
    said(&tenant.members[0].ask(&["snapshot"]));
    let old = [&*kept[0], &kept[1], &deleted[0], &deleted[1]];
    assert!(
        tenant
            .members
            .iter()
            .all(|member| old.iter().all(|text| !files_with(&member.data, &[text]).is_empty()))
    );

    let key = tenant.directory.path().join("secrets.key_file");
    for member in &mut tenant.members {
        member.stop();
        member.set("secrets.key_file", key.to_str().unwrap());
        member.start(&[]);
        member.status_with("2 of 2 voters up");
    }
    wait_until("no file has plain text", || {
        tenant.members.iter().all(|member| files_with(&member.data, &old).is_empty())
    });
    let new = store(&tenant, "new");
    assert_eq!(
        said(&tenant.members[1].ask(&["secrets", "reencrypt", "docker"])),
        "clusters with a new data key: 1\n"
    );
    said(&tenant.members[0].ask(&["secrets", "reencrypt", "k8s"]));
    fs::write(tenant.directory.path().join("password"), &deleted[0]).unwrap();
    tenant.text(
        "container create --cluster docker --name login --registry-user u --registry-password-file password \
         busybox",
    );
    let renamed = tenant
        .json(r#"api patch containers/login '[{"op": "replace", "path": "/name", "value": "renamed"}]'"#);
    assert!(renamed["registry_username"] == "u" && !renamed.to_string().contains(&deleted[0]));
    let backup = tenant.members[1].ask(&["backup", "save", "-"]).stdout;
    for (name, [variable, annotation]) in [("kept", kept), ("new", new)] {
        assert_eq!(tenant.json(&format!("container show {name}"))["environment"]["KEY"], variable);
        assert!(tenant.json(&format!("pod show {name}"))["manifest"].as_str().unwrap().contains(&annotation));
        assert!(!backup_has(&backup, &[&variable, &annotation, &deleted[0]]));
        assert!(
            tenant.members.iter().all(|member| files_with(
                &member.data,
                &[&variable, &annotation, &deleted[0]]
            )
            .is_empty())
        );
    }
}
