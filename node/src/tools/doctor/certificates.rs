//! Checks that the peer and API certificates match their keys, and that no certificate is about to expire.

use std::path::Path;

use super::Finding;
use crate::{
    base::{certificates::PeerCertificate, config::Config},
    listeners::tls::Tls,
    server::{conditions::certificates, discovery::credentials},
};

const CHECK: &str = "certificates";

/// Checks the configured certificate files.
pub(super) fn check(config: &Config, now_ms: u64) -> Vec<Finding> {
    let now_s = i64::try_from(now_ms / 1000).unwrap_or(i64::MAX);
    let mut findings = Vec::from_iter(match &config.peer.tls_dir {
        Some(directory) if config.discovery.is_some() => Some(shared_ca(directory)),
        Some(directory) => PeerCertificate::load(directory).err().map(|error| {
            Finding::fail(CHECK, error, "recreate the directory: jeroboam pki member NUMBER --dir PKI")
        }),
        None => Some(Finding::note(
            CHECK,
            "peer connections use no TLS, so anyone who can reach the peer port is treated as a member",
            "create certificates with jeroboam pki init and jeroboam pki member, and set peer.tls_dir",
        )),
    });
    let own = config.autoscaler.as_ref().map(|autoscaler| &autoscaler.tls);
    let own =
        own.filter(|own| config.api.tls.as_ref().is_none_or(|rest| rest.certificate != own.certificate));
    for (section, files) in [("api", config.api.tls.as_ref()), ("autoscaler", own)] {
        if let Some(Err(error)) = files.map(|files| Tls::load(&files.certificate, &files.key)) {
            findings.push(Finding::fail(
                CHECK,
                error,
                format!("correct {section}.tls_certificate and {section}.tls_key"),
            ));
        }
    }
    for certificate in certificates::of_config(config) {
        findings.push(match certificate.condition(now_s) {
            Some(condition) => Finding::of(CHECK, &condition),
            None => Finding::good(CHECK, certificate.describe(now_s)),
        });
    }
    findings
}

fn shared_ca(directory: &Path) -> Finding {
    let cure =
        "put a valid ca.pem and its ca.key into peer.tls_dir; see docs/operating/helm.md#replace-the-peer-ca";
    match credentials::check(directory) {
        Ok(()) => Finding::good(CHECK, "the member signs its own peer certificates, which need no renewal"),
        Err(error) => Finding::fail(CHECK, error, cure),
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use model::MemberId;
    use raft::platform::{OsWallClock, WallClock as _};

    use super::*;
    use crate::{
        base::{
            certificates::{Spec, init, issue},
            config::Sources,
        },
        tools::doctor::Verdict,
    };

    #[test]
    fn expiring_certificate_is_flagged() {
        let pki = tempfile::tempdir().unwrap();
        init(pki.path()).unwrap();
        let valid = Duration::from_hours(24 * 100);
        let directory =
            issue(pki.path(), &Spec { member: MemberId(1), names: Vec::new(), valid, cluster: None })
                .unwrap();
        let flags = vec![("peer.tls_dir".into(), directory.display().to_string(), "--set".into())];
        let config = Config::load(&Sources { flags, ..Sources::default() }).unwrap();
        let after = |days: u64| check(&config, OsWallClock.now_ms() + days * 86_400_000).remove(0);
        let verdicts = [1, 60, 80, 120].map(|days| after(days).verdict);
        assert_eq!(verdicts, [Verdict::Good, Verdict::Note, Verdict::Fail, Verdict::Fail]);
        assert!(after(80).found.contains("member.pem expires in ") && after(80).cure.contains("pki renew"));
        assert!(after(120).found.contains("has expired"));
    }
}
