//! Members that join or return after the master key was rotated.

use std::{fs, os::unix::fs::PermissionsExt as _};

use super::Tenant;
use crate::{
    Member,
    group::{token, wait_until},
    said,
};

/// One voter with six clusters and their secrets.
struct Rotation {
    tenant: Tenant,
    old: String,
    new: String,
}

impl Rotation {
    fn new() -> Self {
        let tenant = Tenant::with_mocks(1);
        tenant.text(
            "template create k8s --coe kubernetes --driver attach --image none --field tls_disabled=true",
        );
        (0..6).for_each(|number| drop(tenant.text(&format!("cluster create c{number} -t k8s"))));
        let old = fs::read_to_string(&tenant.members[0].settings["secrets.key_file"]).unwrap();
        let rotation =
            Self { tenant, old, new: ::secrets::Keyring::generate().unwrap().text().unwrap().to_string() };
        wait_until("all are complete", || {
            rotation.tenant.text("cluster list").matches("CREATE_COMPLETE").count() == 6
        });
        rotation.create_pods("before");
        rotation
    }

    fn voter(&self) -> &Member {
        &self.tenant.members[0]
    }

    fn create_pods(&self, name: &str) {
        for number in 0..6 {
            let manifest =
                format!("metadata: {{name: {name}{number}}}\nspec: {{containers: [{{name: c, image: i}}]}}");
            fs::write(self.tenant.directory.path().join("pod.yaml"), manifest).unwrap();
            self.tenant.text(&format!("pod create --cluster c{number} -f pod.yaml"));
        }
    }

    /// Joins a learner with the old key.
    fn join(&self, number: usize) -> Member {
        let mut member = Member::new(&self.tenant.directory.path().join(number.to_string()));
        member.settings = self.voter().settings.clone();
        member.set(
            "secrets.key_file",
            self.tenant.directory.path().join(format!("{number}.key")).to_str().unwrap(),
        );
        give(&member, &self.old);
        member.start(&["--token", &token(self.voter()), "--set=cluster.promote=false"]);
        member.status();
        member
    }

    fn rotate(&self) {
        give(self.voter(), &format!("{}{}", self.new, self.old));
        said(&self.voter().ask(&["config", "reload"]));
        said(&self.voter().ask(&["secrets", "rotate", "--force"]));
    }

    /// Asks for an even spread, and returns the number of a member's clusters.
    fn owned_by(&self, number: usize) -> u64 {
        said(&self.voter().ask(&["ownership", "rebalance"]));
        let status: serde_json::Value =
            serde_json::from_str(&said(&self.voter().ask(&["status", "--json"]))).unwrap();
        status["members"][number - 1]["bays"].as_u64().unwrap()
    }
}

fn give(member: &Member, keys: &str) {
    fs::write(&member.settings["secrets.key_file"], keys).unwrap();
}

#[test]
fn a_member_whose_state_names_a_retired_key_starts_with_the_new_one() {
    let mut rotation = Rotation::new();
    let mut learner = rotation.join(2);
    assert_eq!(learner.stop(), Some(0));
    rotation.rotate();
    give(&learner, &rotation.new);
    // Without the voter, it cannot catch up before it checks its key.
    rotation.tenant.members[0].kill();
    learner.start(&["--set=cluster.promote=false"]);
    wait_until("it has started", || learner.ask(&["status", "--json"]).status.success());
    rotation.tenant.members[0].start(&[]);
    learner.status_with(": healthy");
}

#[test]
fn a_member_that_cannot_decrypt_owns_nothing_until_it_has_the_key() {
    let mut rotation = Rotation::new();
    let running = rotation.join(2);
    wait_until("member 2 owns clusters", || rotation.owned_by(2) > 0);
    rotation.rotate();
    let joined = rotation.join(3);
    for number in [2, 3] {
        rotation.tenant.members[0].status_with(&format!("alarm: member {number} lacks the master key"));
    }
    wait_until("member 1 owns all", || {
        assert_eq!(rotation.owned_by(3), 0);
        rotation.owned_by(1) == 6
    });
    rotation.create_pods("during");
    assert_eq!((joined.alarm("master_key"), joined.alarm("other_group")), (Some(true), None));
    give(&joined, &rotation.new);
    said(&joined.ask(&["config", "reload"]));
    wait_until("member 3 owns clusters", || rotation.owned_by(3) > 0);
    assert_eq!(joined.alarm("master_key"), Some(false));
    assert!(!rotation.tenant.members[0].status().contains("member 3 lacks"));
    rotation.create_pods("after");
    drop(running);
    rotation.tenant.members[0].kill();
    wait_until("a member without a leader claims nothing", || joined.alarm("master_key").is_none());
    let key_file = &joined.settings["secrets.key_file"];
    fs::set_permissions(key_file, fs::Permissions::from_mode(0o600)).unwrap();
    let doctor = joined.ask(&[
        "doctor",
        "--set=peer.insecure=true",
        "--set=drivers.docker.endpoint=",
        &format!("--set=secrets.key_file={key_file}"),
    ]);
    assert!(
        String::from_utf8_lossy(&doctor.stdout).contains("not compared with the active key"),
        "{doctor:?}"
    );
}

#[test]
fn a_member_without_a_key_gives_its_clusters_back_to_one_with_it() {
    let rotation = Rotation::new();
    let mut keyless = rotation.join(2);
    assert_eq!(keyless.stop(), Some(0));
    keyless.set("secrets.key_file", "");
    keyless.start(&["--set=cluster.promote=false"]);
    keyless.status_with("from another member or from your copy, and restart it");
    for (command, owner) in [("drain", 2), ("undrain", 1)] {
        said(&rotation.voter().ask(&["member", command, "1"]));
        wait_until("one member owns all", || rotation.owned_by(owner) == 6);
    }
}

#[test]
fn a_key_that_is_lost_for_good_is_abandoned_and_still_opens_its_secrets_if_it_is_found() {
    let mut rotation = Rotation::new();
    let next = rotation.tenant.directory.path().join("next.key");
    fs::write(&next, &rotation.new).unwrap();
    let abandon = |member: &Member, flags: &[&str]| {
        member.ask(&[&["secrets", "abandon", next.to_str().unwrap()], flags].concat())
    };
    assert!(
        crate::complaint(&abandon(rotation.voter(), &["--yes"])).contains("is not lost: member 1 has it")
    );

    let member = &mut rotation.tenant.members[0];
    member.stop();
    member.start(&["--set=secrets.key_file="]);
    member.status_with("lacks the master key");
    let listed = said(&abandon(member, &[]));
    assert!(listed.contains("opens: 6\n") && listed.contains("(c5) of project demo"), "{listed}");
    assert!(listed.contains("nothing was changed"), "{listed}");
    assert!(said(&abandon(member, &["--yes"])).contains("the active key is now"));
    member.stop();
    give(member, &rotation.new);
    member.start(&[]);
    member.status_with(": healthy");
    rotation.tenant.text("cluster create new -t k8s --wait");
    rotation.tenant.text("cluster delete c0 --wait");

    rotation.rotate();
    assert!(!said(&rotation.voter().ask(&["secrets", "status"])).contains("cannot decrypt"));
    rotation.tenant.text("cluster create c0 -t k8s --wait");
    rotation.create_pods("after");
}
