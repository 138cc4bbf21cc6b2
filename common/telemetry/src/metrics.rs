//! The Prometheus recorder, histogram buckets and metric naming rules.
//!
//! Crates record with the `metrics` macros and describe their metrics with a `&[Description]`.

pub(crate) mod description;

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use metrics_exporter_prometheus::formatting::sanitize_label_value;
use metrics_exporter_prometheus::{PrometheusBuilder, PrometheusHandle};
use tokio_util::sync::CancellationToken;

use crate::process;
pub use description::{Description, Type};

/// Upper bounds of histogram buckets, in seconds: 0.1 ms to 10 s.
pub const BUCKETS: &[f64] = &[
    0.0001, 0.000_25, 0.0005, 0.001, 0.002, 0.003, 0.005, 0.008, 0.0125, 0.02, 0.03, 0.05, 0.1,
    0.25, 0.5, 1.0, 2.5, 5.0, 10.0,
];

/// Metrics that the servers of `torii-runtime` record.
pub const SERVER_METRICS: &[Description] = &[
    Description::new(
        "torii_server_connections",
        Type::Gauge,
        "Open connections, by server.",
    ),
    Description::new(
        "torii_server_authn_failures_total",
        Type::Counter,
        "Requests that failed authentication, by server and reason.",
    ),
    Description::new(
        "torii_server_limited_streams_total",
        Type::Counter,
        "gRPC streams that ended because a message was too large or the client had too many, by server and reason.",
    ),
    Description::new(
        "torii_server_preauth_rejected_connections_total",
        Type::Counter,
        "Connections closed immediately because their source IP has too many unauthenticated connections, by server.",
    ),
    Description::new(
        "torii_server_handshake_failures_total",
        Type::Counter,
        "TLS handshakes that failed or timed out, by server.",
    ),
];

/// Histogram samples are buffered until they are aggregated into buckets, on each scrape and at
/// this interval.
const DRAIN_INTERVAL: Duration = Duration::from_secs(60);

/// Formats labels as in the Prometheus text format, without the braces.
pub fn format_labels(labels: &[(&str, &str)]) -> String {
    let labels = labels
        .iter()
        .map(|(name, value)| format!("{name}=\"{}\"", sanitize_label_value(value)));
    labels.collect::<Vec<_>>().join(",")
}

/// Appends metrics in the Prometheus text format.
type TextSource = Arc<dyn Fn(&mut String) + Send + Sync>;

/// The recorder could not be installed.
#[derive(Debug, thiserror::Error)]
#[error("failed to install the metrics recorder: {0}")]
pub struct MetricsError(String);

/// Handle to the process's metrics. Cheap to clone.
#[derive(Clone)]
pub struct Metrics {
    handle: PrometheusHandle,
    collector: Option<Arc<dyn Fn() + Send + Sync>>,
    text_source: Option<TextSource>,
    hidden: &'static [&'static str],
}

impl fmt::Debug for Metrics {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Metrics")
    }
}

impl Metrics {
    /// Installs the global recorder. `labels` are added to every metric, such as
    /// `[("zone", "east")]`.
    ///
    /// # Errors
    /// Fails if a recorder is already installed.
    pub fn install(labels: &[(&str, &str)]) -> Result<Self, MetricsError> {
        let recorder = builder(labels)?.build_recorder();
        let metrics = Self {
            handle: recorder.handle(),
            collector: None,
            text_source: None,
            hidden: &[],
        };
        metrics::set_global_recorder(recorder).map_err(|error| MetricsError(error.to_string()))?;
        describe(SERVER_METRICS);
        Ok(metrics)
    }

    /// Sets a function that updates gauges before each scrape. Use it for values that depend on the
    /// time, or that would be wasteful to compute on every change.
    #[must_use]
    pub fn with_collector(mut self, collector: impl Fn() + Send + Sync + 'static) -> Self {
        self.collector = Some(Arc::new(collector));
        self
    }

    /// Sets a function that appends further metrics to each scrape, in the Prometheus text format.
    #[must_use]
    pub fn with_text(mut self, source: impl Fn(&mut String) + Send + Sync + 'static) -> Self {
        self.text_source = Some(Arc::new(source));
        self
    }

