//! The keys for secrets: are they there, and for the member alone?

use super::Finding;
use crate::{
    barbican::{Shelf, Trouble, key_store},
    config::Config,
    sealing,
};

const ABOUT: &str = "secrets";

/// Looks at what the member would take.
pub(super) async fn look(config: &Config) -> Finding {
    match Shelf::of(config) {
        Ok(Some(shelf)) => in_barbican(config, &shelf).await,
        Ok(None) => in_file(config),
        Err(error) => Finding::mend(ABOUT, error, "name a file of certificates in PEM"),
    }
}

/// Looks at where the keys of bays' authorities are kept, if that is Barbican.
pub(super) async fn store(config: &Config) -> Option<Finding> {
    const ABOUT: &str = "certificate store";
    // Of a session that cannot be made `keystone` tells.
    let store = key_store(config).ok()??;
    Some(match store.references("jeroboam-doctor").await.map_err(Trouble::from) {
        Ok(_) => Finding::good(ABOUT, "Barbican shows its secrets to the user in [keystone]"),
        Err(trouble) => Finding::mend(ABOUT, trouble.found, trouble.cure),
    })
}

async fn in_barbican(config: &Config, shelf: &Shelf) -> Finding {
    let keeper = match shelf.keys().await {
        Ok(keeper) => keeper,
        Err(trouble) => return Finding::mend(ABOUT, trouble.found, trouble.cure),
    };
    let found = format!("Barbican gives {}", keeper.names().join(" and "));
    match sealing::unnamed(config) {
        None => Finding::good(ABOUT, found),
        Some(file) => {
            let file = file.display();
            Finding::note(ABOUT, format!("{found}, and nobody reads {file}"), format!("remove {file}, so that no disk here holds a key"))
        }
    }
}

fn in_file(config: &Config) -> Finding {
    let Some(file) = sealing::file(config) else {
        let found = "there is no key for secrets: bays made through this member have no authority";
        return Finding::mend(ABOUT, found, "jeroboam pki key FILE makes one; name the same on every member in secrets.key_file");
    };
    let keeper = match sealing::read(&file) {
        Ok(keeper) => keeper,
        Err(error) => return Finding::mend(ABOUT, error, "copy the file of another member"),
    };
    if sealing::exposed(&file).unwrap_or(true) {
        return Finding::mend(
            ABOUT,
            format!("everybody on this machine can read {}", file.display()),
            format!("chmod 600 {}", file.display()),
        );
    }
    Finding::good(ABOUT, format!("{} holds {}", file.display(), keeper.names().join(" and ")))
}
