//! Compares a command's result with its expectation and with the baseline.

use super::{
    commands::{Expected, Step},
    mask,
    shell::{Ended, PODS_STARTING},
};

/// The most characters of a line in a table or a finding.
const WIDTH: usize = 100;

/// Fails if the baseline result is not the expected one.
pub(super) fn healthy(step: &Step, ended: &Ended) -> Result<(), String> {
    let Some(code) = ended.code else { return Err(ended.errors.clone()) };
    let expected = match step {
        Step::Type(_, expected, _) => *expected,
        Step::Until(_) | Step::Gone(_) => Expected::Done,
    };
    match (expected, refused(ended)) {
        (Expected::Either, _) | (Expected::Done, false) | (Expected::Refused, true) => Ok(()),
        (Expected::Done, true) => Err(format!("exited with {code}: {}", last(ended))),
        (Expected::Refused, false) => Err("succeeded, but should have been refused".to_owned()),
    }
}

/// Returns whether the command reported a failure. Many old commands do so with exit status 0.
pub(super) fn refused(ended: &Ended) -> bool {
    let says = |words: &str| ended.out.contains(words);
    ended.code != Some(0) || says(" failed") || says("_FAILED") || says("not create a")
}

/// Removes the fields that depend on whether Kubernetes has scheduled and started the pods when a create
/// returns. Later commands that show the object are compared in full.
pub(super) fn comparable(step: &Step, ended: &Ended) -> Ended {
    let pod = step.words().contains(" pod-create ");
    let controller = step.words().contains(" rc-create ");
    let races = |line: &&str| {
        (pod && (line.starts_with("| host ") || line.starts_with("| status ")))
            || (controller && line.starts_with("| problem ") && line.contains(PODS_STARTING))
    };
    Ended { out: ended.out.split_inclusive('\n').filter(|line| !races(line)).collect(), ..ended.clone() }
}

/// Describes how the result differs from the baseline, if it does.
pub(super) fn otherwise(healthy: &Ended, dying: &Ended) -> Option<String> {
    let code =
        |ended: &Ended| ended.code.map_or_else(|| "no exit status".to_owned(), |code| code.to_string());
    if healthy.code != dying.code {
        return Some(format!("exited with {} instead of {}: {}", code(dying), code(healthy), last(dying)));
    }
    [(&healthy.out, &dying.out), (&healthy.errors, &dying.errors)]
        .into_iter()
        .find_map(|(before, now)| unlike(before, now))
}

fn unlike(before: &str, now: &str) -> Option<String> {
    let before = mask::lines(before);
    let now = mask::lines(now);
    if before == now {
        return None;
    }
    let only = |these: &[String], those: &[String]| {
        let line = these.iter().find(|line| !those.contains(line)).map_or("", String::as_str);
        format!("{:?}", line.chars().take(WIDTH).collect::<String>())
    };
    Some(format!("printed {} instead of {}", only(&now, &before), only(&before, &now)))
}

/// Returns the last line of stderr, or else of stdout.
pub(super) fn last(ended: &Ended) -> String {
    let line =
        |text: &str| text.lines().rev().map(str::trim).find(|line| !line.is_empty()).map(str::to_owned);
    let line = line(&ended.errors).or_else(|| line(&ended.out)).unwrap_or_default();
    line.chars().take(WIDTH).collect()
}

#[cfg(test)]
mod tests {
    use super::{super::commands::Role, *};

    fn ended(code: i32, out: &str) -> Ended {
        Ended { code: Some(code), out: out.to_owned(), ..Ended::default() }
    }

    #[test]
    fn expected_successes_and_refusals_are_checked() {
        let step = |expected| Step::Type(Role::Member, expected, "magnum bay-delete web".to_owned());
        let done = ended(0, "accepted");
        let refusals =
            [ended(1, ""), ended(0, "Delete for bay web failed: no"), ended(0, "| status | CREATE_FAILED |")];
        assert!(healthy(&step(Expected::Done), &done).is_ok());
        assert!(healthy(&step(Expected::Refused), &done).is_err());
        for refusal in &refusals {
            assert!(healthy(&step(Expected::Done), refusal).is_err(), "{refusal:?}");
            assert!(healthy(&step(Expected::Refused), refusal).is_ok(), "{refusal:?}");
            assert!(healthy(&step(Expected::Either), refusal).is_ok(), "{refusal:?}");
        }
        assert!(healthy(&step(Expected::Either), &Ended::default()).is_err());
        assert!(healthy(&Step::Until("bays/web".to_owned()), &ended(1, "gone")).is_err());
    }

    #[test]
    fn only_a_create_may_count_other_ready_pods() {
        let shown =
            |cause: &str| ended(0, &format!("| replicas | 20 |\n| problem | {{'cause': '{cause}'}} |\n"));
        let differs = |command: &str, cause| {
            let step = Step::Type(Role::Member, Expected::Done, format!("magnum {command} web-rc"));
            otherwise(&comparable(&step, &shown("0 of 20 pods are ready")), &comparable(&step, &shown(cause)))
                .is_some()
        };
        assert!(!differs("rc-create", "14 of 20 pods are ready"));
        assert!(differs("rc-create", "it has failed"));
        assert!(differs("rc-show", "14 of 20 pods are ready"));
        assert!(differs("rc-update", "14 of 20 pods are ready"));
    }

    #[test]
    fn different_exit_or_response_is_detected() {
        let healthy = ended(0, "| name | web |\n| status | CREATE_COMPLETE |");
        assert_eq!(otherwise(&healthy, &ended(0, "| status  | CREATE_COMPLETE |\n| name | web |")), None);
        assert!(otherwise(&healthy, &ended(1, "503 Service Unavailable")).unwrap().contains("503"));
        assert!(
            otherwise(&healthy, &ended(0, "| name | web |\n| status | CREATE_FAILED |"))
                .unwrap()
                .contains("CREATE_FAILED")
        );
        let complaint = Ended { errors: "Connection aborted".to_owned(), ..healthy.clone() };
        assert!(otherwise(&healthy, &complaint).is_some());
        assert!(otherwise(&healthy, &Ended::default()).unwrap().contains("no exit status"));
    }
}
