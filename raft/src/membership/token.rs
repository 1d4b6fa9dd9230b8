//! Join tokens and their text encoding.

use std::{collections::BTreeMap, fmt, str::FromStr};

use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD as BASE64};
use bytes::Bytes;
use model::MemberId;
use prost::Message;
use uuid::Uuid;

use crate::Error;

/// A single-use credential with which a new member joins the Raft group.
#[derive(Clone, PartialEq, Eq, derive_more::Debug)]
#[debug("JoinToken({cluster:?}, {member:?}, ..)")]
pub struct JoinToken {
    /// The id of the Raft group.
    pub cluster: Uuid,
    /// The new member's id.
    pub member: MemberId,
    /// The members to contact, with their peer addresses.
    pub contacts: Vec<(MemberId, String)>,
    /// Absent from the tokens of older releases.
    pub(crate) founding: Option<Uuid>,
    pub(super) secret: Bytes,
}

/// The encoded form of a token. Has no `Debug`, because it holds the secret.
#[derive(Clone, PartialEq, Message)]
#[prost(skip_debug)]
struct TokenRecord {
    #[prost(bytes = "bytes", tag = "1")]
    cluster: Bytes,
    #[prost(uint64, tag = "2")]
    member: u64,
    #[prost(bytes = "bytes", tag = "3")]
    secret: Bytes,
    #[prost(btree_map = "uint64, string", tag = "4")]
    contacts: BTreeMap<u64, String>,
    #[prost(bytes = "bytes", optional, tag = "5")]
    founding: Option<Bytes>,
}

const TOKEN_PREFIX: &str = "jeroboam-join-";

/// Bytes of a token's secret.
pub(super) const SECRET_BYTES: usize = 24;

impl JoinToken {
    pub(crate) const fn secret(&self) -> &Bytes {
        &self.secret
    }

    fn parse(text: &str) -> Option<Self> {
        let encoded = text.trim().strip_prefix(TOKEN_PREFIX)?;
        let bytes = BASE64.decode(encoded).ok()?;
        let record = TokenRecord::decode(bytes.as_slice()).ok()?;
        if record.secret.len() != SECRET_BYTES {
            return None;
        }
        let founding = match &record.founding {
            Some(founding) => Some(Uuid::from_slice(founding).ok()?),
            None => None,
        };
        let contacts = record.contacts.into_iter().map(|(member, address)| (MemberId(member), address));
        Some(Self {
            cluster: Uuid::from_slice(&record.cluster).ok()?,
            member: MemberId(record.member),
            founding,
            contacts: contacts.collect(),
            secret: record.secret,
        })
    }
}

/// Formats the whole token, including its secret.
impl fmt::Display for JoinToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let record = TokenRecord {
            cluster: Bytes::copy_from_slice(self.cluster.as_bytes()),
            member: self.member.0,
            founding: self.founding.map(|founding| Bytes::copy_from_slice(founding.as_bytes())),
            secret: self.secret.clone(),
            contacts: self.contacts.iter().map(|(member, address)| (member.0, address.clone())).collect(),
        };
        write!(f, "{TOKEN_PREFIX}{}", BASE64.encode(record.encode_to_vec()))
    }
}

impl FromStr for JoinToken {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        Self::parse(text).ok_or_else(|| {
            Error::Refused(String::from(
                "this is not a join token; create one with `jeroboam member add` on a running member",
            ))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn token_round_trips_and_hides_its_secret() {
        let contacts = vec![(MemberId(1), String::from("10.0.0.1:7000"))];
        let token = JoinToken {
            cluster: Uuid::from_u128(7),
            member: MemberId(4),
            contacts,
            founding: Some(Uuid::from_u128(8)),
            secret: Bytes::from(vec![9; SECRET_BYTES]),
        };
        assert_eq!(token.to_string().parse::<JoinToken>().unwrap(), token);
        assert!(!format!("{token:?}").contains("9, 9"));
        for wrong in ["", "jeroboam-join-", "jeroboam-join-CQ", &format!("{token}AAAA")[1..]] {
            assert!(wrong.parse::<JoinToken>().is_err(), "{wrong}");
        }
    }
}
