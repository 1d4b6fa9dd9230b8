//! `jeroboam secrets write-back` and `jeroboam secrets abandon`

use std::{
    fs,
    os::unix::fs::{MetadataExt as _, chown},
    path::Path,
};

use jeroboam_client::output::Output;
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

pub(super) fn write_back(common: &Common, given: Option<&Path>, output: Output) -> Result<(), Error> {
    let data_dir = common.running_directory()?;
    let KeyFile { path, text } = control::call(&data_dir, &Request::SecretsExport)?;
    let keyring = Keyring::read(&text).map_err(Error::failed)?;
    let no_file =
        || Error::Refused("this member's keys are from Barbican; name a file to write them to".to_owned());
    let path = given.or(path.as_deref()).ok_or_else(no_file)?;
    // A link stays a link.
    let path = &path.canonicalize().unwrap_or_else(|_| path.to_owned());
    let failed = || {
        Error::system(format!("failed to write {}; name another file, and copy that there", path.display()))
    };
    let present = encryption::read(path).ok();
    if present.is_none() && path.exists() {
        // The name of an earlier damaged file is not reused, because that may hold another key.
        let aside = path.with_added_extension("damaged");
        fs::hard_link(path, &aside)
            .map_err(Error::system(format!("failed to keep the file as {}", aside.display())))?;
    }
    let all = keyring.export(present.as_ref());
    private_file::replace(path, all.text().unwrap_or_default()).map_err(failed())?;
    // Root's file would be unreadable for the member.
    let member = data_dir.metadata().map_err(failed())?;
    if path.metadata().map_err(failed())?.uid() != member.uid() {
        chown(path, Some(member.uid()), Some(member.gid())).map_err(failed())?;
    }
    let names = keyring.names();
    let text =
        format!("wrote {} to {}; keep a copy away from the members\n", names.join(" and "), path.display());
    Ok(output.print(&json!({"file": path.to_string_lossy(), "keys": names}), &text)?)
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
