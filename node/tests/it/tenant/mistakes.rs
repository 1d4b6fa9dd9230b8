//! Likely mistakes get a warning or an explanation, and scripts run on.

use std::fs;

use serde_json::{Value, json};
use testkit::backend::kubernetes::FakeKubernetes;

use super::{DOCKER, TOKENS, Tenant};
use crate::{group::wait_until, member::block_on, said};

#[track_caller]
fn assert_warns(tenant: &Tenant, line: &str, warning: &str) {
    let output = tenant.command(line).output().unwrap();
    assert!(
        output.status.success() && String::from_utf8_lossy(&output.stderr).matches(warning).count() == 1,
        "{line}: {output:?}"
    );
}

#[test]
fn likely_mistakes_are_named_and_stop_no_script() {
    let tenant = Tenant::with_mocks(1);
    let warns = |line: &str, warning: &str| assert_warns(&tenant, line, warning);
    assert_eq!(tenant.json(&format!("{DOCKER} --label a=1,2,b=3"))["labels"], json!({"a": "1,2,b=3"}));
    warns("cluster create new -t docker --label a=1,b=3 --plan", "b is part of the value of a");
    warns(
        "cluster create web -t docker --label etcd_tag=,ingress_controller=nginx",
        "label ingress_controller",
    );
    warns("cluster create new -t docker --label ingress_controller=nginx --plan", "label ingress_controller");
    warns("cluster show web", "label ingress_controller");
    warns("cluster create web -t docker --plan", "a cluster named web already exists");
    tenant.text("cluster wait web");
    assert!(tenant.text("cluster rm web --plan").ends_with("Nothing was changed.\n"));
    let list = tenant.text("cluster ls --wide");
    assert!(list.contains("CREATE_COMPLETE") && list.contains("demo"), "{list}");
    let headings =
        |line| Vec::from_iter(tenant.text(line).lines().next().unwrap().split_whitespace()).join(" ");
    assert_eq!(headings("cluster ls"), "NAME STATUS HEALTH_STATUS MASTER_COUNT NODE_COUNT UUID");
    assert_eq!(headings("container ls"), "NAME STATUS IMAGE COMMAND PORTS UUID");
    assert_eq!(headings("container ls --wide"), "NAME STATUS IMAGE COMMAND PORTS PROBLEM UUID");
    for line in [
        "cluster create new -t docker --nodes 3 --plan",
        "cluster update web node_count=2 --plan",
        "nodegroup create web pool --plan",
        "cluster resize web 5 --wait",
        "cluster ls",
        "cluster show web",
        "nodegroup ls web",
    ] {
        warns(line, "host is its only node");
    }
    tenant.text("template create plain --coe swarm --image none");
    for start in [
        "template create typo --coe swarm --image none --label ",
        "template update plain labels/",
        "cluster create new -t docker --plan --label ",
        "cluster create new -t docker --label ",
        "nodegroup create web pool --plan --label ",
        "nodegroup create web pool --label ",
    ] {
        warns(&format!("{start}auto_healing_enabeld=true"), "did you mean auto_healing_enabled?");
    }
    warns(
        "template update typo name=é 'labels/maintenance_window=Sat 22:00-04:00 UTC'",
        "must be without a time zone",
    );
    let unrelated = tenant.command("template update é labels/team=a").output().unwrap();
    assert!(unrelated.status.success() && unrelated.stderr.is_empty(), "{unrelated:?}");
    // The second lookup finds two.
    (0..2).for_each(|_| warns(DOCKER, "a template named docker already exists"));

    warns("cluster ls --config cluster.yaml", "have no effect on this request");
    for rest in ["-d busybox sleep 1", "-d busybox", "-d --name a busybox"] {
        let output = tenant.command(&format!("container run --cluster web {rest}")).output().unwrap();
        assert!(
            output.status.code() == Some(2)
                && String::from_utf8_lossy(&output.stderr).contains("detached by default"),
            "{output:?}"
        );
    }

    let body = json!({"name": "file", "coe": "swarm", "driver": "local", "image_id": "none"});
    fs::write(tenant.directory.path().join("body"), format!("\u{feff}{body}\r\n")).unwrap();
    assert_eq!(tenant.json("api post clustertemplates @body")["name"], "file");
    tenant.fails("api post clustertemplates -", 2, "the body is not JSON");
}

#[test]
fn a_container_runs_without_the_right_to_show_its_cluster() {
    let tenant = Tenant::new(1, |backend, directory| {
        let policy = directory.join("policy.yaml");
        fs::write(&policy, r#""cluster:get": "!""#).unwrap();
        backend
            .member_settings(directory)
            .unwrap()
            .into_iter()
            .chain([("api.policy".to_owned(), policy.display().to_string())])
            .collect()
    });
    tenant.text(DOCKER);
    tenant.text("cluster create web -t docker");
    wait_until("the cluster is complete", || tenant.text("cluster ls").contains("CREATE_COMPLETE"));
    tenant.fails("cluster show web", 1, "(HTTP 403)");
    tenant.text("container run --cluster web --name a busybox");
    assert_warns(
        &tenant,
        "container run --cluster web --name a --yes busybox",
        "a container named a already exists",
    );
    let refusal = tenant.fails("container show a", 1, "(HTTP 409)");
    let all = tenant.json("container ls");
    assert!([0, 1].iter().all(|index| refusal.contains(all[index]["uuid"].as_str().unwrap())), "{refusal}");
}

#[test]
fn two_projects_clusters_of_one_name_stay_apart() {
    let tenant = Tenant::new(1, |backend, directory| {
        fs::write(
            directory.join("api.tokens"),
            TOKENS.replace("secret", "other").replace("demo", "ops") + TOKENS,
        )
        .unwrap();
        backend.member_settings(directory).unwrap().into_iter().collect()
    });
    let file = tenant.directory.path().join("config");
    let run = |token, line: &str| {
        said(&tenant.command(line).env("OS_TOKEN", token).env("KUBECONFIG", &file).output().unwrap())
    };
    let parse = |text: String| serde_json::from_str::<Value>(&text).unwrap();
    let image =
        tenant.backend.cloud(|cloud| cloud.resources.add("images", json!({"name": "node"})))["id"].take();
    let api = block_on(async { FakeKubernetes::start() }).unwrap();
    tenant.backend.meddle(|world| world.api_address = api.listener.url());
    let [own, other] = ["secret", "other"].map(|token| {
        run(
            token,
            &format!(
                "template create k8s --coe kubernetes --driver heat --image {image} --external-network public"
            ),
        );
        let created = parse(run(token, "cluster create web -t k8s --wait --timeout 1m --json"));
        run(token, "cluster kubeconfig web --merge");
        created["cluster"].as_str().unwrap().to_owned()
    });
    let merged = parse(fs::read_to_string(&file).unwrap());
    let printed = parse(run("secret", "cluster kubeconfig web --file -"));
    assert!(!tenant.directory.path().join("-").exists());
    assert_eq!(
        [0, 1].map(|index| merged["contexts"][index]["name"].clone()),
        ["jeroboam-web".to_owned(), format!("jeroboam-web-{other}")]
    );
    let authority = |config: &Value, index: usize| {
        config["clusters"][index]["cluster"]["certificate-authority-data"].clone()
    };
    assert_eq!([0, 1].map(|index| authority(&merged, index) == authority(&printed, 0)), [true, false]);

    tenant.text("cluster create web -t k8s");
    let refusal = tenant.fails("cluster show web", 1, "(HTTP 409)");
    assert!(refusal.contains(&own) && !refusal.contains(&other), "{refusal}");
}
