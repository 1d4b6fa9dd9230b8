//! Reads the findings that upkeep has stored, for each poll.

use certificates::CertificateAuthority;
use drivers_core::{DesiredCluster, Error, provision::Condition};
use model::cluster::{
    adoption::{Need, Stage},
    finding::Code,
};

use crate::{
    base::stage,
    owner::audit,
    records::{head::Head, rows, rows::HEAD},
    rotation::progress,
};
pub(super) const CERTIFICATES: &str = "certificates";
/// A certificate that expires within this many days makes its cluster unhealthy.
const EXPIRY_DAYS: i64 = 30;

/// Describes a certificate that is near its end.
pub(super) fn expiry(certificate: &str, wall_ms: u64) -> Option<String> {
    expiry_within(EXPIRY_DAYS, certificate, wall_ms)
}

/// Describes a certificate that has fewer than `limit` days left.
pub(super) fn expiry_within(limit: i64, certificate: &str, wall_ms: u64) -> Option<String> {
    let end_s = CertificateAuthority::not_after(certificate).ok()?;
    let now_s = i64::try_from(wall_ms / 1000).ok()?;
    match (end_s - now_s).div_euclid(86_400) {
        ..0 => Some("has expired".to_owned()),
        days if days < limit => Some(format!("expires in {days} days")),
        _ => None,
    }
}

pub(crate) fn has_ca_expired(desired: &DesiredCluster) -> Result<bool, Error> {
    let now_s = desired.ledger.store()?.wall_ms() / 1000;
    let end_s = CertificateAuthority::not_after(desired.authorities.signer_certificate());
    Ok(end_s.is_ok_and(|end_s| i128::from(end_s) < i128::from(now_s)))
}

/// Reads one row, and calls neither the cloud nor the cluster.
pub(crate) async fn read(epoch: Option<u64>, desired: &DesiredCluster) -> Result<Option<Condition>, Error> {
    let store = desired.ledger.store()?;
    let Some(row) = store.row(desired.id, HEAD).await? else { return Ok(None) };
    let mut head: Head = rows::decode(&row)?;
    // No search runs for a cluster that is only read.
    let is_suspect = stage::permits(desired, Need::Workers)
        && epoch.is_some_and(|epoch| audit::is_suspect(&head, desired, epoch));
    let mut outdated = audit::freeze_reason(&head, desired);
    if is_suspect {
        outdated
            .get_or_insert_with(|| "they have not been compared with the cloud since a restore".to_owned());
    }
    let is_frozen = outdated.is_some();
    head.note("records", outdated);
    let ca_end = expiry(desired.authorities.signer_certificate(), store.wall_ms());
    let of_ca = progress::unfinished(&head, desired)
        .or(ca_end.map(|end| Code::CaExpiring.text(&format!("the CA {end}; rotate it"))));
    // The CA matters more than a master's certificate, which has the same key in the findings.
    if of_ca.is_some() {
        head.note(CERTIFICATES, of_ca);
    }
    let stage = stage::of(desired).filter(|stage| stage.permits(Need::Workers)).map(Stage::word);
    let is_new_stage =
        stage.is_some() && head.origin.as_ref().is_some_and(|origin| origin.kept_up_in.as_deref() != stage);
    let is_due =
        is_suspect || is_new_stage || head.upkeep.is_some_and(|upkeep| upkeep.due_ms <= store.now_ms());
    Ok(Some(Condition {
        findings: head.findings,
        causes: head.causes,
        revision: row.revision,
        is_due,
        is_frozen,
        etcd_blockers: head.etcd_blockers,
    }))
}
