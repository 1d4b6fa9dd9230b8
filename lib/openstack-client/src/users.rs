//! Keystone's users that no person logs in as, and their exemption from the cloud's rules for passwords.

use std::collections::BTreeMap;

use http::{Method, StatusCode};
use input::percent::encoded;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::{
    error::Error,
    ident::segment,
    page,
    session::{Session, Target, ensure_success, invalid_response},
    transport::HttpResponse,
};

const TARGET: Target = Target::KEYSTONE;

/// The options that exempt a user from `[security_compliance]`. The last one is the youngest (Ussuri).
const EXEMPTIONS: [&str; 4] = [
    "ignore_change_password_upon_first_use",
    "ignore_password_expiry",
    "ignore_lockout_failure_attempts",
    "ignore_user_inactivity",
];

/// A user, as Keystone shows it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub struct Record {
    /// Its ID.
    pub id: String,
    /// Its name.
    pub name: String,
    options: BTreeMap<String, Value>,
}

impl Record {
    /// Returns the exemptions that nobody has decided on. An operator may have turned one off on purpose.
    pub fn open_exemptions(&self) -> Vec<&'static str> {
        EXEMPTIONS.into_iter().filter(|option| !self.options.contains_key(*option)).collect()
    }

    /// Whether the date of its password's expiry counts. Keystone stores and shows one for exempt users too.
    pub fn can_expire(&self) -> bool {
        self.options.get("ignore_password_expiry") != Some(&Value::Bool(true))
    }

    /// Whether failed logins can lock the user, if the cloud has that rule.
    pub fn can_be_locked(&self) -> bool {
        self.options.get("ignore_lockout_failure_attempts") != Some(&Value::Bool(true))
    }
}

pub(crate) fn path(id: &str) -> Result<String, Error> {
    let id = segment(id).ok_or_else(|| invalid_response(TARGET.name, "a user has no id"))?;
    Ok(format!("/users/{id}"))
}

/// Reads a user. Every user may read itself.
///
/// # Errors
/// Fails if the request to Keystone fails.
pub async fn show(session: &Session, id: &str) -> Result<Option<Record>, Error> {
    session.find(TARGET, &path(id)?, "user").await
}

/// Lists the users of a domain.
///
/// # Errors
/// Fails if the request to Keystone fails.
pub async fn of_domain(session: &Session, domain: &str) -> Result<Vec<Record>, Error> {
    page::all(session, TARGET, &format!("/users?domain_id={}", encoded(domain)), "users").await
}

/// Creates a user with all exemptions, and returns Keystone's description of it.
///
/// # Errors
/// Fails if the request to Keystone fails.
pub async fn create(session: &Session, fields: Value) -> Result<Record, Error> {
    let response = write_exempt(session, Method::POST, "/users", fields).await?;
    crate::session::read_at(TARGET.name, &ensure_success(TARGET.name, response)?, "user")
}

/// Gives a user its [open exemptions](Record::open_exemptions). A password that has expired works again.
///
/// # Errors
/// Fails if the request to Keystone fails.
pub async fn exempt(session: &Session, user: &Record) -> Result<(), Error> {
    let path = path(&user.id)?;
    let response = write(session, Method::PATCH, &path, json!({}), &user.open_exemptions()).await?;
    ensure_success(TARGET.name, response).map(drop)
}

pub(crate) async fn write_exempt(
    session: &Session,
    method: Method,
    path: &str,
    fields: Value,
) -> Result<HttpResponse, Error> {
    write(session, method, path, fields, &EXEMPTIONS).await
}

async fn write(
    session: &Session,
    method: Method,
    path: &str,
    fields: Value,
    options: &[&str],
) -> Result<HttpResponse, Error> {
    let body = |options: &[&str]| {
        let mut user = fields.as_object().cloned().unwrap_or_default();
        user.insert("options".to_owned(), options.iter().map(|option| (*option, true)).collect());
        json!({ "user": user })
    };
    let response = session.ask(TARGET, method.clone(), path, Some(&body(options)), &[]).await?;
    match options.split_last() {
        // An older Keystone names the option that it lacks.
        Some((youngest, older))
            if response.status == StatusCode::BAD_REQUEST && response.message().contains(youngest) =>
        {
            session.ask(TARGET, method, path, Some(&body(older)), &[]).await
        }
        _ => Ok(response),
    }
}
