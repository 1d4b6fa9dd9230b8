//! The stream of recorded template creates that several campaigns run, and its final check.

use std::collections::BTreeMap;

use super::Harness;
use crate::{
    Error,
    check::{Operation, operation, sets},
    report::Summary,
    rest::{ApiClient, baymodel},
    workload::{Load, creates::Creates},
};

impl Harness {
    /// Starts `rate` creates per second.
    pub(super) fn start_creates(&self, client: &ApiClient, prefix: &str, rate: u64) -> (Creates, Load) {
        let creates =
            Creates::new(client.clone(), self.recorder.clone()).with_backpressure(self.backpressure);
        let mut load = Load::default();
        creates.run(&mut load, prefix, rate, self.rng.fork("creates"));
        (creates, load)
    }

    /// Returns each member's templates, apart from those of [`Self::create_template`].
    pub(super) async fn lists(&self) -> Result<BTreeMap<String, Vec<sets::Listed>>, Error> {
        let mut lists = BTreeMap::new();
        for member in self.api_client.roster().all() {
            let mut list = baymodel::list(&member).await?;
            list.retain(|one| !self.templates.contains(&one.name));
            lists.insert(member.name.to_string(), list);
        }
        Ok(lists)
    }

    /// Checks that every create was acknowledged and exists exactly once.
    pub(super) async fn check_creates(
        &self,
        summary: &mut Summary,
    ) -> Result<(Vec<Operation>, sets::Report), Error> {
        let events = self.recorder.finish()?;
        let operations = operation::pair(&events);
        let report = sets::check(&operations, &self.lists().await?);
        summary.findings(&report.findings, &events);
        if report.failed() > 0 {
            let first = events
                .iter()
                .find_map(|event| Some(format!("line {}: {}", event.index, event.line.error.as_ref()?)));
            summary.finding(format!(
                "{} requests failed in {}: {}",
                report.failed(),
                self.directory.display(),
                first.unwrap_or_default()
            ));
        }
        Ok((operations, report))
    }
}
