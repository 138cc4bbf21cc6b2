//! Times repeated runs of the same work.

use std::fs;
use std::time::Instant;

use torii_bench::results::millis;

/// Returns this thread's CPU time in milliseconds, which is more reliable than wall time on a busy
/// host. Linux reports it exactly only when the thread is descheduled, so use it across many
/// rounds.
pub(crate) fn cpu_millis() -> f64 {
    const NANOS_PER_MILLI: f64 = 1e6;
    let text = fs::read_to_string("/proc/thread-self/schedstat").unwrap_or_default();
    let run = text
        .split(' ')
        .next()
        .and_then(|run| run.parse::<f64>().ok());
    run.unwrap_or(f64::NAN) / NANOS_PER_MILLI
}

/// Runs `round` `count` times and returns the sorted durations in milliseconds.
pub(crate) fn time_rounds(count: usize, mut round: impl FnMut(usize)) -> Vec<f64> {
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
