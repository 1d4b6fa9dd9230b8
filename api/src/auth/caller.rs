//! The identity behind a token.

/// An authenticated caller. Fields that the token lacks are empty.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Caller {
    /// The Keystone project's id; empty unless the token is project-scoped.
    pub project_id: String,
    /// The project's name.
    pub project_name: String,
    /// The id of the project's domain.
    pub project_domain_id: String,
    /// The name of the project's domain.
    pub project_domain_name: String,
    /// The Keystone user's id.
    pub user_id: String,
    /// The user's name.
    pub user_name: String,
    /// The id of the user's domain.
    pub user_domain_id: String,
    /// The name of the user's domain.
    pub user_domain_name: String,
    /// The domain of a domain-scoped token.
    pub domain_id: String,
    /// `all` for a system-scoped token.
    pub system_scope: String,
    /// Role names in the token's scope, including implied roles.
    pub roles: Vec<String>,
    /// Whether the project is Keystone's admin project; `None` if Keystone has none configured.
    pub is_admin_project: Option<bool>,
    /// The trust of a trust-scoped token.
    pub trust_id: String,
}

impl Caller {
    /// Whether the caller has `role`, ignoring case.
    pub fn has(&self, role: &str) -> bool {
        self.roles.iter().any(|has| has.eq_ignore_ascii_case(role))
    }

    /// Adds implied roles, as Keystone does: admin ⊃ manager ⊃ member ⊃ reader.
    #[must_use]
    pub fn with_implied_roles(mut self) -> Self {
        for (greater, smaller) in [("admin", "manager"), ("manager", "member"), ("member", "reader")] {
            if self.has(greater) && !self.has(smaller) {
                self.roles.push(smaller.to_owned());
            }
        }
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn higher_roles_imply_lower_ones() {
        let caller =
            |role: &str| Caller { roles: vec![role.to_owned()], ..Caller::default() }.with_implied_roles();
        assert!(caller("admin").has("reader") && caller("Admin").has("admin"));
        assert!(caller("manager").has("reader") && !caller("manager").has("admin"));
        assert!(caller("member").has("reader") && !caller("member").has("admin"));
        assert!(!caller("reader").has("member"));
        assert!(!Caller::default().with_implied_roles().has("reader"));
    }
}
