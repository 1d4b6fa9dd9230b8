//! A deterministic simulation of three members.
//!
//! The product's own code (REST router, Raft, conductor, storage) runs under turmoil: one thread, a simulated
//! network, paused time, simulated disks, scripted drivers, and one seed for all randomness. Clients speak
//! HTTP to the members while a nemesis crashes them and cuts their power and links. Invariants are checked
//! continuously. Then all faults are healed, and the members must converge with nothing lost, duplicated or
//! stuck.
//!
//! Each seed runs in its own process, so no state leaks between runs and a seed always produces the same
//! trace hash.
//!
//! In reading order: `world`, `member`, `network` and `http` (the platform), `cloud` (the backend), `client`,
//! `faults`, `invariants`, `rest` (the final checks), and `power` (power loss of all members).

pub mod client;
pub mod cloud;
pub mod faults;
pub mod http;
pub mod invariants;
pub mod member;
pub mod network;
pub mod power;
pub mod rest;
pub mod trace;
pub mod world;

use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use client::{Client, ClientShared};
use faults::Nemesis;
use invariants::InvariantChecker;
use turmoil::Sim;
use world::World;

/// The parameters of a run.
#[derive(Clone, Debug)]
pub struct Plan {
    /// Everything random follows from it.
    pub seed: u64,
    /// Members.
    pub members: usize,
    /// The simulated duration of the workload and the faults.
    pub safety: Duration,
    /// The simulated time limit for converging afterwards.
    pub liveness: Duration,
}

impl Plan {
    /// Returns the default plan for a seed.
    pub fn of(seed: u64) -> Self {
        Self { seed, members: 3, safety: Duration::from_secs(14), liveness: Duration::from_secs(90) }
    }
}

/// The results of a run.
#[derive(Clone, Debug)]
pub struct Summary {
    /// Over everything that happened.
    pub hash: u64,
    /// Operations of clients.
    pub operations: usize,
    /// Terms that had a leader.
    pub terms: usize,
    /// States compared at the same index.
    pub compared: u64,
    /// Log entries of two members compared.
    pub matched: u64,
    /// Backend calls that took effect.
    pub effects: usize,
    /// Faults by kind.
    pub faults: BTreeMap<&'static str, u64>,
    /// Simulated time in all.
    pub elapsed: Duration,
}

/// Runs a seed.
///
/// # Errors
/// Describes the violation, with its simulated time.
pub fn run(plan: &Plan) -> Result<Summary, String> {
    let world = World::new(plan.seed, plan.members);
    let (least, most) = faults::latency(plan.seed);
    let mut sim = turmoil::Builder::new()
        .rng_seed(plan.seed)
        .simulation_duration(plan.safety + plan.liveness + Duration::from_secs(600))
        .min_message_latency(least)
        .max_message_latency(most)
        .tcp_capacity(4096)
        .ephemeral_ports(10_000..=65_535)
        .build();
    for position in 0..plan.members {
        let world = world.clone();
        let name = world.members[position].name.clone();
        sim.host(name, move || member::software(world.clone(), position));
    }
    let shared = ClientShared {
        members: Arc::new(world.members.iter().map(|slot| slot.name.clone()).collect()),
        trace: world.trace.clone(),
        closing: Arc::new(AtomicBool::new(false)),
        ended: Arc::default(),
        next: Arc::default(),
    };
    let clients = people(&mut sim, &shared, plan.seed);
    let mut run = Run { sim, world, watch: InvariantChecker::default(), deep: 0 };

    let opened = |run: &Run<'_>| run.world.members.iter().all(|slot| slot.handle().is_some());
    run.until(Duration::from_secs(60), "all members to start", opened)?;
    let mut nemesis = Nemesis::new(plan.seed ^ 0x6e65, run.now_ms() + 1500);
    let end = run.now_ms() + u64::try_from(plan.safety.as_millis()).unwrap_or(u64::MAX);
    while run.now_ms() < end {
        let now = run.now_ms();
        nemesis.tick(&mut run.sim, &run.world, now);
        run.step()?;
    }

    nemesis.end(&mut run.sim, &run.world);
    shared.closing.store(true, Ordering::Relaxed);
    run.until(plan.liveness, "all clients to finish", |_| shared.ended.load(Ordering::Relaxed) == clients)?;
    run.until(plan.liveness, "the Raft group to converge", |run| rest::has_converged(&run.world))?;
    run.watch.look(&run.world, true)?;
    rest::judge(&run.world)?;
    let operations = jepsen::check::operation::pair(&run.world.trace.events()).len();
    Ok(Summary {
        hash: run.world.trace.hash(),
        operations,
        terms: run.watch.terms_led(),
        compared: run.watch.compared,
        matched: run.watch.matched,
        effects: run.world.cloud.journal().len(),
        faults: nemesis.counts,
        elapsed: run.sim.elapsed(),
    })
}

/// Puts the clients into the world; how many.
fn people(sim: &mut Sim<'_>, shared: &ClientShared, seed: u64) -> u64 {
    let registers: Arc<std::sync::Mutex<Vec<String>>> = Arc::default();
    let clients = 5;
    for number in 0..clients {
        let shared = shared.clone();
        let registers = Arc::clone(&registers);
        sim.client(format!("c{number}"), async move {
            let mut client = Client::new(shared.clone(), seed.wrapping_mul(131).wrapping_add(number));
            if number == 0 {
                let mut made = Vec::new();
                while made.len() < 3 {
                    made.extend(client.register().await);
                }
                *registers.lock().unwrap_or_else(std::sync::PoisonError::into_inner) = made;
            }
            let registers = loop {
                let made = registers.lock().unwrap_or_else(std::sync::PoisonError::into_inner).clone();
                if !made.is_empty() {
                    break made;
                }
                tokio::time::sleep(Duration::from_millis(20)).await;
            };
            if number < 3 {
                client.registers(registers).await;
            } else {
                client.bays(registers[0].clone()).await;
            }
            Ok(())
        });
    }
    clients
}

struct Run<'a> {
    sim: Sim<'a>,
    world: World,
    watch: InvariantChecker,
    deep: u64,
}

impl Run<'_> {
    fn now_ms(&self) -> u64 {
        u64::try_from(self.sim.elapsed().as_millis()).unwrap_or(u64::MAX)
    }

    /// Advances the simulation by one tick and checks the safety invariants.
    fn step(&mut self) -> Result<(), String> {
        self.sim.step().map_err(|error| format!("at {} ms: {error}", self.now_ms()))?;
        let now = self.now_ms();
        self.world.cloud.advance(now);
        let deep = now >= self.deep;
        if deep {
            self.deep = now + 250;
        }
        self.watch.look(&self.world, deep).map_err(|broken| format!("at {now} ms: {broken}"))
    }

    fn until(&mut self, within: Duration, what: &str, done: impl Fn(&Run<'_>) -> bool) -> Result<(), String> {
        let end = self.sim.elapsed() + within;
        while !done(self) {
            if self.sim.elapsed() > end {
                return Err(format!(
                    "timed out after {within:?} waiting for {what}\n{}",
                    rest::describe(&self.world)
                ));
            }
            self.step()?;
        }
        Ok(())
    }
}
