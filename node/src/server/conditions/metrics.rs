//! The conditions as Prometheus metrics.

use std::collections::BTreeSet;

use api::exposition::{self, Name::New};

use super::{Conditions, kind};

impl Conditions {
    /// Returns the metrics in the text format. Each member exports its own conditions, and the group's.
    pub(crate) fn encode_metrics(&self) -> String {
        let member = self.sources.handle.member().0;
        let mut conditions = self.last_of_group();
        conditions.retain(|condition| condition.member.is_none_or(|other| other == member));
        let raised = BTreeSet::from_iter(conditions.into_iter().map(|condition| {
            let severity = condition.severity.word().to_owned();
            [("kind", condition.kind), ("subject", label(&condition.subject)), ("severity", severity)]
        }));
        let expiries =
            Vec::from_iter(self.checked().certificates.iter().map(|certificate| {
                ([("subject", label(&certificate.subject))], certificate.validity.until_s)
            }));
        let released = [(kind::MASTER_KEY, self.master_key()), (kind::OTHER_GROUP, self.other_group())];
        let released = Vec::from_iter(released.into_iter().filter_map(|(kind, found)| {
            let is_raised = found?.is_some_and(|condition| condition.kind == kind.0);
            Some(([("kind", kind.0)], u64::from(is_raised)))
        }));
        exposition::encode(move |out| {
            out.gauges(
                New("condition"),
                "1 for each condition of this member, and of the whole Raft group.",
                raised.iter().map(|labels| (labels.clone(), 1)),
            )?;
            out.gauges(
                New("certificate_expiry_timestamp_seconds"),
                "Unix time at which a certificate that this member presents or trusts expires.",
                expiries.clone(),
            )?;
            out.gauges(
                New("member_alarm"),
                "1 while this member lacks the master key, or discovery finds another Raft group.",
                released.clone(),
            )
        })
    }
}

/// A subject may have the operator's name of a server, and the encoder escapes nothing.
fn label(subject: &str) -> String {
    subject.replace(|char: char| char.is_control() || char == '"' || char == '\\', "_")
}
