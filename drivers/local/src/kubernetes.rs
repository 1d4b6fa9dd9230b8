//! Forms a Kubernetes cluster from node containers, with the same [`boot`] scripts as on Heat.
//!
//! A node gets its script in an environment variable, and is queried by executing the script's functions. The
//! master comes first, and workers get its join token. Nodes store their progress in a rotation, so a new
//! owner needs no state from here.
//!
//! There is only one master, because more on a single host would add no availability.

use bollard::exec::{CreateExecOptions, StartExecOptions, StartExecResults};
use certificates::PrivateKey;
use drivers_boot as boot;
use drivers_boot::rotation;
use drivers_core::{DesiredCluster, Error, Mark};
use drivers_engines::docker::{CallError, Client};
use futures::{StreamExt as _, TryStreamExt as _};
use model::cluster_secrets::Purpose;
use secrets::Secret;
use serde_json::{Map, Value};

use super::{
    images::Layout,
    machines::{Group, Machine},
};

/// The API server's port.
const PORT: u16 = 6443;
/// The script's path in a node.
const SCRIPT: &str = "/etc/jeroboam/boot";
/// The most chunks read from a reply, which is one line.
const MAX_CHUNKS: usize = 8;
/// Script settings that do not apply on a single host.
const UNUSED_SETTINGS: [&str; 8] =
    ["BALANCER", "BALANCER_OUTSIDE", "OUTSIDE", "VOLUME", "DISCOVERY_URL", "LABELS", "TAINTS", "SIGNAL_URL"];
/// Those that only the scripts for kubeadm have.
const UNUSED_KUBEADM_SETTINGS: [&str; 7] = [
    "REGISTRY",
    "INSECURE_REGISTRY",
    "KEYSTONE_AUTH",
    "KUBELET_ARGS",
    "API_ARGS",
    "CONTROLLER_ARGS",
    "SCHEDULER_ARGS",
];

/// Returns the URL of a master's API server.
pub(super) fn endpoint(address: &str) -> String {
    format!("https://{address}:{PORT}")
}

/// Rejects unsupported settings.
fn validate(desired: &DesiredCluster) -> Result<(), Error> {
    if desired.template.tls_disabled {
        return Err(Error::Refused(
            "Kubernetes requires TLS; use a template without tls_disabled".to_owned(),
        ));
    }
    if Group::Master.size(desired)? > 1 {
        return Err(Error::Refused(
            "driver local supports one Kubernetes master; omit master_count".to_owned(),
        ));
    }
    Ok(())
}

/// Returns a new node's boot script, or `None` if the node must wait for the master.
pub(super) async fn script(
    client: &Client,
    desired: &DesiredCluster,
    group: Group,
    layout: Layout,
    existing: &[Machine],
) -> Result<Option<String>, Error> {
    if group == Group::Master {
        return master_script(desired, layout).await.map(Some);
    }
    let Some(master) = master(existing) else { return Ok(None) };
    let Some(token) = call_script(client, master, &["join_token"], "").await? else { return Ok(None) };
    let trusted = desired.authorities.in_use().trusted(Purpose::Cluster);
    Ok(Some(boot_script(desired, group, layout, &token, &[("ca.crt", &trusted)])))
}

async fn master_script(desired: &DesiredCluster, layout: Layout) -> Result<String, Error> {
    validate(desired)?;
    let authority = desired.authorities.open(Purpose::Cluster).await?;
    let token = Secret::password().map_err(|error| Error::Broken(error.to_string()))?;
    let generate = || PrivateKey::generate().map_err(|error| Error::Broken(error.to_string()));
    let accounts = generate()?;
    let etcd = generate()?;
    let front_proxy = generate()?;
    let key = authority.key();
    let mut files = vec![
        ("ca.crt", authority.certificate_pem()),
        ("ca.key", key.pem()),
        ("accounts.key", accounts.pem()),
    ];
    if layout == Layout::Kind {
        files.extend([("etcd.key", etcd.pem()), ("front-proxy.key", front_proxy.pem())]);
    }
    Ok(boot_script(desired, Group::Master, layout, token.text().unwrap_or_default(), &files))
}

/// Assembles a boot script from a role's parts, the settings and the files.
fn boot_script(
    desired: &DesiredCluster,
    group: Group,
    layout: Layout,
    token: &str,
    files: &[(&str, &str)],
) -> String {
    let cluster = desired.id;
    let master = Group::Master.machine(desired.id, 0);
    let mut others = UNUSED_SETTINGS.map(|name| format!("{name}=\n")).concat();
    let functions = match (layout, group) {
        (Layout::HostPrograms, Group::Master) => boot::KUBERNETES.master.concat() + boot::CONTAINER,
        (Layout::HostPrograms, Group::Worker) => boot::KUBERNETES.minion.concat() + boot::CONTAINER,
        (Layout::Kind, _) => {
            others += &UNUSED_KUBEADM_SETTINGS.map(|name| format!("{name}=\n")).concat();
            others += &format!("POD_NETWORK=built-in\nSERVICES=10.254.0.0/16\nBOOTSTRAP_TOKEN={token}\n");
            boot::kubeadm(group == Group::Master) + boot::KIND
        }
    };
    let settings = format!(
        "take <<'END'\nCLUSTER={cluster}\nMASTER={master}\nAPI_PORT={PORT}\nJOIN_TOKEN={token}\n\
         NUMBER=0\nNETWORK_DRIVER=flannel\nPODS=10.100.0.0/16\nSIGNAL_TOKEN=boot\n{others}END\n"
    );
    let files: Vec<String> =
        files.iter().map(|(name, text)| format!("hold {name} <<'END'\n{text}\nEND\n")).collect();
    [functions.as_str(), &settings, &files.concat(), "up \"$@\"\n"].concat()
}

