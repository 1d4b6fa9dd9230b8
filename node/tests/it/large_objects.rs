//! A member with 1 GiB of memory owns a cluster with 500 MB of objects, beside ordinary ones.

use std::{
    path::Path,
    time::{Duration, Instant},
};

use serde_json::{Value, json};
use testkit::backend::kubernetes::FakeKubernetes;

use crate::{Member, member::block_on, post, send};

const CLUSTERS: usize = 6;
/// Each object has 0.9 MB. The list of controllers exceeds the member's limit, and the others fit.
const OBJECTS: [(&str, usize); 3] = [("replicationcontrollers", 500), ("pods", 50), ("nodes", 6)];
/// The interval is 1 s. The rest allows for a busy host, and is less than the timeout of one list.
const MAX_GAP: Duration = Duration::from_secs(5);

fn wait(what: &str, mut condition: impl FnMut() -> bool) {
    let began = Instant::now();
    while !condition() {
        assert!(began.elapsed() < Duration::from_secs(120), "timed out waiting for {what}");
        std::thread::park_timeout(Duration::from_millis(50));
    }
}

fn cluster(member: &Member, number: usize) -> Value {
    serde_json::from_str(&send(&member.address, "GET", &format!("/v1/clusters/c{number}"), "").1).unwrap()
}

/// Starts a member with one cluster on each server.
fn start(directory: &Path, servers: &[FakeKubernetes]) -> Member {
    let file = |name: String, text: String| {
        std::fs::write(directory.join(&name), text).unwrap();
        directory.join(name).display().to_string()
    };
    let kubeconfig = |(number, server): (usize, &FakeKubernetes)| {
        let clusters = json!([{"name": "k", "cluster": {"server": server.listener.url()}}]);
        let config = json!({
            "current-context": "c",
            "clusters": clusters,
            "contexts": [{"name": "c", "context": {"cluster": "k"}}],
        });
        format!("c{number}={}", file(format!("c{number}"), config.to_string()))
    };
    let mut member = Member::new(directory);
    member.set(
        "drivers.attach.kubeconfigs",
        &Vec::from_iter(servers.iter().enumerate().map(kubeconfig)).join(","),
    );
    ["conductor.poll_min", "conductor.poll_max"].into_iter().for_each(|key| member.set(key, "1s"));
    // The limit also counts the stacks of threads, whose number would depend on the host.
    member.set("runtime.workers", "2");
    member.launch_through(&["prlimit", &format!("--data={}", 1 << 30)]);
    member.start(&[
        "--bootstrap",
        "--tokens",
        &file("tokens".to_owned(), testkit::group::Token::new("secret", "p", "u", "member").toml()),
    ]);
    member.status();
    let template =
        json!({"name": "t", "coe": "kubernetes", "driver": "attach", "image_id": "none"}).to_string();
    wait("the template", || post(&member.address, "/v1/clustertemplates", &template).0.contains("201"));
    for number in 0..servers.len() {
        let name = format!("c{number}");
        let request = json!({"name": name, "cluster_template_id": "t", "labels": {"attach_to": name}});
        let (status, body) = post(&member.address, "/v1/clusters", &request.to_string());
        assert!(status.contains("202"), "{body}");
        wait("a new cluster", || cluster(&member, number)["health_status"] == "HEALTHY");
    }
    member
}

#[test]
fn large_objects_of_one_cluster_neither_end_its_owner_nor_delay_other_polls() {
    let directory = tempfile::tempdir().unwrap();
    let servers = [(); CLUSTERS].map(|()| block_on(async { FakeKubernetes::start() }).unwrap());
    // Parsed into a tree, empty strings take 24 times their text.
    servers[0].set_bulk(json!(vec![""; 300_000]).to_string());
    let mut member = start(directory.path(), &servers);
    let before = member.program.peak_resident_bytes().unwrap();
    let id = cluster(&member, 0)["uuid"].take();
    let labels = json!({"jeroboam.cluster": id, "jeroboam.workload": "x"});
    let object =
        json!({"metadata": {"labels": labels}, "spec": {"containers": [{"args": FakeKubernetes::BULK}]}});
    servers[0].with(|api| {
        api.page_size = 30;
        for (kind, count) in OBJECTS {
            let namespace = if kind == "nodes" { "" } else { "/namespaces/default" };
            (0..count).for_each(|number| {
                api.set(&format!("/api/v1{namespace}/{kind}/large-{number}"), object.clone())
            });
        }
    });

    let polls = |server: &FakeKubernetes| {
        server.received().iter().filter(|request| request.verb == "api.version").count()
    };
    let began = Instant::now();
    let mut longest = Duration::ZERO;
    let mut last = servers.each_ref().map(|server| (polls(server), began));
    wait("three polls of the large cluster", || {
        assert_eq!(member.program.unexpected_exit(), None);
        for (server, (count, at)) in servers.iter().zip(&mut last).skip(1) {
            longest = longest.max(at.elapsed());
            if polls(server) > *count {
                *count = polls(server);
                *at = Instant::now();
            }
        }
        member.program.read_log().matches("failed to list the workloads").count() >= 3
    });
    let peak = member.program.peak_resident_bytes().unwrap();
    println!(
        "peak memory {} MiB, {} MiB before; polls at most {longest:.2?} apart, over {:.0?}",
        peak >> 20,
        before >> 20,
        began.elapsed()
    );
    assert!(peak < before + (64 << 20) && longest < MAX_GAP);

    servers[1].with(|api| api.set_ready("machine-1", "False"));
    for (number, part, state) in [(0, "large-0.Ready", "Unknown"), (1, "machine-1.Ready", "False")] {
        wait("the health", || cluster(&member, number)["health_status_reason"][part] == state);
    }
    assert_eq!(member.stop(), Some(0));
}
