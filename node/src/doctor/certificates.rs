//! Certificates: do they fit each other, and for how long are they good? Those between members, and that of the REST port.

use std::path::Path;

use x509_parser::pem::Pem;

use super::Finding;
use crate::{
    certificates::{found, load, read_certificates},
    config::Config,
    tls::Tls,
};

const ABOUT: &str = "certificates";

/// One that ends within so many days has to be replaced now.
const SOON_DAYS: i64 = 30;

const DAY_S: i64 = 24 * 3600;

/// Looks at the files that the configuration names.
pub(super) fn look(config: &Config, now_ms: u64) -> Vec<Finding> {
    let now_s = i64::try_from(now_ms / 1000).unwrap_or(i64::MAX);
    let mut findings = Vec::new();
    match config.peer.tls_dir.as_deref().map(|folder| (folder, load(folder))) {
        None => {
            let found = "members speak to each other in the clear, and whoever reaches their port is taken for one";
            findings.push(Finding::note(
                ABOUT,
                found,
                "jeroboam pki init and jeroboam pki member make certificates; name their folder in peer.tls_dir",
            ));
        }
        Some((_, Err(error))) => findings.push(Finding::mend(ABOUT, error, "make the folder anew: jeroboam pki member NUMBER --dir PKI")),
        Some((folder, Ok(_))) => {
            let cure = "make new ones (jeroboam pki member NUMBER --dir PKI) and put them in their place: no restart is needed";
            findings.extend(found(folder).iter().map(|(path, pem)| judge(path, pem, now_s, cure)));
        }
    }
    if let Some(rest) = &config.api.tls {
        let cure = "put a new certificate and its key in their place: no restart is needed";
        let pem = read_certificates(&rest.certificate).unwrap_or_default();
        findings.push(match Tls::load(&rest.certificate, &rest.key) {
            Ok(_) => judge(&rest.certificate, &pem, now_s, cure),
            Err(error) => Finding::mend(ABOUT, error, "correct api.tls_certificate and api.tls_key"),
        });
    }
    findings
}

/// A file may hold several: an authority beside the one that follows it, or what stands between a certificate and its authority. It is good as long
/// as its first one, which is the certificate itself, or the authority that goes first.
fn judge(path: &Path, pem: &str, now_s: i64, cure: &str) -> Finding {
    let name = path.display();
    let Some((from_s, until_s)) = validity(pem) else { return Finding::mend(ABOUT, format!("{name} holds no certificate"), cure) };
    let days = until_s.saturating_sub(now_s) / DAY_S;
    if from_s > now_s {
        return Finding::mend(
            ABOUT,
            format!("{name} is not good yet"),
            "set this machine's clock; if it is right, that of the machine that made it was not",
        );
    }
    if until_s <= now_s {
        return Finding::mend(ABOUT, format!("{name} is good no more"), cure);
    }
    let found = format!("{name} is good for {days} days");
    if days < SOON_DAYS { Finding::mend(ABOUT, found, cure) } else { Finding::good(ABOUT, found) }
}

/// From when until when the first certificate of a text is good, in seconds since 1970.
fn validity(pem: &str) -> Option<(i64, i64)> {
    let block = Pem::iter_from_buffer(pem.as_bytes()).next()?.ok()?;
    let validity = block.parse_x509().ok()?.validity().clone();
    Some((validity.not_before.timestamp(), validity.not_after.timestamp()))
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use certificates::Authority;

    use super::*;
    use crate::doctor::Verdict;

    #[test]
    fn one_that_ends_soon_is_to_be_replaced() {
        let day = 24 * 3600;
        let authority = Authority::lasting("a", 1_000_000_000_000, Duration::from_secs(100 * day)).unwrap();
        let began_s = validity(authority.certificate_pem()).unwrap().0;
        let after = |days: i64| judge(Path::new("ca.pem"), authority.certificate_pem(), began_s + days * DAY_S, "make it anew");
        let verdicts = [-1, 1, 60, 80, 120].map(|days| after(days).verdict);
        assert_eq!(verdicts, [Verdict::Mend, Verdict::Good, Verdict::Good, Verdict::Mend, Verdict::Mend]);
        assert!(after(80).found.starts_with("ca.pem is good for ") && after(80).cure == "make it anew", "{:?}", after(80));
        assert!(after(120).found.contains("no more") && after(-1).cure.contains("clock"));
        assert!(judge(Path::new("x"), "nonsense", 0, "").found.contains("no certificate"));
    }
}