/// Returns whether all these nodes have booted and all others are removed from the cluster. A boot failure is
/// an error.
pub(super) async fn join(client: &Client, machines: &[Machine]) -> Result<bool, Error> {
    let mut up = true;
    for machine in machines {
        up &= call_script(client, machine, &["said", "boot"], "").await?.is_some();
    }
    Ok(up && delete_other_nodes(client, machines).await?)
}

/// Deletes the Node objects of all but these nodes. Returns false if the master could not do that yet.
pub(super) async fn delete_other_nodes(client: &Client, machines: &[Machine]) -> Result<bool, Error> {
    let Some(master) = master(machines) else { return Ok(false) };
    let keep: Vec<&str> =
        ["keep_nodes"].into_iter().chain(machines.iter().map(|machine| machine.name.as_str())).collect();
    Ok(call_script(client, master, &keep, "").await?.is_some())
}

/// Advances a CA rotation. Returns whether all nodes have only the new CA.
pub(super) async fn rotate(
    client: &Client,
    mark: &Mark,
    desired: &DesiredCluster,
    machines: &[Machine],
) -> Result<bool, Error> {
    let Some(new) = desired.authorities.coming(Purpose::Cluster).await? else { return Ok(true) };
    if let Some(Machine { name, .. }) = machines.iter().find(|machine| machine.address.is_none()) {
        return Err(Error::Refused(format!(
            "node {name} is not running and would miss the new CA; start it and retry"
        )));
    }
    let both = rotation::both(&desired.authorities).await?;
    if !run_phase(client, mark, rotation::BOTH, both, machines).await? {
        return Ok(false);
    }
    run_phase(client, mark, rotation::NEW, rotation::new_only(&new)?, machines).await
}

/// Sends a phase to the nodes. Returns whether all have completed it.
async fn run_phase(
    client: &Client,
    mark: &Mark,
    phase: &str,
    mut metadata: Map<String, Value>,
    machines: &[Machine],
) -> Result<bool, Error> {
    let token = format!("{}-{phase}", mark.operation);
    metadata.extend([
        ("jeroboam.rotation".to_owned(), phase.into()),
        ("jeroboam.signal_token".to_owned(), token.as_str().into()),
    ]);
    let mut all = true;
    for machine in machines {
        let mut metadata = metadata.clone();
        metadata.retain(|name, _| machine.group == Group::Master || name != rotation::KEY);
        let metadata = Value::Object(metadata).to_string();
        let reply = call_script(client, machine, &["said", &token], &metadata).await?;
        all &= reply.is_some();
    }
    Ok(all)
}

fn master(machines: &[Machine]) -> Option<&Machine> {
    machines.iter().find(|machine| machine.group == Group::Master)
}

/// Calls a function of a node's script, and returns its reply if there is one yet. `metadata` goes into the
/// environment, because Docker's events expose arguments.
async fn call_script(
    client: &Client,
    machine: &Machine,
    call: &[&str],
    metadata: &str,
) -> Result<Option<String>, Error> {
    let docker = client.docker()?;
    let metadata = format!("TOLD={metadata}");
    let cmd = Some([&["bash", SCRIPT], call].concat());
    let options = CreateExecOptions {
        cmd,
        env: Some(vec![&metadata]),
        attach_stdout: Some(true),
        ..CreateExecOptions::default()
    };
    let id = match docker.create_exec(&machine.id, options).await.map_err(CallError::from) {
        // The container is missing or not running.
        Err(CallError::Response(404 | 409, _)) => return Ok(None),
        created => created?.id,
    };
    let started = docker.start_exec(&id, Some(StartExecOptions::default())).await.map_err(CallError::from)?;
    let StartExecResults::Attached { output, input: _open } = started else { return Ok(None) };
    let reported: String = output
        .take(MAX_CHUNKS)
        .map_ok(|piece| piece.to_string())
        .try_collect()
        .await
        .map_err(CallError::from)?;
    parse_reply(&reported)
}

fn parse_reply(reported: &str) -> Result<Option<String>, Error> {
    let line = reported.lines().next().unwrap_or_default();
    match line.strip_prefix("FAILURE ") {
        Some(reason) => Err(Error::Refused(reason.to_owned())),
        None => Ok(line.strip_prefix("SUCCESS").map(|rest| rest.trim().to_owned())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn node_reply_is_success_failure_or_pending() {
        assert_eq!(parse_reply("SUCCESS token\nEND\nreboot").unwrap().as_deref(), Some("token"));
        assert_eq!([parse_reply("").unwrap(), parse_reply("no such file").unwrap()], [None, None]);
        assert!(
            parse_reply("FAILURE the image lacks the program etcd\n")
                .unwrap_err()
                .to_string()
                .contains("lacks the program etcd")
        );
    }
}
