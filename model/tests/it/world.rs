//! A state with a log: proposes commands the way members do.

use std::collections::BTreeMap;

use bytes::Bytes;
use model::{
    Actor, Applied, Change, Class, Command, Done, Entry, Fault, IdempotencyKey, KeyRange, MemoryTables,
    Origin, Proposal, Refusal, View, Visit, apply, cluster_secrets::*, command::*, id::*, member::Member,
    operation::Kind, template::TemplateSpec,
};
use prost::Message;
use uuid::Uuid;

pub(crate) const PROJECT: &str = "p1";

/// A state under test.
#[derive(Clone, Debug, Default)]
pub(crate) struct World {
    pub(crate) tables: MemoryTables,
    pub(crate) index: u64,
    pub(crate) at_ms: u64,
    pub(crate) changes: Vec<Change>,
    sequence: u64,
}

pub(crate) fn actor(project: &str) -> Actor {
    Actor {
        project_id: project.to_owned(),
        user_id: "u1".to_owned(),
        request_id: "req-1".to_owned(),
        ..Actor::default()
    }
}

pub(crate) fn admin() -> Actor {
    Actor { all_projects: true, ..actor("admin") }
}

pub(crate) fn id<K>(number: u128) -> Id<K> {
    Id::new(Uuid::from_u128(number))
}

pub(crate) fn proposal(actor: Actor, command: impl Into<Command>) -> Proposal {
    let command = command.into();
    let min_version = model::version::needed(&command);
    Proposal {
        origin: None,
        actor: Some(actor),
        key: None,
        wall_ms: 1_000,
        min_version,
        command: Some(command),
    }
}

/// All rows of a state.
fn all(state: &dyn View) -> BTreeMap<Vec<u8>, Bytes> {
    let mut rows = BTreeMap::new();
    let range = KeyRange { start: Vec::new(), end: vec![0xff], reverse: false };
    state
        .scan(range, &mut |key, value| {
            rows.insert(key.to_vec(), Bytes::copy_from_slice(value));
            Visit::Continue
        })
        .unwrap();
    rows
}

impl World {
    /// A world with one cluster whose creation is open, and its owner's epoch.
    pub(crate) fn begun() -> (Self, u64) {
        let mut world = Self::new();
        let member = world.join(1);
        let template = world.template(1, "swarm");
        let cluster = world.cluster(10, template);
        let epoch = world.assign(cluster, member, 1, 0);
        (world, epoch)
    }

    pub(crate) fn new() -> Self {
        #[cfg(feature = "faults")]
        model::planted::arm().unwrap();
        Self::at_version(model::VERSION)
    }

    pub(crate) fn at_version(version: u32) -> Self {
        let mut world = Self { at_ms: 1_000, ..Self::default() };
        model::record::put(&mut world.tables, &model::meta::Meta { version, ..Default::default() }).unwrap();
        world
    }

    pub(crate) fn payload(&mut self, payload: &[u8]) -> Result<Applied, Fault> {
        self.index += 1;
        self.at_ms += 1;
        let entry = Entry { index: self.index, term: 1, at_ms: self.at_ms, payload };
        crate::golden::record(&entry);
        let previewed = model::preview(&self.tables, &entry).map(|(applied, state)| (applied, all(&state)));
        let mut tables = self.tables.clone();
        let applied = apply(&mut tables, &entry)?;
        assert_eq!(previewed, Ok((applied.clone(), tables.rows().clone())), "a rehearsal is what happens");
        for cluster in model::record::all::<model::cluster::Cluster>(&tables).unwrap_or_default() {
            let before = model::cluster::query::by_id(&self.tables, cluster.id)
                .ok()
                .flatten()
                .map(|before| before.status);
            let announced = applied.changes.contains(&Change::Cluster(cluster.id));
            assert!(
                announced || before == Some(cluster.status),
                "the leader counts clusters by status from their notifications"
            );
        }
        self.tables = tables;
        self.changes.clone_from(&applied.changes);
        Ok(applied)
    }

    /// [`Self::propose`] for thousands of like entries. Copying the state for each would take minutes, so the
    /// rows of the dry run are compared only when the entry drops old events; its outcome always is.
    pub(crate) fn propose_in_bulk(&mut self, proposal: &Proposal) {
        let payload = proposal.encode_to_vec();
        let entry = Entry { index: self.index + 1, term: 1, at_ms: self.at_ms + 1, payload: &payload };
        let floor = |state: &dyn View| model::event::query::floor(state).unwrap();
        let (previewed, floor_after) =
            model::preview(&self.tables, &entry).map(|(applied, state)| (applied, floor(&state))).unwrap();
        if floor_after != floor(&self.tables) {
            self.propose(proposal);
            return;
        }
        crate::golden::record(&entry);
        assert_eq!(apply(&mut self.tables, &entry), Ok(previewed));
        self.index = entry.index;
        self.at_ms = entry.at_ms;
    }