    /// Omits the series that start with one of `prefixes`, because a gauge cannot be unregistered.
    #[must_use]
    pub fn without(mut self, prefixes: &'static [&'static str]) -> Self {
        self.hidden = prefixes;
        self
    }

    /// Renders all metrics, including current process metrics, in the Prometheus text format.
    pub fn render(&self) -> String {
        if let Some(collect) = &self.collector {
            collect();
        }
        self.handle.run_upkeep();
        let mut text = self.handle.render();
        if !self.hidden.is_empty() {
            text = text
                .split_inclusive('\n')
                .filter(|line| !self.hidden.iter().any(|prefix| line.starts_with(prefix)))
                .collect();
        }
        process::render(&mut text);
        if let Some(append) = &self.text_source {
            append(&mut text);
        }
        text
    }

    /// Periodically aggregates histogram samples, so that memory stays bounded without scrapes.
    /// Runs until `stop` is canceled.
    pub async fn drain_histograms(self, stop: CancellationToken) {
        loop {
            tokio::select! {
                () = stop.cancelled() => return,
                () = tokio::time::sleep(DRAIN_INTERVAL) => self.handle.run_upkeep(),
            }
        }
    }
}

fn builder(labels: &[(&str, &str)]) -> Result<PrometheusBuilder, MetricsError> {
    let builder = PrometheusBuilder::new()
        .set_buckets(BUCKETS)
        .map_err(|error| MetricsError(error.to_string()))?;
    Ok(labels.iter().fold(builder, |builder, (key, value)| {
        builder.add_global_label(*key, *value)
    }))
}

/// Registers help texts with the installed recorder.
pub fn describe(descriptions: &[Description]) {
    for Description { name, kind, help } in descriptions {
        match kind {
            Type::Counter => metrics::describe_counter!(*name, *help),
            Type::Gauge => metrics::describe_gauge!(*name, *help),
            Type::Histogram => metrics::describe_histogram!(*name, *help),
        }
    }
}

/// Returns a message for each violation of the naming rules, for use in tests. Names must be
/// unique, be snake case and end in their unit.
pub fn name_problems(descriptions: &[Description]) -> Vec<String> {
    let mut seen = BTreeSet::new();
    let mut problems = Vec::new();
    for Description { name, kind, help } in descriptions {
        if !seen.insert(name) {
            problems.push(format!("{name}: described twice"));
        }
        let is_snake_case = name.split('_').all(|word| {
            !word.is_empty()
                && word
                    .chars()
                    .all(|c| c.is_ascii_lowercase() || c.is_ascii_digit())
        });
        if !is_snake_case || name.starts_with(|c: char| c.is_ascii_digit()) {
            problems.push(format!("{name}: not snake case"));
        }
        if help.is_empty() {
            problems.push(format!("{name}: no help text"));
        }
        let unit = name.rsplit('_').next().unwrap_or_default();
        let valid_suffix = match kind {
            Type::Counter => unit == "total",
            Type::Histogram => matches!(unit, "seconds" | "bytes"),
            Type::Gauge => !matches!(
                unit,
                "total" | "ms" | "millis" | "milliseconds" | "us" | "mb" | "mib" | "kb" | "percent"
            ),
        };
        if !valid_suffix {
            problems.push(format!("{name}: a {kind:?} name must not end in `{unit}`"));
        }
    }
    problems
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn server_metric_names_follow_conventions() {
        assert_eq!(name_problems(SERVER_METRICS), Vec::<String>::new());
    }

    #[test]
    fn invalid_names_are_reported() {
        let invalid = [
            Description::new("torii_commit_ms", Type::Histogram, "x"),
            Description::new("torii_Writes_total", Type::Counter, "x"),
            Description::new("torii_writes", Type::Counter, "x"),
            Description::new("torii_rss_mib", Type::Gauge, "x"),
            Description::new("torii__things", Type::Gauge, "x"),
            Description::new("torii_nodes", Type::Gauge, ""),
            Description::new("torii_nodes", Type::Gauge, "x"),
        ];
        assert_eq!(name_problems(&invalid).len(), invalid.len());
    }

    #[test]
    fn histogram_is_rendered_with_buckets_help_and_labels() {
        let recorder = builder(&[("zone", "east")]).unwrap().build_recorder();
        let metrics = Metrics {
            handle: recorder.handle(),
            collector: None,
            text_source: None,
            hidden: &[],
        };
        metrics::with_local_recorder(&recorder, || {
            describe(&[Description::new(
                "torii_test_seconds",
                Type::Histogram,
                "A test.",
            )]);
            metrics::histogram!("torii_test_seconds").record(0.0042);
        });
        let text = metrics.render();
        assert!(text.contains("# HELP torii_test_seconds A test."), "{text}");
        assert!(
            text.contains(r#"torii_test_seconds_bucket{zone="east",le="0.003"} 0"#),
            "{text}"
        );
        assert!(
            text.contains(r#"torii_test_seconds_bucket{zone="east",le="0.005"} 1"#),
            "{text}"
        );
        assert!(text.contains("process_resident_memory_bytes "), "{text}");
    }
}
