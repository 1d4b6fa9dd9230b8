//! Queries Docker through its CLI, independently of the product's client.
//!
//! Only containers with the label of one cluster are listed or removed.

use std::{path::Path, time::Duration};

use itertools::Itertools;

use crate::{Error, check::inventory::Seen, process::run};

const LIMIT: Duration = Duration::from_secs(20);
const FORMAT: &str =
    concat!("{{.ID}}\t{{.Label \"jeroboam.container\"}}\t", "{{.Label \"jeroboam.epoch\"}}\t{{.State}}");

/// The listing format for machines: containers that run their own engine.
const MACHINE: &str = concat!("{{.ID}}\t{{.Names}}\t", "{{.Label \"jeroboam.machine\"}}\t{{.State}}");

/// A Swarm machine that runs on this engine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Machine {
    /// The engine's id.
    pub id: String,
    /// The container name, which is also the Swarm node name.
    pub name: String,
    /// Whether it manages the swarm.
    pub master: bool,
    /// Whether it runs.
    pub runs: bool,
}

/// Returns whether a Docker Engine is reachable.
pub async fn is_available() -> bool {
    docker(&["version", "--format", "{{.Server.Version}}"]).await.is_ok()
}

/// Lists all containers of a cluster, running or not.
pub async fn containers(cluster: &str) -> Result<Vec<Seen>, Error> {
    let filter = format!("label=jeroboam.cluster={cluster}");
    let out = docker(&["ps", "--all", "--no-trunc", "--filter", &filter, "--format", FORMAT]).await?;
    Ok(out.lines().filter_map(row).collect())
}

/// Lists all machines of a cluster, running or not.
pub async fn machines(cluster: &str) -> Result<Vec<Machine>, Error> {
    let filter = format!("label=jeroboam.cluster={cluster}");
    let listed = [
        "ps",
        "--all",
        "--no-trunc",
        "--filter",
        &filter,
        "--filter",
        "label=jeroboam.machine",
        "--format",
        MACHINE,
    ];
    Ok(docker(&listed).await?.lines().filter_map(machine).collect())
}

/// Sends SIGKILL to a container.
pub async fn kill(id: &str) -> Result<(), Error> {
    docker(&["kill", id]).await.map(drop)
}

/// Returns whether a command succeeds in a container.
pub async fn succeeds(container: &str, command: &[&str]) -> bool {
    docker(&[&["exec", container], command].concat()).await.is_ok()
}

/// Runs a Docker command against another engine and returns the output lines.
pub async fn at(engine: &str, arguments: &[&str]) -> Result<Vec<String>, Error> {
    lines(&[&["--host", engine], arguments].concat()).await
}

/// Networks of a cluster.
pub async fn networks(cluster: &str) -> Result<Vec<String>, Error> {
    lines(&["network", "ls", "--no-trunc", "--filter", &format!("{OF_ANY}={cluster}"), "--quiet"]).await
}

/// Volumes of a cluster.
pub async fn volumes(cluster: &str) -> Result<Vec<String>, Error> {
    lines(&["volume", "ls", "--filter", &format!("{OF_ANY}={cluster}"), "--quiet"]).await
}

/// Returns whether the engine has this image.
pub async fn has_image(image: &str) -> bool {
    docker(&["image", "inspect", "--format", "{{.Id}}", image]).await.is_ok()
}

/// Fails unless an engine is reachable, has this image, and has no resources of another run.
pub async fn fit(image: &str) -> Result<(), Error> {
    if !is_available().await {
        return Err(Error::Setup(
            "no Docker Engine is reachable, so containers cannot be checked".to_owned(),
        ));
    }
    if !has_image(image).await {
        return Err(Error::Setup(format!("Docker has no image {image}")));
    }
    nothing_left().await
}

/// A filter that matches the resources of any cluster.
const OF_ANY: &str = "label=jeroboam.cluster";

/// Fails if any resource has a cluster label. The engine has addresses for about thirty networks, and running
/// out looks like a fault of the members.
///
/// Nothing is removed, because the resources may belong to other running members.
pub async fn nothing_left() -> Result<(), Error> {
    let containers = docker(&["ps", "--all", "--quiet", "--filter", OF_ANY]).await?.lines().count();
    let networks = docker(&["network", "ls", "--quiet", "--filter", OF_ANY]).await?.lines().count();
    refusal(containers, networks).map_or(Ok(()), |words| Err(Error::Setup(words)))
}

fn refusal(containers: usize, networks: usize) -> Option<String> {
    (containers + networks > 0).then(|| {
        format!(
            "the Docker Engine has {containers} containers and {networks} networks with the label \
             jeroboam.cluster: delete the bays of running members; remove leftovers of an earlier run with: \
             docker ps -aq --filter {OF_ANY} | xargs -r docker rm -fv; docker network ls -q --filter \
             {OF_ANY} | xargs -r docker network rm"
        )
    })
}

/// Removes a run's remaining resources. Call it after the checks.
pub async fn sweep(cluster: &str) -> Result<(), Error> {
    for one in containers(cluster).await? {
        docker(&["rm", "--force", "--volumes", &one.id]).await?;
    }
    for one in machines(cluster).await? {
        docker(&["rm", "--force", "--volumes", &one.id]).await?;
    }
    for volume in volumes(cluster).await? {
        docker(&["volume", "rm", "--force", &volume]).await?;
    }
    for network in networks(cluster).await? {
        docker(&["network", "rm", &network]).await?;
    }
    Ok(())
}

async fn lines(arguments: &[&str]) -> Result<Vec<String>, Error> {
    Ok(docker(arguments).await?.lines().map(str::to_owned).collect())
}

async fn docker(arguments: &[&str]) -> Result<String, Error> {
    run(Path::new("docker"), arguments, LIMIT).await
}

/// Parses a row of `FORMAT`. Containers without the label are cluster helpers, not container objects.
fn row(line: &str) -> Option<Seen> {
    let (id, container, epoch, state) = line.split('\t').map(str::trim).next_tuple()?;
    (!container.is_empty()).then(|| Seen {
        id: id.to_owned(),
        container: container.to_owned(),
        epoch: epoch.parse().unwrap_or(0),
        state: state.to_owned(),
    })
}

/// Parses a row of `MACHINE`.
fn machine(line: &str) -> Option<Machine> {
    let (id, name, place, state) = line.split('\t').map(str::trim).next_tuple()?;
    let master = place.starts_with("master/");
    let runs = state == "running";
    Some(Machine { id: id.to_owned(), name: name.to_owned(), master, runs })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nodes_are_parsed() {
        let read = machine("abc\tjeroboam-x-minion-00\tminion/0\texited").unwrap();
        assert_eq!((read.name.as_str(), read.master, read.runs), ("jeroboam-x-minion-00", false, false));
        assert!(
            machine("abc\tjeroboam-x-master-00\tmaster/0\trunning")
                .is_some_and(|read| read.master && read.runs)
        );
        assert_eq!(machine("abc"), None);
    }

    #[test]
    fn rows_are_read_and_helpers_left_out() {
        let seen = row("abc\t11-22\t7\trunning");
        assert_eq!(seen.map(|one| (one.container, one.epoch)), Some(("11-22".to_owned(), 7)));
        assert_eq!(row("abc\t\t7\trunning"), None);
    }

    #[test]
    fn engine_with_leftovers_is_refused_with_a_fix() {
        assert_eq!(refusal(0, 0), None);
        for (containers, networks) in [(1, 0), (0, 1)] {
            let words = refusal(containers, networks).unwrap();
            assert!(words.contains("docker rm -fv") && words.contains("docker network rm"), "{words}");
        }
    }
}
