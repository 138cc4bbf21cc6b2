//! Reads the CPU time and resident memory of a process from `/proc`.

use std::error::Error;
use std::fs;

/// Returns the user and system CPU time of a process, in seconds. The resolution is one Linux clock
/// tick (10 ms).
///
/// # Errors
/// Fails if `/proc/PID/stat` cannot be read or parsed.
pub fn cpu_seconds(pid: u32) -> Result<f64, Box<dyn Error>> {
    const TICKS_PER_SECOND: f64 = 100.0;
    let stat = fs::read_to_string(format!("/proc/{pid}/stat"))?;
    // The parenthesized command name may contain spaces, so count fields from its end.
    let (_, fields) = stat
        .rsplit_once(") ")
        .ok_or("unexpected format of /proc/PID/stat")?;
    let fields: Vec<&str> = fields.split(' ').collect();
    let ticks = |index: usize| {
        fields
            .get(index)
            .and_then(|text| text.parse::<f64>().ok())
            .unwrap_or(0.0)
    };
    Ok((ticks(11) + ticks(12)) / TICKS_PER_SECOND)
}

/// Returns the resident memory of a process, in MiB.
///
/// # Errors
/// Fails if `/proc/PID/status` cannot be read or has no `VmRSS` line.
pub fn resident_mib(pid: u32) -> Result<f64, Box<dyn Error>> {
    let status = fs::read_to_string(format!("/proc/{pid}/status"))?;
    let kib = status
        .lines()
        .find_map(|line| line.strip_prefix("VmRSS:"))
        .and_then(|text| text.trim().trim_end_matches(" kB").parse::<f64>().ok())
        .ok_or("no VmRSS in /proc/PID/status")?;
    Ok(kib / 1024.0)
}
