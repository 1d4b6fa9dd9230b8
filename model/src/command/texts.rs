//! Validates the texts of a command that become part of keys.
//!
//! A zero byte terminates a text in a key (`record::text_key`). One inside the text would break the sort
//! order, and could make one project a prefix of another. The API rejects such requests; apply also refuses
//! them, before any other check.

use super::{Actor, Command};
use crate::{context::Rejection, message::Message, outcome::Class};

/// Refuses a text that cannot be part of a key.
pub(crate) fn validate(actor: &Actor, command: &Command) -> Result<(), Rejection> {
    if actor.project_id.contains('\0') || key_texts(command).iter().any(|text| text.contains('\0')) {
        let message = Message::NulCharacter;
        return Err(Rejection::new(Class::Invalid, "text-invalid", message));
    }
    Ok(())
}

fn key_texts(command: &Command) -> [&str; 2] {
    match command {
        Command::TemplateCreate(command) => [&command.spec.name, ""],
        Command::TemplateImport(command) => [&command.spec.name, &command.project_id],
        Command::TemplateUpdate(command) => [&command.spec.name, ""],
        Command::ClusterCreate(command) => [&command.spec.name, ""],
        Command::ClusterAdopt(command) => [&command.cluster.wanted.name, &command.cluster.project_id],
        Command::ContainerCreate(command) => [&command.spec.name, ""],
        Command::ContainerUpdate(command) => [&command.spec.name, ""],
        Command::ContainerRollout(command) => [&command.target.spec.name, ""],
        Command::WorkloadCreate(command) => [&command.spec.name, &command.spec.namespace],
        Command::WorkloadUpdate(command) => [&command.spec.name, &command.spec.namespace],
        Command::KeyPairCreate(command) => [command.spec.name.as_deref().unwrap_or_default(), ""],
        Command::FederationSet(command) => [&command.federation.name, ""],
        Command::QuotaSet(command) => [&command.project_id, ""],
        Command::QuotaImport(command) => [&command.project_id, ""],
        _ => ["", ""],
    }
}
