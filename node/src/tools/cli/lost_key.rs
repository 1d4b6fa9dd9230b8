//! `jeroboam secrets write-back` and `jeroboam secrets abandon`

use std::{
    fs, io,
    os::unix::fs::{MetadataExt as _, lchown},
    path::{Path, PathBuf},
};

use jeroboam_client::output::Output;
use rustix::{
    process::geteuid,
    thread::{Gid, Uid, set_thread_gid, set_thread_groups, set_thread_uid},
};
use secrets::Keyring;
use serde_json::json;

use super::Common;
use crate::{
    Error,
    base::private_file,
    server::{
        control::{self, Abandoned, KeyFile, Request},
        encryption,
    },
    tools::import::printable,
};

/// The most links that are followed, and the most damaged files that are kept.
const LIMIT: u32 = 40;

pub(super) fn write_back(common: &Common, given: Option<&Path>, output: Output) -> Result<(), Error> {
    let data_dir = common.running_directory()?;
    let KeyFile { path: own, text } = control::call(&data_dir, &Request::SecretsExport)?;
    let keyring = Keyring::read(&text).map_err(Error::failed)?;
    let member = data_dir.metadata().map_err(Error::system(data_dir.display().to_string()))?;
    let no_file =
        || Error::Refused("this member's keys are from Barbican; name a file to write them to".to_owned());
    let path = given.or(own.as_deref()).ok_or_else(no_file)?;
    let is_own = own.as_ref().is_some_and(|own| std::path::absolute(path).is_ok_and(|path| path == *own));
    let failed =
        || Error::system(format!("failed to write {}; name a file with `write-back FILE`", path.display()));
    // The member has chosen this path, so root must not write there with more rights than the member has.
    if given.is_none() && geteuid().is_root() {
        become_owner_of(&member).map_err(failed())?;
    }
    let target = follow_links(path);
    let present = encryption::read(&target).ok();
    let is_damaged = present.is_none() && target.exists();
    if is_damaged && !is_own {
        return Err(Error::Refused(format!(
            "{} exists and holds no master key; nothing was written",
            path.display()
        )));
    }
    let aside = is_damaged.then(|| keep_aside(&target)).transpose().map_err(failed())?;
    let all = keyring.export(present.as_ref());
    private_file::replace(&target, all.text().unwrap_or_default()).map_err(failed())?;
    if is_own && geteuid().is_root() {
        lchown(&target, Some(member.uid()), Some(member.gid())).map_err(failed())?;
    }
    let names = keyring.names();
    let mut text =
        format!("wrote {} to {}; keep a copy away from the members\n", names.join(" and "), path.display());
    text.extend(aside.iter().map(|aside| format!("the damaged file is now {}\n", aside.display())));
    Ok(output.print(&json!({"file": path.to_string_lossy(), "keys": names}), &text)?)
}

fn become_owner_of(directory: &fs::Metadata) -> io::Result<()> {
    set_thread_groups(&[])?;
    set_thread_gid(Gid::from_raw(directory.gid()))?;
    Ok(set_thread_uid(Uid::from_raw(directory.uid()))?)
}

/// A link stays a link, also if its target is gone: the operator may keep the key off this disk.
fn follow_links(path: &Path) -> PathBuf {
    let mut path = path.to_owned();
    for _ in 0..LIMIT {
        let Ok(target) = path.read_link() else { break };
        path = path.with_file_name("").join(target);
    }
    path
}

/// Gives a file a second name. That of an earlier damaged file is not reused, because it may hold another key.
fn keep_aside(path: &Path) -> io::Result<PathBuf> {
    let name = |number| {
        path.with_added_extension(if number == 1 {
            "damaged".to_owned()
        } else {
            format!("damaged-{number}")
        })
    };
    let aside = (1..=LIMIT).map(name).find(|aside| !aside.exists()).ok_or(io::ErrorKind::AlreadyExists)?;
    fs::hard_link(path, &aside)?;
    Ok(aside)
}

pub(super) fn abandon(common: &Common, file: &Path, confirmed: bool, output: Output) -> Result<(), Error> {
    let text = input::read(file).map_err(Error::failed)?;
    let keyring =
        Keyring::read(&text).map_err(|error| Error::Keys(format!("{}: {error}", file.display())))?;
    let request = Request::SecretsAbandon { to: keyring.name(), confirmed };
    let abandoned: Abandoned = control::call(&common.running_directory()?, &request)?;
    let Abandoned { from, to, total, clusters } = &abandoned;
    let mut text = format!("clusters whose secrets only the lost key {from} opens: {total}\n");
    text.extend(clusters.iter().map(|cluster| format!("  {}\n", printable(cluster))));
    text += &if confirmed {
        format!("the active key is now {to}; give {} to every member, and restart them\n", file.display())
    } else {
        "nothing was changed; to accept the loss, run this again with --yes\n".to_owned()
    };
    let mut document = json!(abandoned);
    document["changed"] = confirmed.into();
    Ok(output.print(&document, &text)?)
}
