//! How machines on this host become one Kubernetes: by the scripts that a cloud's machines boot with ([`boot`]).
//!
//! A machine has its script in its environment, and is asked by running a function of it there. The master comes first and minions get the token to
//! join from it; what each has answered in a rotation it keeps. So nothing is remembered here, and whoever owns the cluster next goes on.
//!
//! Absent on purpose: more masters than one, which on one host would survive nothing that one does not.

use bollard::exec::{CreateExecOptions, StartExecOptions, StartExecResults};
use certificates::PrivateKey;
use futures::{StreamExt as _, TryStreamExt as _};
use model::safe::Purpose;
use secrets::Secret;
use serde_json::{Map, Value};

use super::machines::{Group, Machine};
use crate::{
    boot::{self, rotation},
    docker::{Client, Fault},
    error::Error,
    mark::Mark,
    spec::ClusterSpec,
};

/// Where the API server answers.
const PORT: u16 = 6443;
/// Where a machine has its script.
const SCRIPT: &str = "/etc/jeroboam/boot";
/// Pieces of an answer that are read: it is one line.
const PIECES: usize = 8;
/// Settings of the scripts that mean nothing on one host.
const UNSAID: [&str; 8] = ["BALANCER", "BALANCER_OUTSIDE", "OUTSIDE", "VOLUME", "DISCOVERY_URL", "LABELS", "TAINTS", "SIGNAL_URL"];

/// The address of a master's API server.
pub(super) fn endpoint(address: &str) -> String {
    format!("https://{address}:{PORT}")
}

/// Refuses what no such cluster can be.
fn sound(spec: &ClusterSpec) -> Result<(), Error> {
    if spec.template.tls_disabled {
        return Err(Error::Refused("the machines of Kubernetes speak TLS only: leave tls_disabled out".to_owned()));
    }
    if Group::Master.size(spec)? > 1 {
        return Err(Error::Refused("a Kubernetes on one host has one master: leave master_count out".to_owned()));
    }
    Ok(())
}

/// The script of a new machine; `None`: it has to wait for the master.
pub(super) async fn script(client: &Client, spec: &ClusterSpec, group: Group, there: &[Machine]) -> Result<Option<String>, Error> {
    if group == Group::Master {
        return master_script(spec).await.map(Some);
    }
    let Some(master) = master(there) else { return Ok(None) };
    let Some(token) = ask(client, master, &["join_token"], "").await? else { return Ok(None) };
    let trusted = spec.authorities.in_use().trusted(Purpose::Cluster);
    Ok(Some(birth(spec, boot::KUBERNETES.minion, &token, &[("ca.crt", &trusted)])))
}

async fn master_script(spec: &ClusterSpec) -> Result<String, Error> {
    sound(spec)?;
    let authority = spec.authorities.open(Purpose::Cluster).await?;
    let token = Secret::password().map_err(|error| Error::Broken(error.to_string()))?;
    let (key, accounts) = (authority.key(), PrivateKey::generate().map_err(|error| Error::Broken(error.to_string()))?);
    let files = [("ca.crt", authority.certificate_pem()), ("ca.key", key.pem()), ("accounts.key", accounts.pem())];
    Ok(birth(spec, boot::KUBERNETES.master, token.text().unwrap_or_default(), &files))
}

/// The parts of a role with all that a machine is told.
fn birth(spec: &ClusterSpec, parts: &[&str], token: &str, files: &[(&str, &str)]) -> String {
    let (cluster, master) = (spec.id, Group::Master.machine(spec.id, 0));
    let unsaid = UNSAID.map(|name| format!("{name}=\n")).concat();
    let settings = format!(
        "take <<'END'\nCLUSTER={cluster}\nMASTER={master}\nAPI_PORT={PORT}\nJOIN_TOKEN={token}\nNUMBER=0\nNETWORK_DRIVER=flannel\n\
         PODS=10.100.0.0/16\nSIGNAL_TOKEN=boot\n{unsaid}END\n"
    );
    let files: Vec<String> = files.iter().map(|(name, text)| format!("hold {name} <<'END'\n{text}\nEND\n")).collect();
    [&parts.concat(), boot::CONTAINER, &settings, &files.concat(), "up \"$@\"\n"].concat()
}

