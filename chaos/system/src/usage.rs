//! Reads the memory and CPU usage of a process from `/proc`.

use std::fs;

/// Memory usage in MiB and CPU time in seconds.
#[derive(Clone, Copy, Debug)]
pub struct Usage {
    /// Current resident memory.
    pub resident: f64,
    /// Peak resident memory since the process started, or since [`reset_peak`].
    pub peak: f64,
    /// User and system time, with a resolution of one clock tick (10 ms).
    pub cpu: f64,
}

impl Usage {
    /// Reads the usage of a local process.
    pub fn for_pid(pid: u32) -> Self {
        let status = fs::read_to_string(format!("/proc/{pid}/status")).unwrap();
        let mib = |field: &str| {
            let line = status.lines().find_map(|line| line.strip_prefix(field));
            let kib: f64 = line
                .unwrap()
                .trim()
                .trim_end_matches(" kB")
                .parse()
                .unwrap();
            kib / 1024.0
        };
        let stat = fs::read_to_string(format!("/proc/{pid}/stat")).unwrap();
        // The parenthesized command name may contain spaces, so count fields from its end.
        let fields = stat.rsplit_once(") ").unwrap().1.split(' ');
        let ticks: f64 = fields
            .skip(11)
            .take(2)
            .map(|ticks| ticks.parse::<f64>().unwrap())
            .sum();
        Self {
            resident: mib("VmRSS:"),
            peak: mib("VmHWM:"),
            cpu: ticks / 100.0,
        }
    }
}

/// Resets the peak resident memory of a process to its current value.
pub fn reset_peak(pid: u32) {
    fs::write(format!("/proc/{pid}/clear_refs"), "5").unwrap();
}
