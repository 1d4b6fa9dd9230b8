//! `jeroboam doctor`

use clap::Args;
use jeroboam_client::table::{coloured, print, table, text};

use super::{Common, member_flags::MemberFlags};
use crate::{
    Error,
    base::config::Config,
    tools::doctor::{Finding, Verdict, examine, trial},
};

/// Checks this member's configuration and cloud services, and suggests fixes. The exit status is 1 if a check
/// fails.
///
/// It fails if the member runs and cannot write, or if it is stopped and would refuse to start. Give it the
/// same flags as the server.
#[derive(Args)]
pub(super) struct Doctor {
    #[command(flatten)]
    member: MemberFlags,
    /// Also boot one server of a template, check that it reaches api_url, the cloud's endpoints and the
    /// registry, and delete it [default: the newest public template]
    #[arg(long, value_name = "TEMPLATE")]
    trial: Option<Option<String>>,
    /// After that server, create a whole cluster in this tenant's project, call the cloud with its trust, and
    /// delete it
    #[arg(long, value_name = "PROJECT", requires = "trial", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    trial_project: Option<String>,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

impl Doctor {
    pub(super) fn run(&self, common: &Common) -> Result<(), Error> {
        let config = Config::load(&common.sources(self.member.given())?)?;
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()
            .map_err(Error::system("failed to start the async runtime"))?;
        let mut findings = runtime.block_on(examine(&config));
        if let Some(template) = &self.trial {
            findings.extend(runtime.block_on(trial::run(
                &config,
                template.as_deref(),
                self.trial_project.as_deref(),
            )));
        }
        // Do not wait for checks that timed out.
        runtime.shutdown_background();
        print(&if self.json { serde_json::json!(findings).to_string() + "\n" } else { render(&findings) })?;
        match findings.iter().filter(|finding| finding.verdict == Verdict::Fail).count() {
            0 => Ok(()),
            number => Err(Error::ChecksFailed(number)),
        }
    }
}

fn render(findings: &[Finding]) -> String {
    let mut rows = table(&["CHECK", "STATE", "FINDING"]);
    for finding in findings {
        let state = coloured(finding.verdict.word(), finding.verdict != Verdict::Fail);
        rows.add_row(vec![finding.about.into(), state, finding.found.clone().into()]);
        if !finding.cure.is_empty() {
            rows.add_row(vec![String::new(), String::new(), format!("-> {}", finding.cure)]);
        }
    }
    text(&rows)
}
