//! The procedures of `docs/operating`, step by step. Member 1 leads when one begins.

use super::step::{
    Action, Action::*, CA, Condition::*, Config::*, Host, Procedure, Release::*, Step, Traffic::*,
};

const CERTIFY: Action = Pki("pki member {member} --dir pki {group}", "pki/member-{member}");
const COPY_TLS: Action = Shell("mkdir -p {host} && mv -T --backup=numbered pki/member-{member} {host}/tls");
const EMPTY: Action = Shell("find {host}/data -mindepth 1 -delete");
const REMOVE: Action = Run("member remove {member}");
const RELOAD: Action = Local("config reload");

fn step(name: &'static str, host: Host, actions: &'static [Action]) -> Vec<Step> {
    vec![Step { name, host, actions }]
}

fn on_each(name: &'static str, actions: &'static [Action]) -> Vec<Step> {
    (1..=3).map(|host| Step { name, host, actions }).collect()
}

/// A procedure that begins and ends with three voters.
fn procedure(name: &'static str, sections: &'static [&'static str], steps: &[Vec<Step>]) -> Procedure {
    Procedure {
        name,
        sections,
        before: three_members(),
        steps: steps.concat(),
        after: Vec::new(),
        voters: &[1, 2, 3],
    }
}

impl Procedure {
    fn given(self, steps: &[Vec<Step>]) -> Self {
        Self { before: [self.before, steps.concat()].concat(), ..self }
    }

    fn then(self, steps: &[Vec<Step>]) -> Self {
        Self { after: steps.concat(), ..self }
    }

    fn voters(self, voters: &'static [Host]) -> Self {
        Self { voters, ..self }
    }
}

fn bootstrap() -> Vec<Step> {
    step("bootstrap", 1, &[CERTIFY, COPY_TLS, Configure(Bootstrap), Start, Await(Healthy), Clients(Write)])
}

fn join(host: Host) -> Vec<Step> {
    let invite = step("invite", host, &[Invite, CERTIFY, COPY_TLS, Configure(Voter)]);
    [invite, step("start", host, &[Start]), step("catch-up", host, &[Await(Votes), Configure(WithoutToken)])]
        .concat()
}

fn populate() -> Vec<Step> {
    step("populate", 1, &[Await(Healthy), Clients(Populate), Lead])
}

fn three_members() -> Vec<Step> {
    [bootstrap(), join(2), join(3), populate()].concat()
}

fn drain(host: Host) -> Vec<Step> {
    step("drain", host, &[Run("member drain {member}"), Await(OwnsNothing)])
}

/// Returns all procedures.
pub(super) fn all() -> Vec<Procedure> {
    [membership(), maintenance(), keys(), disasters(), upgrades()].into_iter().flatten().collect()
}

fn membership() -> Vec<Procedure> {
    const CHANGE: &[&str] = &["operations.md#Change the membership"];
    let learner =
        || step("learner", 4, &[Invite, CERTIFY, COPY_TLS, Configure(Learner), Start, Await(Healthy)]);
    let remove =
        |host| [drain(host), step("remove", host, &[REMOVE]), step("stop", host, &[Stop, Abandon, EMPTY])];
    let set_up = procedure("set-up", &["operations.md#Set up three members"], &[bootstrap(), join(2)])
        .then(&[join(3), populate()]);
    vec![
        Procedure { before: Vec::new(), ..set_up },
        procedure("add", CHANGE, &[join(4)]).voters(&[1, 2, 3, 4]),
        procedure("add-learner", CHANGE, &[learner()]),
        procedure("remove", CHANGE, &remove(3)).voters(&[1, 2]),
        procedure("remove-leader", CHANGE, &remove(1)).given(&[join(4)]).voters(&[2, 3, 4]),
        procedure("revoke", CHANGE, &[step("remove", 4, &[REMOVE])]).given(&[step("invite", 4, &[Invite])]),
        procedure("promote", CHANGE, &[step("promote", 4, &[Run("member promote {member}")])])
            .given(&[learner()])
            .voters(&[1, 2, 3, 4]),
        procedure("demote", CHANGE, &[step("demote", 3, &[Run("member demote {member}")])]).voters(&[1, 2]),
        procedure("swap", CHANGE, &[step("replace", 3, &[Run("member replace {member} {4}")])])
            .given(&[learner()])
            .then(&[step("stop", 3, &[Stop, Abandon])])
            .voters(&[1, 2, 4]),
        procedure("transfer-leader", CHANGE, &[step("transfer", 2, &[Lead])]),
        procedure(
            "replace",
            &["operations.md#Replace a member", "operations.md#Reuse a host"],
            &[step("remove", 3, &[REMOVE, EMPTY]), join(3)],
        )
        .given(&[step("lose", 3, &[Abandon])]),
    ]
}

fn maintenance() -> Vec<Procedure> {
    const MOVE: Action = Shell("cp -a {host}/data {host}/moved && rm -r {host}/data");
    let restart = [
        drain(2),
        step("stop", 2, &[Stop]),
        step("start", 2, &[Start]),
        step("undrain", 2, &[Run("member undrain {member}")]),
    ];
    let address = [
        step("start", 3, &[Configure(NewAddress), Start]),
        step("set-address", 3, &[Run("member set-address {member} {peer}")]),
    ];
    let data = [step("start", 3, &[MOVE, Configure(MovedData), Start]), step("repair", 3, &[Await(Healthy)])];
    vec![
        procedure("restart", &["operations.md#Restart a member"], &restart),
        procedure("change-address", &["troubleshooting.md#A changed address"], &address).given(&[step(
            "stop",
            3,
            &[Stop],
        )]),
        procedure("move-data", &["troubleshooting.md#Repair"], &data).given(&[step("stop", 3, &[Stop])]),
    ]
}

fn keys() -> Vec<Procedure> {
    const KEY: &[&str] = &["operations.md#Rotate the master key"];
    const CERTIFICATES: &[&str] = &["operations.md#Renew certificates"];
    const COPY_PAIR: Action = Shell("cp pki/member-{member}/member.* {host}/tls");
    const SWITCH_CA: Action =
        Shell("cp host1/tls/cluster.id host1/tls/secrets.key pki-new && mv pki pki-old && mv pki-new pki");
    let rotate = [
        step("create", CA, &[Pki("pki key next.key", "next.key")]),
        on_each(
            "add-key",
            &[Shell(
                "umask 077; cat next.key {host}/tls/secrets.key > both && mv both {host}/tls/secrets.key",
            )],
        ),
        step("rotate", 2, &[Await(Keys(2)), Local("secrets rotate"), Await(Rotated)]),
        on_each("drop-key", &[Shell("sed -i '$d' {host}/tls/secrets.key")]),
        step("update", CA, &[Shell("mv next.key pki/secrets.key")]),
    ];
    let replace_ca = [
        step("create", CA, &[Pki("pki init --dir pki-new", "pki-new"), SWITCH_CA]),
        on_each("trust-both", &[Shell("cat pki/ca.pem >> {host}/tls/ca.pem"), RELOAD]),
        on_each("renew", &[CERTIFY, COPY_PAIR, RELOAD]),
        on_each("trust-new", &[Shell("cp pki/ca.pem {host}/tls"), RELOAD]),
    ];
    let rotated = [
        step("backlog", 1, &[Clients(Backlog)]),
        rotate.concat(),
        step("lose", 3, &[Abandon, REMOVE, EMPTY]),
    ];
    let mut late_join = join(3);
    // After this step, the new member's state names a key that no member has any more.
    late_join.insert(2, Step { name: "replay", host: 3, actions: &[Replay] });
    vec![
        procedure("rotate-key", KEY, &rotate),
        procedure("reencrypt", KEY, &[step("reencrypt", 2, &[Local("secrets reencrypt")])]),
        procedure("join-after-rotation", KEY, &[late_join]).given(&rotated),
        procedure("renew-certificate", CERTIFICATES, &[step("renew", 2, &[CERTIFY, COPY_PAIR, RELOAD])]),
        procedure("replace-ca", CERTIFICATES, &replace_ca),
    ]
}

fn disasters() -> Vec<Procedure> {
    const UNPACK: Action =
        Shell("tar -C {host} -czf data.tar.gz data && rm -r {host}/data && tar -C {host} -xzf data.tar.gz");
    let pause = || step("pause", 1, &[Clients(Pause)]);
    let lost = || [pause(), step("lose", 2, &[Abandon]), step("lose", 3, &[Abandon])].concat();
    let start = || step("start", 1, &[CERTIFY, COPY_TLS, Start, Clients(Write)]);
    let recover = || [step("recover", 1, &[Recover]), start()].concat();
    let remove = || [step("remove", 2, &[REMOVE, EMPTY]), step("remove", 3, &[REMOVE, EMPTY])].concat();
    let recovery =
        [step("stop", 1, &[Stop]), step("compare", 1, &[Local("recover")]), recover(), remove(), join(2)];
    let restore = [
        step("save", 2, &[Local("backup save --force saved.backup"), Local("backup verify saved.backup")]),
        step("stop", 2, &[StopAll]),
        on_each("disable", &[Abandon, Shell("mv {host}/data {host}/data.old && mkdir -m 700 {host}/data")]),
        step("restore", 1, &[Configure(Restored), Restore]),
        start(),
        join(2),
    ];
    vec![
        procedure("recover", &["operations.md#Recover from a lost quorum"], &recovery)
            .given(&[lost()])
            .then(&[join(3)]),
        procedure("recover-copy", &["backup.md#Without a quorum"], &[recover()])
            .given(&[lost(), step("copy", 1, &[Stop, UNPACK])])
            .then(&[remove(), join(2), join(3)]),
        procedure("restore", &["backup.md#Save and verify", "backup.md#Restore"], &restore)
            .given(&[pause()])
            .then(&[join(3), step("compare", 1, &[Run("operation orphans")])]),
    ]
}

fn upgrades() -> Vec<Procedure> {
    let old = || [step("install", 1, &[Install(Previous)]), three_members()].concat();
    let upgrade = || on_each("upgrade", &[Install(Current), Stop, Start, Await(Healthy)]);
    let finalize = || step("finalize", 2, &[Local("upgrade finalize")]);
    let roll_back = on_each("roll-back", &[Install(Previous), Stop, Start, Await(Healthy)]);
    vec![
        Procedure {
            before: old(),
            ..procedure("upgrade", &["upgrade.md#Upgrade"], &[upgrade(), finalize()])
        },
        Procedure { before: old(), ..procedure("roll-back", &["upgrade.md#Roll back"], &[roll_back]) }
            .given(&[upgrade()])
            .then(&[upgrade(), finalize()]),
    ]
}
