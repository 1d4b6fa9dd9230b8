//! Chooses between OpenMetrics and Prometheus's text format 0.0.4, the only one that `promtool check metrics`
//! reads.

use std::collections::BTreeSet;

use http::{HeaderMap, header};

const OPENMETRICS: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";
const PROMETHEUS: &str = "text/plain; version=0.0.4; charset=utf-8";

/// Returns the content type and the body for a request. The older format is used only if it is named and
/// OpenMetrics is not.
pub(crate) fn negotiate(request: &HeaderMap, openmetrics: String) -> (&'static str, String) {
    let accepts = |part| {
        request
            .get_all(header::ACCEPT)
            .iter()
            .any(|value| value.to_str().is_ok_and(|value| value.contains(part)))
    };
    if accepts("version=0.0.4") && !accepts("application/openmetrics-text") {
        (PROMETHEUS, to_prometheus(&openmetrics))
    } else {
        (OPENMETRICS, openmetrics)
    }
}

/// The samples are the same in both formats. The older one has no `UNIT` and `EOF`, and describes a counter
/// by its name with `_total`.
fn to_prometheus(openmetrics: &str) -> String {
    let counters: BTreeSet<&str> = openmetrics
        .lines()
        .filter_map(|line| line.strip_prefix("# TYPE ")?.strip_suffix(" counter"))
        .collect();
    let mut text = String::with_capacity(openmetrics.len());
    for line in openmetrics.split_inclusive('\n') {
        let Some(comment) = line.strip_prefix("# ") else {
            text.push_str(line);
            continue;
        };
        let words: Vec<&str> = comment.splitn(3, ' ').collect();
        if let [keyword @ ("HELP" | "TYPE"), name, rest] = words[..] {
            let suffix = if counters.contains(name) { "_total" } else { "" };
            text.extend(["# ", keyword, " ", name, suffix, " ", rest]);
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_older_format_is_served_only_on_request() {
        let text = "# HELP a Two words.\n# TYPE a counter\na_total 1\n# HELP b_seconds B.\n# TYPE b_seconds \
                    gauge\n# UNIT b_seconds seconds\nb_seconds 2\n# EOF\n";
        let served = |accept: &str| {
            negotiate(&[(header::ACCEPT, accept.parse().unwrap())].into_iter().collect(), text.to_owned())
        };
        for accept in
            ["*/*", "text/plain", "application/openmetrics-text;version=1.0.0,text/plain;version=0.0.4;q=0.5"]
        {
            assert_eq!(served(accept), (OPENMETRICS, text.to_owned()), "{accept}");
        }
        let older = "# HELP a_total Two words.\n# TYPE a_total counter\na_total 1\n# HELP b_seconds B.\n# \
                     TYPE b_seconds gauge\nb_seconds 2\n";
        assert_eq!(served("text/plain; version=0.0.4"), (PROMETHEUS, older.to_owned()));
    }
}
