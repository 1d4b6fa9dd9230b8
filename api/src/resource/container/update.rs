//! Changes a container's spec. Any change but a new name starts a rollout.

use model::{
    Class, Command, View, cluster,
    command::{ContainerCreate, ContainerRollout, ContainerUpdate},
    container::{Container, ContainerSpec, Port},
    defaults,
    id::OperationId,
};

use super::{
    host,
    operations::{WriteResult, encrypt_spec, find, previewed, read_back},
    spec::registry_host,
};
use crate::{encrypt, error::Error, rest::call::Call};

const RULE: &str = "container:update";
/// The time to stop one replica and start its successor, without health checks.
const REPLACEMENT_S: u64 = 60;

/// Returns the settings that a replica gets at its creation. The others change without replacing it.
fn settings(spec: &ContainerSpec) -> ContainerSpec {
    let ports = spec.ports.iter().map(|port| Port { count: 0, ..*port }).collect();
    ContainerSpec {
        name: String::new(),
        replicas: None,
        registry: None,
        version: 0,
        previous: None,
        ports,
        ..spec.clone()
    }
}

/// Completes a patched spec. With the settings of a known version it gets that version, so that its replicas
/// stay.
pub(super) fn versioned(
    call: &Call<'_>,
    old: &ContainerSpec,
    mut spec: ContainerSpec,
    force: bool,
) -> ContainerSpec {
    let mut unclaimed = old.ports.clone();
    unclaimed
        .retain(|old| !spec.ports.iter().any(|port| (port.host_port, port.udp) == (old.host_port, old.udp)));
    for port in spec.ports.iter_mut().filter(|port| port.host_port == 0) {
        let same =
            unclaimed.iter().position(|old| (old.container_port, old.udp) == (port.container_port, port.udp));
        port.host_port = same.map_or(0, |place| unclaimed.remove(place).host_port);
    }
    if spec.name.is_empty() {
        spec.name.clone_from(&old.name);
    }
    if !force {
        let mut versions = [old].into_iter().chain(old.previous.as_deref());
        if let Some(known) = versions.find(|known| settings(known) == settings(&spec)) {
            return ContainerSpec { version: known.version, ports: known.ports.clone(), ..spec };
        }
    }
    ContainerSpec { version: call.app.handle.platform().rng.number(), ..spec }
}

/// Returns the spec before the last update, with the present name, volumes and number of replicas.
pub(super) fn rolled_back(container: &Container) -> Result<ContainerSpec, Error> {
    let spec = &container.spec;
    let previous = spec
        .previous
        .clone()
        .ok_or_else(|| Error::class(Class::Conflict, "the container has no earlier version"))?;
    let is_same_host = registry_host(&spec.image) == registry_host(&previous.image);
    let registry = match (&previous.registry, &spec.registry) {
        // The earlier password may have been replaced since.
        (Some(_), Some(present)) if is_same_host => Some(present.clone()),
        (earlier, _) => earlier.clone(),
    };
    // A volume that the update has added may have data by now. No replica has had this combination.
    let version =
        if previous.volumes == spec.volumes { previous.version } else { spec.version.wrapping_add(1) };
    let ContainerSpec { name, replicas, volumes, .. } = spec.clone();
    Ok(ContainerSpec { name, replicas, volumes, registry, version, ..*previous })
}

/// Returns the last spec of another version that all replicas have reached.
fn previous(old: &Container, version: u64) -> Option<Box<ContainerSpec>> {
    if old.is_settled() && version != old.spec.version {
        return Some(Box::new(ContainerSpec { previous: None, ..old.spec.clone() }));
    }
    old.spec.previous.clone().filter(|previous| previous.version != version)
}

