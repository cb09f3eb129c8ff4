//! The only source of randomness of a node. The simulation replaces its seed.

use std::time::Duration;

use rand_xoshiro::Xoshiro256PlusPlus;
use rand_xoshiro::rand_core::{Rng, SeedableRng};

/// A stream of random numbers, repeatable by its seed. They identify stores and processes and spread retries. They are
/// not suitable for secrets.
#[derive(Clone, Debug)]
pub struct Entropy(Xoshiro256PlusPlus);

impl Entropy {
    /// Creates a stream with a seed from the operating system.
    ///
    /// # Panics
    /// Panics if the operating system has no random numbers.
    pub fn from_os() -> Self {
        Self::from_seed(getrandom::u64().expect("the operating system gives random numbers"))
    }

    /// Creates the stream of a seed.
    pub fn from_seed(seed: u64) -> Self {
        Self(Xoshiro256PlusPlus::seed_from_u64(seed))
    }

    /// Creates an independent stream, so that two users do not influence each other's numbers.
    #[must_use]
    #[doc(hidden)]
    pub fn split(&mut self) -> Self {
        Self(Xoshiro256PlusPlus::from_rng(&mut self.0))
    }

    /// Returns a random number.
    #[doc(hidden)]
    pub fn number(&mut self) -> u64 {
        self.0.next_u64()
    }

    /// Returns a random number below `bound`, which must not be zero. The bias is below `bound` / 2^64.
    #[doc(hidden)]
    pub fn below(&mut self, bound: u64) -> u64 {
        self.number() % bound
    }

    /// Returns a random duration between half of `full` and `full`.
    pub(crate) fn upper_half(&mut self, full: Duration) -> Duration {
        let half = full / 2;
        let micros = u64::try_from(half.as_micros()).unwrap_or(u64::MAX - 1);
        half + Duration::from_micros(self.below(micros + 1))
    }

    /// Returns 128 random bits, for a transfer id.
    #[doc(hidden)]
    pub fn wide(&mut self) -> u128 {
        (u128::from(self.number()) << 64) | u128::from(self.number())
    }
}
