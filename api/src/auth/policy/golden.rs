//! Compares our decisions with those of the real oslo.policy (recorded by `tests/policy/vectors.py`), for
//! generated rules and for files modelled on real deployments.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Path, PathBuf},
};

use serde::Deserialize;
use serde_json::Value;

use super::{Caller, DEFAULTS, Policy, Target};

/// Per rule, caller and target: `1` for allowed, `0` for denied, `-` if oslo.policy itself failed.
type Answers = BTreeMap<String, String>;

#[derive(Deserialize)]
struct Vectors {
    callers: Vec<Who>,
    targets: Vec<BTreeMap<String, String>>,
    sets: Vec<Set>,
    who: Vec<Who>,
    objects: Vec<BTreeMap<String, String>>,
    /// Without any file.
    usual: Answers,
    files: Vec<Laid>,
}

#[derive(Deserialize)]
#[serde(default)]
#[derive(Default)]
struct Who {
    user_id: String,
    user_name: String,
    user_domain_id: String,
    user_domain_name: String,
    project_id: String,
    project_name: String,
    project_domain_id: String,
    project_domain_name: String,
    domain_id: String,
    system_scope: String,
    roles: Vec<String>,
    is_admin_project: Option<bool>,
    trust_id: String,
}

#[derive(Deserialize)]
struct Set {
    file: Value,
    answers: Answers,
}

/// A file of a deployment.
#[derive(Deserialize)]
struct Laid {
    path: String,
    /// The rules that it overrides.
    answers: Answers,
}

impl Who {
    fn caller(self) -> Caller {
        Caller {
            user_id: self.user_id,
            user_name: self.user_name,
            user_domain_id: self.user_domain_id,
            user_domain_name: self.user_domain_name,
            project_id: self.project_id,
            project_name: self.project_name,
            project_domain_id: self.project_domain_id,
            project_domain_name: self.project_domain_name,
            domain_id: self.domain_id,
            system_scope: self.system_scope,
            roles: self.roles,
            is_admin_project: self.is_admin_project,
            trust_id: self.trust_id,
            ..Caller::default()
        }
    }
}

fn vectors() -> Vectors {
    serde_json::from_str(include_str!("../../../tests/policy/vectors.json")).unwrap()
}

fn directory(name: &str) -> PathBuf {
    Path::new("tests/policy").join(name)
}

fn target(values: &BTreeMap<String, String>) -> Target<'_> {
    let value = |name: &str| values.get(name).map_or("", String::as_str);
    Target {
        project_id: value("project_id"),
        user_id: value("user_id"),
        id: value("uuid"),
        name: value("name"),
        trustee_domain_id: value("trustee_domain_id"),
        trustee_user_id: value("trustee_user_id"),
    }
}

/// Every combination of caller and target.
struct Context {
    callers: Vec<Caller>,
    targets: Vec<BTreeMap<String, String>>,
}

/// The numbers of decisions and of allowed ones.
#[derive(Default)]
struct Agreed {
    asked: usize,
    allowed: usize,
}

impl Agreed {
    /// # Panics
    /// If our decision differs.
    fn compare(&mut self, context: &Context, policy: &Policy, rule: &str, bits: &str, of: &str) {
        assert_eq!(bits.len(), context.callers.len() * context.targets.len(), "rule {rule} of {of}");
        let mut bits = bits.chars();
        for caller in &context.callers {
            for values in &context.targets {
                let theirs = match bits.next() {
                    Some('-') => continue, // it stumbled over the rule
                    bit => bit == Some('1'),
                };
                assert_eq!(
                    policy.allows(caller, rule, &target(values)),
                    theirs,
                    "rule {rule} of {of} for {caller:?} and {values:?}"
                );
                self.asked += 1;
                self.allowed += usize::from(theirs);
            }
        }
    }
}

#[test]
fn decisions_match_oslo_policy() {
    let vectors = vectors();
    let context =
        Context { callers: vectors.callers.into_iter().map(Who::caller).collect(), targets: vectors.targets };
    let mut agreed = Agreed::default();
    for set in &vectors.sets {
        let text = set.file.to_string();
        let policy = Policy::with_file(&text).unwrap();
        for (rule, bits) in &set.answers {
            agreed.compare(&context, &policy, rule, bits, &text);
        }
    }
    let Agreed { asked, allowed } = agreed;
    assert!(asked >= 10_000 && allowed > asked / 10, "{allowed} of {asked} say yes: too few to say anything");
}

#[test]
fn decisions_match_oslo_policy_on_deployment_files() {
    let vectors = vectors();
    let context =
        Context { callers: vectors.who.into_iter().map(Who::caller).collect(), targets: vectors.objects };
    let mut agreed = Agreed::default();
    for file in &vectors.files {
        let policy =
            Policy::at(&directory(&file.path)).unwrap_or_else(|error| panic!("{}: {error}", file.path));
        let mut answers: BTreeMap<&String, &String> = vectors.usual.iter().collect();
        answers.extend(&file.answers);
        for (rule, bits) in answers {
            agreed.compare(&context, &policy, rule, bits, &file.path);
        }
    }
    let Agreed { asked, allowed } = agreed;
    assert!(
        asked >= 100_000 && allowed > asked / 10,
        "{allowed} of {asked} say yes: too few to say anything"
    );
}

#[test]
fn golden_data_covers_every_default_and_file() {
    let vectors = vectors();
    let hint = "cargo xtask vectors has oslo.policy decide again";
    let unseen: Vec<&str> =
        DEFAULTS.iter().map(|rule| rule.name).filter(|name| !vectors.usual.contains_key(*name)).collect();
    assert!(unseen.is_empty(), "{unseen:?}: {hint}");
    let there = std::fs::read_dir(directory("files"))
        .unwrap()
        .map(|entry| entry.unwrap().file_name().into_string().unwrap());
    let seen = vectors.files.iter().map(|file| file.path.split('/').nth(1).unwrap().to_owned());
    assert_eq!(there.collect::<BTreeSet<_>>(), seen.collect::<BTreeSet<_>>(), "{hint}");
}

#[test]
fn unusable_files_give_clear_errors() {
    let words = BTreeMap::from([
        ("circle.yaml", "circular reference between rules: "),
        ("http.yaml", "rule cluster:create: remote checks (http:) are not supported"),
        ("https.yaml", "rule cluster:create: remote checks (https:) are not supported"),
        ("list.json", "expected a map of rules"),
        ("quote.yaml", "expected a map of rules"),
        ("shape.yaml", "rule cluster:create is neither a string nor a list of strings"),
    ]);
    let mut refused = BTreeSet::new();
    for entry in std::fs::read_dir(directory("refused")).unwrap() {
        let entry = entry.unwrap();
        let name = entry.file_name().into_string().unwrap();
        let told = Policy::at(&entry.path()).unwrap_err().to_string();
        assert!(told.contains(words[name.as_str()]), "{name}: {told}");
        refused.insert(name);
    }
    assert!(refused.iter().map(String::as_str).eq(words.keys().copied()), "{refused:?}");
}
