//! `jeroboam member`

use clap::Subcommand;
use jeroboam_client::{
    output::Output,
    table::{coloured, table, text},
};
use serde_json::json;

use super::Common;
use crate::{
    Error,
    server::control::{Empty, Invitation, Report, Request},
};

#[derive(Debug, Subcommand)]
pub(super) enum Member {
    /// List the members
    #[command(visible_alias = "ls")]
    List,
    /// Create a join token for one new member, and print the command that starts it
    Add {
        /// How long the token is valid
        #[arg(long, default_value = "1h", value_name = "DURATION")]
        #[arg(value_parser = jeroboam_client::parse_duration)]
        valid: std::time::Duration,
        /// Print the token only
        #[arg(long, short)]
        quiet: bool,
    },
    /// Promote a learner that has caught up to voter
    Promote {
        /// The member's number
        member: u64,
    },
    /// Demote a voter to learner
    Demote {
        /// The member's number
        member: u64,
    },
    /// Replace a voter with a learner that has caught up, in one membership change
    Replace {
        /// The voter's number
        old: u64,
        /// The learner's number
        new: u64,
    },
    /// Remove a member permanently; its number is never reused
    Remove {
        /// The member's number
        member: u64,
    },
    /// Record the new peer address of a member that has moved; it must no longer run at the old one
    SetAddress {
        /// The member's number
        member: u64,
        /// The member's peer.advertise address
        #[arg(value_name = "HOST:PORT")]
        peer: String,
    },
    /// Transfer the leadership to another member
    TransferLeader {
        /// The new leader's number [default: the most up-to-date member]
        member: Option<u64>,
    },
    /// Move a member's clusters to the other members and assign it no new ones
    Drain {
        /// The member's number
        member: u64,
    },
    /// Stop draining a member
    Undrain {
        /// The member's number
        member: u64,
    },
}

impl Member {
    pub(super) fn run(&self, common: &Common, output: Output) -> Result<(), Error> {
        let (request, done) = match *self {
            Self::List => return list(common, output),
            Self::Add { valid, quiet } => return add(common, output, valid, quiet),
            Self::Promote { member } => {
                (Request::Promote { member }, format!("member {member} is now a voter"))
            }
            Self::Demote { member } => {
                (Request::Demote { member }, format!("member {member} is now a learner"))
            }
            Self::Replace { old, new } => {
                (Request::Replace { old, new }, format!("member {new} has replaced member {old}"))
            }
            Self::Remove { member } => {
                let done = format!(
                    "member {member} is removed; you can stop its process and delete its data directory"
                );
                (Request::Remove { member }, done)
            }
            Self::SetAddress { member, ref peer } => (
                Request::SetAddress { member, peer: peer.clone() },
                format!("member {member} now has the peer address {peer}"),
            ),
            Self::TransferLeader { member } => {
                (Request::Transfer { to: member }, "leadership transferred".to_owned())
            }
            Self::Drain { member } => (
                Request::Drain { member, draining: true },
                format!("member {member} is draining; see: jeroboam ownership map"),
            ),
            Self::Undrain { member } => (
                Request::Drain { member, draining: false },
                format!("member {member} accepts clusters again"),
            ),
        };
        let Empty {} = common.call(&request)?;
        // The request names the change and the members that it concerns.
        Ok(output.print(&request, &format!("{done}\n"))?)
    }
}

fn list(common: &Common, output: Output) -> Result<(), Error> {
    let report: Report = common.call(&Request::Status { bays: 0 })?;
    Ok(output.print(&report.members, &members(&report))?)
}

/// Formats the table of members.
pub(super) fn members(report: &Report) -> String {
    let mut rows = table(&[
        "MEMBER", "NAME", "ROLE", "APPLIED", "LAG", "CLUSTERS", "API", "PEER", "DRIVERS", "STARTS", "STATE",
    ]);
    for member in &report.members {
        let known = |number: Option<u64>| number.map_or_else(|| "-".to_owned(), |number| number.to_string());
        let invited = member.role == "invited";
        let mut state = if member.reachable {
            "up"
        } else if invited {
            "not joined"
        } else {
            "unreachable"
        }
        .to_owned();
        if let Some(reason) = &member.unready {
            state += &format!(", not ready ({reason})");
        }
        if member.draining {
            state += ", draining";
        }
        if member.number == report.asked {
            state += ", queried";
        }
        rows.add_row(vec![
            member.number.to_string().into(),
            member.name.clone().into(),
            coloured(&member.role, member.reachable || invited),
            known(member.applied).into(),
            known(member.lag).into(),
            member.bays.to_string().into(),
            member.api_address.clone().into(),
            member.peer_address.clone().into(),
            (if member.drivers.is_empty() { "-".to_owned() } else { member.drivers.join(",") }).into(),
            member.incarnation.to_string().into(),
            coloured(&state, (member.reachable || invited) && !member.draining && member.unready.is_none()),
        ]);
    }
    text(&rows)
}

fn add(common: &Common, output: Output, valid: std::time::Duration, quiet: bool) -> Result<(), Error> {
    let valid_ms = u64::try_from(valid.as_millis()).unwrap_or(u64::MAX);
    let invitation: Invitation = common.call(&Request::Token { valid_ms })?;
    let result = json!({
        "member": invitation.member,
        "token": invitation.token,
        "insecure": invitation.insecure,
        "valid_ms": valid_ms,
    });
    if quiet {
        return Ok(output.print(&result, &format!("{}\n", invitation.token))?);
    }
    let (security, certificates) = if invitation.insecure {
        ("--insecure", "Start the new member with:\n\n".to_owned())
    } else {
        // After `jeroboam recover`, the Raft group's ID differs from the one in the CA's directory.
        let cluster = invitation.token.parse::<raft::JoinToken>().map_err(Error::failed)?.cluster;
        let first = format!(
            "First create its certificate on the host that holds the CA, and copy the printed directory to \
             the new host:\n\n    jeroboam pki member {} --dir PKI --cluster {cluster}\n\nThen start it \
             there:\n\n",
            invitation.member
        );
        ("--tls-dir CERTIFICATES", first)
    };
    Ok(output.print(
        &result,
        &format!(
            "Join token for member number {}, valid once and for {}:\n\n    {}\n\n{certificates}    \
             jeroboam server --data-dir DIR --listen HOST:9511 --peer-listen HOST:9512 {security} --token \
             {}\n\nIt becomes a voter automatically once it has caught up (unless cluster.promote = \
             false).\n",
            invitation.member,
            format_duration(valid),
            invitation.token,
            invitation.token,
        ),
    )?)
}

fn format_duration(span: std::time::Duration) -> String {
    match span.as_secs() {
        seconds if seconds >= 7200 => format!("{} hours", seconds / 3600),
        seconds if seconds >= 120 => format!("{} minutes", seconds / 60),
        seconds => format!("{seconds} seconds"),
    }
}
