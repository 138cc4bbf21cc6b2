//! Holds a reader against inputs of one, two and four times a length: what they cost may grow with that and nothing else.
//!
//! Tests of other crates have this file too, by its path.

#![allow(clippy::unwrap_used, clippy::panic, reason = "test helpers")]

use std::time::Duration;

use allocation_counter::{AllocationInfo, measure};

/// Growth of the cost that is allowed when the input is twice as long: twice, and what vectors that double their room make of
/// it.
const GROWTH: f64 = 3.0;
/// Growth of the time that is allowed when the input is four times as long: a reader that goes over all of it for each part
/// takes 16 times as long.
const SLOWER: u32 = 10;
/// Times that are taken of each input.
const TRIES: usize = 5;

/// A name, and how an input of about this length is made: one that costs more than it is long where a reader is careless.
pub type Shape<T> = (&'static str, fn(usize) -> T);

/// Cost that a reader may have.
#[derive(Clone, Copy, Debug)]
pub struct Bounds {
    /// Length of the shortest inputs in bytes.
    pub length: usize,
    /// Most bytes held at a time for each byte of input.
    pub held: u64,
    /// Most bytes allocated in all for each byte of input.
    pub allocated: u64,
    /// Most bytes of an error.
    pub words: usize,
    /// Whether time is measured too, for what counted bytes do not show.
    pub time: bool,
}

impl Bounds {
    /// Tells all shapes that cost too much. `read` gives the length of the error.
    ///
    /// # Panics
    /// When there are some.
    pub fn hold<T: AsRef<[u8]>>(
        &self,
        reader: &str,
        shapes: &[Shape<T>],
        read: impl Fn(&T) -> usize,
    ) {
        let mut wrong = Vec::new();
        for (shape, make) in shapes {
            let inputs = [1, 2, 4].map(|times| make(times * self.length));
            // What is made once for all.
            read(&inputs[0]);
            let mut before = None;
            for input in &inputs {
                let mut words = 0;
                let info = measure(|| words = read(input));
                let length = input.as_ref().len() as u64;
                if let Some(words) = self.exceeded(length, &info, before, words) {
                    wrong.push(format!("{shape}: {length} bytes: {words}"));
                }
                before = Some(info.bytes_total);
            }
            if self.time {
                let [short, _, long] = inputs.each_ref().map(|input| times(|| read(input)));
                // A time may be too short as well as too long: one of them alone must not make a reader look slow.
                if let Some((&short, &long)) = short.get(short.len() / 2).zip(long.first())
                    && long > short * SLOWER + Duration::from_micros(50)
                {
                    wrong.push(format!(
                        "{shape}: {short:?}, and {long:?} for four times as much"
                    ));
                }
            }
        }
        assert!(wrong.is_empty(), "{reader}:\n{}", wrong.join("\n"));
    }

    fn exceeded(
        &self,
        length: u64,
        info: &AllocationInfo,
        before: Option<u64>,
        words: usize,
    ) -> Option<String> {
        let grown = before.map_or(u64::MAX, |before| {
            (before as f64 * GROWTH) as u64 + 64 * 1024
        });
        let most = grown.min(self.allocated * length + 4096);
        let within = info.bytes_total <= most
            && info.bytes_max <= self.held * length + 4096
            && words <= self.words;
        (!within).then(|| {
            format!(
                "{} allocated (at most {most}), {} held, {words} bytes of errors",
                info.bytes_total, info.bytes_max
            )
        })
    }
}

/// Processor times, whatever else the machine does; the shortest first. A try for which the account has not moved tells nothing.
fn times(read: impl Fn() -> usize) -> Vec<Duration> {
    let one = || {
        let before = used();
        std::hint::black_box(read());
        used().saturating_sub(before)
    };
    let tries = (0..TRIES).map(|_| one());
    let mut times: Vec<_> = tries.filter(|time| !time.is_zero()).collect();
    times.sort_unstable();
    times
}

/// Processor time of this thread, as Linux tells it; nothing elsewhere.
fn used() -> Duration {
    // The account is brought up to date when the thread is stopped.
    std::thread::sleep(Duration::from_nanos(1));
    let account = std::fs::read_to_string("/proc/thread-self/schedstat").unwrap_or_default();
    let nanos = account
        .split(' ')
        .next()
        .and_then(|nanos| nanos.parse().ok());
    Duration::from_nanos(nanos.unwrap_or_default())
}

/// Repeats a text until it is at least this long.
pub fn filled(text: &str, length: usize) -> String {
    text.repeat(length.div_ceil(text.len()))
}

/// Numbered texts of this length together.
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
