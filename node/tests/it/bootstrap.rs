//! A member that has lost its data does not create a second Raft group.

use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
};

use crate::{Member, complaint, group::*, run, said};

/// Starts a member with `--bootstrap`, and returns the message with which it refuses.
fn refusal(member: &Member) -> String {
    let output = exit_of(member, &["--bootstrap"]);
    assert_eq!(output.status.code(), Some(3), "{}", complaint(&output));
    complaint(&output)
}

/// Returns the files that a refusal says to delete.
pub(crate) fn named_records(refusal: &str) -> Vec<PathBuf> {
    refusal.split_once(" delete ").unwrap().1.split(" and ").map(PathBuf::from).collect()
}

/// Returns the directories of those files. A kill during a write leaves two files in one.
fn named_places(refusal: &str) -> BTreeSet<PathBuf> {
    named_records(refusal).iter().map(|file| file.parent().unwrap().to_owned()).collect()
}

fn wipe(member: &Member) {
    fs::remove_dir_all(&member.data).unwrap();
}

fn bootstraps(member: &mut Member) {
    member.start(&BOOTSTRAP);
    member.status_with("1 of 1 voters up");
}

fn names_in(directory: &Path) -> Vec<String> {
    fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect()
}

#[test]
fn no_emptied_member_bootstraps_while_its_peers_are_down() {
    for tls in [false, true] {
        let directory = tempfile::tempdir().unwrap();
        let mut members = pair(directory.path(), tls);
        members.iter_mut().for_each(Member::kill);
        for (number, member) in (1..).zip(&members) {
            wipe(member);
            let refusal = refusal(member);
            assert!(refusal.contains(&format!("`jeroboam member remove {number}`")), "{refusal}");
            assert_eq!(named_places(&refusal).len(), if tls { 2 } else { 1 }, "{refusal}");
            assert!(!member.data.join("IDENTITY").exists());
            assert_eq!(
                complaint(&exit_of(member, &[])),
                refusal,
                "without the flag, it is not told to add it"
            );
        }
        // The explicit way to a new group.
        named_records(&refusal(&members[0])).iter().for_each(|record| fs::remove_file(record).unwrap());
        bootstraps(&mut members[0]);
    }
}

#[test]
fn a_removed_first_member_refuses_to_bootstrap_and_joins_with_a_token() {
    let directory = tempfile::tempdir().unwrap();
    let [mut first, mut second] = pair(directory.path(), false);
    said(&second.ask(&["member", "remove", "1"]));
    first.kill();
    wipe(&first);
    assert!(refusal(&first).contains("member 1 of the existing Raft group"));
    second.status();
    first.start(&["--token", &token(&second)]);
    assert!(first.status_with("2 of 2 voters up").contains("\n3 "));
}

#[test]
fn either_the_certificate_directory_or_the_record_directory_is_enough() {
    let directory = tempfile::tempdir().unwrap();
    let [mut first, mut second] = pair(directory.path(), true);
    first.kill();
    fs::remove_dir_all(first.data.parent().unwrap()).unwrap();
    assert_eq!(named_places(&refusal(&first)), BTreeSet::from([PathBuf::from(tls_dir(&first))]));

    // A member whose records are missing, as after an upgrade, writes them at its next start.
    second.kill();
    second.set("cluster.record_dir", directory.path().join("records").to_str().unwrap());
    second.start(&[]);
    wait_until("the record is written", || {
        directory.path().join("records").read_dir().is_ok_and(|mut files| files.next().is_some())
    });
    second.kill();
    fs::remove_dir_all(second.data.parent().unwrap()).unwrap();
    second.tls = None;
    assert!(
        named_records(&refusal(&second))
            .iter()
            .all(|file| file.starts_with(directory.path().join("records")))
    );
}

#[test]
fn only_the_first_members_certificate_bootstraps_and_fresh_certificates_do() {
    let directory = tempfile::tempdir().unwrap();
    let [mut first, mut second] = pair(directory.path(), true);
    first.kill();
    second.kill();
    let third = Member::secure(&directory.path().join("3"), &directory.path().join("pki"), 3);
    let refused = exit_of(&third, &["--bootstrap"]);
    assert_eq!(refused.status.code(), Some(1));
    assert!(complaint(&refused).contains("member-3/member.pem is for member 3"), "{}", complaint(&refused));

    wipe(&first);
    let fresh = directory.path().join("fresh");
    said(&run(&["pki", "init", "--dir", fresh.to_str().unwrap()]));
    bootstraps(&mut Member::secure(first.data.parent().unwrap(), &fresh, 1));
}

#[test]
fn a_lone_member_bootstraps_again_until_it_has_invited_another() {
    let directory = tempfile::tempdir().unwrap();
    let mut member = Member::new(directory.path());
    for _start in 0..2 {
        bootstraps(&mut member);
        member.kill();
    }
    wipe(&member);
    assert_eq!(names_in(directory.path()), [""; 0]);
    bootstraps(&mut member);
    token(&member);
    wait_until("the record is written", || {
        names_in(directory.path()).iter().any(|name| name.ends_with(".record"))
    });
    member.kill();
    wipe(&member);
    let [record] = named_records(&refusal(&member)).try_into().unwrap();
    fs::write(&record, [0xff; 3]).unwrap();
    assert_eq!(named_records(&refusal(&member)), [record], "an unreadable record is evidence too");
}

