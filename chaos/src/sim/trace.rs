//! Line-based trace of a run, used to compare runs and to debug violations.

use std::collections::VecDeque;
use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// Number of trailing lines kept if the full trace is disabled.
const MAX_RETAINED_LINES: usize = 400;

#[derive(Debug)]
struct Lines {
    hash: u64,
    count: u64,
    retained: VecDeque<String>,
    keep_all: bool,
}

/// Log of a run. Clones share the same log.
#[derive(Clone, Debug)]
pub struct Trace(Arc<Mutex<Lines>>);

impl Trace {
    /// Creates an empty trace that keeps all lines if `keep_all` is set, and only the last lines
    /// otherwise.
    pub fn new(keep_all: bool) -> Self {
        Self(Arc::new(Mutex::new(Lines {
            hash: 0xcbf2_9ce4_8422_2325,
            count: 0,
            retained: VecDeque::new(),
            keep_all,
        })))
    }

    /// Adds a line.
    pub fn line(&self, line: fmt::Arguments<'_>) {
        let line = line.to_string();
        let mut lines = self.lines();
        for byte in line.bytes().chain(*b"\n") {
            lines.hash = (lines.hash ^ u64::from(byte)).wrapping_mul(0x0000_0100_0000_01b3);
        }
        lines.count += 1;
        if !lines.keep_all && lines.retained.len() == MAX_RETAINED_LINES {
            lines.retained.pop_front();
        }
        lines.retained.push_back(line);
    }

    /// Returns the FNV-1a hash of all lines and the number of lines.
    pub fn digest(&self) -> (u64, u64) {
        let lines = self.lines();
        (lines.hash, lines.count)
    }

    /// Returns the retained lines.
    pub fn text(&self) -> String {
        self.lines()
            .retained
            .iter()
            .fold(String::new(), |text, line| text + line + "\n")
    }

    fn lines(&self) -> MutexGuard<'_, Lines> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
