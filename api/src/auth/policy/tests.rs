use super::*;

fn caller(project: &str, user: &str, roles: &[&str]) -> Caller {
    let roles = roles.iter().map(|role| (*role).to_owned()).collect();
    Caller { project_id: project.to_owned(), user_id: user.to_owned(), roles, ..Caller::default() }
        .with_implied_roles()
}

fn of<'a>(project_id: &'a str, user_id: &'a str) -> Target<'a> {
    Target { project_id, user_id, ..Target::default() }
}

#[test]
fn defaults_are_sorted_and_parse() {
    assert!(DEFAULTS.is_sorted_by(|a, b| a.name < b.name));
    for rule in DEFAULTS {
        let mut invalid_checks = Vec::new();
        assert!(
            parse::text(rule.check, &mut invalid_checks).is_ok() && invalid_checks.is_empty(),
            "{}",
            rule.name
        );
    }
    let policy = Policy::with_file("").unwrap();
    assert_eq!(policy.warnings(), [] as [&str; 0]);
}

/// Operators read which requests ask for a rule (`jeroboam policy sample`).
#[test]
fn rules_name_existing_routes() {
    fn shape(path: &str) -> String {
        path.split('/')
            .map(|part| if part.starts_with('{') { "{}" } else { part })
            .collect::<Vec<_>>()
            .join("/")
    }
    let routes: Vec<String> = crate::routes().into_iter().map(|(_, path)| shape(path)).collect();
    for rule in DEFAULTS {
        for path in rule.asked.split([' ', ',', '?']).filter(|word| word.starts_with('/')) {
            assert!(
                routes.iter().any(|route| route.starts_with(&shape(path))),
                "{}: there is no {path}",
                rule.name
            );
        }
    }
}

/// The persona table of the default rules: (rule, admin, member that made it, another member, reader, member
/// of another project, nobody).
#[test]
fn defaults_decide_by_role_project_and_user() {
    let policy = Policy::default();
    let personas = [
        caller("adm", "root", &["admin"]),
        caller("p", "maker", &["member"]),
        caller("p", "other", &["member"]),
        caller("p", "maker", &["reader"]),
        caller("q", "maker", &["member"]),
        caller("p", "maker", &[]),
    ];
    for (rule, allowed) in [
        ("cluster:create", "yyy..."),
        ("cluster:get", "yyyy.."),
        ("cluster:delete", "yyy..."),
        ("cluster:get_all_all_projects", "y....."),
        ("clustertemplate:publish", "y....."),
        ("certificate:create", "yy...."),
        ("certificate:get", "yy.y.."),
        ("certificate:rotate_ca", "yyy..."),
        ("credential:rotate", ".yy..."),
        ("quota:create", "y....."),
        ("magnum-service:get_all", "y....."),
        ("bay:create", "yyy..."),
        ("baymodel:publish", "y....."),
        ("container:logs", "yyyy.."),
        ("no:such", "......"),
    ] {
        let found: String = personas
            .iter()
            .map(|who| if policy.allows(who, rule, &of("p", "maker")) { 'y' } else { '.' })
            .collect();
        assert_eq!(found, allowed, "{rule}");
    }
}

#[test]
fn unscoped_token_has_no_project_access() {
    let policy = Policy::default();
    let system = Caller { system_scope: "all".to_owned(), ..caller("", "root", &["admin"]) };
    assert!(policy.allows(&system, "quota:create", &Target::default()));
    assert!(!policy.allows(&system, "cluster:create", &of("p", "u")));
    let lost = caller("", "u", &["member"]);
    assert!(
        !policy.allows(&lost, "cluster:get", &Target::default()),
        "nobody's token and nobody's object are not the same project"
    );
}

#[test]
fn domain_token_has_no_access_with_any_role() {
    let policy = Policy::with_file("quota:create: \"@\"\ncluster:get: \"@\"\nmine: \"@\"").unwrap();
    let domain = Caller { domain_id: "d".to_owned(), ..caller("", "root", &["admin"]) };
    for rule in DEFAULTS.iter().filter(|rule| !rule.asked.is_empty()) {
        assert!(!policy.allows(&domain, rule.name, &Target::default()), "{}", rule.name);
    }
    assert!(policy.allows(&domain, "mine", &Target::default()), "what is no rule of ours has no scope");
}

#[test]
fn overrides_of_deprecated_names_apply_to_new_names() {
    let file = "
bay:create: role:builder
bay:get: rule:cluster:get
bay:delete: rule:mine
mine: rule:cluster:delete and user_id:%(user_id)s
bay:update: '!'
cluster:update: role:member
baymodel:publish: '@'
";
    let policy = Policy::with_file(file).unwrap();
    let member = caller("p", "u", &["member"]);
    let builder = caller("p", "u", &["builder"]);
    let may = |who: &Caller, rule: &str| policy.allows(who, rule, &of("p", "v"));
    assert!(
        may(&builder, "bay:create") && may(&builder, "cluster:create") && !may(&member, "cluster:create")
    );
    assert!(may(&member, "cluster:get") && may(&member, "bay:get"));
    assert!(
        may(&member, "cluster:delete") && !may(&member, "bay:delete"),
        "what the old name says goes back to the new one"
    );
    assert!(may(&member, "cluster:update") && !may(&member, "bay:update"), "the file names both");
    assert!(may(&builder, "clustertemplate:publish"));
    let told = policy.warnings().join("\n");
    assert!(
        told.contains("rule bay:create was renamed to cluster:create") && !told.contains("bay:delete"),
        "{told}"
    );
}

