//! Metric names of this crate and the functions that record them.

use std::collections::VecDeque;
use std::time::Instant;

use torii_core::Revision;
use torii_render::TypeUrl;

use crate::message::ProxyProgress;

/// Histogram, in seconds: time from a stream receiving a new desired configuration until all of it
/// is sent.
pub const PUSH_DURATION_SECONDS: &str = "torii_ads_push_duration_seconds";
/// Histogram, in seconds: time from a configuration being fully sent until Envoy ACKs it.
pub const ACK_DURATION_SECONDS: &str = "torii_ads_ack_duration_seconds";
/// Counter of responses sent, by `type` (`cds`, `eds`, ...).
pub const RESPONSES_TOTAL: &str = "torii_ads_responses_total";
/// Counter of responses that Envoy NACKed, by `type` (`cds`, `eds`, ...).
pub const NACKS_TOTAL: &str = "torii_ads_nacks_total";
/// Counter of requests for an unsupported resource type.
pub const UNKNOWN_TYPES_TOTAL: &str = "torii_ads_unknown_types_total";
/// Gauge of open streams from admitted proxies.
pub const STREAMS: &str = "torii_ads_streams";

/// Registers the metric descriptions. Call once, after installing the recorder.
pub fn describe() {
    metrics::describe_histogram!(
        PUSH_DURATION_SECONDS,
        metrics::Unit::Seconds,
        "Time from a configuration change until all of it is sent to the proxy."
    );
    metrics::describe_histogram!(
        ACK_DURATION_SECONDS,
        metrics::Unit::Seconds,
        "Time from a configuration being fully sent until Envoy ACKs it."
    );
    metrics::describe_counter!(RESPONSES_TOTAL, "xDS responses sent, by type.");
    metrics::describe_counter!(NACKS_TOTAL, "xDS responses that Envoy NACKed, by type.");
    metrics::describe_counter!(
        UNKNOWN_TYPES_TOTAL,
        "xDS requests for an unsupported resource type."
    );
    metrics::describe_gauge!(STREAMS, "Open xDS streams of admitted proxies.");
}

const fn type_label(type_url: TypeUrl) -> &'static str {
    match type_url {
        TypeUrl::Cluster => "cds",
        TypeUrl::Endpoint => "eds",
        TypeUrl::Listener => "lds",
        TypeUrl::Route => "rds",
        TypeUrl::Secret => "sds",
        TypeUrl::Runtime => "rtds",
        TypeUrl::ScopedRoute => "srds",
        TypeUrl::ExtensionConfig => "ecds",
        TypeUrl::Certificate => "certificates",
    }
}

pub(crate) fn record_response(type_url: TypeUrl) {
    metrics::counter!(RESPONSES_TOTAL, "type" => type_label(type_url)).increment(1);
}

pub(crate) fn record_nack(type_url: TypeUrl) {
    metrics::counter!(NACKS_TOTAL, "type" => type_label(type_url)).increment(1);
}

pub(crate) fn record_unknown_type() {
    metrics::counter!(UNKNOWN_TYPES_TOTAL).increment(1);
}

/// Counts a stream as open until dropped.
#[derive(Debug)]
pub(crate) struct OpenStream(());

impl OpenStream {
    pub(crate) fn new() -> Self {
        metrics::gauge!(STREAMS).increment(1.0);
        Self(())
    }
}

impl Drop for OpenStream {
    fn drop(&mut self) {
        metrics::gauge!(STREAMS).decrement(1.0);
    }
}

/// Maximum number of configurations timed per stage and stream. Further ones are not measured.
const MAX_TIMED_REVISIONS: usize = 64;

/// Measures the push and ACK durations of the configurations that one stream receives.
#[derive(Debug, Default)]
pub(crate) struct StageTimes {
    unsent: VecDeque<(Revision, Instant)>,
    unacknowledged: VecDeque<(Revision, Instant)>,
}

impl StageTimes {
    /// Starts timing a new desired configuration.
    pub(crate) fn on_desired(&mut self, revision: Revision) {
        if self.unsent.len() < MAX_TIMED_REVISIONS {
            self.unsent.push_back((revision, Instant::now()));
        }
    }

    /// Records the stages that the proxy has completed. Call after every event, because an
    /// unchanged configuration does not produce a progress report.
    pub(crate) fn on_progress(&mut self, progress: &ProxyProgress) {
        let now = Instant::now();
        while let Some((revision, since)) = self
            .unsent
            .pop_front_if(|(revision, _)| *revision <= progress.sent)
        {
            metrics::histogram!(PUSH_DURATION_SECONDS)
                .record(now.duration_since(since).as_secs_f64());
            if self.unacknowledged.len() < MAX_TIMED_REVISIONS {
                self.unacknowledged.push_back((revision, now));
            }
        }
        while let Some((_, since)) = self
            .unacknowledged
            .pop_front_if(|(revision, _)| *revision <= progress.acknowledged)
        {
            metrics::histogram!(ACK_DURATION_SECONDS)
                .record(now.duration_since(since).as_secs_f64());
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::sync::Arc;

    use torii_render::XdsSnapshot;

    use super::*;
    use crate::message::{DesiredConfig, SessionEvent};
    use crate::session::{Session, XdsVariant};

    /// The measurement must not wait for the next change, which may be hours later.
    #[test]
    fn unchanged_config_is_measured_immediately() {
        let mut session = Session::new(XdsVariant::Delta);
        let mut times = StageTimes::default();
        for _ in 0..2 {
            let desired = DesiredConfig {
                examination: None,
                revision: Revision(7),
                local_revision: Revision::ZERO,
                snapshot: Arc::new(XdsSnapshot::new()),
            };
            times.on_desired(desired.revision);
            session.handle(SessionEvent::Desired(Arc::new(desired)));
            times.on_progress(session.progress());
            assert!(times.unsent.is_empty(), "{times:?}");
            assert!(times.unacknowledged.is_empty(), "{times:?}");
        }
    }

    #[test]
    fn metric_names_are_unique_and_have_unit_suffix() {
        let histograms = [PUSH_DURATION_SECONDS, ACK_DURATION_SECONDS];
        let counters = [RESPONSES_TOTAL, NACKS_TOTAL, UNKNOWN_TYPES_TOTAL];
        assert!(histograms.iter().all(|name| name.ends_with("_seconds")));
        assert!(counters.iter().all(|name| name.ends_with("_total")));
        let all: BTreeSet<_> = histograms
            .into_iter()
            .chain(counters)
            .chain([STREAMS])
            .collect();
        assert_eq!(all.len(), 6);
        assert!(all.iter().all(|name| name.starts_with("torii_ads_")));
    }
}
