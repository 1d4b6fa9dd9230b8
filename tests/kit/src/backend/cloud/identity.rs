//! Keystone: logins, the validation of tokens, and the rules for trusts.
//!
//! A user has its `roles` in its `project_id`, and on its domain. An assignment sets those, and is listed by
//! its path in `assignments`.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::{Cloud, CloudRequest, PROJECT, Quirk, Service::Keystone, catalog, response::Reply, text};
use crate::backend::{
    Outcome,
    world::{done, looked, unchanged},
};

pub(super) const UNAUTHORIZED: &str = "The request you have made requires authentication.";

/// The scope of a token.
#[derive(Clone, Copy, Debug)]
pub enum Scope<'a> {
    /// The project with this ID and name.
    Project(&'a str),
    /// The default domain.
    Domain,
    /// The whole cloud.
    System,
}

/// Returns Keystone's description of a token. Its times are far in the future, because the fake does not read
/// the wall clock.
pub fn describe_token(user: &str, scope: Scope<'_>, roles: &[&str]) -> Value {
    let domain = json!({"id": "default", "name": "Default"});
    let mut token = json!({
        "methods": ["password"],
        "issued_at": "2100-01-01T00:00:00.000000Z",
        "expires_at": "2100-01-01T01:00:00.000000Z",
        "user": {"id": user, "name": user, "domain": domain},
        "roles": roles.iter().map(|role| json!({
            "id": format!("id-of-{role}"),
            "name": role,
        })).collect::<Value>(),
    });
    match scope {
        Scope::Project(id) => token["project"] = json!({"id": id, "name": id, "domain": domain}),
        Scope::Domain => token["domain"] = domain,
        Scope::System => token["system"] = json!({"all": true}),
    }
    token
}

/// The valid tokens.
#[derive(Clone, Debug)]
pub struct Identity {
    /// The lifetime of the tokens that logins get, in seconds; less than a day.
    pub lifetime_s: u64,
    /// Whether unrestricted application credentials may not use trusts either, as after the fix for
    /// CVE-2026-43000.
    pub forbids_trusts: bool,
    /// Whether any login with a trust succeeds, as the user `conductor`. A real Keystone beside this one may
    /// have created the trust.
    pub accepts_any_trust: bool,
    /// The number of failed logins in a row that lock a user without the exemption.
    pub lockout: Option<u32>,
    /// By user ID, the failed logins since the last success.
    pub failed_logins: BTreeMap<String, u32>,
    /// Whether the passwords of all users without the exemption have expired.
    pub passwords_have_expired: bool,
    /// Each token's description, and its expiry on the run's clock.
    tokens: BTreeMap<String, (Value, u64)>,
    issued: u64,
}

impl Default for Identity {
    fn default() -> Self {
        Self {
            lifetime_s: 3600,
            forbids_trusts: false,
            accepts_any_trust: false,
            lockout: None,
            failed_logins: BTreeMap::new(),
            passwords_have_expired: false,
            tokens: BTreeMap::new(),
            issued: 0,
        }
    }
}

impl Identity {
    /// Makes a token valid without a login, until it is revoked.
    pub fn add_token(&mut self, token: &str, description: Value) {
        self.tokens.insert(token.to_owned(), (description, u64::MAX));
    }

    /// Revokes one token.
    pub fn revoke_token(&mut self, token: &str) {
        self.tokens.remove(token);
    }

    /// Revokes all tokens.
    pub fn revoke(&mut self) {
        self.tokens.clear();
    }

    /// Returns the number of successful logins.
    pub fn issued(&self) -> u64 {
        self.issued
    }

    pub(super) fn find(&self, token: &str, now: u64) -> Option<Value> {
        self.tokens.get(token).filter(|(_, expiry)| *expiry > now).map(|(description, _)| description.clone())
    }
}

impl Cloud {
    /// Changes a user's password, which revokes its tokens.
    pub fn set_password(&mut self, user: &str, password: &str) {
        if let Some(found) = self.resources.find_mut("users", user) {
            found["password"] = password.into();
        }
        self.identity.tokens.retain(|_, (token, _)| token["user"]["id"] != user);
    }

