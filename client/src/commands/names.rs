//! Completes the names of objects in a shell.

use std::time::Duration;

use clap::{ArgMatches, FromArgMatches, Subcommand as _};
use serde_json::Value;

use super::{Command, connection::Connection, template::TEMPLATES, workload};
use crate::{
    Selection,
    api::{Request, printable},
};

/// Stands for the word at the cursor. No real argument can contain it.
const CURSOR: &str = "\0";
/// The shell waits meanwhile.
const TIMEOUT: Duration = Duration::from_secs(3);

/// Returns the names that complete the last word of `line`, a command line of `root`. There are none after
/// any failure.
pub(crate) fn complete<S: Selection + FromArgMatches>(
    root: clap::Command,
    line: &str,
) -> Option<Vec<String>> {
    let mut words = shlex::split(&format!("{line}{CURSOR}"))?;
    let last = std::mem::replace(words.last_mut()?, CURSOR.to_owned());
    let prefix = last.trim_end_matches(CURSOR);
    let matches = root.ignore_errors(true).try_get_matches_from(words).ok()?;
    let (group, inner) = matches.subcommand().filter(|(group, _)| Command::has_subcommand(group))?;
    let leaf = std::iter::successors(Some(inner), |matches| Some(matches.subcommand()?.1)).last()?;
    let (path, field) = source(group, leaf)?;
    let connection = Connection { retry_for: Duration::ZERO, ..Connection::from_arg_matches(leaf).ok()? };
    let api = connection.open(&S::from_arg_matches(leaf).ok()?).ok()?.api;
    let request = Request::get(&path).ok()?.timeout(TIMEOUT);
    let rows: Vec<Value> = api.list(&request, path.last()?).ok()?;
    let names = rows.iter().filter_map(|row| row[field].as_str());
    let is_offered = |name: &&str| name.starts_with(prefix) && !name.is_empty() && printable(name) == *name;
    Some(names.filter(is_offered).map(str::to_owned).collect())
}

/// Returns the path of the list for the argument at the cursor, and the field that names its objects.
fn source<'a>(group: &str, matches: &'a ArgMatches) -> Option<(Vec<&'a str>, &'static str)> {
    let value = |id: &str| matches.try_get_one::<String>(id).ok().flatten().map(String::as_str);
    let workloads = [workload::PODS, workload::SERVICES, workload::CONTROLLERS];
    Some(match matches.ids().map(clap::Id::as_str).find(|id| value(id) == Some(CURSOR))? {
        "cluster" => (vec!["clusters"], "name"),
        "template" => (vec![TEMPLATES], "name"),
        "container" => (vec!["containers"], "name"),
        "workload" => (vec![workloads.iter().find(|collection| collection.noun == group)?.path], "name"),
        "nodegroup" => (vec!["clusters", value("cluster")?, "nodegroups"], "name"),
        "snapshot" => (vec!["clusters", value("cluster")?, "snapshots"], "uuid"),
        _ => return None,
    })
}