    /// Applies proposals as one entry, in place.
    pub(crate) fn bundle(&mut self, proposals: &[Proposal]) -> Vec<Applied> {
        self.index += 1;
        self.at_ms += 1;
        let encoded = Vec::from_iter(proposals.iter().map(Proposal::encode_to_vec));
        let payload = model::bundle::pack(encoded.iter().map(Vec::as_slice));
        let entry = Entry { index: self.index, term: 1, at_ms: self.at_ms, payload: &payload };
        let mut all = Vec::new();
        crate::golden::record(&entry);
        model::apply_all(&mut self.tables, &entry, &mut |proposal, applied| {
            assert_eq!(proposal, encoded[all.len()]);
            all.push(applied);
        })
        .unwrap();
        assert_eq!(all.len(), proposals.len());
        all
    }

    pub(crate) fn propose(&mut self, proposal: &Proposal) -> Applied {
        self.payload(&proposal.encode_to_vec()).unwrap()
    }

    /// Applies one command of an actor with a fresh origin, and checks the resulting state.
    pub(crate) fn try_as(&mut self, actor: Actor, command: impl Into<Command>) -> Result<Done, Refusal> {
        self.sequence += 1;
        let origin = Origin { member: 900, incarnation: 1, sequence: self.sequence };
        let before = self.tables.clone();
        let applied = self.propose(&Proposal { origin: Some(origin), ..proposal(actor, command) });
        let result = applied.outcome.into_result();
        if result.is_err() {
            assert_eq!(objects(&before), objects(&self.tables), "a refusal changes nothing");
            assert!(self.changes.is_empty(), "a refusal wakes nobody");
        }
        assert_eq!(model::check::check(&self.tables).unwrap(), Vec::<String>::new());
        result
    }

    pub(crate) fn ask(&mut self, command: impl Into<Command>) -> Result<Done, Refusal> {
        self.try_as(actor(PROJECT), command)
    }

    pub(crate) fn done(&mut self, command: impl Into<Command>) -> Done {
        self.ask(command).unwrap()
    }

    pub(crate) fn refused(&mut self, command: impl Into<Command>) -> Refusal {
        self.ask(command).unwrap_err()
    }

    pub(crate) fn refused_as(&mut self, actor: Actor, command: impl Into<Command>) -> (Class, String) {
        let refusal = self.try_as(actor, command).unwrap_err();
        (refusal.class(), refusal.code)
    }

    pub(crate) fn keyed(&mut self, key: &str, digest: &[u8], command: impl Into<Command>) -> model::Outcome {
        let key = IdempotencyKey { key: key.to_owned(), digest: digest.to_vec() };
        self.propose(&Proposal { key: Some(key), ..proposal(actor(PROJECT), command) }).outcome
    }

    /// Advances log time.
    pub(crate) fn wait(&mut self, ms: u64) {
        self.at_ms += ms;
    }

    pub(crate) fn join(&mut self, incarnation: u64) -> u64 {
        let member = Member {
            name: "m".to_owned(),
            incarnation,
            version_max: model::VERSION,
            weight: 100,
            ..Member::default()
        };
        self.done(Command::MemberJoin(MemberJoin { member })).number
    }

    pub(crate) fn template(&mut self, number: u128, coe: &str) -> TemplateId {
        let spec = TemplateSpec {
            name: format!("t{number}"),
            coe: coe.to_owned(),
            image_id: "i".to_owned(),
            ..TemplateSpec::default()
        };
        self.done(Command::TemplateCreate(TemplateCreate { id: id(number), spec }));
        id(number)
    }

    pub(crate) fn cluster(&mut self, number: u128, template: TemplateId) -> ClusterId {
        self.done(cluster_create(number, template));
        id(number)
    }

    /// Assigns a cluster to a member and returns the epoch.
    pub(crate) fn assign(
        &mut self,
        cluster: ClusterId,
        member: u64,
        incarnation: u64,
        expected_epoch: u64,
    ) -> u64 {
        let assignment = Assignment { cluster, member, incarnation, expected_epoch, reason: 0 };
        let done = self.done(Command::Assign(Assign { assignments: vec![assignment], term: 0 }));
        assert_eq!(done.number, 1);
        self.index
    }