    /// Applies `[security_compliance]` to a login with a password, and returns the message of a refusal.
    fn check_password(&mut self, given: &Value) -> Option<&'static str> {
        let user = self.referenced("users", given)?.clone();
        let is_exempt = |option: &str| user["options"][option] == true;
        let failures = self.identity.failed_logins.entry(text(&user, "id").to_owned()).or_default();
        let is_locked = self.identity.lockout.is_some_and(|limit| *failures >= limit);
        if (is_locked && !is_exempt("ignore_lockout_failure_attempts"))
            || user["password"] != given["password"]
        {
            *failures += 1;
            return Some(UNAUTHORIZED);
        }
        *failures = 0;
        let has_expired = self.identity.passwords_have_expired && !is_exempt("ignore_password_expiry");
        has_expired.then_some("The password is expired and needs to be changed for user.")
    }

    pub(super) fn log_in(&mut self, request: &CloudRequest) -> Reply {
        if let Some(message) = self.check_password(&request.body["auth"]["identity"]["password"]["user"]) {
            return Keystone.error(401, message);
        }
        let Some(mut token) = self.authenticate(&request.body["auth"]) else {
            return Keystone.error(401, UNAUTHORIZED);
        };
        let life = self.identity.lifetime_s;
        token["expires_at"] =
            format!("2100-01-01T{:02}:{:02}:{:02}.000000Z", life / 3600, life / 60 % 60, life % 60).into();
        self.identity.issued += 1;
        let secret = format!("token-{}", self.identity.issued);
        let expiry = self.pace.now.saturating_add(life * 1_000_000_000);
        self.identity.tokens.insert(secret.clone(), (token.clone(), expiry));
        let (mut response, effect) = self.show_token(token, request);
        response.status = 201;
        response.token = Some(secret);
        (response, effect)
    }

    fn authenticate(&self, auth: &Value) -> Option<Value> {
        let method = auth["identity"]["methods"][0].as_str()?;
        let given = &auth["identity"][method];
        let scope = &auth["scope"];
        match method {
            _ if self.identity.accepts_any_trust && scope.get("OS-TRUST:trust").is_some() => {
                self.scoped(self.resources.find("users", "conductor")?, &json!({"project": {"id": PROJECT}}))
            }
            "password" => {
                let user = self.referenced("users", &given["user"])?;
                self.scoped(user, scope).filter(|_| user["password"] == given["user"]["password"])
            }
            "token" => self.scoped(
                self.referenced("users", &self.identity.find(text(given, "id"), self.pace.now)?["user"])?,
                scope,
            ),
            // It has a scope of its own, and Keystone rejects any other.
            "application_credential" if scope.is_null() => {
                let credential = self
                    .referenced("application_credentials", given)
                    .filter(|found| found["secret"] == given["secret"])?;
                let user = self.resources.find("users", text(credential, "user_id"))?;
                let mut token = self.scoped(user, &json!({"project": {"id": user["project_id"]}}))?;
                token["application_credential"] =
                    json!({"id": credential["id"], "restricted": credential["unrestricted"] != true});
                Some(token)
            }
            _ => None,
        }
    }

    /// Finds a resource by `{"id": …}`, or by `{"name": …, "domain": …}`.
    fn referenced(&self, kind: &'static str, reference: &Value) -> Option<&Value> {
        if let Some(id) = reference["id"].as_str() {
            return self.resources.find(kind, id);
        }
        let domain = if kind == "domains" {
            &Value::Null
        } else {
            &self.referenced("domains", &reference["domain"])?["id"]
        };
        self.resources
            .list(kind)
            .iter()
            .find(|found| found["name"] == reference["name"] && found["domain_id"] == *domain)
    }

    /// Describes a user's token, unless the user has no role in the scope.
    fn scoped(&self, user: &Value, scope: &Value) -> Option<Value> {
        let roles: Vec<&str> =
            user["roles"].as_array().into_iter().flatten().filter_map(Value::as_str).collect();
        let mut token = describe_token("", Scope::System, &roles);
        let domain = self.resources.find("domains", text(user, "domain_id"))?;
        token["user"] = json!({"id": user["id"], "name": user["name"], "domain": domain});
        token.as_object_mut()?.remove("system");
        match scope
            .as_object()
            .and_then(|scope| scope.iter().next())
            .map(|(kind, reference)| (kind.as_str(), reference))
        {
            None => token["roles"] = json!([]),
            Some(("project", reference)) => {
                let project = self
                    .referenced("projects", reference)
                    .filter(|project| project["id"] == user["project_id"] && project["enabled"] != false)?;
                token["project"] = json!({"id": project["id"], "name": project["name"], "domain": domain});
            }
            Some(("domain", reference)) => {
                token["domain"] =
                    self.referenced("domains", reference).filter(|found| *found == domain)?.clone()
            }
            Some(("OS-TRUST:trust", reference)) => {
                let trust = self
                    .referenced("trusts", reference)
                    .filter(|trust| trust["trustee_user_id"] == user["id"])?;
                let trustor = self.resources.find("users", text(trust, "trustor_user_id"))?;
                token = self.scoped(trustor, &json!({"project": {"id": trust["project_id"]}}))?;
                token["OS-TRUST:trust"] = json!({"id": trust["id"]});
                token["roles"] = trust["roles"].clone();
            }
            Some(_) => return None,
        }
        Some(token)
    }

    fn show_token(&self, mut token: Value, request: &CloudRequest) -> Reply {
        let is_scoped = ["project", "domain", "system"].iter().any(|scope| token.get(scope).is_some());
        if is_scoped && request.parameter("nocatalog").is_none() {
            token["catalog"] = catalog::render(self, request.header("host"), text(&token["project"], "id"));
        }
        looked(json!({"token": token}))
    }

    pub(super) fn keystone(&mut self, request: &CloudRequest, caller: &Value) -> Option<Reply> {
        let forbidden = |action| {
            Keystone.error(403, &format!("You are not authorized to perform the requested action: {action}."))
        };
        let subject = self.identity.find(request.header("x-subject-token"), self.pace.now);
        if let Some(refusal) =
            std::iter::once(caller).chain(&subject).find_map(|token| self.refuse_disabled(token))
        {
            return Some(refusal);
        }
        let credential = &caller["application_credential"];
        Some(match (request.method(), &request.path()[..]) {
            ("GET", ["auth", "tokens"]) => match subject {
                Some(subject)
                    if has_access_rules(&subject)
                        && request.header("openstack-identity-access-rules").is_empty() =>
                {
                    Keystone.not_found("The token")
                }
                Some(subject) if may_validate(caller, &subject) => self.show_token(subject, request),
                Some(_) => forbidden("identity:validate_token"),
                None => Keystone.not_found("The token"),
            },
            ("GET", ["auth", "projects"]) if self.quirks.contains(&Quirk::NoProjectList) => {
                forbidden("identity:get_auth_projects")
            }
            ("GET", ["auth", "projects"]) => looked(json!({"projects": self.projects_of(caller)})),
            ("PATCH", ["users", _])
                if self.quirks.contains(&Quirk::NoDomainManager) && !has_role(caller, "admin") =>
            {
                forbidden("identity:update_user")
            }
            (_, ["OS-TRUST", ..])
                if !credential.is_null()
                    && (credential["restricted"] == true || self.identity.forbids_trusts) =>
            {
                forbidden("identity:create_trust")
            }
            (
                _,
                [kind, target, "users", user, "roles", role]
                | ["OS-INHERIT", kind, target, "users", user, "roles", role, _],
            ) => self.assignment(request, (*kind == "projects").then_some(*target), user, role)?,
            _ => return None,
        })
    }

    /// The token of a disabled project gets 404 on every route, and not 401.
    fn refuse_disabled(&self, token: &Value) -> Option<Reply> {
        let id = text(&token["project"], "id");
        let is_disabled = self.resources.find("projects", id)?["enabled"] == false;
        is_disabled.then(|| {
            Keystone.error(404, &format!("Unable to validate token because project {id} is disabled"))
        })
    }

    /// An inherited role lists every project, although a user can only log in to its own.
    fn projects_of(&self, caller: &Value) -> Vec<Value> {
        let user = format!("/users/{}/", text(&caller["user"], "id"));
        let mut assignments = self.resources.list("assignments").iter().filter_map(Value::as_str);
        let inherits = assignments.any(|path| path.starts_with("OS-INHERIT") && path.contains(&user));
        let projects =
            if inherits { self.resources.list("projects") } else { std::slice::from_ref(&caller["project"]) };
        projects.iter().map(|project| json!({"id": project["id"], "enabled": true})).collect()
    }

    fn assignment(
        &mut self,
        request: &CloudRequest,
        project: Option<&str>,
        user: &str,
        role: &str,
    ) -> Option<Reply> {
        let path = Value::from(request.path().join("/"));
        if self.resources.list("assignments").contains(&path) {
            return Some(unchanged(204, Value::Null));
        }
        let role = self.resources.find("roles", role).filter(|_| request.method() == "PUT")?["name"].clone();
        let found = self.resources.find_mut("users", user)?;
        found["roles"] = found["roles"].as_array().into_iter().flatten().cloned().chain([role]).collect();
        if let Some(project) = project {
            found["project_id"] = project.into();
        }
        self.resources.all("assignments").push(path);
        Some(done(204, Value::Null, Outcome::Made, user.to_owned()))
    }
}

pub(super) fn has_role(token: &Value, name: &str) -> bool {
    token["roles"].as_array().into_iter().flatten().any(|role| text(role, "name").eq_ignore_ascii_case(name))
}

pub(super) fn has_access_rules(token: &Value) -> bool {
    token["application_credential"]["access_rules"].is_array()
}

/// By Keystone's policy, an impersonating trustee is not the subject of its token.
fn may_validate(caller: &Value, subject: &Value) -> bool {
    let is_service = has_role(caller, "admin") || has_role(caller, "service");
    is_service || (caller["user"]["id"] == subject["user"]["id"] && caller.get("OS-TRUST:trust").is_none())
}
