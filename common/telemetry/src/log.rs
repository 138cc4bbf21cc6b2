//! Log set-up: text on a terminal, JSON otherwise, on standard error.

use std::io::{IsTerminal as _, stderr};

use tracing::field::{Field, Visit};
use tracing::{Event, Subscriber};
use tracing_subscriber::layer::{Context, SubscriberExt as _};
use tracing_subscriber::util::SubscriberInitExt as _;
use tracing_subscriber::{EnvFilter, Layer, fmt};

use crate::log_throttle::LogThrottle;

/// The environment variable with the filter, e.g. `info,torii_store=debug`.
pub const VARIABLE: &str = "TORII_LOG";
/// The filter when nobody says otherwise.
pub const DEFAULT_FILTER: &str = "warn,torii=info,openraft=error,rustls=error";

/// Look of a log line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LogFormat {
    /// For people.
    Text,
    /// JSON, one object a line.
    Json,
}

/// Why logging could not be set up.
#[derive(Debug, thiserror::Error)]
pub enum LogError {
    /// The filter does not parse.
    #[error("log filter `{filter}`: {reason}; write e.g. `info` or `info,torii_store=debug`")]
    Filter {
        /// Filter as it was given.
        filter: String,
        /// Error message of the parser.
        reason: String,
    },
    /// Second set-up in one process.
    #[error("logging is set up already")]
    Twice,
}

/// Sets up logging for the process. `filter`: a flag's value; without one [`VARIABLE`], then [`DEFAULT_FILTER`].
/// `format`: without one, text on a terminal and JSON otherwise.
///
/// # Errors
/// When the filter does not parse, or on the second call in a process.
pub fn init(filter: Option<&str>, format: Option<LogFormat>) -> Result<(), LogError> {
    let variable = std::env::var(VARIABLE)
        .ok()
        .filter(|value| !value.is_empty());
    let filter = filter.or(variable.as_deref()).unwrap_or(DEFAULT_FILTER);
    let filter = EnvFilter::try_new(filter).map_err(|error| LogError::Filter {
        filter: filter.to_owned(),
        reason: error.to_string(),
    })?;
    let terminal = stderr().is_terminal();
    let format = format.unwrap_or(if terminal {
        LogFormat::Text
    } else {
        LogFormat::Json
    });
    let builder = fmt().with_env_filter(filter).with_writer(stderr);
    match format {
        LogFormat::Text => builder
            .with_ansi(terminal)
            .with_target(false)
            .finish()
            .with(LogThrottle::default())
            .with(Calm)
            .try_init(),
        LogFormat::Json => builder
            .json()
            .flatten_event(true)
            .with_current_span(false)
            .finish()
            .with(LogThrottle::default())
            .with(Calm)
            .try_init(),
    }
    .map_err(|_| LogError::Twice)
}

/// Ends of messages that openraft calls errors and that are none: that a node which is not up, or not yet, does not vote, and
/// that somebody who asked for its state did not wait for the answer, or asks while it stops. A global without a leader says so
/// itself: it is not ready.
const HARMLESS: [&str; 3] = [
    "while requesting vote",
    "to-Raft tx send error",
    "with_raft_state: rx recv error",
];

/// Whether an event is one of these. They have nothing else to tell them by than their text: a test of the store's provokes
/// each, and fails when openraft words one otherwise.
pub fn is_harmless(event: &Event<'_>) -> bool {
    let mut harmless = Harmless::default();
    if event.metadata().target().starts_with("openraft::") {
        event.record(&mut harmless);
    }
    harmless.known || harmless.asked && harmless.stopped
}

/// Leaves them out, and nothing else of openraft's.
struct Calm;

impl<S: Subscriber> Layer<S> for Calm {
    fn event_enabled(&self, event: &Event<'_>, _: Context<'_, S>) -> bool {
        !is_harmless(event)
    }
}

#[derive(Default)]
struct Harmless {
    /// Whether the message ends as one of [`HARMLESS`].
    known: bool,
    /// Nobody answers a question any more,
    asked: bool,
    /// because openraft was told to stop. Else it says here that it has failed.
    stopped: bool,
}

impl Visit for Harmless {
    fn record_debug(&mut self, field: &Field, value: &dyn std::fmt::Debug) {
        match field.name() {
            "message" => {
                let message = format!("{value:?}");
                self.known = HARMLESS.iter().any(|end| message.ends_with(end));
                self.asked = message.starts_with("failure ");
            }
            "core_result" => self.stopped = format!("{value:?}") == "Err(Stopped)",
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io;
    use std::sync::{Arc, Mutex};

    use super::*;

    #[derive(Clone, Default)]
    struct Page(Arc<Mutex<Vec<u8>>>);

    impl io::Write for Page {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            self.0.lock().unwrap().write(bytes)
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    #[test]
    fn a_node_that_does_not_vote_is_no_error_but_others_of_openraft_are_told() {
        let page = Page::default();
        let writer = page.clone();
        let log = fmt().with_writer(move || writer.clone()).finish();
        tracing::subscriber::with_default(log.with(Calm), || {
            let error = "connection refused";
            tracing::error!(target: "openraft::core::raft_core", error, "while requesting vote");
            tracing::error!(target: "openraft::core::raft_core", error, "quit");
            let raft = "openraft::raft::Raft<_>::with_raft_state: rx recv";
            tracing::error!(target: "openraft::raft", error, "{raft} error");
            for core_result in ["Err(Stopped)", "Err(Panicked)"] {
                tracing::error!(target: "openraft::raft::raft_inner", core_result = %core_result, "failure {raft}; message: 0");
            }
        });
        let text = String::from_utf8(page.0.lock().unwrap().clone()).unwrap();
        assert!(text.contains("quit") && !text.contains("vote"), "{text}");
        assert!(
            text.contains("Panicked") && !text.contains("Stopped"),
            "{text}"
        );
        assert!(!text.contains("recv error"), "{text}");
    }

    #[test]
    fn of_what_comes_again_and_again_a_few_lines_are_written_and_all_that_was_asked_for() {
        let page = Page::default();
        let writer = page.clone();
        let log = fmt().with_max_level(tracing::Level::DEBUG);
        let log = log.with_writer(move || writer.clone()).finish();
        tracing::subscriber::with_default(log.with(LogThrottle::default()), || {
            for number in 0..1000 {
                tracing::warn!(number, "a stranger");
                tracing::debug!(number, "a detail");
            }
            tracing::warn!("something else");
        });
        let text = String::from_utf8(page.0.lock().unwrap().clone()).unwrap();
        let lines = |what| text.matches(what).count();
        assert!(lines("a stranger") < 100, "{}", lines("a stranger"));
        assert_eq!((lines("a detail"), lines("something else")), (1000, 1));
    }

    #[test]
    fn a_bad_filter_is_an_error_that_shows_it_and_a_good_one() {
        let error = init(Some("torii=loud"), None).unwrap_err().to_string();
        assert!(
            error.contains("torii=loud") && error.contains("torii_store=debug"),
            "{error}"
        );
    }
}