fn timeout_ms(spec: &ContainerSpec, replicas: u32) -> u64 {
    let check = spec.health_check.as_ref().map_or(0, |check| {
        u64::from(check.start_period_s)
            + u64::from(check.retries) * (u64::from(check.interval_s) + u64::from(check.timeout_s))
    });
    defaults::CONTAINER_TIMEOUT_MS + u64::from(replicas) * (REPLACEMENT_S + check) * 1000
}

/// Fails if a new replica would need the host port of one that is replaced later.
fn refuse_shifted_ports(old: &ContainerSpec, new: &ContainerSpec) -> Result<(), Error> {
    for port in &new.ports {
        let is_of_later_replica = |old: &Port| {
            old.udp == port.udp && old.host_ports().skip(1).any(|number| number == port.host_port)
        };
        if old.ports.iter().any(is_of_later_replica) {
            let number = port.host_port;
            let message =
                format!("another replica has the host port {number}; choose one outside their range");
            return Err(Error::class(Class::Conflict, message));
        }
    }
    Ok(())
}

/// `old` is `stored` in plain text.
fn command(
    call: &Call<'_>,
    view: &(impl View + ?Sized),
    stored: Container,
    old: &Container,
    spec: ContainerSpec,
) -> Result<Command, Error> {
    let mut spec = ContainerSpec { previous: previous(old, spec.version), ..spec };
    let id = old.id;
    let expected_revision = old.revision;
    let is_unchanged = spec == old.spec;
    let keeps_replicas = ContainerSpec { name: old.spec.name.clone(), ..spec.clone() } == old.spec;
    let data_key = encrypt_spec(call, view, old.cluster, id, &mut spec)?;
    // The same request repeats an update that has failed.
    if keeps_replicas && !(is_unchanged && old.rollout_failure.is_some()) {
        // A new envelope would count as a change.
        let spec = if is_unchanged && stored.spec.envelope.is_some() && data_key.is_some() {
            stored.spec
        } else {
            spec
        };
        return Ok(Command::ContainerUpdate(ContainerUpdate { id, expected_revision, spec, data_key }));
    }
    if old.is_settled() {
        refuse_shifted_ports(&old.spec, &spec)?;
    }
    let cluster = cluster::query::by_id(view, old.cluster)?
        .ok_or_else(|| Error::missing("the container's cluster has been deleted"))?;
    let operation = OperationId::new(call.uuid());
    let replicas = spec.replica_count().max(old.spec.replica_count());
    let stopping_ms = u64::from(replicas) * u64::from(old.spec.stop_timeout_s.unwrap_or(0)) * 1000;
    let timeout_ms = timeout_ms(&spec, replicas) + stopping_ms;
    let mut target = ContainerCreate {
        id,
        cluster: cluster.id,
        spec,
        operation,
        timeout_ms,
        data_key,
        ..ContainerCreate::default()
    };
    host::protect(call, view, &cluster, &mut target)?;
    Ok(Command::ContainerRollout(ContainerRollout { expected_revision, target }))
}

/// Stores the spec that `change` returns, and does not wait for the rollout.
pub(super) async fn store(
    call: &Call<'_>,
    name: &str,
    change: impl Fn(&Container) -> Result<ContainerSpec, Error>,
) -> Result<WriteResult, Error> {
    call.allow_any(RULE)?;
    let mut attempt = 1;
    loop {
        let reading = call.read_newest().await?;
        if let Some(applied) = call.prior_outcome(&reading)? {
            return read_back(call, &applied).await;
        }
        let command = {
            let stored = find(call, &*reading.view, name, RULE)?;
            call.check_revision(stored.revision)?;
            let old = encrypt::decrypted(call, &*reading.view, stored.clone())?;
            command(call, &*reading.view, stored, &old, change(&old)?)?
        };
        if call.options.dry_run {
            return previewed(call, &reading, command);
        }
        drop(reading);
        match call.write(command).await {
            Ok(applied) => return read_back(call, &applied).await,
            Err(error) if call.should_retry(attempt, &error) => attempt += 1,
            Err(error) => return Err(error),
        }
    }
}
