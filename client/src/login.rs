//! Completes a cloud's settings with the flags, and with a password from the terminal. Horizon's
//! `clouds.yaml` has none.

use openstack_client::{Environment, Limits, Profile};

use crate::{Error, Selection, api::convert, environment, terminal};

/// Returns the environment, with the flags in place of their variables.
pub fn variables(selection: &dyn Selection) -> Environment {
    let mut variables: Environment = environment().collect();
    if let Some(region) = selection.region_name() {
        variables.insert("OS_REGION_NAME".to_owned(), region.to_owned());
    }
    variables
}

/// Like [`Profile::find`], but asks for a missing password, or says how to give it.
pub fn profile(name: Option<&str>, variables: &Environment) -> Result<Option<Profile>, Error> {
    find(name, variables, || {
        if terminal::is_attended() { terminal::read_secret("Password: ") } else { Ok(None) }
    })
}

fn find(
    name: Option<&str>,
    variables: &Environment,
    ask: impl FnOnce() -> std::io::Result<Option<String>>,
) -> Result<Option<Profile>, Error> {
    let profile = Profile::find(name, variables).map_err(convert)?;
    let Some(problem) = profile.as_ref().and_then(missing_password) else { return Ok(profile) };
    let with_password = |password: String| {
        let mut variables = variables.clone();
        variables.insert("OS_PASSWORD".to_owned(), password);
        Profile::find(name, &variables).map_err(convert)
    };
    // A trial shows whether a typed password would be used at all.
    let trial = with_password("any".to_owned())?;
    if trial.as_ref().and_then(missing_password).is_some() {
        return Err(Error::Usage(format!(
            "{problem}, and OS_PASSWORD is ignored while OS_AUTH_URL names another cloud"
        )));
    }
    match ask().map_err(Error::system("failed to read the password"))? {
        Some(password) => with_password(password),
        None => Err(Error::Usage(format!("{problem}; set OS_PASSWORD, or type the password on a terminal"))),
    }
}

/// Returns the error of a profile that lacks its password.
fn missing_password(profile: &Profile) -> Option<String> {
    let Err(openstack_client::Error::Settings(problem)) = profile.session(Limits::default()) else {
        return None;
    };
    ["clouds.yaml: password ", "OS_PASSWORD "]
        .iter()
        .any(|start| problem.starts_with(start))
        .then_some(problem)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_missing_password_that_would_be_used_is_asked_for() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, "clouds: {lab: {auth: {auth_url: 'http://lab', username: ann}}}").unwrap();
        let with = |name, value| {
            let pairs: [(&str, &str); 2] =
                [("OS_CLIENT_CONFIG_FILE", file.path().to_str().unwrap()), (name, value)];
            Environment::from(pairs.map(|(name, value)| (name.to_owned(), value.to_owned())))
        };
        let typed = find(None, &with("OS_CLOUD", "lab"), || Ok(Some("typed".to_owned()))).unwrap().unwrap();
        typed.session(Limits::default()).unwrap();
        assert!(
            find(None, &with("OS_CLOUD", "lab"), || Ok(None))
                .unwrap_err()
                .to_string()
                .contains("set OS_PASSWORD")
        );
        find(Some("lab"), &with("OS_PASSWORD", "set"), || panic!("asked")).unwrap();
        let error = find(Some("lab"), &with("OS_AUTH_URL", "http://other"), || panic!("asked")).unwrap_err();
        assert!(error.to_string().contains("names another cloud"));
    }
}
