//! `jeroboam policy`: inspects the access policy without a running member.

use std::fmt::Write as _;

use api::policy::{DEFAULTS, Policy as Rules, Target};
use clap::Subcommand;
use jeroboam_client::{
    output::Output,
    table::{table, text},
};
use serde_json::json;

use super::Common;
use crate::{Error, base::config::Layers, server::identity};

#[derive(Debug, Subcommand)]
pub(super) enum Policy {
    /// List the effective rules, and whether each is a default or comes from api.policy
    #[command(visible_alias = "ls")]
    List,
    /// Print a sample policy file with every default commented out
    Sample,
    /// List what a caller may do, or test one rule (exit status 1 if it is denied)
    Check(Check),
}

/// The caller and target to check.
#[derive(Debug, clap::Args)]
pub(super) struct Check {
    /// The rule to test, for example cluster:create; without it, all allowed rules are listed
    rule: Option<String>,
    /// A role of the caller; may be repeated. Implied roles are added as in Keystone: admin implies manager,
    /// member and reader, in that order
    #[arg(long = "role", value_name = "ROLE")]
    roles: Vec<String>,
    /// The caller's project; empty for an unscoped token
    #[arg(long, default_value = "project", value_name = "ID")]
    project: String,
    /// Use a system-scoped token instead of a project
    #[arg(long, conflicts_with = "project")]
    system: bool,
    /// The caller's user ID
    #[arg(long, default_value = "user", value_name = "ID")]
    user: String,
    /// The project of the object [default: the caller's]
    #[arg(long, value_name = "ID")]
    target_project: Option<String>,
    /// The user who created the object [default: the caller]
    #[arg(long, value_name = "ID")]
    target_user: Option<String>,
}

impl Policy {
    pub(super) fn run(&self, common: &Common, output: Output) -> Result<(), Error> {
        if let Self::Sample = self {
            let rules = DEFAULTS.iter().map(|rule| {
                json!({
                    "rule": rule.name,
                    "check": rule.check,
                    "description": rule.what,
                    "routes": rule.asked,
                })
            });
            return Ok(output.print(&rules.collect::<Vec<_>>(), &sample())?);
        }
        let config = Layers::load(&common.sources(Vec::new())?)?.policy()?;
        let rules = identity::rules(config.as_deref())?;
        for warning in rules.warnings() {
            jeroboam_client::note!("jeroboam: warning: {warning}");
        }
        match self {
            Self::Check(check) => check.run(&rules, output),
            _ => list(&rules, output),
        }
    }
}

impl Check {
    fn run(&self, rules: &Rules, output: Output) -> Result<(), Error> {
        let (project, scope) = if self.system { ("", "all") } else { (self.project.as_str(), "") };
        let caller = api::Caller {
            project_id: project.to_owned(),
            system_scope: scope.to_owned(),
            user_id: self.user.clone(),
            roles: self.roles.clone(),
            ..api::Caller::default()
        }
        .with_implied_roles();
        let target = Target {
            project_id: self.target_project.as_deref().unwrap_or(project),
            user_id: self.target_user.as_deref().unwrap_or(&self.user),
            ..Target::default()
        };
        if let Some(rule) = self.rule.as_deref().filter(|rule| rules.rules().all(|(name, _)| name != *rule)) {
            jeroboam_client::note!("jeroboam: warning: there is no rule {rule}; see: jeroboam policy list");
        }
        match &self.rule {
            Some(rule) if rules.allows(&caller, rule, &target) => {
                Ok(output.print(&json!({"rule": rule, "allowed": true}), &format!("{rule}: allowed\n"))?)
            }
            Some(rule) => {
                output.print(&json!({"rule": rule, "allowed": false}), "")?;
                Err(Error::Refused(format!("{rule}: not allowed")))
            }
            None => {
                let asked = DEFAULTS.iter().filter(|rule| !rule.asked.is_empty());
                let allowed: Vec<_> =
                    asked.map(|rule| rule.name).filter(|rule| rules.allows(&caller, rule, &target)).collect();
                Ok(output
                    .print(&allowed, &allowed.iter().fold(String::new(), |all, rule| all + rule + "\n"))?)
            }
        }
    }
}

fn list(rules: &Rules, output: Output) -> Result<(), Error> {
    let mut lines = table(&["RULE", "CHECK", "FROM"]);
    let defaults = Rules::default();
    let default_rules: std::collections::BTreeMap<_, _> = defaults.rules().collect();
    let mut rows = Vec::new();
    for (name, check) in rules.rules() {
        let from = if default_rules.get(name) == Some(&check) { "default" } else { "file" };
        lines.add_row([name, &check, from]);
        rows.push(json!({"rule": name, "check": check, "source": from}));
    }
    Ok(output.print(&rows, &text(&lines))?)
}

fn sample() -> String {
    let mut text = String::from(
        "# Access policy in oslo.policy syntax. These are the defaults; uncomment a rule to change it.\n\
         # To see the effective rules: jeroboam --set api.policy=FILE policy list\n",
    );
    for rule in DEFAULTS {
        // Writing into a string does not fail.
        let asked = if rule.asked.is_empty() { String::new() } else { format!(" ({})", rule.asked) };
        write!(text, "\n# {}{asked}\n#\"{}\": \"{}\"\n", rule.what, rule.name, rule.check)
            .unwrap_or_default();
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sample_equals_the_defaults_commented_or_not() {
        let off = sample();
        let on: String = off
            .lines()
            .filter_map(|line| line.strip_prefix("#\""))
            .map(|rule| format!("\"{rule}\n"))
            .collect();
        assert_eq!(on.lines().count(), DEFAULTS.len());
        let default_rules = Rules::default();
        for text in [&off, &on] {
            let rules = Rules::with_file(text).unwrap();
            assert_eq!(rules.warnings(), [] as [&str; 0]);
            assert!(rules.rules().eq(default_rules.rules()));
        }
    }

    fn asked(arguments: &[&str]) -> Result<(), Error> {
        use clap::Parser;
        #[derive(Parser)]
        struct Line {
            #[command(flatten)]
            check: Check,
        }
        Line::parse_from([&["check"][..], arguments].concat()).check.run(&Rules::default(), Output::default())
    }

    #[test]
    fn policy_check_reports_allowed_and_denied_rules() {
        asked(&["cluster:create", "--role", "member"]).unwrap();
        asked(&["cluster:get", "--role", "member"]).unwrap();
        asked(&["quota:create", "--role", "admin", "--system"]).unwrap();
        asked(&["--role", "reader"]).unwrap();
        for refused in [
            ["cluster:create", "--role", "reader"].as_slice(),
            &["cluster:get", "--role", "reader", "--target-project", "another"],
            &["certificate:get", "--role", "reader", "--target-user", "another"],
            &["cluster:create", "--role", "admin", "--system"],
            &["quota:create", "--role", "admin", "--project", ""],
        ] {
            let told = asked(refused).unwrap_err().to_string();
            assert_eq!(told, format!("{}: not allowed", refused[0]));
        }
    }
}
