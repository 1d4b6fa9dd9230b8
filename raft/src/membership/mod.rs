//! Online membership changes of the Raft group.
//!
//! Any member accepts a change, and the leader executes changes one at a time. All changes are idempotent.
//! Voters change by joint consensus. A change that would leave the voters without a reachable quorum is
//! refused, because it could not be committed or undone. The first entry of a change holds its whole intent,
//! and every leader finishes what it finds.
//!
//! # Joining
//! [`Handle::create_token`](crate::Handle::create_token) reserves a member id from the replicated counter
//! (`MemberJoin`). The name of the reserved record holds the digest of a secret and its expiry in log time.
//! The token holds the group id, the member id, the secret and the addresses to contact. A member that
//! presents it in time is added as a learner. The token is single-use, because an id can be added with only
//! one address and never after its removal. A member that lost its data needs a new token and id, and its old
//! id is removed.
//!
//! The id is known before the new member starts, so its certificate can be issued from the token.

mod change;
pub(crate) mod contacts;
mod join;
pub(crate) mod removal;
pub(crate) mod removal_flag;
pub(crate) mod resume;
pub(crate) mod state;
mod token;
pub(crate) mod upgrade;

pub(crate) use change::{Change, change, serve_change, transfer_leader};
pub(crate) use join::{ask_to_join, create_token, join_member, serve_join};
pub use token::JoinToken;

pub use crate::addresses::Addresses;
