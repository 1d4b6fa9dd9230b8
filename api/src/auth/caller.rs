//! The identity behind a token.

use openstack_client::AccessRule;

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
    /// Whether the token is from an application credential.
    pub is_application: bool,
    /// Whether it must not lead to lasting rights: that of a trust, or of an application credential that is
    /// restricted or has access rules.
    pub is_limited: bool,
    /// The only requests that its application credential may send, if that has such rules.
    pub access_rules: Option<Vec<AccessRule>>,
}

/// This service's type in the catalog, which access rules name.
const SERVICE_TYPE: &str = "container-infra";

impl Caller {
    /// Whether the caller has `role`, ignoring case.
    pub fn has(&self, role: &str) -> bool {
        self.roles.iter().any(|has| has.eq_ignore_ascii_case(role))
    }

    /// Whether its access rules permit this request.
    pub(crate) fn may_send(&self, method: &str, path: &str) -> bool {
        let permits = |rule: &AccessRule| rule.permits(SERVICE_TYPE, method, path);
        self.access_rules.as_ref().is_none_or(|rules| rules.iter().any(permits))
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
