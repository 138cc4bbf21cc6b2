//! State of a test run: its random generator, its duration and the faults injected so far.

use std::collections::BTreeMap;
use std::fmt::{Debug, Display};
use std::time::{Duration, Instant};

use rand::rngs::SmallRng;
use rand::seq::SliceRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use tokio::sync::{Mutex, MutexGuard};

/// Seed of a run without a duration, so that CI injects the same faults for every commit.
const FIXED_SEED: u64 = 1;

/// Serializes the fault tests, because each needs the whole host.
static RUN_LOCK: Mutex<()> = Mutex::const_new(());

/// A test run of one or more rounds.
pub(crate) struct Run {
    pub(crate) rng: SmallRng,
    rounds: usize,
    started: Instant,
    duration: Duration,
    injected: BTreeMap<String, usize>,
    _guard: MutexGuard<'static, ()>,
}

impl Run {
    /// Starts a run once no other run is in progress.
    pub(crate) async fn begin() -> Self {
        let guard = RUN_LOCK.lock().await;
        let number = |name| std::env::var(name).ok()?.parse::<u64>().ok();
        let minutes = number("TORII_FAULTS_MINUTES");
        let seed = number("TORII_FAULTS_SEED")
            .unwrap_or_else(|| minutes.map_or(FIXED_SEED, |_| rand::rng().random()));
        println!("seed {seed}");
        Self {
            rng: SmallRng::seed_from_u64(seed),
            rounds: 0,
            started: Instant::now(),
            duration: Duration::from_secs(60 * minutes.unwrap_or(0)),
            injected: BTreeMap::new(),
            _guard: guard,
        }
    }

    /// Returns the number of the next round, starting at 1, or `None` when time is up. There is
    /// always at least one round.
    pub(crate) fn next_round(&mut self) -> Option<usize> {
        if self.rounds > 0 && self.started.elapsed() >= self.duration {
            return None;
        }
        self.rounds += 1;
        Some(self.rounds)
    }

    /// Returns the items in random order.
    pub(crate) fn shuffled<T: Clone>(&mut self, items: &[T]) -> Vec<T> {
        let mut items = items.to_vec();
        items.shuffle(&mut self.rng);
        items
    }

    /// Returns a random number below `end`.
    pub(crate) fn random_below(&mut self, end: usize) -> usize {
        self.rng.random_range(0..end)
    }

    /// Records a fault that is about to be injected.
    pub(crate) fn record(&mut self, fault: &impl Debug, target: &str) {
        let fault = format!("{fault:?}");
        println!(
            "{:>4} s  {fault} {target}",
            self.started.elapsed().as_secs()
        );
        *self.injected.entry(fault).or_default() += 1;
    }

    /// Prints the injected faults.
    ///
    /// # Panics
    /// Panics if no fault was injected.
    pub(crate) fn finish(self) {
        println!("{} rounds, injected: {:?}", self.rounds, self.injected);
        assert!(!self.injected.is_empty(), "no fault was injected");
    }
}

/// Prints events with the time since its creation.
#[derive(Clone, Copy)]
pub(crate) struct EventTimeline(Instant);

impl EventTimeline {
    pub(crate) fn start() -> Self {
        Self(Instant::now())
    }

    pub(crate) fn record(self, event: impl Display) {
        println!("{:>8.2} s  {event}", self.0.elapsed().as_secs_f64());
    }
}
