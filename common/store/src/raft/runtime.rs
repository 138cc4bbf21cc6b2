//! openraft's async runtime, and random numbers that a simulation can seed.

use std::cell::RefCell;

use openraft::impls::TokioRuntime;
use openraft::rt::deterministic_rng::DeterministicRng;
use rand::Rng as _;
use rand::rngs::SmallRng;

/// tokio, with election timeouts that derive from the seed of [`seeded`].
pub(crate) type Runtime = DeterministicRng<TokioRuntime>;

thread_local! {
    static SEEDED: RefCell<Option<SmallRng>> = const { RefCell::new(None) };
}

/// Makes this thread's random numbers deterministic.
#[cfg(feature = "simulation")]
pub(crate) fn seed(seed: u64) {
    use rand::SeedableRng as _;
    SEEDED.with_borrow_mut(|seeded| *seeded = Some(SmallRng::seed_from_u64(seed)));
}

/// Returns random bytes. They are suitable for keys unless this thread is seeded.
pub(crate) fn random<const N: usize>() -> [u8; N] {
    let mut bytes = [0; N];
    SEEDED.with_borrow_mut(|seeded| match seeded {
        Some(seeded) => seeded.fill_bytes(&mut bytes),
        None => rand::rng().fill_bytes(&mut bytes),
    });
    bytes
}

/// Gives `future` a seed. openraft panics if it spawns a task without one, which it does when it
/// starts and when it receives entries.
pub(crate) fn seeded<F: Future>(future: F) -> impl Future<Output = F::Output> {
    Runtime::scope(u64::from_le_bytes(random()), future)
}
