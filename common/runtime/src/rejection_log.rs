//! Traces of refused callers in the log: one line in ten seconds for each reason, and of their own words only a
//! little, escaped. A caller without a right must not be able to fill a disk or to forge a line.

use std::collections::BTreeMap;
use std::fmt::{self, Write as _};
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// Characters of somebody else's text in a log line.
const FOREIGN: usize = 64;
/// Characters of whole sentences, which may quote several such texts.
const REASON: usize = 256;
/// After a line: how long others with the same reason are only counted.
const QUIET: Duration = Duration::from_secs(10);

/// Text that somebody else wrote, as a log line may have it: at most 64 characters, escaped, so that it stays on its line
/// and moves no cursor.
pub fn foreign(text: &str) -> Untrusted<'_> {
    Untrusted(text, FOREIGN)
}

/// The same for sentences of a caller who has proved who he is, e.g. Envoy's reason for a refusal: 256 characters.
pub fn words(text: &str) -> Untrusted<'_> {
    Untrusted(text, REASON)
}

/// See [`foreign`].
#[derive(Clone, Copy, Debug)]
pub struct Untrusted<'a>(&'a str, usize);

impl fmt::Display for Untrusted<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self(text, most) = *self;
        let mut rest = text.chars();
        for character in rest.by_ref().take(most) {
            match character {
                // Harmless, and part of most sentences.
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

/// The refused callers of a server. Cheap to clone; clones count together.
#[derive(Clone, Debug)]
pub struct RejectionLog {
    server: &'static str,
    /// Number of further refusals since the last line, by reason.
    quiet: Arc<Mutex<BTreeMap<&'static str, u64>>>,
}

impl RejectionLog {
    /// Of the server with this name in logs and metrics.
    pub fn new(server: &'static str) -> Self {
        Self {
            server,
            quiet: Arc::default(),
        }
    }

    /// Notes a refused call. `word` says why in a few fixed words, by which calls are counted; `reason` is for the operator.
    pub fn note(&self, word: &'static str, remote: Option<SocketAddr>, reason: &str) {
        let server = self.server;
        metrics::counter!("torii_server_refused_total", "server" => server, "reason" => word)
            .increment(1);
        if let Some(more) = self.lock().get_mut(word) {
            *more += 1;
            return;
        }
        self.lock().insert(word, 0);
        let remote = remote.map(tracing::field::display);
        let reason = words(reason);
        tracing::warn!(server, remote, %reason, "a caller is refused");
        let refusals = self.clone();
        tokio::spawn(async move {
            tokio::time::sleep(QUIET).await;
            let more = refusals.lock().remove(word).unwrap_or_default();
            if more > 0 {
                tracing::warn!(server, reason = word, more, "callers were refused");
            }
        });
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<&'static str, u64>> {
        // Whole after every statement, so a panic elsewhere does not matter.
        self.quiet.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn foreign_text_stays_on_its_line_and_is_short() {
        let shown = foreign("a\nWARN \u{1b}[2K\u{202e}").to_string();
        assert_eq!(shown, "a\\nWARN \\u{1b}[2K\\u{202e}");
        let long = "x".repeat(7000);
        assert_eq!(foreign(&long).to_string().chars().count(), FOREIGN + 1);
    }

    #[tokio::test(start_paused = true)]
    async fn a_flood_is_counted_and_not_remembered() {
        let refusals = RejectionLog::new("test");
        for _ in 0..1000 {
            refusals.note("no token", None, "x");
        }
        assert_eq!(refusals.lock().get("no token"), Some(&999));
        tokio::time::sleep(QUIET * 2).await;
        assert!(refusals.lock().is_empty());
    }
}
