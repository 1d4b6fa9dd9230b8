//! Voters on simulated disks and links. Tests use it with tokio's clock paused, so their durations are
//! simulated and do not depend on the machine.

use std::{
    collections::BTreeMap,
    sync::{
        Arc, Mutex,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use model::MemberId;
use raft::{
    Addresses, Boot, Error, Handle, JoinToken, Member, Settings,
    platform::{Platform, RandomSource, WallClock},
};
use storage::{Expect, SimDisk, State, Store};
use tokio::time::{Instant, sleep};
use uuid::Uuid;

use crate::{
    cluster::{create, done, fresh_name, platform, soon},
    links::{Host, Links},
};

pub(crate) const CLUSTER: Uuid = Uuid::from_u128(17);

/// `SplitMix64`.
#[derive(Debug)]
struct Seeded(AtomicU64);

impl RandomSource for Seeded {
    fn fill(&self, bytes: &mut [u8]) {
        for chunk in bytes.chunks_mut(8) {
            let mut z = self.0.fetch_add(0x9e37_79b9_7f4a_7c15, Ordering::Relaxed);
            z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
            z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
            chunk.copy_from_slice(&(z ^ (z >> 31)).to_le_bytes()[..chunk.len()]);
        }
    }
}

/// A wall clock that stands at one time.
#[derive(Debug)]
struct Fixed(u64);

impl WallClock for Fixed {
    fn now_ms(&self) -> u64 {
        self.0
    }
}

pub(crate) struct Simulated {
    pub(crate) settings: Settings,
    pub(crate) links: Arc<Mutex<Links>>,
    pub(crate) disks: BTreeMap<u64, SimDisk>,
    pub(crate) members: BTreeMap<u64, Member>,
    /// The states of the running members, for tests that damage one.
    pub(crate) states: BTreeMap<u64, State>,
    /// The tokens with which the members joined.
    pub(crate) tokens: BTreeMap<u64, JoinToken>,
    /// The wall-clock time of the members that start next.
    pub(crate) wall_ms: u64,
    rng: Arc<Seeded>,
}

impl Simulated {
    /// Voters 1 to `count`, led by member 1, each of which has made a write.
    pub(crate) async fn of(count: u64, settings: Settings) -> Self {
        let disks = (1..=count).map(|id| (id, SimDisk::new(id))).collect();
        let rng = Arc::new(Seeded(AtomicU64::new(count)));
        let (members, states, tokens) = Default::default();
        let mut cluster = Self {
            settings,
            links: Arc::default(),
            disks,
            members,
            states,
            tokens,
            wall_ms: 1_800_000_000_000,
            rng,
        };
        for id in 1..=count {
            let boot =
                cluster.boot(id, Store::create(cluster.disks[&id].attach(), CLUSTER, id).await.unwrap());
            let member = match id {
                1 => raft::bootstrap(boot, soon()).await,
                _ => {
                    let token =
                        cluster.handle(1).create_token(Duration::from_secs(60), soon()).await.unwrap();
                    raft::join(boot, cluster.tokens.entry(id).or_insert(token), soon()).await
                }
            };
            cluster.members.insert(id, member.unwrap());
            cluster.handle(1).promote(MemberId(id), soon()).await.unwrap();
            cluster.write(id).await;
        }
        cluster.settle().await;
        cluster
    }

    pub(crate) fn boot(&mut self, id: u64, store: Store) -> Boot {
        self.states.insert(id, store.state.clone());
        let platform = Platform {
            network: Arc::new(Host { member: id, links: self.links.clone() }),
            rng: self.rng.clone(),
            wall: Arc::new(Fixed(self.wall_ms)),
            ..platform()
        };
        let peer = format!("member-{id}:1");
        Boot {
            store,
            platform,
            settings: self.settings.clone(),
            tls: None,
            listen: peer.clone(),
            addresses: Addresses { peer, ..Addresses::default() },
        }
    }

    /// Joins a member with an empty disk as a learner.
    pub(crate) async fn join(&mut self, token: &JoinToken) -> Result<u64, Error> {
        let id = token.member.0;
        self.disks.insert(id, SimDisk::new(id));
        let boot = self.boot(id, Store::create(self.disks[&id].attach(), token.cluster, id).await.unwrap());
        self.members.insert(id, raft::join(boot, token, soon()).await?);
        Ok(id)
    }

    pub(crate) async fn invite(&self, through: u64) -> JoinToken {
        self.handle(through).create_token(Duration::from_secs(600), soon()).await.unwrap()
    }

    /// Waits until `condition` holds.
    pub(crate) async fn until(&self, condition: impl Fn(&Self) -> bool) {
        let deadline = soon();
        while !condition(self) {
            assert!(
                Instant::now() < deadline,
                "{:#?}",
                self.members.values().map(|member| member.handle().status()).collect::<Vec<_>>()
            );
            sleep(Duration::from_millis(1)).await;
        }
    }

    pub(crate) fn open(&self, id: u64) -> Result<Store, storage::Error> {
        Store::open(self.disks[&id].attach(), Expect::default())
    }

    pub(crate) fn handle(&self, id: u64) -> Handle {
        self.members[&id].handle()
    }

    /// Creates a record through a member, and returns its name.
    pub(crate) async fn write(&self, id: u64) -> String {
        let name = fresh_name();
        done(self.handle(id).write(create(&name, 1), soon()).await.unwrap());
        name
    }

    pub(crate) async fn kill(&mut self, id: u64) {
        self.members.remove(&id).unwrap().abort().await;
        self.disks[&id].crash();
    }

    pub(crate) async fn restart(&mut self, id: u64) {
        let boot = self.boot(id, self.open(id).unwrap());
        self.members.insert(id, raft::restart(boot).await.unwrap());
    }

    pub(crate) fn isolate(&self, members: &[u64]) {
        self.links.lock().unwrap().isolated = members.iter().copied().collect();
    }

    /// Waits until all running members are ready under one leader and have equal states, and returns the
    /// leader.
    pub(crate) async fn settle(&self) -> u64 {
        let view = |member: &Member| {
            (member.handle().unready(), member.handle().status().leader, member.handle().digest().unwrap())
        };
        let deadline = soon();
        loop {
            let views: Vec<_> = self.members.values().map(view).collect();
            if let (None, Some(leader), _) = views[0]
                && self.members.contains_key(&leader.0)
                && views.iter().all(|view| *view == views[0])
            {
                return leader.0;
            }
            assert!(Instant::now() < deadline, "{views:?}");
            sleep(Duration::from_millis(20)).await;
        }
    }
}
