//! Tests the versions that the manifests of successive operations have.

use super::{
    Catalog, Occasion, Plan, check_network_step,
    tests::{cluster, settings},
    version::{are_far_apart, is_lower},
};

const UPGRADE: Occasion<'_> = Occasion::Upgrade("first");

fn plan_of(catalog: &str, network: &str, labels: &[(&str, &str)]) -> Plan {
    let catalog = Catalog::with_overrides(catalog).unwrap();
    catalog.plan(&cluster(network, labels), &settings(), "10.100.0.0/16", &[]).unwrap()
}

fn plan(network: &str, labels: &[(&str, &str)]) -> Plan {
    plan_of("{}", network, labels)
}

fn field<'a>(manifest: &'a str, addon: &str, position: usize) -> &'a str {
    let line = manifest.lines().find(|line| line.starts_with(&format!("addon {addon} "))).unwrap();
    line.splitn(9, ' ').nth(position).unwrap()
}

fn version<'a>(manifest: &'a str, addon: &str) -> &'a str {
    field(manifest, addon, 7)
}

#[test]
fn charts_and_images_follow_the_minor_and_an_unknown_one_gets_the_nearest_lower() {
    let plan = plan("calico", &[("cloud_provider_enabled", "true"), ("auto_scaling_enabled", "true")]);
    let cases = [
        ("v1.34.9", "v3.31.7", "2.34.2", "v1.34.5"),
        ("v1.35.6", "v3.32.1", "2.35.x", "v1.35.2"),
        ("v1.36.3", "v3.32.1", "2.36.x", "v1.36.1"),
        ("v1.37.3", "v3.32.1", "2.36.x", "v1.36.1"),
    ];
    for (kubernetes, calico, controller, autoscaler) in cases {
        let manifest = plan.manifest_for(kubernetes);
        assert_eq!(version(&manifest, "calico"), calico);
        assert_eq!(version(&manifest, "cloud-controller"), controller);
        assert!(
            field(&manifest, "autoscaler", 8).contains(&format!(r#""tag":"{autoscaler}""#)),
            "{manifest}"
        );
        assert_eq!(manifest.contains("crds calico crd.projectcalico.org.v1\n"), calico == "v3.32.1");
    }
}

#[test]
fn a_label_wins_over_the_minor() {
    let labels = [("auto_scaling_enabled", "true"), ("autoscaler_tag", "own"), ("calico_tag", "v3.31.5")];
    let manifest = plan("calico", &labels).manifest_for("v1.36.3");
    assert!(field(&manifest, "autoscaler", 8).contains(r#""tag":"own""#), "{manifest}");
    assert_eq!(version(&manifest, "calico"), "v3.31.5");
}

#[test]
fn a_label_moves_the_pod_network_by_one_minor_at_most() {
    let installed = plan("cilium", &[]).manifest_for("v1.36.3");
    for (tag, is_near) in
        [("1.18.6", true), ("1.20.0", true), ("1.15.3", false), ("1.21.0", false), ("2.0.0", false)]
    {
        let labels = [("cilium_tag", tag)];
        let after = |occasion| plan("cilium", &labels).manifest_after(&installed, "v1.36.3", occasion);
        assert_eq!(after(Occasion::Change).is_ok(), is_near, "{tag}");
        assert_eq!(
            version(&after(Occasion::Restore).unwrap(), "cilium"),
            if is_near { tag } else { "1.19.3" }
        );
        let before = cluster("cilium", &[("cilium_tag", "1.19.3")]);
        assert_eq!(check_network_step(&before, &cluster("cilium", &labels)).is_ok(), is_near, "{tag}");
    }
}

#[test]
fn a_label_that_is_no_version_cannot_hide_a_step() {
    let odd = cluster("calico", &[("calico_tag", "latest")]);
    for before in [cluster("calico", &[]), cluster("calico", &[("calico_tag", "v3.32.1")])] {
        assert!(check_network_step(&before, &odd).unwrap_err().to_string().contains("not latest"));
    }
    // A cluster that has such a label can still be changed.
    check_network_step(&odd, &odd).unwrap();
}

#[test]
fn a_neglected_pod_network_gains_one_minor_in_each_upgrade() {
    let installed = plan("cilium", &[("cilium_tag", "1.16.2")]).manifest_for("v1.34.9");
    let plan = plan("cilium", &[]);
    let first = plan.manifest_after(&installed, "v1.35.6", UPGRADE).unwrap();
    let second = plan.manifest_after(&first, "v1.36.3", Occasion::Upgrade("second")).unwrap();
    assert_eq!([version(&first, "cilium"), version(&second, "cilium")], ["1.17.x", "1.18.x"]);
}

/// Each pair of catalogs, with each pair of minors, at the end of each kind of operation.
#[test]
fn no_operation_moves_a_chart_back_and_only_an_upgrade_moves_the_pod_network() {
    let older = "addons: {calico: {version: v3.28.1}, cinder-csi: {version: 2.30.0}}";
    let newer = "addons: {calico: {version: v3.35.0}, cinder-csi: {version: 2.40.1}}";
    let plans =
        [older, "{}", newer].map(|catalog| plan_of(catalog, "calico", &[("cinder_csi_enabled", "true")]));
    let minors = Vec::from_iter((31..39).map(|minor| format!("v1.{minor}.2")));
    let states = Vec::from_iter(plans.iter().flat_map(|plan| minors.iter().map(move |minor| (plan, minor))));
    for (earlier, from) in &states {
        let installed = earlier.manifest_for(from);
        for (plan, to) in &states {
            for occasion in [Occasion::Change, Occasion::Restore, UPGRADE] {
                let after = plan.manifest_after(&installed, to, occasion).unwrap();
                let context = format!("{occasion:?} from {installed} to {after}");
                for addon in ["calico", "cinder-csi"] {
                    assert!(!is_lower(version(&after, addon), version(&installed, addon)), "{context}");
                }
                let [old, new] = [&installed, &after].map(|manifest| version(manifest, "calico"));
                assert!(!are_far_apart(old, new) && (old == new || occasion == UPGRADE), "{context}");
                assert_eq!(plan.manifest_after(&after, to, occasion).unwrap(), after, "{context}");
            }
        }
    }
}
