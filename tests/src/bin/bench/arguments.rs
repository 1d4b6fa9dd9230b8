//! The command line of `bench`.

use std::path::PathBuf;

use clap::{Parser, Subcommand, builder::RangedU64ValueParser};

/// Benchmark durable creates and linearizable reads on three Jeroboam members against a three-node etcd; prints Markdown
#[derive(Debug, Parser)]
#[command(name = "bench")]
pub(crate) struct Arguments {
    /// The jeroboam binary [default: next to this one]
    #[arg(long, global = true, value_name = "FILE")]
    pub jeroboam: Option<PathBuf>,
    /// Duration of each load on each system, in seconds
    #[arg(long, global = true, env = "BENCH_SECONDS", default_value_t = 8, value_parser = RangedU64ValueParser::<u32>::new().range(1..=3600))]
    pub seconds: u32,
    /// Total connections over all members; a comma-separated list
    #[arg(long, value_delimiter = ',', default_values_t = [1, 16, 64, 256], value_parser = RangedU64ValueParser::<u32>::new().range(1..=4096))]
    pub connections: Vec<u32>,
    /// Skip the read loads
    #[arg(long)]
    pub only_creates: bool,
    #[command(subcommand)]
    pub what: Option<Benchmark>,
}

/// The benchmarks other than the comparison with etcd.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Subcommand)]
pub(crate) enum Benchmark {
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
        let wrong = [["--seconds", "0"], ["--connections", "1,0"], ["--connections", "many"], ["--fast", "1"]];
        for words in wrong {
            assert!(Arguments::try_parse_from(["bench", words[0], words[1]]).is_err(), "{words:?}");
        }
        let some = Arguments::try_parse_from(["bench", "--connections", "1,256", "--seconds", "2"]).expect("a good command line");
        assert_eq!((some.connections, some.seconds, some.only_creates), (vec![1, 256], 2, false));
        let lists = Arguments::try_parse_from(["bench", "lists", "--seconds", "2"]).expect("a good command line");
        assert_eq!((lists.what, lists.seconds), (Some(Benchmark::Lists), 2));
    }
}
