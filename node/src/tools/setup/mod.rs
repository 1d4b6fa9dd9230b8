//! `jeroboam setup`: from an administrator's login to a cloud that is ready for the members, and then to a
//! published template.
//!
//! A plan and a real run execute the same code. Each change goes through [`Run::act`], which a plan only
//! records.
//!
//! # Invariants
//! * Only missing things are created. Nothing is deleted, no password is reset, and no file that an operator
//!   may edit is rewritten.
//! * A password is stored before its user is created, so a run that was killed can be repeated.
//! * The catalog names the members only after they have responded.
//!
//! Reading order: `choices`, `survey`, `identity`, `site`, `store`, `image`, `publish`.

mod choices;
mod disk;
mod domains;
mod identity;
mod image;
mod publish;
mod report;
mod site;
mod store;
mod survey;
mod tls;

use std::{cell::RefCell, net::IpAddr, path::PathBuf};

use openstack_client::Session;

use self::{choices::Decisions, report::Report, survey::Survey};
pub(crate) use self::{
    choices::{ApiUrl, Choices, NetworkDriver},
    image::ImageSource,
    tls::TlsFiles,
};
use crate::{Error, base::config};

/// The inputs of the command.
#[derive(Debug)]
pub(crate) struct Setup {
    /// The administrator's.
    pub(crate) session: Session,
    /// The CA certificates of the administrator's settings.
    pub(crate) cloud_authorities: Option<String>,
    pub(crate) directory: PathBuf,
    /// The options of this run.
    pub(crate) given: Choices,
    pub(crate) image: Option<ImageSource>,
    pub(crate) tls: Option<TlsFiles>,
    pub(crate) replaces_endpoint: bool,
}

impl Setup {
    pub(crate) async fn plan(&self) -> Result<Report, Error> {
        Box::pin(self.run(true)).await
    }

    pub(crate) async fn apply(&self) -> Result<Report, Error> {
        Box::pin(self.run(false)).await
    }

    async fn run(&self, is_plan: bool) -> Result<Report, Error> {
        let survey = Survey::of(&self.session).await?;
        let stored = Choices::read(&self.directory)?;
        let image = self.image.as_ref().map(|image| image.ident.clone());
        let mut choices = stored
            .merge(&Choices { cloud: Some(survey.cloud()), image, ..self.given.clone() }, &self.directory)?;
        if choices.domains.is_empty() {
            choices.domains.push(survey.default_domain.clone());
            choices.domains.extend(survey.domains.with_tenants.iter().cloned());
            // As a later run sorts them.
            choices.domains.sort();
        }
        let report = RefCell::new(Report::new(is_plan, survey.describe()));
        let run = Run { setup: self, decisions: choices.decide()?, survey, is_plan, report };
        if choices != stored {
            run.remember(&choices).await?;
        }
        run.note_weak_choices();
        let home = run.home_domain(choices.user_domain.as_deref()).await?;
        let has_node_ca = run.write_certificates().await?;
        let account = run.create_accounts(&home).await?;
        let store = run.provide_store(&account).await?;
        run.write_configuration(has_node_ca, &home, store.as_ref()).await?;
        let image = run.provide_image(choices.image.as_deref()).await?;
        let template = match &image {
            Some(image) => Some(run.design_template(&choices, image).await?),
            None => None,
        };
        run.publish(template).await?;
        Ok(run.report.into_inner())
    }
}

/// One plan or real run.
struct Run<'a> {
    setup: &'a Setup,
    decisions: Decisions,
    survey: Survey,
    is_plan: bool,
    report: RefCell<Report>,
}

impl Run<'_> {
    /// Makes a change, unless this is a plan.
    async fn act<T>(
        &self,
        action: String,
        work: impl Future<Output = Result<T, Error>>,
    ) -> Result<Option<T>, Error> {
        let failed =
            |error| Error::Refused(format!("failed to {action}: {error}; the setup can be repeated"));
        let result = if self.is_plan { None } else { Some(work.await.map_err(failed)?) };
        self.report.borrow_mut().actions.push(action);
        Ok(result)
    }

    fn note_weak_choices(&self) {
        let Decisions { members, api_url, .. } = &self.decisions;
        if members.len() < 3 {
            self.note(
                "a group of fewer than three members stops serving when one of them stops, also during an \
                 upgrade"
                    .to_owned(),
            );
        }
        if api_url.name() == "localhost"
            || api_url.name().parse::<IpAddr>().is_ok_and(|address| address.is_loopback())
        {
            self.note(format!("no node can reach {api_url}, because that is a loopback address"));
        }
    }

    fn note(&self, note: String) {
        self.report.borrow_mut().notes.push(note);
    }
}

fn new_password() -> Result<String, Error> {
    let secret = secrets::Secret::password().map_err(usage)?;
    Ok(secret.text().unwrap_or_default().to_owned())
}

fn usage(message: impl ToString) -> Error {
    config::Error(message.to_string()).into()
}

/// Unlike [`Error::Cloud`], it does not suggest `--data-dir`.
fn failed(error: openstack_client::Error) -> Error {
    Error::failed(error)
}
