//! Checks that the peer and API certificates match their keys and are not about to expire.

use std::path::Path;

use super::Finding;
use crate::{
    base::{
        certificates::{PeerCertificate, Validity, list, read_certificates},
        config::Config,
    },
    listeners::tls::Tls,
    server::discovery::credentials,
};

const CHECK: &str = "certificates";

/// A certificate that expires within this many days fails the check.
const EXPIRY_WARNING_DAYS: i64 = 30;

const DAY_S: i64 = 24 * 3600;

/// Checks the configured certificate files.
pub(super) fn check(config: &Config, now_ms: u64) -> Vec<Finding> {
    let now_s = i64::try_from(now_ms / 1000).unwrap_or(i64::MAX);
    let mut findings = Vec::new();
    match config.peer.tls_dir.as_deref().map(|directory| (directory, PeerCertificate::load(directory))) {
        Some((directory, _)) if config.discovery.is_some() => findings.extend(shared_ca(directory, now_s)),
        None => {
            let found =
                "peer connections use no TLS, so anyone who can reach the peer port is treated as a member";
            findings.push(Finding::note(
                CHECK,
                found,
                "create certificates with jeroboam pki init and jeroboam pki member, and set peer.tls_dir",
            ));
        }
        Some((_, Err(error))) => findings.push(Finding::fail(
            CHECK,
            error,
            "recreate the directory: jeroboam pki member NUMBER --dir PKI",
        )),
        Some((directory, Ok(_))) => {
            let cure = "issue a new certificate (jeroboam pki member NUMBER --dir PKI) and replace the \
                        files; no restart is needed";
            findings.extend(list(directory).iter().map(|(path, pem)| evaluate(path, pem, now_s, cure)));
        }
    }
    let own = config.autoscaler.as_ref().map(|autoscaler| &autoscaler.tls);
    let own =
        own.filter(|own| config.api.tls.as_ref().is_none_or(|rest| rest.certificate != own.certificate));
    for (section, files) in [("api", config.api.tls.as_ref()), ("autoscaler", own)] {
        let Some(rest) = files else { continue };
        let cure = "replace the certificate and its key; no restart is needed";
        let pem = read_certificates(&rest.certificate).unwrap_or_default();
        findings.push(match Tls::load(&rest.certificate, &rest.key) {
            Ok(_) => evaluate(&rest.certificate, &pem, now_s, cure),
            Err(error) => Finding::fail(
                CHECK,
                error,
                format!("correct {section}.tls_certificate and {section}.tls_key"),
            ),
        });
    }
    findings
}

/// With discovery, members sign their own certificates, which last as long as the CA.
fn shared_ca(directory: &Path, now_s: i64) -> Vec<Finding> {
    let cure =
        "put a valid ca.pem and its ca.key into peer.tls_dir; see docs/operating/helm.md#replace-the-peer-ca";
    match credentials::check(directory) {
        Ok(()) => list(directory).iter().map(|(path, pem)| evaluate(path, pem, now_s, cure)).collect(),
        Err(error) => vec![Finding::fail(CHECK, error, cure)],
    }
}

/// Checks the validity of the file's first certificate: the leaf of a chain, or the first CA of a bundle.
fn evaluate(path: &Path, pem: &str, now_s: i64, cure: &str) -> Finding {
    let name = path.display();
    let Some(Validity { from_s, until_s }) = Validity::of(pem) else {
        return Finding::fail(CHECK, format!("{name} holds no certificate"), cure);
    };
    let days = until_s.saturating_sub(now_s) / DAY_S;
    if from_s > now_s {
        return Finding::fail(
            CHECK,
            format!("{name} is not valid yet"),
            "check the clock of this host, and of the host that issued the certificate",
        );
    }
    if until_s <= now_s {
        return Finding::fail(CHECK, format!("{name} has expired"), cure);
    }
    let found = format!("{name} expires in {days} days");
    if days < EXPIRY_WARNING_DAYS { Finding::fail(CHECK, found, cure) } else { Finding::good(CHECK, found) }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use certificates::CertificateAuthority;

    use super::*;
    use crate::tools::doctor::Verdict;

    #[test]
    fn expiring_certificate_is_flagged() {
        let day = 24 * 3600;
        let authority =
            CertificateAuthority::with_validity("a", 1_000_000_000_000, Duration::from_secs(100 * day))
                .unwrap();
        let began_s = Validity::of(authority.certificate_pem()).unwrap().from_s;
        let after = |days: i64| {
            evaluate(Path::new("ca.pem"), authority.certificate_pem(), began_s + days * DAY_S, "make it anew")
        };
        let verdicts = [-1, 1, 60, 80, 120].map(|days| after(days).verdict);
        assert_eq!(verdicts, [Verdict::Fail, Verdict::Good, Verdict::Good, Verdict::Fail, Verdict::Fail]);
        assert!(
            after(80).found.starts_with("ca.pem expires in ") && after(80).cure == "make it anew",
            "{:?}",
            after(80)
        );
        assert!(after(120).found.contains("has expired") && after(-1).cure.contains("clock"));
        assert!(evaluate(Path::new("x"), "nonsense", 0, "").found.contains("no certificate"));
    }
}
