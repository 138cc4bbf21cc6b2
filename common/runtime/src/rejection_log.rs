//! Rate-limited logging of rejected requests.
//!
//! Each reason is logged at most once per 10 seconds, and client-supplied text is truncated and
//! escaped, so that an unauthorized client cannot fill the disk or forge log lines.

use std::collections::BTreeMap;
use std::fmt::{self, Write as _};
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// Maximum number of characters logged of an untrusted value.
const MAX_VALUE_CHARS: usize = 64;
/// Maximum number of characters logged of a message, which may quote several untrusted values.
const MAX_MESSAGE_CHARS: usize = 256;
/// After a log line, further rejections with the same reason are only counted for this long.
const SUPPRESSION_WINDOW: Duration = Duration::from_secs(10);

/// Formats untrusted text for a log line: truncated to 64 characters, with newlines and control
/// characters escaped.
pub fn untrusted(text: &str) -> Untrusted<'_> {
    Untrusted(text, MAX_VALUE_CHARS)
}

/// Like [`untrusted`], but allows 256 characters. For messages from authenticated clients, such as
/// Envoy's NACK details.
pub fn untrusted_message(text: &str) -> Untrusted<'_> {
    Untrusted(text, MAX_MESSAGE_CHARS)
}

/// Untrusted text that is displayed truncated and escaped. See [`untrusted`].
#[derive(Clone, Copy, Debug)]
pub struct Untrusted<'a>(&'a str, usize);

impl fmt::Display for Untrusted<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self(text, max_chars) = *self;
        let mut rest = text.chars();
        for character in rest.by_ref().take(max_chars) {
            match character {
                // Quotes are harmless and common in messages.
                '"' | '\'' => f.write_char(character)?,
                other => write!(f, "{}", other.escape_debug())?,
            }
        }
        if rest.next().is_some() {
            f.write_char('…')?;
        }
        Ok(())
    }
}

/// Logs and counts the rejected requests of one server. Clones are cheap and share state.
#[derive(Clone, Debug)]
pub struct RejectionLog {
    server: &'static str,
    counter: fn(&'static str, &'static str) -> metrics::Counter,
    /// Number of suppressed rejections since the last log line, by reason.
    suppressed: Arc<Mutex<BTreeMap<&'static str, u64>>>,
}

impl RejectionLog {
    /// Creates a log for the server with this name in logs and metrics.
    pub fn new(server: &'static str) -> Self {
        Self::with_counter(
            server,
            |server, reason| metrics::counter!("torii_server_authn_failures_total", "server" => server, "reason" => reason),
        )
    }

    /// Creates a log of rejections other than failed authentication. `counter` gets the server and the reason.
    pub(crate) fn with_counter(
        server: &'static str,
        counter: fn(&'static str, &'static str) -> metrics::Counter,
    ) -> Self {
        Self {
            server,
            counter,
            suppressed: Arc::default(),
        }
    }

    /// Records a rejected request. `label` is a short constant reason for metrics and rate
    /// limiting. `reason` is the detail for the log.
    pub fn record(&self, label: &'static str, remote: Option<SocketAddr>, reason: &str) {
        let server = self.server;
        (self.counter)(server, label).increment(1);
        if let Some(count) = self.lock().get_mut(label) {
            *count += 1;
            return;
        }
        self.lock().insert(label, 0);
        let remote = remote.map(tracing::field::display);
        let reason = untrusted_message(reason);
        tracing::warn!(server, remote, %reason, "rejected request");
        let log = self.clone();
        tokio::spawn(async move {
            tokio::time::sleep(SUPPRESSION_WINDOW).await;
            let count = log.lock().remove(label).unwrap_or_default();
            if count > 0 {
                tracing::warn!(server, reason = label, count, "rejected further requests");
            }
        });
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<&'static str, u64>> {
        // The map is consistent after every statement, so poisoning can be ignored.
        self.suppressed
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn untrusted_text_is_escaped_and_truncated() {
        let escaped = untrusted("a\nWARN \u{1b}[2K\u{202e}").to_string();
        assert_eq!(escaped, "a\\nWARN \\u{1b}[2K\\u{202e}");
        let long = "x".repeat(7000);
        assert_eq!(
            untrusted(&long).to_string().chars().count(),
            MAX_VALUE_CHARS + 1
        );
    }

    #[tokio::test(start_paused = true)]
    async fn repeated_rejections_are_counted_until_window_ends() {
        let log = RejectionLog::new("test");
        for _ in 0..1000 {
            log.record("no token", None, "x");
        }
        assert_eq!(log.lock().get("no token"), Some(&999));
        tokio::time::sleep(SUPPRESSION_WINDOW * 2).await;
        assert!(log.lock().is_empty());
    }
}
