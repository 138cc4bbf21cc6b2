//! Reads the peak memory and the CPU time of the global node.

use std::fs;
use std::time::Duration;

use torii_testing::proc_stats::cpu_seconds;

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
        fs::write(format!("/proc/{}/clear_refs", self.0), "5")?;
        self.peak_mib()
    }

    pub(crate) fn peak_mib(&self) -> Fallible<f64> {
        let status = fs::read_to_string(format!("/proc/{}/status", self.0))?;
        let peak = status.lines().find_map(|line| line.strip_prefix("VmHWM:"));
        let peak = peak.ok_or("no VmHWM in /proc/PID/status")?;
        Ok(peak.trim().trim_end_matches(" kB").parse::<f64>()? / 1024.0)
    }

    pub(crate) fn cpu(&self) -> Fallible<Duration> {
        let seconds = cpu_seconds(self.0).map_err(|error| error.to_string())?;
        Ok(Duration::from_secs_f64(seconds))
    }
}