#[test]
fn precheck_denies_only_if_no_target_is_allowed() {
    let who = caller("p", "u", &["member"]);
    for (check, could) in [
        ("role:member", true),
        ("role:gone", false),
        ("user_id:%(user_id)s", true),
        ("not user_id:%(user_id)s", true),
        ("role:gone and user_id:%(user_id)s", false),
        ("user_id:%(user_id)s and role:gone", false),
        ("role:gone or 'web':%(name)s", true),
        ("not (role:member or 'web':%(name)s)", false),
        ("rule:gone", false),
        ("not rule:gone", true),
        ("role:%(name)s", true),
    ] {
        let policy = Policy::with_file(&format!("x: \"{check}\"")).unwrap();
        assert_eq!(policy.could_allow(&who, "x"), could, "{check}");
    }
    let policy = Policy::default();
    assert!(policy.could_allow(&who, "cluster:delete") && !policy.could_allow(&who, "quota:create"));
    assert!(!policy.could_allow(&caller("p", "u", &["reader"]), "cluster:delete"));
    let system = Caller { system_scope: "all".to_owned(), ..caller("", "root", &["admin"]) };
    assert!(!policy.could_allow(&system, "cluster:delete"), "it is for tokens of projects");
}

#[test]
fn credentials_use_magnums_attribute_names() {
    let caller = Caller {
        user_domain_id: "d1".to_owned(),
        user_domain_name: "People".to_owned(),
        project_domain_id: "d2".to_owned(),
        project_domain_name: "Work".to_owned(),
        trust_id: "t".to_owned(),
        system_scope: "all".to_owned(),
        ..caller("p", "u", &["member"])
    };
    for check in [
        "user_domain_id:d1 and user_domain:d1 and user_domain_name:People and not domain_id:d1",
        "project_domain_id:d2 and project_domain_name:Work",
        "tenant:p and project:p and user:u and roles:reader",
        "trust_id:t and system_scope:all and system:all",
        "is_admin_project:True and is_admin:False and not domain_id:%(trustee_domain_id)s",
    ] {
        let policy = Policy::with_file(&format!("x: \"{check}\"")).unwrap();
        assert!(policy.allows(&caller, "x", &of("p", "u")), "{check}");
    }
    let elsewhere = Caller { is_admin_project: Some(false), ..caller };
    assert!(!Policy::with_file("x: is_admin_project:True").unwrap().allows(&elsewhere, "x", &of("p", "u")));
}

#[test]
fn files_are_read_as_oslo_policy_reads_them() {
    let policy = Policy::with_file("a: role:one\nuses: rule:a\na: role:two").unwrap();
    assert!(policy.rules().any(|(name, check)| name == "a" && check == "role:two"), "the last one counts");
    for nothing in ["", "# all is commented out\n", "---\n# and here\n", "{}", "---\n...\n"] {
        assert_eq!(Policy::with_file(nothing).unwrap().warnings(), [] as [&str; 0], "{nothing:?}");
    }
    let folded =
        Policy::with_file("cluster:create: >\n  role:one\n  or\n  (role:two and user_id:%(user_id)s)\n")
            .unwrap();
    assert!(folded.rules().any(|(name, check)| name == "cluster:create"
        && check == "(role:one or (role:two and user_id:%(user_id)s))"));
    let anchored = Policy::with_file("cluster:create: &one role:one\ncluster:delete: *one").unwrap();
    assert!(anchored.rules().any(|(name, check)| name == "cluster:delete" && check == "role:one"));
}

