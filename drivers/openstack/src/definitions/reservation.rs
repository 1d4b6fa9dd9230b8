//! The memory and CPU that a node keeps from its pods. Without them, a full node starves its kubelet. Pure.

use infrastructure::spec::Flavor;
use labels::Flag;

/// With either flag, the user decides.
const FLAGS: [&str; 2] = ["kube-reserved", "system-reserved"];

/// A share of the next `size` units.
struct Bracket {
    size: u64,
    per_10_000: u64,
}

/// In MiB. These are the brackets of GKE, which EKS uses for the CPU too.
const MEMORY: [Bracket; 5] = [
    Bracket { size: 4096, per_10_000: 2500 },
    Bracket { size: 4096, per_10_000: 2000 },
    Bracket { size: 8192, per_10_000: 1000 },
    Bracket { size: 112 * 1024, per_10_000: 600 },
    Bracket { size: u64::MAX, per_10_000: 200 },
];
/// In thousandths of a core.
const CPU: [Bracket; 4] = [
    Bracket { size: 1000, per_10_000: 600 },
    Bracket { size: 1000, per_10_000: 100 },
    Bracket { size: 2000, per_10_000: 50 },
    Bracket { size: u64::MAX, per_10_000: 25 },
];

/// The part of a node that pods do not get.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Reservation {
    pub millicores: u64,
    pub memory_mb: u64,
}

impl Reservation {
    /// Returns `None` if the user's flags of the kubelet have their own.
    pub(crate) fn of(flavor: &Flavor, kubelet: &[Flag]) -> Option<Self> {
        if kubelet.iter().any(|(name, _)| FLAGS.contains(&name.replace('_', "-").as_str())) {
            return None;
        }
        Some(Self {
            millicores: share(flavor.cores.saturating_mul(1000), &CPU),
            memory_mb: share(flavor.ram_mb, &MEMORY),
        })
    }

    pub(crate) fn flag(self) -> Flag {
        (FLAGS[0].to_owned(), format!("cpu={}m,memory={}Mi", self.millicores, self.memory_mb))
    }
}

fn share(amount: u64, brackets: &[Bracket]) -> u64 {
    let mut rest = amount;
    let mut reserved = 0;
    for bracket in brackets {
        let part = rest.min(bracket.size);
        reserved += part.saturating_mul(bracket.per_10_000) / 10_000;
        rest -= part;
    }
    reserved
}

#[cfg(test)]
mod tests {
    use super::*;

    fn flavor(cores: u64, ram_mb: u64) -> Flavor {
        Flavor { id: String::new(), cores, ram_mb }
    }

    #[test]
    fn larger_flavors_reserve_more_but_a_smaller_share() {
        for (cores, gib, expected) in [
            (1, 1, "cpu=60m,memory=256Mi"),
            (2, 4, "cpu=70m,memory=1024Mi"),
            (4, 16, "cpu=80m,memory=2662Mi"),
            (64, 256, "cpu=230m,memory=12164Mi"),
        ] {
            assert_eq!(Reservation::of(&flavor(cores, gib * 1024), &[]).unwrap().flag().1, expected);
        }
    }

    #[test]
    fn the_users_own_reservation_replaces_ours() {
        for name in ["kube-reserved", "system_reserved"] {
            assert_eq!(Reservation::of(&flavor(2, 4096), &[(name.to_owned(), "cpu=1".to_owned())]), None);
        }
    }
}
