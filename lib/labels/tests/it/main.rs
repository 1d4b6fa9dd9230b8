//! Checks the declarations against each other, against apply, and against the manual.

use std::{collections::BTreeSet, fs};

use labels::{ALL, Change, Drivers, IGNORED, IfIgnored, Kind, Label, Labels};
use model::{
    cluster::{
        brake::{self, MaxUnhealthy},
        heal, skew, window,
    },
    snapshot,
};

#[test]
fn each_label_is_declared_once() {
    let mut names = BTreeSet::new();
    for name in ALL
        .iter()
        .map(|label| label.name)
        .chain(IGNORED.iter().flat_map(|(_, names)| names.split_whitespace()))
    {
        assert!(names.insert(name), "{name} is declared twice, or also in IGNORED");
    }
}

#[test]
fn a_misspelt_label_is_recognized_and_a_users_own_is_not() {
    for name in
        ["auto_healing_enabeld", "autohealing_enable", "AUTO-HEALING-ENABLED", " auto_healing_enabled"]
    {
        assert_eq!(labels::near_miss(name), Some("auto_healing_enabled"), "{name}");
    }
    for name in ["", "team", "cost_center", "my_tag", "gpu_enabled", "extra_network_name", "etcd_tag"] {
        assert_eq!(labels::near_miss(name), None, "{name}");
    }
}

#[test]
fn each_declaration_is_consistent() {
    for label in ALL {
        assert_eq!(label.text(&Labels::new()).unwrap(), label.default);
        assert!(
            label.is_per_group || !matches!(label.change, Change::Group | Change::Workers),
            "{} replaces a group's nodes, so it needs is_per_group",
            label.name
        );
        let follows_the_cluster = matches!(label.change, Change::Masters | Change::AllNodes);
        assert!(
            !(label.is_per_group && follows_the_cluster),
            "a group's change of {} would replace no node",
            label.name
        );
    }
}

#[test]
fn apply_has_the_same_names_and_defaults() {
    for name in [brake::MAX_UNHEALTHY, skew::KUBE_TAG, window::LABEL, snapshot::INTERVAL, snapshot::RETENTION]
    {
        assert!(labels::find(name).is_some(), "{name}");
    }
    assert_eq!(u64::from(labels::AUTO_HEALING_AFTER.number(&Labels::new()).unwrap()), heal::DEFAULT_DELAY_S);
    assert_eq!(labels::ETCD_SNAPSHOT_RETENTION.number(&Labels::new()).unwrap(), snapshot::DEFAULT_RETENTION);
    assert_eq!(
        labels::AUTO_HEALING_MAX_UNHEALTHY.default.and_then(MaxUnhealthy::parse),
        Some(MaxUnhealthy::DEFAULT)
    );
}

#[test]
fn an_address_that_others_would_read_as_octal_is_refused() {
    assert_eq!(
        ["10.0.0.0/8", "010.0.0.0/8", "10.0.0.0/33", "10.0.0.0"].map(|text| labels::cidrs(text).is_some()),
        [true, false, false, false]
    );
}

#[test]
fn lists_are_read_with_commas_or_spaces_and_refused_if_unclear() {
    let read = |text: &str| {
        labels::AVAILABILITY_ZONES
            .list(&[("availability_zones".into(), text.into())].into())
            .ok()
            .map(|all| all.join("|"))
    };
    assert_eq!(["a b", " a , b,", "zone a, b"].map(|text| read(text).unwrap()), ["a|b", "a|b", "zone a|b"]);
    assert_eq!([",", "a a", "a\nb"].map(read), [None, None, None]);
    assert!(
        Kind::Hosts.accepts("*.example.org, api, 2001:db8::1")
            && Kind::Resources.accepts("a.io/gpu:1 b.io/x=2")
    );
    assert!(
        ["API.example.org", "a..b", "-a", "a_b", "a.", "https://a", "a:6443"]
            .iter()
            .all(|text| !Kind::Hosts.accepts(text))
    );
    assert!(
        ["cpu:1", "a.io/gpu", "a.io/gpu:-1", "a.io/gpu:1 a.io/gpu:2"]
            .iter()
            .all(|text| !Kind::Resources.accepts(text))
    );
}

fn row(label: &Label) -> String {
    let Label { name, summary, kind, drivers, change, .. } = label;
    let default = label.default.map(|default| format!("; default `{default}`")).unwrap_or_default();
    let condition = label.condition.map(|(text, _)| format!("; {text}")).unwrap_or_default();
    let group = if label.is_per_group { " A node group can have its own." } else { "" };
    let since = match label.since {
        0 => "",
        16..=22 => "; [since 0.3.0](#newer-labels)",
        _ => "; [since 0.4.0](#newer-labels)",
    };
    assert!(label.since <= 23, "name the release of cluster version {}", label.since);
    let otherwise = match (drivers, label.if_ignored) {
        (Drivers::All, _) | (_, IfIgnored::Warn) => "",
        (_, IfIgnored::Refuse) => "; otherwise refused",
        (_, IfIgnored::Accept) => "; otherwise no warning",
    };
    format!(
        "| `{name}` | {summary}{group} | {kind}{default} | {drivers}{condition}{since}{otherwise} | \
         {change} |\n"
    )
    .replace('$', "`$`")
}

#[test]
fn the_manual_has_the_declared_labels() {
    const PAGE: &str = "../../docs/reference/labels.md";
    const START: &str = "## Labels with an effect";
    let area = |(area, names): &(&str, &str)| {
        format!("| {area} | `{}` |\n", Vec::from_iter(names.split_whitespace()).join("`, `"))
    };
    let page = format!(
        "{}{START}\n\n| Label | Effect | Value | Honoured by | A change |\n|---|---|---|---|---|\n{}\n## \
         Labels without an effect\n\nThese labels of Magnum cause a warning with every driver.\n\n| Area | \
         Labels |\n|---|---|\n{}",
        fs::read_to_string(PAGE).unwrap().split(START).next().unwrap(),
        String::from_iter(ALL.iter().map(row)),
        String::from_iter(IGNORED.iter().map(area))
    );
    if std::env::var("JEROBOAM_PAGES").is_ok_and(|mode| mode == "write") {
        fs::write(PAGE, &page).unwrap();
    }
    assert!(
        fs::read_to_string(PAGE).unwrap() == page,
        "the page is outdated; run: JEROBOAM_PAGES=write cargo xtask cargo test -p labels"
    );
}

#[test]
fn the_error_about_a_list_names_the_position_of_its_bad_item_but_not_its_text() {
    let error = |text: &str| {
        let labels = Labels::from([("registry_mirrors".to_owned(), text.to_owned())]);
        labels::REGISTRY_MIRRORS.list(&labels).unwrap_err().to_string()
    };
    let with_password = error("a.io=https://a.example b.io=https://me:hunter2@b.example");
    assert!(with_password.ends_with("check item 2") && !with_password.contains("hunter2"), "{with_password}");
    assert!(error("a.io=https://a,b.io=https://b,a.io=https://c").ends_with("check item 3"));
    assert!(!error("a.io").contains("check item"));
}