    pub(crate) fn end(
        &mut self,
        operation: OperationId,
        epoch: u64,
        state: model::operation::State,
    ) -> Result<Done, Refusal> {
        let reason = (state != model::operation::State::Succeeded).then(|| "because".to_owned());
        self.ask(Command::OperationEnd(OperationEnd {
            operation,
            epoch,
            state: state.into(),
            reason,
            ..OperationEnd::default()
        }))
    }

    /// A swarm cluster that is complete, with its owner's epoch.
    pub(crate) fn ready(&mut self) -> (ClusterId, u64) {
        let member = self.join(1);
        let template = self.template(1, "swarm");
        let cluster = self.cluster(10, template);
        let epoch = self.assign(cluster, member, 1, 0);
        self.end(id(1_000_010), epoch, model::operation::State::Succeeded).unwrap();
        (cluster, epoch)
    }

    pub(crate) fn container(&mut self, cluster: ClusterId, number: u128) -> ContainerId {
        self.done(container_create(cluster, number));
        id(number)
    }

    pub(crate) fn act(
        &mut self,
        container: ContainerId,
        kind: Kind,
        operation: u128,
    ) -> Result<Done, Refusal> {
        self.ask(act(container, kind, operation))
    }
}

pub(crate) fn act(container: ContainerId, kind: Kind, operation: u128) -> Command {
    let command = (kind == Kind::ContainerExecute).then(|| "ls".to_owned());
    Command::ContainerAct(ContainerAct {
        id: container,
        kind: kind.into(),
        operation: id(operation),
        timeout_ms: 60_000,
        command,
    })
}

/// A cluster with the operation 1,000,000 + its number.
pub(crate) fn cluster_create(number: u128, template_id: TemplateId) -> Command {
    Command::ClusterCreate(cluster_spec(number, template_id))
}

/// Like [`cluster_create`], but returns the message for modification.
pub(crate) fn cluster_spec(number: u128, template_id: TemplateId) -> ClusterCreate {
    ClusterCreate {
        id: id(number),
        template_id,
        spec: model::cluster::ClusterSpec {
            name: format!("c{number}"),
            create_timeout: Some(10),
            ..Default::default()
        },
        node_count: 2,
        master_count: 1,
        worker_group: id(2_000_000 + number * 2),
        master_group: id(2_000_001 + number * 2),
        operation: id(1_000_000 + number),
        driver: "local".to_owned(),
        default_quota: 3,
        secrets: None,
        template_revision: 0,
        warning: None,
        max_node_count: None,
        resolved: None,
    }
}

/// Encrypted CAs from a member with the encryption key `by`. `mark` distinguishes sets.
pub(crate) fn secrets(by: &str, data_key: u8, mark: u8) -> Secrets {
    let authority = |purpose: Purpose| CertificateAuthority {
        purpose: purpose.into(),
        certificate: format!("certificate {mark} of {}", purpose.word()),
        key: Encrypted { bytes: vec![mark; 3] },
    };
    Secrets { authorities: Purpose::ALL.map(authority).to_vec(), ..only_key(by, data_key) }
}

/// A data key without CAs.
pub(crate) fn only_key(by: &str, data_key: u8) -> Secrets {
    let data_key = DataKey { wrapped_by: by.to_owned(), key: Encrypted { bytes: vec![data_key] } };
    Secrets { data_key, ..Secrets::default() }
}

/// Encrypted credentials for a trust. `mark` distinguishes them.
pub(crate) fn trustor(mark: u8) -> Trustor {
    Trustor { token: Encrypted { bytes: vec![mark, 1] }, password: Encrypted { bytes: vec![mark, 2] } }
}

/// A container with the operation 1,000,000 + its number.
pub(crate) fn container_create(cluster: ClusterId, number: u128) -> Command {
    Command::ContainerCreate(ContainerCreate {
        id: id(number),
        cluster,
        spec: model::container::ContainerSpec {
            name: format!("k{number}"),
            image: "busybox".to_owned(),
            ..Default::default()
        },
        operation: id(1_000_000 + number),
        timeout_ms: 60_000,
        ..Default::default()
    })
}

/// All rows except metadata and stored outcomes.
pub(crate) fn objects(tables: &MemoryTables) -> Vec<(Vec<u8>, Bytes)> {
    use model::tables::table;
    let bookkeeping = |key: &[u8]| match key {
        [table::META | table::ORIGIN | table::IDEMPOTENCY | table::KEY_PAGE | table::KEY_QUEUE, ..] => true,
        [table::INDEX, index, ..] => matches!(*index, 20 | 21 | 241),
        _ => false,
    };
    tables
        .rows()
        .iter()
        .filter(|(key, _)| !bookkeeping(key))
        .map(|(key, value)| (key.clone(), value.clone()))
        .collect()
}
