//! The minor versions of Kubernetes that upstream maintains. Apply does not use this, because it depends on
//! the wall clock and changes with each release.

use super::skew::KubeVersion;

/// A minor version of Kubernetes 1.
struct Minor {
    number: u16,
    /// The date of its end of life.
    end: &'static str,
    /// The start of that day in UTC, in seconds since 1970.
    end_seconds: u64,
}

/// In order, and without gaps. All earlier ones have ended.
const MINORS: [Minor; 3] = [
    Minor { number: 34, end: "2026-10-27", end_seconds: 1_793_059_200 },
    Minor { number: 35, end: "2027-02-28", end_seconds: 1_803_772_800 },
    Minor { number: 36, end: "2027-06-28", end_seconds: 1_814_140_800 },
];

/// Describes a version whose minor has ended at the time `wall_ms`, or is newer than all known ones.
pub fn warning(version: KubeVersion, wall_ms: u64) -> Option<String> {
    let [.., newest] = &MINORS;
    if version.is_at_least(1, newest.number + 1) {
        return Some(format!(
            "Kubernetes {version} is newer than v1.{}, the newest that this release of Jeroboam knows; its \
             nodes or add-ons may fail",
            newest.number
        ));
    }
    let date = match MINORS.iter().rfind(|minor| version.is_at_least(1, minor.number)) {
        Some(minor) if wall_ms / 1000 < minor.end_seconds => return None,
        Some(minor) => format!(" on {}", minor.end),
        None => String::new(),
    };
    Some(format!(
        "Kubernetes {version} reached its end of life{date}, and gets no security fixes; use a later minor \
         version"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn warning_at(version: &str, seconds: u64) -> Option<String> {
        warning(KubeVersion::parse(version).unwrap(), seconds * 1000)
    }

    #[test]
    fn a_minor_gets_a_warning_from_its_end_of_life() {
        for minor in MINORS {
            let version = format!("v1.{}.3", minor.number);
            assert_eq!(warning_at(&version, minor.end_seconds - 1), None);
            let warning = warning_at(&version, minor.end_seconds).unwrap();
            assert!(warning.contains(&format!("{version} reached its end of life on {},", minor.end)));
        }
    }

    #[test]
    fn minors_outside_the_table_get_a_warning_at_any_time() {
        for seconds in [0, 4_000_000_000] {
            for old in ["v1.33.9", "v0.99.0"] {
                assert!(warning_at(old, seconds).unwrap().contains("reached its end of life, and"));
            }
            for new in ["v1.37.0", "v2.0.0"] {
                assert!(warning_at(new, seconds).unwrap().contains("is newer than v1.36"));
            }
        }
    }

    #[test]
    fn each_date_agrees_with_its_seconds() {
        for minor in MINORS {
            let parts = Vec::from_iter(minor.end.split('-').map(|part| part.parse::<u64>().unwrap()));
            let [year, month, day] = parts[..] else { panic!("{}", minor.end) };
            let lengths = [31, 28 + u64::from(year % 4 == 0), 31, 30, 31, 30, 31, 31, 30, 31, 30, 31];
            let of_years: u64 = (1970..year).map(|year| 365 + u64::from(year % 4 == 0)).sum();
            let of_months: u64 = lengths.iter().take(usize::try_from(month).unwrap() - 1).sum();
            assert_eq!((of_years + of_months + day - 1) * 86_400, minor.end_seconds, "{}", minor.end);
        }
    }
}
