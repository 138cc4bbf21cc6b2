//! Reads the peak memory and the CPU time of the global node.

use std::time::Duration;

use torii_testing::proc_stats::{cpu_seconds, peak_mib, reset_peak_mib};

use crate::Fallible;

/// Time for the allocator to return the memory that loading the store has freed.
const SETTLE_TIME: Duration = Duration::from_millis(1500);

/// A process whose usage is read from `/proc`.
#[derive(Debug)]
pub(crate) struct ProcessUsage(u32);

impl ProcessUsage {
    pub(crate) fn new(pid: u32) -> Self {
        Self(pid)
    }

    /// Lets the process settle, and resets its peak to its current resident memory. Returns that in
    /// MiB.
    pub(crate) async fn reset_peak(&self) -> Fallible<f64> {
        tokio::time::sleep(SETTLE_TIME).await;
        Ok(reset_peak_mib(self.0).map_err(|error| error.to_string())?)
    }

    pub(crate) fn peak_mib(&self) -> Fallible<f64> {
        Ok(peak_mib(self.0).map_err(|error| error.to_string())?)
    }

    pub(crate) fn cpu(&self) -> Fallible<Duration> {
        let seconds = cpu_seconds(self.0).map_err(|error| error.to_string())?;
        Ok(Duration::from_secs_f64(seconds))
    }
}
