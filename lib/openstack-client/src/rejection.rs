//! The reasons for which Keystone refuses a service account, each with its remedy.

use std::path::PathBuf;

const ENABLE_DOMAIN: &str = "`openstack domain list` shows whether its domain is enabled";

/// Why an [`Account`](crate::Account) gets no token.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{}; {}", self.reason(), self.remedy())]
pub struct Rejection {
    /// The user's name, or else its ID.
    pub user: String,
    /// The kind of refusal.
    pub cause: Cause,
}

/// The refusals that can be told apart.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Cause {
    /// The password is wrong, the user is locked or missing, or it or its domain is disabled. Keystone hides
    /// which.
    Password {
        /// The file that has the password, unless it is in the configuration itself.
        file: Option<PathBuf>,
    },
    /// The password has expired, or must be changed before its first use.
    Expired,
    /// An administrator or the rule for inactive users has disabled the user.
    Disabled,
    /// The user can log in, but has no role in a scope, or that scope is disabled or missing.
    NoRole(Place),
}

/// The scope in which a role is missing, with its name or ID.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Place {
    /// The project of the account itself.
    OwnProject(String),
    /// A tenant's project.
    Project(String),
    /// A domain.
    Domain(String),
}

impl Cause {
    /// Classifies the message of a refused login with a password.
    pub(crate) fn of_message(message: &str, file: Option<PathBuf>) -> Self {
        if message.contains("password is expired") {
            Self::Expired
        } else if message.contains("account is disabled") {
            Self::Disabled
        } else {
            Self::Password { file }
        }
    }
}

impl Rejection {
    /// Returns what has happened.
    pub fn reason(&self) -> String {
        let user = &self.user;
        let detail = match &self.cause {
            Cause::Password { .. } => {
                "its password is wrong, or it is locked, or it or its domain is disabled".to_owned()
            }
            Cause::Expired => "its password has expired".to_owned(),
            Cause::Disabled => "it is disabled".to_owned(),
            Cause::NoRole(Place::OwnProject(project)) => {
                format!("it has no role in its project {project}, or that project is disabled")
            }
            Cause::NoRole(Place::Domain(domain)) => format!("it has no role on the domain {domain}"),
            Cause::NoRole(Place::Project(project)) => {
                return format!(
                    "the user {user} lacks the role member in the project {project}, or that project is disabled"
                );
            }
        };
        format!("Keystone rejected the credentials of the user {user}: {detail}")
    }

    /// Returns what an operator can do.
    pub fn remedy(&self) -> String {
        let user = &self.user;
        match &self.cause {
            Cause::Password { file: Some(file) } => format!(
                "put the right password into {}, or unlock the user with `openstack user set --enable {user}` \
                 and touch that file; {ENABLE_DOMAIN}",
                file.display()
            ),
            Cause::Password { file: None } => format!(
                "correct the configured password, or unlock the user with `openstack user set --enable {user}`; \
                 {ENABLE_DOMAIN}"
            ),
            Cause::Expired => format!(
                "an operator can run `openstack user set --ignore-password-expiry \
                 --ignore-change-password-upon-first-use {user}`"
            ),
            Cause::Disabled => format!("an operator can run `openstack user set --enable {user}`"),
            Cause::NoRole(Place::OwnProject(project)) => format!(
                "an operator can run `openstack role add --user {user} --project {project} service`, or \
                 `openstack project set --enable {project}`"
            ),
            Cause::NoRole(Place::Project(project)) => {
                format!("an operator can run `openstack role add --user {user} --project {project} member`")
            }
            Cause::NoRole(Place::Domain(domain)) => format!(
                "an operator can run `jeroboam setup`, or `openstack role add --user {user} --domain {domain} \
                 manager`"
            ),
        }
    }
}
