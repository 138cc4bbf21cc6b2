//! Logging setup. Logs go to standard error, as text on a terminal and as JSON otherwise.

use std::io::{IsTerminal as _, stderr};

use tracing::field::{Field, Visit};
use tracing::{Event, Subscriber};
use tracing_subscriber::fmt::format::{JsonFields, Writer};
use tracing_subscriber::fmt::{FmtContext, FormatEvent};
use tracing_subscriber::layer::{Context, SubscriberExt as _};
use tracing_subscriber::registry::LookupSpan;
use tracing_subscriber::util::SubscriberInitExt as _;
use tracing_subscriber::{EnvFilter, Layer, fmt};

use crate::log_throttle::LogThrottle;

/// Environment variable with the log filter, such as `info,torii_store=debug`.
pub const FILTER_ENV_VAR: &str = "TORII_LOG";
/// Environment variable with the log format: `text` or `json`.
pub const FORMAT_ENV_VAR: &str = "TORII_LOG_FORMAT";
/// The default log filter.
pub const DEFAULT_FILTER: &str = "warn,torii=info,openraft=error,rustls=error";

/// Output format of log lines.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LogFormat {
    /// Human-readable text.
    Text,
    /// One JSON object per line.
    Json,
}

/// Failure to initialize logging.
#[derive(Debug, thiserror::Error)]
pub enum LogError {
    /// The filter is invalid.
    #[error(
        "invalid log filter `{filter}`: {reason}; use a filter such as `info` or `info,torii_store=debug`"
    )]
    Filter {
        /// The filter as given.
        filter: String,
        /// Error message of the parser.
        reason: String,
    },
    /// Logging was already initialized in this process.
    #[error("logging is already initialized")]
    AlreadyInitialized,
}

/// Initializes logging for the process.
///
/// `filter` defaults to the value of [`FILTER_ENV_VAR`], then to [`DEFAULT_FILTER`]. `format`
/// defaults to the value of [`FORMAT_ENV_VAR`], then to text on a terminal and JSON otherwise.
///
/// # Errors
/// Fails if the filter is invalid or logging is already initialized.
pub fn init(filter: Option<&str>, format: Option<LogFormat>) -> Result<(), LogError> {
    let from_env = std::env::var(FILTER_ENV_VAR)
        .ok()
        .filter(|value| !value.is_empty());
    let filter = filter.or(from_env.as_deref()).unwrap_or(DEFAULT_FILTER);
    let filter = EnvFilter::try_new(filter).map_err(|error| LogError::Filter {
        filter: filter.to_owned(),
        reason: error.to_string(),
    })?;
    let terminal = stderr().is_terminal();
    let format = format.unwrap_or_else(|| match std::env::var(FORMAT_ENV_VAR).as_deref() {
        Ok("text") => LogFormat::Text,
        Ok("json") => LogFormat::Json,
        _ if terminal => LogFormat::Text,
        _ => LogFormat::Json,
    });
    let builder = fmt().with_env_filter(filter).with_writer(stderr);
    match format {
        LogFormat::Text => builder
            .with_ansi(terminal)
            .with_target(false)
            .finish()
            .with(LogThrottle::default())
            .with(OpenraftFilter)
            .try_init(),
        LogFormat::Json => builder
            .json()
            .event_format(JsonLines)
            .finish()
            .with(LogThrottle::default())
            .with(OpenraftFilter)
            .try_init(),
    }
    .map_err(|_| LogError::AlreadyInitialized)
}

/// Formats an event as one flat JSON object. The key `target` holds the module, unless the event
/// has its own field with that name, as many openraft events do.
struct JsonLines;

impl<S: Subscriber + for<'a> LookupSpan<'a>> FormatEvent<S, JsonFields> for JsonLines {
    fn format_event(
        &self,
        context: &FmtContext<'_, S, JsonFields>,
        writer: Writer<'_>,
        event: &Event<'_>,
    ) -> std::fmt::Result {
        fmt::format()
            .json()
            .flatten_event(true)
            .with_current_span(false)
            .with_target(event.metadata().fields().field("target").is_none())
            .format_event(context, writer, event)
    }
}

