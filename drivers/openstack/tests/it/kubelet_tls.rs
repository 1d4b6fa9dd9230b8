//! The kubelets' serving certificates.

use drivers_core::DesiredCluster;

use super::{changes::label, replace, world::World};

fn last_verifies(world: &World) -> bool {
    world
        .scripts
        .iter()
        .rfind(|script| script.contains("hold init.yaml"))
        .unwrap()
        .contains("kubelet-certificate-authority")
}

fn set(value: &str) -> impl Fn(&mut DesiredCluster) {
    move |after| {
        after.spec.label_version = model::VERSION;
        label(after, "kubelet_certificates", value);
    }
}

#[tokio::test]
async fn a_new_cluster_verifies_its_kubelets_unless_the_user_manages_their_certificates() {
    let own = "--rotate-server-certificates";
    let mut world = World::labelled(1, 1, "etcd_volume_size=1").await;
    world.create().await.unwrap();
    assert!(
        last_verifies(&world)
            && world
                .scripts
                .iter()
                .all(|script| script.contains("hold serving.pem") && script.contains("tls-cert-file"))
    );
    assert!(world.affected(|after| label(after, "kubelet_options", own)).contains("would reject"));
    assert_eq!(world.affected(set("signed")), "master-000000");

    let mut world = World::labelled(1, 0, &format!("kubelet_options={own}")).await;
    world.create().await.unwrap();
    assert!(!last_verifies(&world) && !world.scripts[0].contains("tls-cert-file"));
    assert!(world.affected(set("verified")).contains("must be empty"));
}

#[tokio::test]
async fn no_master_of_an_older_cluster_verifies_before_all_kubelets_can_pass() {
    let mut world = World::new(3, 1).await;
    world.create().await.unwrap();
    assert_eq!(world.affected(|after| after.spec.label_version = model::VERSION), "");
    assert!(world.affected(set("verified")).contains("first set the label kubelet_certificates to signed"));
    // A template can bring the label without a change.
    set("verified")(&mut world.desired);
    for name in ["master-000000", "master-000001", "master-000002", "minion-000000"] {
        replace(&mut world, name).await.unwrap();
    }
    assert!(
        !last_verifies(&world) && world.keep_up().await["warning.nodes"].contains("kubelet_certificates")
    );
    assert_eq!(world.affected(set("verified")), "master-000000 master-000001 master-000002");
    world.change(set("verified")).await.unwrap();
    assert!(last_verifies(&world));
}
