//! All randomness of a run comes from one printed seed.
//!
//! The same seed makes the same choices of targets, delays and operations. It cannot make the same
//! interleaving: the members are real processes.

use rand::{
    Rng, RngExt, SeedableRng,
    seq::{IndexedRandom, SliceRandom},
};
use rand_chacha::ChaCha8Rng;

/// A seeded random source. Independent streams are forked by label.
#[derive(Clone, Debug)]
pub struct RandomSource {
    seed: u64,
    stream: ChaCha8Rng,
}

impl RandomSource {
    /// Creates the root source of a run.
    pub fn seeded(seed: u64) -> Self {
        Self { seed, stream: ChaCha8Rng::seed_from_u64(seed) }
    }

    /// Returns a random seed.
    pub fn fresh_seed() -> u64 {
        // 48 bits: short enough to be typed again.
        rand::rng().next_u64() >> 16
    }

    /// Returns an independent source that depends only on the seed and the label, not on earlier draws.
    pub fn fork(&self, label: &str) -> Self {
        // FNV-1a; only has to be stable.
        let hash = label.bytes().fold(0xcbf2_9ce4_8422_2325_u64 ^ self.seed, |hash, byte| {
            (hash ^ u64::from(byte)).wrapping_mul(0x0000_0100_0000_01b3)
        });
        Self { seed: hash, stream: ChaCha8Rng::seed_from_u64(hash) }
    }

    /// Returns a number in `from..to`, or `from` if the range is empty.
    pub fn between(&mut self, from: u64, to: u64) -> u64 {
        if from >= to { from } else { self.stream.random_range(from..to) }
    }

    /// Returns true with a probability of `percent` %.
    pub fn percent(&mut self, percent: u64) -> bool {
        self.between(0, 100) < percent
    }

    /// Picks an item, or `None` from an empty slice.
    pub fn pick<'a, T>(&mut self, items: &'a [T]) -> Option<&'a T> {
        items.choose(&mut self.stream)
    }

    /// Puts the items into a random order.
    pub fn shuffle<T>(&mut self, items: &mut [T]) {
        items.shuffle(&mut self.stream);
    }

    /// Returns 128 random bits in hexadecimal, for idempotency keys.
    pub fn key(&mut self) -> String {
        format!("{:016x}{:016x}", self.stream.next_u64(), self.stream.next_u64())
    }
}