/// Parts of messages that openraft logs as errors although they are expected: a request was
/// abandoned or arrived during shutdown. openraft logs a real failure separately.
const HARMLESS_PHRASES: [&str; 4] = [
    "to-Raft tx send error",
    "with_raft_state: rx recv error",
    "failed to receive from RaftCore",
    ": raft stopped",
];

/// Returns whether an event is a harmless openraft error. Only the message text identifies these
/// events, so a store test triggers them and fails if openraft rewords one.
pub fn is_harmless(event: &Event<'_>) -> bool {
    let mut harmless = HarmlessVisitor(false);
    if event.metadata().target().starts_with("openraft::") {
        event.record(&mut harmless);
    }
    harmless.0
}

/// Layer that drops harmless openraft errors.
struct OpenraftFilter;

impl<S: Subscriber> Layer<S> for OpenraftFilter {
    fn event_enabled(&self, event: &Event<'_>, _: Context<'_, S>) -> bool {
        !is_harmless(event)
    }
}

/// Whether the message contains one of [`HARMLESS_PHRASES`].
struct HarmlessVisitor(bool);

impl Visit for HarmlessVisitor {
    fn record_debug(&mut self, field: &Field, value: &dyn std::fmt::Debug) {
        if field.name() == "message" {
            let message = format!("{value:?}");
            self.0 = HARMLESS_PHRASES
                .iter()
                .any(|phrase| message.contains(phrase));
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io;
    use std::sync::{Arc, Mutex};

    use super::*;

    #[derive(Clone, Default)]
    struct LogBuffer(Arc<Mutex<Vec<u8>>>);

    impl io::Write for LogBuffer {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            self.0.lock().unwrap().write(bytes)
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    #[test]
    fn filter_drops_only_harmless_openraft_errors() {
        let buffer = LogBuffer::default();
        let writer = buffer.clone();
        let log = fmt().with_writer(move || writer.clone()).finish();
        tracing::subscriber::with_default(log.with(OpenraftFilter), || {
            for fatal in ["raft stopped", "panicked"] {
                tracing::error!(target: "openraft::raft::raft_inner", "failed to send RaftMsg to RaftCore: Vote, error: {fatal}");
            }
            tracing::error!(target: "torii_store", "write failed: raft stopped");
        });
        let text = String::from_utf8(buffer.0.lock().unwrap().clone()).unwrap();
        assert_eq!(text.lines().count(), 2, "{text}");
        assert!(
            text.contains("panicked") && text.contains("write failed"),
            "{text}"
        );
    }

    #[test]
    fn throttle_limits_repeated_warnings_but_not_debug_lines() {
        let buffer = LogBuffer::default();
        let writer = buffer.clone();
        let log = fmt().with_max_level(tracing::Level::DEBUG);
        let log = log.with_writer(move || writer.clone()).finish();
        tracing::subscriber::with_default(log.with(LogThrottle::default()), || {
            for number in 0..1000 {
                tracing::warn!(number, "a warning");
                tracing::debug!(number, "a detail");
            }
            tracing::warn!("something else");
        });
        let text = String::from_utf8(buffer.0.lock().unwrap().clone()).unwrap();
        let lines = |message| text.matches(message).count();
        assert!(lines("a warning") < 100, "{}", lines("a warning"));
        assert_eq!((lines("a detail"), lines("something else")), (1000, 1));
    }

    #[test]
    fn invalid_filter_error_shows_filter_and_example() {
        let error = init(Some("torii=loud"), None).unwrap_err().to_string();
        assert!(
            error.contains("torii=loud") && error.contains("torii_store=debug"),
            "{error}"
        );
    }

    #[test]
    fn json_line_has_one_target_key() {
        let buffer = LogBuffer::default();
        let writer = buffer.clone();
        let log = fmt().json().event_format(JsonLines);
        let log = log.with_writer(move || writer.clone()).finish();
        tracing::subscriber::with_default(log, || {
            tracing::error!(target = 7, "with a field");
            tracing::error!(node = 7, "without");
        });
        let text = String::from_utf8(buffer.0.lock().unwrap().clone()).unwrap();
        let keys = text.lines().map(|line| line.matches("\"target\":").count());
        assert_eq!(keys.collect::<Vec<_>>(), [1, 1], "{text}");
    }
}
