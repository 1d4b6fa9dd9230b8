//! Creates a large state without the API and Raft, which would take most of the run, and returns it as a
//! backup.

use std::{fs::File, path::Path};

use model::{
    Actor, Command, Proposal,
    command::{RaiseVersion, TemplateCreate},
    id::TemplateId,
    template::TemplateSpec,
};
use prost::Message as _;
use raft::platform::{OsWallClock, WallClock as _};
use storage::{Mark, Store, Transaction, backup::Header};
use uuid::Uuid;

use crate::Result;

/// Commands in one transaction.
const BATCH: u64 = 4096;

/// Writes a backup of `templates` cluster templates to `file`, through the state machine's own `apply`.
pub(super) async fn write(file: &Path, templates: u64) -> Result<()> {
    let directory = tempfile::tempdir()?;
    let store = Store::create_in(directory.path(), Uuid::nil(), 1).await?;
    let now_ms = OsWallClock.now_ms();
    let mut transaction = store.state.begin();
    apply(&mut transaction, (1, now_ms), Command::RaiseVersion(RaiseVersion { version: model::VERSION }))?;
    let last = templates + 1;
    for index in 2..=last {
        apply(&mut transaction, (index, now_ms), template(index))?;
        if index % BATCH == 0 || index == last {
            store.state.commit(
                std::mem::replace(&mut transaction, store.state.begin()),
                Mark::new(index, ""),
                None,
            )?;
        }
    }
    let header = Header {
        group: Uuid::nil().to_string(),
        index: last,
        cluster_version: model::VERSION,
        ..Header::default()
    };
    storage::backup::write(&*store.state.view()?, header, File::create(file)?)?;
    Ok(())
}

/// Returns a create whose id and name are scattered like those of real objects.
fn template(number: u64) -> Command {
    let scattered = u128::from(number).wrapping_mul(0x9e37_79b9_7f4a_7c15_f39c_c060_5ced_c835);
    let spec = TemplateSpec {
        name: format!("{:016x}", number.wrapping_mul(0xd1b5_4a32_d192_ed03)),
        coe: "swarm".to_owned(),
        image_id: "fedora".to_owned(),
        server_type: "vm".to_owned(),
        ..TemplateSpec::default()
    };
    Command::TemplateCreate(TemplateCreate { id: TemplateId::new(Uuid::from_u128(scattered)), spec })
}

fn apply(transaction: &mut Transaction, (index, at_ms): (u64, u64), command: Command) -> Result<()> {
    let actor = Actor { project_id: "bench".to_owned(), user_id: "bench".to_owned(), ..Actor::default() };
    let proposal =
        Proposal { actor: Some(actor), wall_ms: at_ms, command: Some(command), ..Proposal::default() };
    let applied = model::apply(
        transaction,
        &model::Entry { index, term: 1, at_ms, payload: &proposal.encode_to_vec() },
    )?;
    applied.outcome.into_result().map(drop).map_err(|refusal| refusal.message.into())
}
