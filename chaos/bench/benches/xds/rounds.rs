//! The same work several times, and what it takes.

use std::fs;
use std::time::Instant;

use torii_bench::figures::millis;

/// CPU time of this thread so far, in milliseconds: on a busy machine it says more than the clock. Linux has it exactly
/// only when the thread pauses, so it is for many rounds together.
pub(crate) fn cpu_millis() -> f64 {
    const NANOS: f64 = 1e6;
    let text = fs::read_to_string("/proc/thread-self/schedstat").unwrap_or_default();
    let run = text
        .split(' ')
        .next()
        .and_then(|run| run.parse::<f64>().ok());
    run.unwrap_or(f64::NAN) / NANOS
}

/// Milliseconds that each of some rounds takes, sorted.
pub(crate) fn rounds(count: usize, mut round: impl FnMut(usize)) -> Vec<f64> {
    let mut times: Vec<f64> = (0..count)
        .map(|number| {
            let start = Instant::now();
            round(number);
            millis(start.elapsed())
        })
        .collect();
    times.sort_by(f64::total_cmp);
    times
}
