//! A static token file: authentication without Keystone, for first steps, tests and demos.
//!
//! ```toml
//! [[token]]
//! token = "any secret text"       # or: sha256 = "<64 hex digits>" of it, so that the file holds no secret
//! project_id = "demo"
//! user_id = "alice"
//! roles = ["member"]              # admin ⊃ manager ⊃ member ⊃ reader
//! ```
//! Tokens are stored and looked up by their SHA-256, so lookup timing reveals nothing about them.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use rustc_hash::FxHashMap;
use serde::Deserialize;
use sha2::{Digest, Sha256};

use super::{Caller, policy::Policy};

/// The longest accepted token, in bytes.
const TOKEN_MAX: usize = 8 * 1024;

/// An unusable token file.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The file is not TOML of the expected form.
    #[error("line {line}: {reason}")]
    Form {
        /// The line, from 1.
        line: usize,
        /// The reason.
        reason: String,
    },
    /// An entry is invalid.
    #[error("token {number} of the token file: {reason}")]
    Entry {
        /// Its position, from 1.
        number: usize,
        /// The reason.
        reason: &'static str,
    },
}

/// A set of static tokens.
#[derive(Debug, Default)]
pub struct Tokens {
    callers: FxHashMap<[u8; 32], Arc<Caller>>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct File {
    #[serde(default)]
    token: Vec<Entry>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Entry {
    token: Option<String>,
    sha256: Option<String>,
    project_id: String,
    user_id: String,
    #[serde(default)]
    roles: Vec<String>,
}

impl Tokens {
    /// Reads a token file.
    ///
    /// # Errors
    /// The error names the invalid line or entry.
    pub fn parse(text: &str) -> Result<Self, Error> {
        let file: File = toml::from_str(text).map_err(|error| {
            // The parser's full message would print the line, and the token with it.
            let (line, hint) = input::locate(text, error.span().map_or(0, |span| span.start));
            Error::Form { line, reason: format!("{}{hint}", error.message()) }
        })?;
        let mut callers = FxHashMap::default();
        for (position, entry) in file.token.into_iter().enumerate() {
            let wrong = |reason| Error::Entry { number: position + 1, reason };
            // HTTP removes the white space around a header's value.
            let digest = match (entry.token.as_deref().map(str::trim), &entry.sha256) {
                (Some(token), None) if token.is_empty() || token.len() > TOKEN_MAX => {
                    return Err(wrong("the token is empty or too long"));
                }
                (Some(token), None) => digest(token),
                (None, Some(hex)) => {
                    unhex(hex).ok_or_else(|| wrong("sha256 must be 64 hexadecimal digits"))?
                }
                _ => return Err(wrong("give either token or sha256")),
            };
            if entry.project_id.is_empty()
                || entry.user_id.is_empty()
                || [&entry.project_id, &entry.user_id].iter().any(|id| id.contains('\0'))
            {
                return Err(wrong("project_id and user_id must not be empty"));
            }
            let roles = entry
                .roles
                .iter()
                .flat_map(|roles| roles.split(','))
                .map(|role| role.trim().to_owned())
                .collect();
            let caller =
                Caller { project_id: entry.project_id, user_id: entry.user_id, roles, ..Caller::default() };
            if callers.insert(digest, Arc::new(caller.with_implied_roles())).is_some() {
                return Err(wrong("duplicate token"));
            }
        }
        Ok(Self { callers })
    }

    /// Returns the caller for a token.
    pub(crate) fn caller(&self, token: &str) -> Option<Arc<Caller>> {
        if token.len() > TOKEN_MAX {
            return None;
        }
        self.callers.get(&digest(token)).cloned()
    }

    /// Returns the roles that have no effect: they imply no other role, and no rule of `policy` names them.
    pub fn unknown_roles(&self, policy: &Policy) -> BTreeSet<&str> {
        let implies = |role: &str| {
            Caller { roles: vec![role.to_owned()], ..Caller::default() }.with_implied_roles().has("reader")
        };
        let roles = self.callers.values().flat_map(|caller| &caller.roles).map(String::as_str);
        roles.filter(|role| !role.is_empty() && !implies(role) && !policy.names_role(role)).collect()
    }

    /// Returns a digest that is equal for two files with the same tokens, users and roles.
    pub fn fingerprint(&self) -> [u8; 32] {
        let mut all = Sha256::new();
        for (token, caller) in BTreeMap::from_iter(&self.callers) {
            let roles = BTreeSet::from_iter(&caller.roles);
            all.update(token);
            all.update(format!("{:?} {:?} {roles:?}", caller.project_id, caller.user_id));
        }
        all.finalize().into()
    }

    /// Returns the number of tokens.
    pub fn len(&self) -> usize {
        self.callers.len()
    }

    /// Whether there are no tokens.
    pub fn is_empty(&self) -> bool {
        self.callers.is_empty()
    }
}

fn digest(token: &str) -> [u8; 32] {
    Sha256::digest(token.as_bytes()).into()
}

fn unhex(text: &str) -> Option<[u8; 32]> {
    let mut bytes = [0; 32];
    let digits: Vec<u32> = text.chars().map(|char| char.to_digit(16)).collect::<Option<_>>()?;
    if digits.len() != 64 {
        return None;
    }
    for (byte, pair) in bytes.iter_mut().zip(digits.as_chunks::<2>().0) {
        *byte = pair
            .iter()
            .try_fold(0_u8, |byte, digit| u8::try_from(*digit).ok().map(|digit| byte << 4 | digit))?;
    }
    Some(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn plain_and_hashed_tokens_are_known() {
        let text = r#"
            [[token]]
            token = "secret"
            project_id = "p"
            user_id = "u"
            roles = ["member"]
            [[token]]
            sha256 = "1a06df824ed741b53c785079a6347f00eec5af82f9850775409ca69dff4068a6"
            project_id = "q"
            user_id = "v"
        "#;
        let tokens = Tokens::parse(text).unwrap();
        assert_eq!(tokens.len(), 2);
        assert_eq!(tokens.caller("secret").unwrap().project_id, "p");
        assert_eq!(tokens.caller("hashed").unwrap().user_id, "v");
        assert!(tokens.caller("other").is_none());
        assert!(tokens.caller(&"x".repeat(10_000)).is_none());
    }

    #[test]
    fn stray_white_space_and_roles_in_one_string_lock_no_user_out() {
        let roles = |token: &str, roles: &str| {
            let tokens = Tokens::parse(&format!(
                "[[token]]\ntoken = {token:?}\nproject_id = 'p'\nuser_id = 'u'\nroles = [{roles}]"
            ))
            .unwrap();
            tokens.caller("secret").unwrap().roles.clone()
        };
        let clean = roles("secret", "'member', 'audit'");
        for (token, given) in [("secret ", "'member, audit'"), ("\tsecret\n", "'member ', ' audit'")] {
            assert_eq!(roles(token, given), clean, "{token:?} {given}");
        }
    }

    #[test]
    fn a_role_is_unknown_unless_it_is_built_in_or_in_the_policy() {
        let tokens = Tokens::parse(
            "[[token]]\ntoken='a'\nproject_id='p'\nuser_id='u'\nroles=['Manager', 'membr', 'audit', 'ops']",
        )
        .unwrap();
        assert_eq!(Vec::from_iter(tokens.unknown_roles(&Policy::default())), ["audit", "membr", "ops"]);
        let policy = Policy::with_file("cluster:get: role:Audit or not roles:ops").unwrap();
        assert_eq!(Vec::from_iter(tokens.unknown_roles(&policy)), ["membr"]);
    }

    #[test]
    fn invalid_token_entries_give_clear_errors() {
        for (text, word) in [
            ("[[token]]\nproject_id='p'\nuser_id='u'", "either"),
            ("[[token]]\ntoken='a'\nsha256='b'\nproject_id='p'\nuser_id='u'", "either"),
            ("[[token]]\nsha256='xyz'\nproject_id='p'\nuser_id='u'", "hexadecimal"),
            ("[[token]]\ntoken=''\nproject_id='p'\nuser_id='u'", "empty"),
            ("[[token]]\ntoken='a'\nproject_id=''\nuser_id='u'", "empty"),
            (
                "[[token]]\ntoken='a'\nproject_id='p'\nuser_id='u'\n[[token]]\ntoken='a'\nproject_id='p'\nuser_id='u'",
                "duplicate token",
            ),
            ("[[token]]\ntoken='a'\nproject_id='p'\nuser_id='u'\nrole='x'", "unknown field"),
            ("[[token]]\ntoken=“hunter2”", "typographic quotes"),
        ] {
            let error = Tokens::parse(text).unwrap_err().to_string();
            assert!(error.contains(word) && !error.contains("hunter2"), "{error}");
        }
    }
}