/// Whether all these machines are up, and the cluster has no other nodes. Why one does not come up is the error.
pub(super) async fn join(client: &Client, machines: &[Machine]) -> Result<bool, Error> {
    let mut up = true;
    for machine in machines {
        up &= ask(client, machine, &["said", "boot"], "").await?.is_some();
    }
    let Some(master) = master(machines).filter(|_| up) else { return Ok(false) };
    let keep: Vec<&str> = ["keep_nodes"].into_iter().chain(machines.iter().map(|machine| machine.name.as_str())).collect();
    Ok(ask(client, master, &keep, "").await?.is_some())
}

/// Leads the machines through the phases of a rotation; whether all have the new authority alone.
pub(super) async fn rotate(client: &Client, mark: &Mark, spec: &ClusterSpec, machines: &[Machine]) -> Result<bool, Error> {
    let Some(new) = spec.authorities.coming(Purpose::Cluster).await? else { return Ok(true) };
    if let Some(Machine { name, .. }) = machines.iter().find(|machine| machine.address.is_none()) {
        return Err(Error::Refused(format!("the machine {name} does not run and would miss the new authority: start it, and ask again")));
    }
    Ok(follow(client, mark, rotation::BOTH, rotation::both(&spec.authorities).await?, machines).await?
        && follow(client, mark, rotation::NEW, rotation::alone(&new)?, machines).await?)
}

/// Tells a phase to those that have not followed it; whether all have.
async fn follow(client: &Client, mark: &Mark, phase: &str, mut told: Map<String, Value>, machines: &[Machine]) -> Result<bool, Error> {
    let token = format!("{}-{phase}", mark.operation);
    told.extend([("jeroboam.rotation".to_owned(), phase.into()), ("jeroboam.signal_token".to_owned(), token.as_str().into())]);
    let mut all = true;
    for machine in machines {
        let mut told = told.clone();
        told.retain(|name, _| machine.group == Group::Master || name != rotation::KEY);
        all &= ask(client, machine, &["said", &token], &Value::Object(told).to_string()).await?.is_some();
    }
    Ok(all)
}

fn master(machines: &[Machine]) -> Option<&Machine> {
    machines.iter().find(|machine| machine.group == Group::Master)
}

/// What a function of a machine's script answers; `None`: nothing yet. `told` is no argument, because the engine's events show those.
async fn ask(client: &Client, machine: &Machine, call: &[&str], told: &str) -> Result<Option<String>, Error> {
    let (docker, told) = (client.docker()?, format!("TOLD={told}"));
    let cmd = Some([&["bash", SCRIPT], call].concat());
    let options = CreateExecOptions { cmd, env: Some(vec![&told]), attach_stdout: Some(true), ..CreateExecOptions::default() };
    let id = match docker.create_exec(&machine.id, options).await.map_err(Fault::from) {
        // It is gone, or does not run.
        Err(Fault::Answer(404 | 409, _)) => return Ok(None),
        made => made?.id,
    };
    let started = docker.start_exec(&id, Some(StartExecOptions::default())).await.map_err(Fault::from)?;
    let StartExecResults::Attached { output, input: _open } = started else { return Ok(None) };
    let said: String = output.take(PIECES).map_ok(|piece| piece.to_string()).try_collect().await.map_err(Fault::from)?;
    heard(&said)
}

fn heard(said: &str) -> Result<Option<String>, Error> {
    let line = said.lines().next().unwrap_or_default();
    match line.strip_prefix("FAILURE ") {
        Some(reason) => Err(Error::Refused(reason.to_owned())),
        None => Ok(line.strip_prefix("SUCCESS").map(|rest| rest.trim().to_owned())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_machine_says_one_line_or_nothing_yet() {
        assert_eq!(heard("SUCCESS token\nEND\nreboot").unwrap().as_deref(), Some("token"));
        assert_eq!([heard("").unwrap(), heard("no such file").unwrap()], [None, None]);
        assert!(heard("FAILURE the image lacks the program etcd\n").unwrap_err().to_string().contains("lacks the program etcd"));
    }
}
