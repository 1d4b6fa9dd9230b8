//! Keeps a container's process from running twice for one start.
//!
//! Marathon launches every task again that has ended. A backoff does not prevent that: Marathon forgets it
//! at a restart, and can miss it whenever Mesos is sending offers for other apps. So each start pins the app
//! to one agent, and names a new file there for Docker's `--cidfile`. `docker run` fails if that file exists.

use drivers_core::Error;
use model::id::ContainerId;
use serde_json::{Value, json};

use super::{
    app::App,
    client::Client,
    deployments::RETRY_AFTER,
    master::{Agent, State},
};

/// It survives a reboot of the agent, after which Marathon launches the task again too.
const DIRECTORY: &str = "/var/tmp";

/// The agents that a start can choose from.
#[derive(Debug, Default)]
pub(super) struct Candidates(Vec<Agent>);

/// How well an agent suits an app. Later values are better.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Fit {
    Inactive,
    Full,
    HasRoom,
}

fn fit(agent: &Agent, app: &App) -> Fit {
    // Mesos counts in thousandths.
    let has = |total: f64, used: f64, needed: f64| total - used + 0.0005 >= needed;
    let total = &agent.unreserved_resources;
    let used = &agent.used_resources;
    if !agent.active || agent.deactivated {
        Fit::Inactive
    } else if has(total.cpus, used.cpus, app.cpus) && has(total.mem, used.mem, app.mem) {
        Fit::HasRoom
    } else {
        Fit::Full
    }
}

impl Candidates {
    pub(super) async fn fetch(client: &Client) -> Result<Self, Error> {
        Ok(Self(State::fetch(client).await?.slaves))
    }

    /// Returns the host names of the agents that suit the app best, in order.
    fn best(&self, app: &App) -> Vec<&str> {
        let best_fit = self.0.iter().map(|agent| fit(agent, app)).max();
        let best = self.0.iter().filter(|agent| Some(fit(agent, app)) == best_fit);
        let mut names: Vec<&str> = best.map(|agent| agent.hostname.as_str()).collect();
        names.sort_unstable();
        names.dedup();
        names
    }

    /// Chooses the agent for a start. The container's ID spreads simultaneous starts.
    pub(super) fn choose(&self, app: &App, id: ContainerId) -> Result<&str, Error> {
        let best = self.best(app);
        let number: usize = id.bytes().iter().map(|byte| usize::from(*byte)).sum();
        number.checked_rem(best.len()).and_then(|index| best.get(index).copied()).ok_or_else(|| Error::Busy {
            reason: "no agent is registered with the Mesos master".to_owned(),
            retry_after: RETRY_AFTER,
        })
    }

    /// Returns the agent to try next for a start without a task, if the present one cannot take it.
    pub(super) fn alternative(&self, app: &App) -> Option<&str> {
        let pinned = app.constraints.first()?.get(2)?.as_str();
        let best = self.best(app);
        if best.contains(&pinned) && app.unschedulable.is_none() {
            return None;
        }
        let next = best.iter().find(|name| **name > pinned).or(best.first());
        next.copied().filter(|name| *name != pinned)
    }
}

/// Adds the fields to an update with which the app runs once, on this agent.
pub(super) fn pin(update: &mut Value, app: &App, id: ContainerId, agent: &str) {
    // The version is another at each start, and the same for a request that is sent twice.
    let version: String = app.version.chars().filter(char::is_ascii_digit).collect();
    let file = json!({"key": "cidfile", "value": format!("{DIRECTORY}/jeroboam-{id}-{version}.cid")});
    let mut container = app.container.clone().unwrap_or_default();
    if let Some(docker) = container.get_mut("docker").and_then(Value::as_object_mut) {
        docker.insert("parameters".to_owned(), json!([file]));
    }
    update["container"] = container;
    update["constraints"] = json!([["hostname", "CLUSTER", agent]]);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_start_goes_to_an_agent_with_room_and_moves_on_only_when_that_cannot_take_it() {
        let agent = |name: &str, active: bool, used: f64| {
            json!({
                "hostname": name,
                "active": active,
                "unreserved_resources": {"cpus": 1.0, "mem": 1024.0},
                "used_resources": {"cpus": used},
            })
        };
        let slaves =
            [agent("a", true, 0.9), agent("b", true, 1.0), agent("c", false, 0.0), agent("d", true, 0.0)];
        let agents = Candidates(serde_json::from_value(json!(slaves)).unwrap());
        let app = |pinned: &str, has_declined: bool| {
            let reported =
                json!({"cpus": 0.1, "mem": 128.0, "constraints": [["hostname", "CLUSTER", pinned]]});
            let mut app: App = serde_json::from_value(reported).unwrap();
            app.unschedulable = has_declined.then(String::new);
            app
        };
        let chosen =
            [0, 1].map(|id| agents.choose(&app("", false), uuid::Uuid::from_u128(id).into()).unwrap());
        assert_eq!(chosen, ["a", "d"]);
        for (pinned, has_declined, next) in
            [("a", false, None), ("a", true, Some("d")), ("d", true, Some("a")), ("b", false, Some("d"))]
        {
            assert_eq!(agents.alternative(&app(pinned, has_declined)), next, "{pinned}");
        }
        assert!(Candidates::default().choose(&app("", false), ContainerId::default()).is_err());
    }
}
