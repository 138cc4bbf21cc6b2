//! Run of a test: its random choices, how long it goes on, and the record of what was injected.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::time::{Duration, Instant};

use rand::rngs::SmallRng;
use rand::seq::SliceRandom as _;
use rand::{Rng as _, SeedableRng as _};
use tokio::sync::{Mutex, MutexGuard};

/// Sites under faults need the machine for themselves.
static ALONE: Mutex<()> = Mutex::const_new(());

/// Run of rounds.
pub(crate) struct Run {
    pub(crate) random: SmallRng,
    rounds: usize,
    started: Instant,
    lasts: Duration,
    injected: BTreeMap<String, usize>,
    _alone: MutexGuard<'static, ()>,
}

impl Run {
    /// Waits for its turn.
    pub(crate) async fn begin() -> Self {
        let alone = ALONE.lock().await;
        let number = |name| std::env::var(name).ok()?.parse::<u64>().ok();
        let seed = number("TORII_FAULTS_SEED").unwrap_or_else(|| rand::rng().random());
        println!("seed {seed}");
        Self {
            random: SmallRng::seed_from_u64(seed),
            rounds: 0,
            started: Instant::now(),
            lasts: Duration::from_secs(60 * number("TORII_FAULTS_MINUTES").unwrap_or(0)),
            injected: BTreeMap::new(),
            _alone: alone,
        }
    }

    /// The number of the next round, from 1; there is at least one.
    pub(crate) fn next_round(&mut self) -> Option<usize> {
        if self.rounds > 0 && self.started.elapsed() >= self.lasts {
            return None;
        }
        self.rounds += 1;
        Some(self.rounds)
    }

    /// All of them, in random order.
    pub(crate) fn shuffled<T: Clone>(&mut self, all: &[T]) -> Vec<T> {
        let mut all = all.to_vec();
        all.shuffle(&mut self.random);
        all
    }

    /// Draws a number below `end`.
    pub(crate) fn below(&mut self, end: usize) -> usize {
        self.random.random_range(0..end)
    }

    /// Notes a fault that is about to be injected.
    pub(crate) fn note(&mut self, fault: &impl Debug, at: &str) {
        let fault = format!("{fault:?}");
        println!("{:>4} s  {fault} {at}", self.started.elapsed().as_secs());
        *self.injected.entry(fault).or_default() += 1;
    }

    /// Says what was injected.
    ///
    /// # Panics
    /// When that was nothing.
    pub(crate) fn end(self) {
        println!("{} rounds, injected: {:?}", self.rounds, self.injected);
        assert!(!self.injected.is_empty(), "nothing was injected");
    }
}
