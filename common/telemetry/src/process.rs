//! Process metrics, read from `/proc` on each scrape.

use std::fmt::Write as _;
use std::fs;

use crate::metrics::{Description, Type};

/// Linux reports CPU time in units of 1/100 s (`USER_HZ`), regardless of the kernel's tick rate.
const TICKS_PER_SECOND: f64 = 100.0;

/// The metrics that [`render`] writes, in order.
pub(crate) const PROCESS_METRICS: [Description; 4] = [
    Description::new(
        "process_cpu_seconds_total",
        Type::Counter,
        "Total user and system CPU time in seconds.",
    ),
    Description::new(
        "process_resident_memory_bytes",
        Type::Gauge,
        "Resident memory size in bytes.",
    ),
    Description::new("process_threads", Type::Gauge, "Number of OS threads."),
    Description::new(
        "process_open_fds",
        Type::Gauge,
        "Number of open file descriptors.",
    ),
];

/// Appends the process metrics in the Prometheus text format. Omits those that cannot be read.
pub(crate) fn render(text: &mut String) {
    let stat = fs::read_to_string("/proc/self/stat").ok();
    let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
    let descriptors = fs::read_dir("/proc/self/fd").ok();
    let values = [
        stat.as_deref().and_then(cpu_seconds),
        field(&status, "VmRSS:").map(|kibibytes| kibibytes * 1024.0),
        field(&status, "Threads:"),
        descriptors.map(|entries| entries.count() as f64),
    ];
    for (Description { name, kind, help }, value) in PROCESS_METRICS.iter().zip(values) {
        if let Some(value) = value {
            // Writing to a string cannot fail.
            let _ = writeln!(
                text,
                "# HELP {name} {help}\n# TYPE {name} {kind}\n{name} {value}"
            );
        }
    }
}

/// Returns user plus system time from fields 14 and 15 of `/proc/self/stat` (see `proc(5)`). Fields
/// are counted from the end of the command name, which may contain any character.
fn cpu_seconds(stat: &str) -> Option<f64> {
    let mut fields = stat.rsplit_once(')')?.1.split_ascii_whitespace().skip(11);
    let user: f64 = fields.next()?.parse().ok()?;
    let system: f64 = fields.next()?.parse().ok()?;
    Some((user + system) / TICKS_PER_SECOND)
}

fn field(status: &str, name: &str) -> Option<f64> {
    let line = status.lines().find_map(|line| line.strip_prefix(name))?;
    line.split_ascii_whitespace().next()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cpu_time_is_parsed_despite_parentheses_and_spaces_in_command() {
        let stat = "7 (a) b c) S 1 7 7 0 -1 4194560 100 0 0 0 250 50 0 0 20 0 4 0 100 1000 200";
        assert_eq!(cpu_seconds(stat), Some(3.0));
        assert_eq!(cpu_seconds("7 (x)"), None);
    }

    #[test]
    fn render_includes_all_process_metrics() {
        let mut text = String::new();
        render(&mut text);
        for name in [
            "process_cpu_seconds_total",
            "process_resident_memory_bytes",
            "process_threads",
            "process_open_fds",
        ] {
            assert!(text.contains(&format!("\n{name} ")), "{name} in {text}");
        }
    }
}
