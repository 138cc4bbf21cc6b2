//! Memory and CPU time of a process, from the system's own accounts.

use std::fs;

/// Memory in MiB and time in seconds.
#[derive(Clone, Copy, Debug)]
pub struct Usage {
    /// In memory now.
    pub resident: f64,
    /// The most since the start, or since [`forget_peak`].
    pub peak: f64,
    /// User and system time. The clock tick of these accounts is 10 ms.
    pub cpu: f64,
}

impl Usage {
    /// Of a process of this machine.
    pub fn of(id: u32) -> Self {
        let status = fs::read_to_string(format!("/proc/{id}/status")).unwrap();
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
        let stat = fs::read_to_string(format!("/proc/{id}/stat")).unwrap();
        // The name in brackets may have blanks: fields count from behind it.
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

/// From now on the peak is counted anew.
pub fn forget_peak(id: u32) {
    fs::write(format!("/proc/{id}/clear_refs"), "5").unwrap();
}
