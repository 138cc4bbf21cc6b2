//! Checks that a parser's cost is linear in its input size, using inputs of 1, 2 and 4 times a base
//! length.
//!
//! Tests of other crates include this file by path.

#![allow(clippy::unwrap_used, clippy::panic, reason = "test helpers")]

use std::time::Duration;

use allocation_counter::{AllocationInfo, measure};

/// Allowed growth of allocations when the input doubles: a factor of two, plus slack for vectors
/// that double their capacity.
const MAX_ALLOCATION_GROWTH: f64 = 3.0;
/// Allowed growth of CPU time when the input quadruples. A quadratic parser takes 16 times as long.
const MAX_TIME_GROWTH: u32 = 10;
/// Number of timing samples per input.
const SAMPLES: usize = 5;

/// A name and a generator for a worst-case input of about the given length.
pub type Shape<T> = (&'static str, fn(usize) -> T);

/// Limits on a parser's cost.
#[derive(Clone, Copy, Debug)]
pub struct Bounds {
    /// Length of the shortest inputs, in bytes.
    pub length: usize,
    /// Maximum peak memory per input byte, in bytes.
    pub peak_per_byte: u64,
    /// Maximum total allocation per input byte, in bytes.
    pub allocated_per_byte: u64,
    /// Maximum length of an error message, in bytes.
    pub max_error_bytes: usize,
    /// Whether to also measure CPU time, which catches costs that allocations do not show.
    pub measure_time: bool,
}

impl Bounds {
    /// Asserts that every shape stays within the bounds. `read` parses an input and returns the
    /// length of its error message.
    ///
    /// # Panics
    /// Panics with a list of all shapes that exceed the bounds.
    pub fn assert_linear<T: AsRef<[u8]>>(
        &self,
        parser: &str,
        shapes: &[Shape<T>],
        read: impl Fn(&T) -> usize,
    ) {
        let mut failures = Vec::new();
        for (shape, make) in shapes {
            let inputs = [1, 2, 4].map(|factor| make(factor * self.length));
            // Warm up, so that one-time initialization is not measured.
            read(&inputs[0]);
            let mut previous = None;
            for input in &inputs {
                let mut error_bytes = 0;
                let info = measure(|| error_bytes = read(input));
                let length = input.as_ref().len() as u64;
                if let Some(failure) = self.check_allocations(length, &info, previous, error_bytes)
                {
                    failures.push(format!("{shape}: {length} bytes: {failure}"));
                }
                previous = Some(info.bytes_total);
            }
            if self.measure_time {
                let [short, _, long] = inputs.each_ref().map(|input| cpu_times(|| read(input)));
                // A sample can be too short or too long. Compare the median short time with the
                // minimum long time, so that one outlier cannot fail the test.
                if let Some((&short, &long)) = short.get(short.len() / 2).zip(long.first())
                    && long > short * MAX_TIME_GROWTH + Duration::from_micros(50)
                {
                    failures.push(format!(
                        "{shape}: {short:?}, but {long:?} for four times the input"
                    ));
                }
            }
        }
        assert!(failures.is_empty(), "{parser}:\n{}", failures.join("\n"));
    }

    fn check_allocations(
        &self,
        length: u64,
        info: &AllocationInfo,
        previous: Option<u64>,
        error_bytes: usize,
    ) -> Option<String> {
        let growth_limit = previous.map_or(u64::MAX, |previous| {
            (previous as f64 * MAX_ALLOCATION_GROWTH) as u64 + 64 * 1024
        });
        let limit = growth_limit.min(self.allocated_per_byte * length + 4096);
        let within = info.bytes_total <= limit
            && info.bytes_max <= self.peak_per_byte * length + 4096
            && error_bytes <= self.max_error_bytes;
        (!within).then(|| {
            format!(
                "{} bytes allocated (limit {limit}), {} bytes peak, {error_bytes} bytes of errors",
                info.bytes_total, info.bytes_max
            )
        })
    }
}

/// Returns CPU time samples in ascending order. CPU time does not depend on other load. Samples in
/// which the counter did not advance are dropped.
fn cpu_times(read: impl Fn() -> usize) -> Vec<Duration> {
    let sample = || {
        let previous = thread_cpu_time();
        std::hint::black_box(read());
        thread_cpu_time().saturating_sub(previous)
    };
    let samples = (0..SAMPLES).map(|_| sample());
    let mut times: Vec<_> = samples.filter(|time| !time.is_zero()).collect();
    times.sort_unstable();
    times
}

/// Returns this thread's CPU time on Linux, and zero elsewhere.
fn thread_cpu_time() -> Duration {
    // The kernel updates the counter when the thread is descheduled.
    std::thread::sleep(Duration::from_nanos(1));
    let schedstat = std::fs::read_to_string("/proc/thread-self/schedstat").unwrap_or_default();
    let nanos = schedstat
        .split(' ')
        .next()
        .and_then(|nanos| nanos.parse().ok());
    Duration::from_nanos(nanos.unwrap_or_default())
}

/// Repeats `text` until it is at least `length` bytes long.
pub fn filled(text: &str, length: usize) -> String {
    text.repeat(length.div_ceil(text.len()))
}

/// Concatenates `text(0)`, `text(1)` and so on until the result is at least `length` bytes long.
pub fn numbered(length: usize, text: impl Fn(usize) -> String) -> String {
    let mut all = String::with_capacity(length + 1024);
    for number in 0.. {
        if all.len() >= length {
            break;
        }
        all.push_str(&text(number));
    }
    all
}
