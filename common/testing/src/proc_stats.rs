//! Reads the CPU time and resident memory of a process from `/proc`.

use std::error::Error;
use std::fs;
use std::time::Duration;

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
    Ok(f64::from(status_field(pid, "VmRSS")?) / 1024.0)
}

/// Returns the peak resident memory of a process, in MiB.
///
/// # Errors
/// Fails if `/proc/PID/status` cannot be read or has no `VmHWM` line.
pub fn peak_mib(pid: u32) -> Result<f64, Box<dyn Error>> {
    Ok(f64::from(status_field(pid, "VmHWM")?) / 1024.0)
}

/// Resets the peak of a process to its current resident memory, and returns that in MiB.
///
/// # Errors
/// Fails if `/proc/PID` cannot be written or read.
pub fn reset_peak_mib(pid: u32) -> Result<f64, Box<dyn Error>> {
    fs::write(format!("/proc/{pid}/clear_refs"), "5")?;
    peak_mib(pid)
}

/// Returns the resident memory of a process that no file backs, in MiB.
///
/// # Errors
/// Fails if `/proc/PID/status` cannot be read or has no `RssAnon` line.
pub fn anonymous_mib(pid: u32) -> Result<f64, Box<dyn Error>> {
    Ok(f64::from(status_field(pid, "RssAnon")?) / 1024.0)
}

/// Returns the CPU time of the live threads of a process. Unlike [`cpu_seconds`], it is exact to
/// the nanosecond for threads that are not running.
///
/// # Errors
/// Fails if a `/proc/PID/task/TID/schedstat` cannot be read or parsed.
pub fn scheduled_time(pid: u32) -> Result<Duration, Box<dyn Error>> {
    let mut nanos = 0;
    for task in fs::read_dir(format!("/proc/{pid}/task"))? {
        let stat = fs::read_to_string(task?.path().join("schedstat"))?;
        nanos += stat.split(' ').next().unwrap_or_default().parse::<u64>()?;
    }
    Ok(Duration::from_nanos(nanos))
}

/// Returns the ID of a child of the process `parent`.
///
/// # Errors
/// Fails if it has no child.
pub fn child_id(parent: u32) -> Result<u32, Box<dyn Error>> {
    let entries = fs::read_dir("/proc")?.flatten();
    let mut ids = entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok());
    let child = ids.find(|pid| status_field(*pid, "PPid").is_ok_and(|found| found == parent));
    Ok(child.ok_or_else(|| format!("process {parent} has no child"))?)
}

/// Returns a number from `/proc/PID/status`. Sizes are in KiB.
fn status_field(pid: u32, name: &str) -> Result<u32, Box<dyn Error>> {
    let status = fs::read_to_string(format!("/proc/{pid}/status"))?;
    let text = status
        .lines()
        .find_map(|line| line.strip_prefix(name)?.strip_prefix(':'));
    let text = text.ok_or_else(|| format!("no {name} in /proc/{pid}/status"))?;
    Ok(text.trim().trim_end_matches(" kB").parse()?)
}
