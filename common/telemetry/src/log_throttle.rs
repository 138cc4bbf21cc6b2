//! Rate-limits log lines per call site and periodically reports how many were suppressed.
//!
//! Many log lines are caused by clients, other nodes or a slow host, and none of these may fill the
//! disk. `debug` and `trace` lines are never suppressed, because the operator enabled them.

use std::collections::HashMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use tracing::callsite::Identifier;
use tracing::field::{Field, Visit};
use tracing::{Event, Level, Subscriber};
use tracing_subscriber::Layer;
use tracing_subscriber::layer::Context;

/// Number of lines that one call site may log in a burst.
const BURST: u32 = 32;
/// Sustained rate: one line per call site in this interval.
const LINE_INTERVAL: Duration = Duration::from_secs(1);
/// Interval between reports of suppressed lines.
const REPORT_INTERVAL: Duration = Duration::from_secs(10);
/// Length of the sample message in a report.
const MAX_SAMPLE_CHARS: usize = 80;

/// Tracing layer that suppresses excessive log lines.
#[derive(Debug, Default)]
pub(crate) struct LogThrottle(Mutex<ThrottleState>);

/// Rate limit state of all call sites.
#[derive(Debug, Default)]
struct ThrottleState {
    callsites: HashMap<Identifier, CallsiteState>,
    last_report: Option<Instant>,
}

#[derive(Debug)]
struct CallsiteState {
    /// When the accumulated cost of logged lines drains to zero.
    drain_at: Instant,
    suppressed: u64,
    /// Message of one suppressed line.
    sample: String,
}

/// The lines of one call site that were suppressed since the last report.
#[derive(Debug, PartialEq, Eq)]
struct SuppressionReport {
    lines: u64,
    sample: String,
}

/// Whether a line is logged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Decision {
    Log,
    /// The first suppressed line since the last report. The caller records its message as the
    /// sample.
    SuppressFirst,
    Suppress,
}

impl ThrottleState {
    fn admit(&mut self, callsite: Identifier, now: Instant) -> Decision {
        let state = self
            .callsites
            .entry(callsite)
            .or_insert_with(|| CallsiteState {
                drain_at: now,
                suppressed: 0,
                sample: String::new(),
            });
        let drain_at = state.drain_at.max(now) + LINE_INTERVAL;
        if drain_at.duration_since(now) <= LINE_INTERVAL * BURST {
            state.drain_at = drain_at;
            return Decision::Log;
        }
        state.suppressed += 1;
        match state.suppressed {
            1 => Decision::SuppressFirst,
            _ => Decision::Suppress,
        }
    }

    fn set_sample(&mut self, callsite: &Identifier, text: String) {
        if let Some(state) = self.callsites.get_mut(callsite) {
            state.sample = text;
        }
    }

    /// Takes the suppression counts if a report is due. Otherwise returns nothing.
    fn take_reports(&mut self, now: Instant) -> Vec<SuppressionReport> {
        let last_report = *self.last_report.get_or_insert(now);
        if now.duration_since(last_report) < REPORT_INTERVAL {
            return Vec::new();
        }
        self.last_report = Some(now);
        let suppressed = self
            .callsites
            .values_mut()
            .filter(|state| state.suppressed > 0)
            .map(|state| SuppressionReport {
                lines: std::mem::take(&mut state.suppressed),
                sample: std::mem::take(&mut state.sample),
            });
        suppressed.collect()
    }
}

impl<S: Subscriber> Layer<S> for LogThrottle {
    fn event_enabled(&self, event: &Event<'_>, _: Context<'_, S>) -> bool {
        let metadata = event.metadata();
        if *metadata.level() > Level::INFO {
            return true;
        }
        let now = Instant::now();
        let decision = self.lock().admit(metadata.callsite(), now);
        if decision == Decision::SuppressFirst {
            // Format outside the lock, because formatting may itself log.
            let text = Message::extract(event);
            self.lock().set_sample(&metadata.callsite(), text);
        }
        let reports = self.lock().take_reports(now);
        // These events pass through this layer too.
        for SuppressionReport { lines, sample } in reports {
            tracing::warn!(lines, sample, "suppressed repeated log lines");
        }
        decision == Decision::Log
    }
}

impl LogThrottle {
    fn lock(&self) -> MutexGuard<'_, ThrottleState> {
        // The state is consistent after every statement, so poisoning can be ignored.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Extracts an event's message without its fields.
struct Message(String);

impl Message {
    fn extract(event: &Event<'_>) -> String {
        let mut message = Self(String::new());
        event.record(&mut message);
        message.0
    }
}

impl Visit for Message {
    fn record_debug(&mut self, field: &Field, value: &dyn std::fmt::Debug) {
        if field.name() == "message" {
            self.0 = format!("{value:?}")
                .chars()
                .take(MAX_SAMPLE_CHARS)
                .collect();
        }
    }
}

#[cfg(test)]
mod tests {
    use tracing::Metadata;
    use tracing::callsite::Callsite;
    use tracing::subscriber::Interest;

    use super::*;

    struct TestCallsite;

    impl Callsite for TestCallsite {
        fn set_interest(&self, _: Interest) {}

        fn metadata(&self) -> &Metadata<'_> {
            unreachable!("metadata is not used")
        }
    }

    #[test]
    fn excess_lines_are_suppressed_and_reported() {
        let callsite = Identifier(&TestCallsite);
        let start = Instant::now();
        let mut state = ThrottleState::default();
        assert_eq!(state.take_reports(start), []);
        let written = |state: &mut ThrottleState, now| {
            let decisions = (0..1000).map(|_| state.admit(callsite.clone(), now));
            decisions
                .filter(|decision| *decision == Decision::Log)
                .count()
        };
        assert_eq!(written(&mut state, start), 32);
        state.set_sample(&callsite, "a caller".to_owned());
        assert_eq!(
            state.take_reports(start + LINE_INTERVAL),
            [],
            "no report before the interval"
        );

        let later = start + REPORT_INTERVAL;
        assert_eq!(written(&mut state, later), 10, "one line per second");
        let report = SuppressionReport {
            lines: 968 + 990,
            sample: "a caller".to_owned(),
        };
        assert_eq!(state.take_reports(later), [report]);
        assert_eq!(state.take_reports(later + REPORT_INTERVAL), []);
        let after = later + LINE_INTERVAL * BURST;
        assert_eq!(
            written(&mut state, after),
            32,
            "the burst allowance is restored"
        );
    }
}
