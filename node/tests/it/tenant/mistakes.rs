//! Likely mistakes get a warning or an explanation, and scripts run on.

use serde_json::json;

use super::{DOCKER, Tenant};

#[test]
fn likely_mistakes_are_named_and_stop_no_script() {
    let tenant = Tenant::with_mocks(1);
    let warns = |line: &str, warning: &str| {
        let output = tenant.command(line).output().unwrap();
        assert!(output.status.success() && String::from_utf8_lossy(&output.stderr).contains(warning), "{line}: {output:?}");
    };
    assert_eq!(tenant.json(&format!("{DOCKER} --label a=1,2,b=3"))["labels"], json!({"a": "1,2", "b": "3"}));
    warns("cluster create web -t docker --label c=4,ingress_controller=nginx", "label ingress_controller");
    warns("cluster show web", "label ingress_controller");
    warns("cluster create web -t docker --plan", "a cluster named web already exists");
    tenant.text("cluster wait web");
    assert!(tenant.text("cluster rm web --plan").ends_with("Nothing was changed.\n"));
    let list = tenant.text("cluster ls");
    assert!(list.contains("CREATE_COMPLETE") && list.contains("demo"), "{list}");
    // The second lookup finds two.
    (0..2).for_each(|_| warns(DOCKER, "a template named docker already exists"));

    warns("cluster ls --config cluster.yaml", "have no effect on this request");
    for rest in ["-d busybox sleep 1", "-d busybox", "-d --name a busybox"] {
        let output = tenant.command(&format!("container run --cluster web {rest}")).output().unwrap();
        assert!(output.status.code() == Some(2) && String::from_utf8_lossy(&output.stderr).contains("detached by default"), "{output:?}");
    }

    let body = json!({"name": "file", "coe": "swarm", "driver": "local", "image_id": "none"});
    std::fs::write(tenant.directory.path().join("body"), format!("\u{feff}{body}\r\n")).unwrap();
    assert_eq!(tenant.json("api post clustertemplates @body")["name"], "file");
    tenant.fails("api post clustertemplates -", 2, "the body is not JSON");
}
