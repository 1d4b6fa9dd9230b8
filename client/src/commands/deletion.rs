//! `jeroboam cluster delete`

use clap::Args;
use http::{Method, StatusCode};
use serde_json::json;

use super::{
    Client, Resolved,
    change::Wait,
    cluster::{CLUSTERS, COLUMNS, Named},
    confirm::Consent,
    render,
};
use crate::{
    Error,
    api::{
        Request, decode,
        objects::{Cluster, DeletionPlan, Document},
        printable, printable_or_empty,
    },
};

#[derive(Debug, Args)]
pub(crate) struct Delete {
    #[command(flatten)]
    target: Named,
    /// Also delete the volumes of its persistent volume claims, whatever their reclaim policy is
    #[arg(long)]
    delete_volumes: bool,
    #[command(flatten)]
    wait: Wait,
    /// Change nothing; list all that would be deleted, and all that would stay
    #[arg(long, conflicts_with = "wait")]
    plan: bool,
    #[command(flatten)]
    consent: Consent,
}

impl Delete {
    pub(super) fn run(&self, client: &Client) -> Result<(), Error> {
        let response = client.api.send(&Request::get(&[CLUSTERS, &self.target.cluster])?)?;
        let found: Document<Cluster> = decode(response.body)?;
        let request = Request::new(Method::DELETE, &[CLUSTERS, &found.uuid])?
            .query("delete_volumes", self.delete_volumes.then_some(true));
        if self.plan {
            return self.print_plan(client, &found, request);
        }
        let cluster = Resolved { index: response.index, ..Resolved::new(&found.uuid, &found.name) };
        let project = printable_or_empty(found.project_id.as_deref());
        let contents = self.contents(&found);
        self.consent
            .ask(&format!("Delete cluster {} of project {project}, with {contents}?", cluster.name))?;
        self.wait.submit(client, &cluster, &request)
    }

    fn contents(&self, cluster: &Document<Cluster>) -> &'static str {
        let label = cluster.json["labels"]["delete_persistent_volumes"].as_str().unwrap_or_default();
        let is_off =
            ["", "false", "no", "off", "0", "f", "n"].contains(&label.trim().to_lowercase().as_str());
        if self.delete_volumes || !is_off {
            "its containers, snapshots and persistent volumes"
        } else {
            "its containers and snapshots"
        }
    }

    fn print_plan(
        &self,
        client: &Client,
        cluster: &Document<Cluster>,
        request: Request,
    ) -> Result<(), Error> {
        if let Some(adoption) = &cluster.adoption
            && let Some(refusal) = &adoption.deletion_refusal
        {
            return Err(Error::Refused(printable(refusal)));
        }
        // A user who may not delete the cluster still gets the summary, as do the users of older members, which
        // refuse this dry run. With the option, a 400 may be about the driver instead.
        let tolerated: &[StatusCode] =
            if self.delete_volumes { &[] } else { &[StatusCode::FORBIDDEN, StatusCode::BAD_REQUEST] };
        let plan: Option<Document<DeletionPlan>> =
            match client.api.send_unless(&request.dry_run(), tolerated)? {
                Some(response) => Some(decode(response.body)?),
                None => None,
            };
        let table = render::list([&cluster.json], &COLUMNS);
        let contents = self.contents(cluster);
        let parts = plan.as_ref().map(|plan| describe(plan)).unwrap_or_default();
        let text = format!(
            "{table}\nThis cluster would be deleted, with {contents}.\n{parts}Nothing was changed.\n"
        );
        client.output.print(&json!({"dry_run": true, "cluster": cluster, "plan": plan}), &text)
    }
}

fn describe(plan: &DeletionPlan) -> String {
    let mut text = String::new();
    for (heading, parts) in [("These would be deleted", &plan.deletes), ("These would stay", &plan.keeps)] {
        if !parts.is_empty() {
            text += &format!("\n{heading}:\n{}", render::list(parts, &["type", "name", "id"]));
        }
    }
    for sentence in &plan.unlisted {
        text += &format!("\nNot listed: {}.\n", printable(sentence));
    }
    text + "\n"
}
