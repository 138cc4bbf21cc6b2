//! The standard Prometheus process metrics, collected on each scrape.

use std::fmt::Write as _;

use crate::metrics::description::{Description, Type};

/// The metrics that [`render`] writes, in order.
pub(crate) const PROCESS_METRICS: [Description; 6] = [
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
    Description::new(
        "process_max_fds",
        Type::Gauge,
        "Maximum number of open file descriptors.",
    ),
    Description::new(
        "process_start_time_seconds",
        Type::Gauge,
        "Start time of the process in seconds since the Unix epoch.",
    ),
];

/// Appends the process metrics in the Prometheus text format. Omits those that cannot be read.
///
/// `metrics_process::Collector` would record CPU time in whole seconds, because counters of the
/// `metrics` crate are integers. An idle control plane would then show no CPU use for minutes.
pub(crate) fn render(text: &mut String) {
    let process = metrics_process::collector::collect();
    let float = |value: Option<u64>| value.map(|value| value as f64);
    let values = [
        process.cpu_seconds_total,
        float(process.resident_memory_bytes),
        float(process.threads),
        float(process.open_fds),
        float(process.max_fds),
        float(process.start_time_seconds),
    ];
    for (description, value) in PROCESS_METRICS.iter().zip(values) {
        if let Some(value) = value {
            // Writing to a string cannot fail.
            let _ = writeln!(text, "{description}\n{} {value}", description.name);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn render_includes_all_process_metrics() {
        let mut text = String::new();
        render(&mut text);
        for Description { name, .. } in PROCESS_METRICS {
            assert!(text.contains(&format!("\n{name} ")), "{name} in {text}");
        }
    }
}