#[test]
fn a_restored_member_that_is_emptied_refuses_to_bootstrap() {
    let directory = tempfile::tempdir().unwrap();
    let mut member = Member::new(directory.path());
    let file = directory.path().join("saved.backup");
    bootstraps(&mut member);
    said(&member.ask(&["backup", "save", file.to_str().unwrap()]));
    member.kill();
    wipe(&member);
    said(&member.ask(&["backup", "restore", file.to_str().unwrap()]));
    wipe(&member);
    assert!(refusal(&member).contains("member 1001 of the existing Raft group"));
}

#[test]
fn a_directory_from_before_a_restore_does_not_serve_beside_the_restored_group() {
    let directory = tempfile::tempdir().unwrap();
    let [mut first, mut second] = ["1", "2"].map(|name| Member::new(&directory.path().join(name)));
    let file = directory.path().join("saved.backup").display().to_string();
    bootstraps(&mut first);
    said(&first.ask(&["backup", "save", &file]));
    assert_eq!(first.stop(), Some(0));
    let put_back = copy_data(&first);
    wipe(&first);
    said(&first.ask(&["backup", "restore", &file, "--peer", &first.peer]));
    bootstraps(&mut first);
    second.start(&["--token", &token(&first)]);
    first.status_with("2 of 2 voters up");
    assert_eq!([second.stop(), first.stop()], [Some(0); 2]);
    put_back();
    let refused = refusal(&first);
    assert!(refused.contains("replaced by a restore"), "{refused}");
    named_records(&refused).iter().for_each(|record| fs::remove_file(record).unwrap());
    bootstraps(&mut first);
}

#[test]
fn no_copy_in_which_a_member_was_the_only_voter_leads_a_second_group() {
    let directory = tempfile::tempdir().unwrap();
    let [mut first, mut second] = ["1", "2"].map(|name| Member::new(&directory.path().join(name)));
    let mut copies = Vec::new();
    let mut copy = |member: &mut Member| {
        assert_eq!(member.stop(), Some(0));
        copies.push(copy_data(member));
        bootstraps(member);
    };
    bootstraps(&mut first);
    copy(&mut first);
    let token = token(&first);
    copy(&mut first);
    second.start(&["--token", &token, "--set=cluster.promote=false"]);
    second.status();
    copy(&mut first);
    said(&first.ask(&["member", "promote", "2"]));

    // A member that has just become the only voter restarts after a crash.
    said(&first.ask(&["member", "demote", "1"]));
    second.kill();
    let of_second = copy_data(&second);
    bootstraps(&mut second);
    said(&second.ask(&["member", "promote", "1"]));
    first.status_with("2 of 2 voters up");
    assert_eq!([second.stop(), first.stop()], [Some(0); 2]);

    for (member, put_back) in copies.into_iter().map(|copy| (&first, copy)).chain([(&second, of_second)]) {
        put_back();
        assert!(refusal(member).contains("has gone back to a state from before the other members"));
    }
    said(&first.ask(&["recover", "--yes"]));
    bootstraps(&mut first);
}

#[test]
fn a_moved_member_beside_a_dead_voter_names_the_way_to_a_quorum() {
    let directory = tempfile::tempdir().unwrap();
    let [mut first, mut second] = pair(directory.path(), false);
    let mut third = Member::new(&directory.path().join("3"));
    third.start(&["--token", &token(&first)]);
    second.status_with("survives 1 more failure");
    third.kill();
    assert_eq!(second.stop(), Some(0));
    copy_data(&second)();
    second.start(&[]);
    let advice = "delete the file REPAIR";
    wait_until("the log has the advice", || second.program.read_log().contains(advice));
    for command in
        [&["status"][..], &["doctor", "--set=peer.insecure=true", "--set=drivers.docker.endpoint="]]
    {
        for member in [&first, &second] {
            wait_until("the command has the advice", || {
                let shown = String::from_utf8(member.ask(command).stdout).unwrap();
                shown.contains("member 2 is up, but does not vote") && shown.contains(advice)
            });
        }
    }
    assert_eq!(second.stop(), Some(0));
    fs::remove_file(second.data.join("REPAIR")).unwrap();
    second.start(&[]);
    first.status_with("survives no further failure");
}

#[test]
fn a_recovered_member_and_its_former_peer_name_each_others_group() {
    for tls in [false, true] {
        let directory = tempfile::tempdir().unwrap();
        let [first, mut second] = pair(directory.path(), tls);
        second.kill();
        let group = "00000000-0000-4000-8000-000000000007";
        said(&second.ask(&["recover", "--yes", "--cluster", group]));
        let pki = directory.path().join("pki");
        second.tls = tls.then(|| {
            said(&run(&["pki", "member", "2", "--dir", pki.to_str().unwrap(), "--cluster", group]))
                .trim()
                .into()
        });
        second.start(&[]);
        second.status_with("runs at the address of member 1");
        let alarm = format!("alarm: another Raft group, {group}, runs at the address of member 2");
        wait_until("the old group alarms", || {
            String::from_utf8_lossy(&first.ask(&["status"]).stdout).contains(&alarm)
        });
    }
}
