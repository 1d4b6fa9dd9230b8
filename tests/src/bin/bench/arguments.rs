//! The command line of `bench`.

use std::path::PathBuf;

use clap::{Args, Parser, Subcommand, ValueEnum, builder::RangedU64ValueParser};

/// Benchmark Jeroboam and print Markdown; without a command: throughput, failover, large, isolation,
/// capacity, and fleet on both backends
#[derive(Debug, Parser)]
#[command(name = "bench")]
pub(crate) struct Arguments {
    /// The jeroboam binary [default: next to this one]
    #[arg(long, global = true, value_name = "FILE")]
    pub jeroboam: Option<PathBuf>,
    /// The etcd binary
    #[arg(long, global = true, value_name = "FILE", env = "BENCH_ETCD", default_value = "etcd")]
    pub etcd: PathBuf,
    /// Duration of each load on each system, in seconds
    #[arg(long, global = true, env = "BENCH_SECONDS", default_value_t = 8, value_parser = RangedU64ValueParser::<u32>::new().range(1..=3600))]
    pub seconds: u32,
    /// Requests in flight over all members; a comma-separated list
    #[arg(long, value_delimiter = ',', default_values_t = [1, 16, 64, 256], value_parser = RangedU64ValueParser::<u32>::new().range(1..=4096))]
    pub connections: Vec<u32>,
    /// Write charts as SVG files to this directory
    #[arg(long, global = true, env = "BENCH_PLOTS", value_name = "DIRECTORY")]
    pub plots: Option<PathBuf>,
    /// Measure only the throughput of creates
    #[arg(long)]
    pub only_creates: bool,
    #[command(subcommand)]
    pub what: Option<Benchmark>,
}

/// The kind of the clusters.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Backend {
    /// Idle clusters of the driver local, on one Docker Engine
    Docker,
    /// Changing clusters of the driver openstack, with ten nodes and an API of their own, over TLS
    Kubernetes,
}

/// The group of the fleet benchmark.
#[derive(Clone, Debug, PartialEq, Eq, Args)]
pub(crate) struct Fleet {
    /// The kind of the clusters
    #[arg(long, value_enum, default_value_t = Self::default().backend)]
    pub backend: Backend,
    /// The number of clusters [default: 100000 on docker, 10000 on kubernetes]
    #[arg(long, value_parser = RangedU64ValueParser::<usize>::new().range(1..=1_000_000))]
    pub clusters: Option<usize>,
    /// The number of members
    #[arg(long, default_value_t = Self::default().members, value_parser = RangedU64ValueParser::<u16>::new().range(3..=50))]
    pub members: u16,
}

impl Default for Fleet {
    fn default() -> Self {
        Self { backend: Backend::Docker, clusters: None, members: 3 }
    }
}

impl Fleet {
    pub(crate) fn clusters(&self) -> usize {
        self.clusters.unwrap_or(if self.backend == Backend::Docker { 100_000 } else { 10_000 })
    }
}

/// The groups of the capacity benchmark.
#[derive(Clone, Debug, PartialEq, Eq, Args)]
pub(crate) struct Capacity {
    /// The kind of the clusters
    #[arg(long, value_enum, default_value_t = Self::default().backend)]
    pub backend: Backend,
    /// The sizes of the Raft groups; a comma-separated list. The first is the base of "linear", and runs
    /// beside each other one
    #[arg(long, value_delimiter = ',', default_values_t = Self::default().members, value_parser = RangedU64ValueParser::<u16>::new().range(1..=50))]
    pub members: Vec<u16>,
    /// Each member's quota in percent of a core. The quotas of the first and the largest group should leave
    /// 80% of a core for the backend, or 40% on docker
    #[arg(long, default_value_t = Self::default().quota, value_parser = RangedU64ValueParser::<u32>::new().range(1..=10_000))]
    pub quota: u32,
    /// conductor.leader_weight of all groups but the first
    #[arg(long, default_value_t = Self::default().leader_weight, value_parser = RangedU64ValueParser::<u32>::new().range(1..=100))]
    pub leader_weight: u32,
    /// The number of runs of each comparison. The median counts for the goal
    #[arg(long, default_value_t = Self::default().runs, value_parser = RangedU64ValueParser::<usize>::new().range(1..=100))]
    pub runs: usize,
}

/// Fits on two cores.
impl Default for Capacity {
    fn default() -> Self {
        Self { backend: Backend::Kubernetes, members: vec![3, 9], quota: 10, leader_weight: 30, runs: 3 }
    }
}

/// The single benchmarks.
#[derive(Clone, Debug, PartialEq, Eq, Subcommand)]
pub(crate) enum Benchmark {
    /// Compare durable creates, linearizable reads and idle memory with a three-node etcd
    Throughput,
    /// Compare the failover after kill -9 of the leader with etcd's
    Failover,
    /// Measure lookups by name, /livez beside a sorted list, and memory, with up to 1,000,000 templates
    Large,
    /// Measure a small read beside another project's 64 large lists
    Isolation,
    /// Count the instructions and allocations per request under valgrind, beside another build
    Instructions {
        /// The other release build
        #[arg(long, value_name = "FILE")]
        baseline: PathBuf,
        /// Keep callgrind's profiles in this directory
        #[arg(long, value_name = "DIRECTORY")]
        profiles: Option<PathBuf>,
    },
    /// Find how many clusters Raft groups of several sizes poll on time, with a CPU quota per member; needs
    /// root
    Capacity(Capacity),
    /// Create and poll very many clusters, then kill the leader
    Fleet(Fleet),
    /// Check that the cost of a list page does not grow with the number of objects
    Lists,
    /// Compare with recorded Magnum figures, using tokens of a real Keystone
    Peer,
    /// Save a backup under load and restore it; fails if a request fails or the restore takes over a minute
    Backup {
        /// The number of templates in the state
        #[arg(long, default_value_t = 1_000_000, value_parser = RangedU64ValueParser::<u64>::new().range(1..=100_000_000))]
        objects: u64,
        /// The number of members
        #[arg(long, default_value_t = 3, value_parser = RangedU64ValueParser::<usize>::new().range(1..=3))]
        members: usize,
    },
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_benchmark_arguments_are_refused() {
        let wrong =
            [["--seconds", "0"], ["--connections", "1,0"], ["--connections", "many"], ["--fast", "1"]];
        for words in wrong {
            assert!(Arguments::try_parse_from(["bench", words[0], words[1]]).is_err(), "{words:?}");
        }
        let some = Arguments::try_parse_from(["bench", "--connections", "1,256", "--seconds", "2"])
            .expect("a good command line");
        assert_eq!((some.connections, some.seconds, some.only_creates), (vec![1, 256], 2, false));
        let lists =
            Arguments::try_parse_from(["bench", "lists", "--seconds", "2"]).expect("a good command line");
        assert_eq!((lists.what, lists.seconds), (Some(Benchmark::Lists), 2));
    }
}
