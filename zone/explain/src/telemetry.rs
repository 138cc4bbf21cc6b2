//! Describes access logs and tracing.

use torii_ir::{self as ir, LogCondition, LogSink, Source};

/// Describes a log of a proxy whose agent reads from `pipe`.
pub(crate) fn describe_log(log: &ir::AccessLog, pipe: Option<&str>) -> String {
    let target = match &log.sink {
        LogSink::File { path, .. } if Some(&**path) == pipe => "a TCP server",
        LogSink::File { path, .. } => path,
        LogSink::OpenTelemetry { .. } => "an OpenTelemetry collector",
    };
    let condition = match log.conditions.first() {
        None | Some(LogCondition::Rule(_)) => "",
        Some(_) => " if the client matches",
    };
    format!(
        "logged to {target}{condition} ({})",
        describe_source(&log.source)
    )
}

/// Describes the tracing of a listener.
pub(crate) fn describe_tracing(tracing: &ir::Tracing, collector: &ir::Collector) -> String {
    let share = [tracing.sampling, tracing.random_sampling]
        .into_iter()
        .flatten();
    let sources: Vec<_> = [&tracing.source]
        .into_iter()
        .chain(&tracing.sampling_sources)
        .map(describe_source)
        .collect();
    format!(
        "up to {} % of requests are traced to {} port {} ({})",
        share.fold(100.0, f64::min),
        collector.host,
        collector.port,
        sources.join(", ")
    )
}

fn describe_source(source: &Source) -> String {
    format!("{} of {}", source.field, source.resource)
}
