//! The commands of the binary `jeroboam`, typed on another machine.
//!
//! What they are is the matter of the process around this crate, which answers them on its control socket, too. Here is decided who may send one, and
//! in whose name it acts. Their form may change with each release: other programs use the other routes.

use std::fmt::Debug;

use async_trait::async_trait;
use http::header;
use model::{Actor, Command, command::IdempotencyKey};
use raft::Write;
use serde::Deserialize;
use serde_json::Value;

use super::RULE;
use crate::{call::Call, decode::Fields, error::Error, reply::Reply};

/// Who has typed a command.
#[derive(Clone, Debug)]
pub struct Operator {
    /// Whom the events name.
    pub actor: Actor,
    /// By which a repetition of the command is known; good for one write.
    pub key: Option<IdempotencyKey>,
}

impl Operator {
    /// A write in this operator's name.
    pub fn write(&self, command: Command) -> Write {
        Write { command, actor: Some(self.actor.clone()), key: self.key.clone() }
    }
}

/// Carries commands out.
#[async_trait]
pub trait Control: Debug + Send + Sync {
    /// The answer to a command, be it a refusal.
    ///
    /// # Errors
    /// It is no command.
    async fn carry_out(&self, command: Value, operator: &Operator) -> Result<Value, serde_json::Error>;
}

#[derive(Deserialize)]
struct Body {
    command: Value,
}

/// What a body holds.
pub(crate) fn known(fields: &mut Fields) {
    let given = fields.take("command").some();
    if given.is_none() {
        fields.complain("command is mandatory");
    }
}

/// `POST /v1/jeroboam/control` with `{"command": …}`
pub(crate) async fn command(call: &Call<'_>) -> Result<Reply, Error> {
    call.allow(RULE)?;
    let mut fields = call.fields()?;
    known(&mut fields);
    fields.finish()?;
    let control = call.app.settings.control.as_ref().ok_or_else(|| Error::missing("this member takes no commands"))?;
    let unknown = |_| Error::invalid("this member does not understand the command; type it with the version of jeroboam that it runs");
    let text = input::decode(&call.body).map_err(|error| Error::invalid(error.to_string()))?;
    let Body { command } = serde_json::from_str(&text).map_err(unknown)?;
    let operator = Operator { actor: call.actor(), key: call.wishes.key.clone() };
    let answer = control.carry_out(command, &operator).await.map_err(unknown)?;
    // Some answers are secrets.
    Ok(Reply::ok(&answer)?.with(header::CACHE_CONTROL, "no-store"))
}