#[test]
fn file_overrides_only_the_rules_it_names() {
    let file = "
# who may make clusters
\"cluster:create\": \"role:builder and project_id:%(project_id)s\"
cluster:delete: [[\"role:admin\"], [\"role:builder\", \"user_id:%(user_id)s\"]]
default: \"!\"
context_is_admin: \"role:cloud_admin\"
";
    let policy = Policy::with_file(file).unwrap();
    let builder = caller("p", "u", &["builder"]);
    assert!(policy.allows(&builder, "cluster:create", &of("p", "u")));
    assert!(policy.allows(&builder, "bay:create", &of("p", "u")), "the name of 2015 means today's");
    assert!(
        policy.allows(&builder, "cluster:delete", &of("p", "u"))
            && !policy.allows(&builder, "cluster:delete", &of("p", "v"))
    );
    assert!(!policy.allows(&caller("p", "u", &["member"]), "cluster:create", &of("p", "u")));
    assert!(
        policy.admin(&caller("p", "u", &["cloud_admin"])) && !policy.admin(&caller("p", "u", &["admin"]))
    );
}

#[test]
fn a_json_file_of_2015_is_read() {
    let file = r#"{"context_is_admin": "role:admin", "admin_or_owner": "is_admin:True or project_id:%(project_id)s",
        "default": "rule:admin_or_owner", "bay:create": "rule:default", "bay:delete": [["rule:admin_or_owner"]]}"#;
    let policy = Policy::with_file(file).unwrap();
    let plain = caller("p", "u", &[]);
    assert!(
        policy.allows(&plain, "bay:create", &of("p", "u"))
            && !policy.allows(&plain, "bay:create", &of("q", "u"))
    );
    assert!(policy.allows(&caller("q", "u", &["admin"]), "bay:delete", &of("p", "u")));
    assert!(policy.allows(&plain, "no:such", &of("p", "u")), "what does not exist is the default's matter");
}

#[test]
fn unusable_file_reports_the_cause() {
    for (file, word) in [
        ("a: rule:b\nb: rule:c\nc: not rule:a", "a -> b -> c -> a"),
        ("- one\n- two", "expected a map of rules"),
        ("a: {b: c}", "expected a map of rules"),
        ("a: \"http://policy.example.org\"", "remote checks"),
        ("a: [unclosed", "expected a map of rules"),
        ("a: true", "rule a is neither"),
        ("a: [[role:b], 7]", "rule a is neither"),
        ("a: [[\"https://policy.example.org/%(name)s\"]]", "remote checks (https:)"),
    ] {
        let told = Policy::with_file(file).unwrap_err().to_string();
        assert!(told.contains(word), "{told}");
    }
    let invalid_checks = Policy::with_file(
        "cluster:create: \"admin and\"\ncluster:crate: \"role:x\"\ncluster:get: \"rule:gone\"",
    )
    .unwrap();
    let told = invalid_checks.warnings().join("\n");
    assert!(
        told.contains("rule cluster:create is invalid and denies all requests")
            && told.contains("rule cluster:crate is unused"),
        "{told}"
    );
    assert!(told.contains("rule gone is referenced but not defined"), "{told}");
    assert!(
        !invalid_checks.allows(&caller("p", "u", &["admin"]), "cluster:create", &of("p", "u")),
        "what is not understood allows nobody"
    );
}

#[test]
fn a_resaved_policy_file_keeps_every_rule() {
    let plain = "# site rules\ncluster:create: role:one\n# and\n\"cluster:delete\": \"!\"\n";
    let expected: Vec<_> =
        Policy::with_file(plain).unwrap().rules().map(|(name, check)| (name.to_owned(), check)).collect();
    for text in [
        format!("\u{feff}{plain}"),
        plain.replace("# site rules\n", "\u{feff}"),
        plain.replace("# and\n", "\u{feff}"),
        plain.replace('\n', "\r"),
        plain.replace('\n', "\r\n"),
        plain.replace('\n', "\u{2028}"),
        plain.replace('\n', "\n  "),
        format!("---\n---\n{plain}---\n"),
        "\u{feff}{\n\t\"cluster:create\":\t\"role:one\",\n\t\"cluster:delete\":\"!\",\n}".to_owned(),
    ] {
        let policy = Policy::with_file(&text).unwrap_or_else(|error| panic!("{text:?}: {error}"));
        assert!(
            policy.rules().map(|(name, check)| (name.to_owned(), check)).eq(expected.iter().cloned()),
            "{text:?}"
        );
        assert_eq!(policy.warnings(), [] as [&str; 0], "{text:?}");
    }
}

#[test]
fn a_policy_rule_is_never_lost_silently() {
    for (text, cause) in [
        ("cluster:get: '!'\n---\ncluster:create: '!'", "line 3: a second YAML document"),
        ("cluster:get: role:a\n  cluster:create: '!'", "line 2"),
        ("  cluster:get: role:a\ncluster:create: '!'", "line 2"),
        ("cluster:get: role:a\n\tcluster:create: '!'", "line 2"),
        ("rules:\n  cluster:create: '!'", "remove the indentation"),
        ("cluster:create:role:a", "a colon, a space"),
        ("cluster:create: !\n", "unquoted !"),
        ("cluster:create: “role:a”", "typographic"),
        ("{\n// closed\n\"cluster:create\": \"!\"}", "comments"),
        ("RULE  CHECK  FROM\ncluster:create  !  file", "policy sample"),
    ] {
        let error =
            Policy::with_file(text).err().unwrap_or_else(|| panic!("{text} was accepted")).to_string();
        assert!(error.contains(cause), "{text}: {error}");
    }
    for (text, warning) in [
        ("cluster:get: '!'\ncluster:get: '@'", "lines 1 and 2; the last one is used"),
        ("cluster:get: # role:admin", "allows everybody"),
        ("cluster:get: not role:guest\u{200b}", "invisible character U+200B"),
        ("Cluster:Get: '!'", "rule Cluster:Get is unused"),
        (
            "cluster:get: >\n  role:a\n  cluster:create: '!'",
            "rule cluster:get is invalid and denies all requests",
        ),
    ] {
        assert!(Policy::with_file(text).unwrap().warnings().concat().contains(warning), "{text}");
    }
}
