//! `exec` between members, at its limits, and in pods.

use std::{
    fs::{self, File},
    io::{BufRead as _, BufReader, Read as _},
    process::{Child, Command, Stdio},
    time::Instant,
};

use serde_json::{Value, json};
use testkit::backend::Backend;

use super::{
    DOCKER, Tenant,
    habits::SERVER,
    registry::{BUSYBOX, docker, has_docker},
    serving::Cluster,
};
use crate::{group::wait_until, member::block_on, said};

/// The most that a member's peak memory may grow, whatever the size of the data.
const MAX_GROWTH: u64 = 32 << 20;

/// Pipes random bytes through `cat` at this member. `exec` is the command line before the command.
fn check_round_trip(tenant: &Tenant, exec: &str, member: usize) {
    let megabytes: u64 = std::env::var("JEROBOAM_TEST_EXEC_MB").map_or(1, |size| size.parse().unwrap());
    let [sent, received] = ["sent", "received"].map(|name| tenant.directory.path().join(name));
    std::io::copy(
        &mut File::open("/dev/urandom").unwrap().take(megabytes * 1_000_000),
        &mut File::create(&sent).unwrap(),
    )
    .unwrap();
    let peaks =
        || Vec::from_iter(tenant.members.iter().map(|member| member.program.peak_resident_bytes().unwrap()));
    let before = peaks();
    let began = Instant::now();
    let mut client = tenant.command(&format!("{exec} sh -c 'cat; echo note >&2; exit 3'"));
    client.env("JEROBOAM_URL", format!("http://{}", tenant.members[member].address));
    let output =
        client.stdin(File::open(&sent).unwrap()).stdout(File::create(&received).unwrap()).output().unwrap();
    let after = peaks();
    println!(
        "{megabytes} MB through the member at index {member} in {:?}; peak bytes before {before:?}, after \
         {after:?}",
        began.elapsed()
    );
    assert!(output.status.code() == Some(3) && output.stderr.ends_with(b"note\n"), "{output:?}");
    said(&Command::new("cmp").args([sent, received]).output().unwrap());
    assert!(before.iter().zip(after).all(|(before, after)| after < before + MAX_GROWTH));
}

/// Starts a session that lasts as long as its container.
fn endless(tenant: &Tenant, exec: &str) -> Child {
    let mut client = tenant
        .command(&format!("{exec} sh -c 'echo up; exec sleep 600'"))
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    assert_eq!(BufReader::new(client.stdout.take().unwrap()).lines().next().unwrap().unwrap(), "up");
    client
}

#[test]
fn random_bytes_pass_two_members_in_flat_memory() {
    if !has_docker(&[]) {
        return;
    }
    let tenant = Tenant::with_docker(2);
    let _cluster = Cluster::create(&tenant, DOCKER, "");
    tenant.text(&format!("container run --cluster web --name box {BUSYBOX} {SERVER}"));
    check_round_trip(&tenant, "container exec -i box", 1 - tenant.owner());
}

#[test]
fn the_action_serves_a_full_member_reports_damage_and_blocks_nothing() {
    if !has_docker(&[]) {
        return;
    }
    let settings = [("drivers.docker.endpoint", "unix:///var/run/docker.sock"), ("api.watches", "1")];
    let tenant =
        Tenant::new(1, |_, _| settings.map(|(key, value)| (key.to_owned(), value.to_owned())).into());
    let cluster = Cluster::create(&tenant, DOCKER, "");
    tenant.text(&format!("container run --cluster web --name box {BUSYBOX} {SERVER}"));
    let mut session = endless(&tenant, "container exec --replica 1 box");
    let action =
        tenant.command("container exec --json box sleep 777").stdout(Stdio::piped()).spawn().unwrap();
    wait_until("the command runs", || {
        docker(&["exec", &cluster.containers()[0], "ps"]).contains("sleep 777")
    });

    let (status, output, errors) = tenant.piped("container exec box sh -c 'echo a; exit 3'", Vec::new());
    assert!(
        status == Some(3) && output == b"a\n" && errors.contains("too many open streams"),
        "{status:?} {errors}"
    );
    let (status, _, errors) = tenant.piped("container exec box head -c 1 /dev/zero", Vec::new());
    assert!(status == Some(1) && errors.contains("were replaced"), "{status:?} {errors}");
    let (status, output, errors) = tenant.piped("container exec --json box seq 170000", Vec::new());
    assert!(status == Some(0) && errors.contains("warning: the output is incomplete"), "{status:?} {errors}");
    assert_eq!(serde_json::from_slice::<Value>(&output).unwrap()["truncated"], true);

    tenant.text("container update box -e A=b");
    // It was killed with its replica, and has not timed out.
    let ended = action.wait_with_output().unwrap();
    assert!(!ended.status.success() && !session.wait().unwrap().success(), "{ended:?}");
    assert_eq!(tenant.json("cluster operation list web --state unknown"), json!([]));
}

