//! Checks the keys that new nodes and old kubeconfigs depend on.

use crate::{Code, Evidence, KEYS, Report};

const DAY_S: i64 = 86_400;
const WARNING_DAYS: i64 = 90;

pub(crate) fn check(evidence: &Evidence, backend_name: &str, report: &mut Report) {
    for suffix in KEYS {
        let secret = format!("the Secret {backend_name}-{suffix}");
        match evidence.keys.get(suffix) {
            None => report.refuse(Code::Keys, format!("{secret} does not exist")),
            Some(Err(reason)) => report.refuse(Code::Keys, format!("{secret} cannot be used: {reason}")),
            Some(Ok(Some(until_s))) if *until_s <= evidence.now_s => {
                report.refuse(Code::Keys, format!("the CA in {secret} has expired"))
            }
            Some(Ok(Some(until_s))) => {
                let days = until_s.saturating_sub(evidence.now_s) / DAY_S;
                if days < WARNING_DAYS {
                    report.notes.push(format!("the CA in {secret} expires in {days} days"));
                }
            }
            Some(Ok(None)) => {}
        }
    }
}
