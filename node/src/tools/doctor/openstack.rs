//! Checks that the `[drivers.openstack]` user can act in tenants' projects, that the join route responds with
//! a trusted certificate, and that snapshots can be stored.

use bytes::Bytes;
use drivers_openstack::{NAME, Settings};
use futures::future::join_all;
use http::{Request, StatusCode, header};
use openstack_client::{Credentials, HttpTransport, Limits, Session, Token, Transport as _, keystone};

use super::Finding;
use crate::base::error::one_line;

/// The most projects in which the roles are checked.
const SAMPLE: usize = 5;
/// Keystone lists the implied roles too, so `admin` and `manager` count.
const MEMBER_ROLES: [&str; 2] = ["member", "_member_"];
/// OpenStack's roles that allow no server.
const LESSER_ROLES: [&str; 5] = ["reader", "service", "creator", "heat_stack_owner", "heat_stack_user"];

/// Logs in to a sample of the other projects, because any role makes Keystone list one.
pub(super) async fn projects(session: &Session, token: &Token, own: &Credentials) -> Finding {
    let user = &token.user.name;
    let cure = format!(
        "give it the role in every tenant's project: openstack role add --user {user} --domain DOMAIN \
         --inherited member"
    );
    let mut projects = match keystone::own_projects(session).await {
        Ok(projects) => Vec::from_iter(projects.into_iter().map(|project| project.id)),
        Err(error) => {
            return Finding::fail(
                NAME,
                error,
                "check that Keystone responds, and that its policy lets a user list its projects",
            );
        }
    };
    let count = projects.len();
    projects.retain(|id| token.project.as_ref().is_none_or(|own| own.id != *id));
    if projects.is_empty() {
        return Finding::fail(
            NAME,
            format!("{user} has a role only in its own project, and clusters are created in their tenants'"),
            cure,
        );
    }
    let inspect = async |id: &String| {
        let scoped = session.with_credentials(own.in_project(id)?);
        match scoped.granted().await {
            Ok(granted) if granted.token.role("admin").is_some() => Some(Problem {
                found: format!(
                    "{user} has the role admin in the project {id}, and acts with it for the tenants"
                ),
                cure: "give it member instead; otherwise tenants can use hosts and networks that are not theirs",
                is_certain: false,
            }),
            Ok(granted) => shortage(&Vec::from_iter(
                granted.token.roles.iter().map(|role| role.name.as_str()),
            ))
            .map(|is_certain| Problem {
                found: format!("{user} lacks the role member in the project {id}"),
                cure: cure.as_str(),
                is_certain,
            }),
            Err(error) => {
                let cure = "check that Keystone responds, and that the project and its domain are enabled";
                Some(Problem {
                    found: format!("{user} failed to log in to the project {id}: {error}"),
                    cure,
                    is_certain: false,
                })
            }
        }
    };
    let sample = join_all(projects.iter().step_by(projects.len().div_ceil(SAMPLE)).map(inspect)).await;
    let Some(first) = sample.iter().flatten().next() else {
        return Finding::good(NAME, format!("{user} has a role in {count} projects"));
    };
    let all_fail = sample.iter().all(|problem| problem.as_ref().is_some_and(|problem| problem.is_certain));
    if all_fail {
        Finding::fail(NAME, &first.found, first.cure)
    } else {
        Finding::note(NAME, &first.found, first.cure)
    }
}

/// Why the driver's user may be unable to work in a project.
struct Problem<'a> {
    found: String,
    cure: &'a str,
    is_certain: bool,
}

/// Returns `None` for a member's roles, or else whether they certainly do not suffice. A cloud's policy may
/// use names of its own.
fn shortage(roles: &[&str]) -> Option<bool> {
    let roles = Vec::from_iter(roles.iter().map(|role| role.to_ascii_lowercase()));
    let is_lesser =
        |role: &String| LESSER_ROLES.contains(&role.as_str()) || role.starts_with("load-balancer_");
    (!roles.iter().any(|role| MEMBER_ROLES.contains(&role.as_str()))).then(|| roles.iter().all(is_lesser))
}

/// Sends an invalid token, as a node would, with the CAs that nodes trust. This host may have other routes
/// than a node.
pub(super) async fn join_route(settings: &Settings) -> Finding {
    let url = &settings.join_url;
    let cloud = &settings.cloud;
    if let Err(reason) = cloud.check_node_authorities(NAME) {
        return Finding::fail(
            NAME,
            reason,
            "set drivers.openstack.node_ca_file to a PEM file with only the CAs of the members and the cloud",
        );
    }
    let send = async {
        let body = Bytes::from_static(br#"{"token": "doctor", "claim": "doctor"}"#);
        let request = Request::post(url).header(header::CONTENT_TYPE, "application/json").body(body)?;
        let wire = HttpTransport::new(Limits::default(), cloud.node_authorities.as_deref())?;
        anyhow::Ok(wire.send("the join route", request).await?)
    };
    let cure =
        "nodes cannot boot without it; check drivers.openstack.api_url and node_ca_file once a member runs";
    match send.await {
        Ok(response)
            if response.status == StatusCode::UNAUTHORIZED
                && String::from_utf8_lossy(&response.body).contains("join token") =>
        {
            Finding::good(NAME, format!("{url} responds to nodes"))
        }
        Ok(response) if response.status.is_server_error() => {
            Finding::note(NAME, format!("{url} returned {}", response.status), cure)
        }
        Ok(response) => Finding::fail(
            NAME,
            format!("{url} returned {}, which is not the response of a member", response.status),
            cure,
        ),
        Err(error) => Finding::note(NAME, one_line(&error), cure),
    }
}

/// Stores, reads and deletes a small object, if there is a store for snapshots.
pub(super) async fn snapshot_store(settings: &Settings) -> Option<Finding> {
    let cure = "check drivers.openstack.snapshot_store; a bucket needs the rights to list, read, write and \
                delete objects";
    Some(match settings.snapshots.as_ref()?.check(settings.cloud.authorities.as_deref()).await {
        Ok(()) => Finding::good(NAME, "the store for snapshots accepts objects"),
        Err(error) => Finding::fail(NAME, error, cure),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_known_roles_make_a_missing_one_certain() {
        assert_eq!(shortage(&["reader", "Member"]), None);
        assert_eq!(shortage(&["reader", "load-balancer_member"]), Some(true));
        assert_eq!(shortage(&["reader", "tenant-operator"]), Some(false));
    }
}
