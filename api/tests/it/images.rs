//! What an image's properties say about cloud-init and about its version of Kubernetes.

use serde_json::json;

use crate::{
    admission::with_driver,
    cloud_fixture::{cluster, kubernetes, place_subnet, refused, template},
};

#[tokio::test]
async fn an_image_without_cloud_init_is_refused_for_every_new_node() {
    let bed = kubernetes().await;
    let images = [
        json!({ "id": "flat", "name": "flat", "os_distro": "Flatcar" }),
        json!({ "id": "named", "name": "named", "os_distro": "fedora-coreos", "cloud_init": "Yes" }),
        json!({ "id": "spelled", "name": "spelled", "os_distro": "fedora_coreos" }),
        json!({ "id": "bare", "name": "bare", "os_distro": "ubuntu", "cloud_init": "false" }),
    ];
    for image in images {
        let fields = json!({ "name": image["id"], "coe": "kubernetes", "image_id": image["id"], "docker_volume_size": 5 });
        bed.resources("images", |images| images.push(image));
        bed.post("/v1/clustertemplates", &template(fields)).await.is(201);
    }
    let create = async |template: &str| {
        bed.change("/v1/clusters", &json!({ "name": "c", "cluster_template_id": template })).await
    };
    for template in ["flat", "spelled", "bare"] {
        refused(create(template).await, 400, "no cloud-init");
    }
    create("named").await.is(202);
    refused(bed.upgrade("flat", None).await, 400, "no cloud-init");
    let group = json!({ "name": "more", "image_id": "flat" });
    refused(bed.change("/v1/clusters/c/nodegroups", &group).await, 400, "no cloud-init");
}

#[tokio::test]
async fn images_and_labels_that_break_the_skew_policy_are_refused() {
    let bed = kubernetes().await;
    let old_tag = json!({ "kube_tag": "v1.30.3" });
    refused(
        bed.post("/v1/clusters", &cluster(json!({ "cluster_template_id": "k31", "labels": old_tag }))).await,
        400,
        "kube_version",
    );
    bed.change("/v1/clusters", &json!({ "name": "c", "cluster_template_id": "k31" })).await.is(202);
    let mixed = json!({
        "name": "mixed",
        "coe": "kubernetes",
        "image_id": "k32",
        "labels": { "kube_tag": "v1.31.3" },
    });
    bed.post("/v1/clustertemplates", &template(mixed)).await.is(201);
    refused(bed.upgrade("mixed", None).await, 400, "the image has Kubernetes v1.32.3");
    refused(bed.upgrade("k34", None).await, 400, "upgrade to v1.32 first");
    refused(bed.upgrade("k30", None).await, 400, "earlier minor version");

    let group = async |image: &str| {
        bed.change("/v1/clusters/c/nodegroups", &json!({ "name": "old", "image_id": image })).await
    };
    refused(group("k32").await, 400, "must not have a newer minor version");
    group("k30").await.is(202);
    bed.upgrade("k32", None).await.is(202);
    bed.upgrade("k33", None).await.is(202);
    refused(bed.upgrade("k34", None).await, 400, "node group old would run Kubernetes v1.30.3");
    bed.upgrade("k33", Some("old")).await.is(202);
    // An image in use may be deleted, and the running version still counts.
    bed.resources("images", |images| images.retain(|image| image["name"] != "k33"));
    refused(bed.upgrade("k35", None).await, 400, "upgrade to v1.34 first");
    bed.upgrade("k34", None).await.is(202);
}

#[tokio::test]
async fn a_version_that_the_driver_cannot_boot_is_refused() {
    let mut bed = kubernetes().await;
    bed.server = with_driver(bed.server, "openstack").await;
    place_subnet(&bed);
    for image in ["k30", "k31"] {
        let name = format!("native-{image}");
        let fields = json!({ "name": name, "coe": "kubernetes", "driver": "openstack", "image_id": image });
        bed.post("/v1/clustertemplates", &template(fields)).await.is(201);
    }
    let create = async |template: &str| {
        bed.change("/v1/clusters", &json!({ "name": "c", "cluster_template_id": template })).await
    };
    refused(create("native-k30").await, 400, "need v1.31 or later");
    create("native-k31").await.is(202);
    let group = json!({ "name": "old", "image_id": "k30" });
    refused(bed.change("/v1/clusters/c/nodegroups", &group).await, 400, "need v1.31 or later");
}

#[tokio::test]
async fn a_template_is_warned_of_an_unreadable_version_and_of_an_option_that_its_version_lacks() {
    let bed = kubernetes().await;
    let odd = json!({ "id": "odd", "name": "odd", "os_distro": "ubuntu", "kube_version": "latest" });
    bed.resources("images", |images| images.push(odd));
    let warning = async |image: &str, options: &str| {
        let fields =
            json!({ "coe": "kubernetes", "image_id": image, "labels": { "kubelet_options": options } });
        let answer = bed.post("/v1/clustertemplates", &template(fields)).await.is(201);
        answer.header("jeroboam-warning").unwrap_or_default().to_owned()
    };
    assert!(warning("odd", "--v=2").await.contains("kube_version is no version"));
    assert!(warning("k35", "--network-plugin=cni").await.contains("network-plugin"));
    assert_eq!(warning("k35", "--v=2").await, "");
}
