//! The one rule that every case must satisfy once its procedure has finished.

use itertools::Itertools;
use serde_json::json;

use super::{
    LIMIT,
    operator::{parse, rows},
    run::{Run, failure, require},
    step::{CA, Condition, Procedure, Traffic},
};
use crate::{Error, check::coverage::Coverage, files, report::Summary};

impl Run<'_> {
    pub(super) async fn check(&mut self, procedure: &Procedure, summary: &mut Summary) -> Result<(), Error> {
        let voters = procedure.voters.iter().map(|host| self.number(*host)).sorted().collect_vec();
        let tolerated = (voters.len() - 1) / 2;
        self.until_done("one healthy group", async |run| run.is_one_healthy_group(&voters).await).await?;
        self.until_done("every member to decrypt", async |run| run.all_decrypt().await).await?;
        // A release that lacks the figure fails at once, and the other checks still run.
        match self.until_done("the tolerated failures", async |run| run.all_claim(tolerated).await).await {
            Err(Error::Setup(missing)) => summary.finding(missing),
            result => result?,
        }
        self.survive(procedure, tolerated).await?;
        self.until_done("one healthy group again", async |run| run.is_one_healthy_group(&voters).await)
            .await?;
        self.clients.perform(&mut self.harness, Traffic::Pause).await?;
        self.harness.final_checks(summary).await?;
        let (_, creates) = self.harness.check_creates(summary).await?;
        summary.coverage(
            "the case",
            Coverage::default().with("acknowledged creates", creates.acknowledged as u64, 3),
        );
        Ok(())
    }

    async fn is_one_healthy_group(&mut self, voters: &[u64]) -> Result<(), Error> {
        let group = self
            .group
            .clone()
            .map_or_else(|| files::read(&self.harness.directory.join("pki/cluster.id")), Ok)?;
        let members =
            self.harness.cluster.members().iter().sorted_by_key(|member| member.number).collect_vec();
        let all = members.iter().map(|member| json!([member.number, member.peer])).collect_vec();
        let expected = json!({
            "group": group.trim(),
            "health": "healthy",
            "members": all,
            "voters": voters,
            "draining": [],
            "finalized": true,
        });
        let mut leaders = Vec::new();
        for member in members {
            let status = parse(&member.cli().run(&["status", "--json"], LIMIT).await?)?;
            let with = |flag| {
                rows(&status["members"])
                    .filter(|row| row[flag] == true)
                    .map(|row| &row["number"])
                    .collect_vec()
            };
            let found = json!({
                "group": status["cluster"],
                "health": status["health"],
                "members": rows(&status["members"]).map(|row| [&row["number"], &row["peer_address"]]).collect_vec(),
                "voters": with("voter"),
                "draining": with("draining"),
                "finalized": status["upgrade"]["cluster_version"] == status["upgrade"]["supported_version"],
            });
            require(found == expected, format!("{} reports {found}, not {expected}", member.endpoint.name))?;
            leaders.push((status["leader"].as_u64(), status["term"].as_u64()));
        }
        require(leaders.iter().all_equal(), format!("the leaders and terms are {leaders:?}"))
    }

    async fn all_decrypt(&mut self) -> Result<(), Error> {
        // Otherwise a retired key, which a restart would lose, could still be doing the work.
        self.observe(CA, Condition::Keys(1)).await?;
        for member in self.harness.cluster.roster().all() {
            self.clients.read_secrets(&member).await?;
        }
        Ok(())
    }

    async fn all_claim(&mut self, tolerated: usize) -> Result<(), Error> {
        for member in self.harness.cluster.members() {
            let status = parse(&member.cli().run(&["status", "--json"], LIMIT).await?)?;
            let claim = status
                .get("tolerated_failures")
                .ok_or_else(|| Error::Setup("the status has no tolerated failures".to_owned()))?;
            require(
                *claim == tolerated,
                format!("{} claims {claim}, not {tolerated}", member.endpoint.name),
            )?;
        }
        Ok(())
    }

    /// Kills that many voters, the leader first, and writes. Their restart also needs new peer connections,
    /// which tests the certificates.
    async fn survive(&mut self, procedure: &Procedure, failures: usize) -> Result<(), Error> {
        let leader = self.harness.cluster.leader(LIMIT).await?;
        let victims = procedure
            .voters
            .iter()
            .sorted_by_key(|host| self.name(**host) != leader)
            .take(failures)
            .collect_vec();
        for host in &victims {
            self.member(**host)?.program.kill().await?;
        }
        let write = async |run: &mut Self| {
            run.harness
                .create_template("survived")
                .await
                .map(drop)
                .map_err(|error| failure(error.to_string()))
        };
        self.until_done(&format!("a write without the hosts {victims:?}"), write).await?;
        victims.iter().try_for_each(|host| self.member(**host)?.program.start())
    }
}