#[test]
fn an_engine_that_is_down_is_named_and_leaves_no_doubt() {
    let mut tenant = Tenant::with_mocks(1);
    tenant.text(DOCKER);
    tenant.text("cluster create web -t docker --wait");
    tenant.text("container run --cluster web --name box busybox");
    tenant.backend = block_on(Backend::start_cloud()).unwrap();
    let errors = tenant.fails("container exec --retry-for 1s box true", 1, "Docker");
    assert!(!errors.contains("may have"), "{errors}");
}

/// `make kubelet` selects its tests by this module's name.
mod kubernetes {
    use super::*;

    #[test]
    fn a_pod_streams_exact_bytes_and_is_not_blocked() {
        let (Ok(kubeconfig), Ok(_)) =
            (std::env::var("JEROBOAM_TEST_KUBERNETES"), std::env::var("JEROBOAM_TEST_KUBELET"))
        else {
            return println!("SKIPPED: no real kubelet; `make kubelet` runs it");
        };
        let tenant = Tenant::new(2, |_, _| {
            vec![("drivers.attach.kubeconfigs".to_owned(), json!([format!("lab={kubeconfig}")]).to_string())]
        });
        tenant.text("template create k8s --coe kubernetes --driver attach --image none");
        tenant.text("cluster create web -t k8s --wait");
        let container = |name| {
            json!({
                "name": name,
                "image": "jeroboam-test:1",
                "command": ["sleep", "900"],
                "env": [{"name": "N", "value": name}],
            })
        };
        let spec =
            json!({"terminationGracePeriodSeconds": 1, "containers": [container("a"), container("b")]});
        let manifest = json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "box"}, "spec": spec});
        fs::write(tenant.directory.path().join("pod.json"), manifest.to_string()).unwrap();
        tenant.text("pod create --cluster web -f pod.json");
        wait_until("the pod runs", || {
            tenant.piped("pod exec --container b box sh -c 'echo $N'", Vec::new()).1 == b"b\n"
        });
        let action =
            tenant.command("pod exec --json box sh -c 'touch /dev/shm/up; sleep 600'").spawn().unwrap();
        let session = endless(&tenant, "pod exec box");
        wait_until("the action runs", || {
            tenant.piped("pod exec --json box test -e /dev/shm/up", Vec::new()).0 == Some(0)
        });

        let (status, output, errors) = tenant
            .piped("pod exec box sh -c 'cat; head -c 3000000 /dev/zero; echo note >&2; exit 3'", Vec::new());
        assert!(
            (status, errors.as_str()) == (Some(3), "note\n") && output == vec![0; 3_000_000],
            "{status:?} {errors} {}",
            output.len()
        );
        assert!(
            tenant
                .text("pod exec -t box sh -c 'until stty size | grep 24; do sleep 1; done'")
                .ends_with("24 80\r\n")
        );
        tenant.fails("pod exec --container c box true", 1, "has no such container");
        assert_ne!(tenant.piped("pod exec box /no/such/program", Vec::new()).0, Some(0));
        if tenant.json("cluster show web")["coe_version"].as_str().unwrap().trim_start_matches('v') < "1.30" {
            tenant.fails("pod exec -i box cat", 1, "before 1.30");
        } else {
            check_round_trip(&tenant, "pod exec -i box", 1 - tenant.owner());
        }
        assert_eq!(tenant.text("pod delete box"), "pod box is deleted\n");
        assert_eq!([action, session].map(|mut client| client.wait().unwrap().success()), [false; 2]);
        tenant.text("cluster delete web --wait");
    }
}
