//! Checks the zone's token file before the first sync.

use std::path::Path;
use std::time::Duration;

use torii_auth::token::{self, TokenFileError};

/// The file's directory need not exist yet, so it cannot be watched.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Checks that the file holds a token. With `wait`, first waits until it exists and has content.
pub(super) async fn check(path: &Path, wait: bool) -> Result<(), TokenFileError> {
    // A shell creates the file before the command that prints the token has run.
    let is_written = || path.metadata().is_ok_and(|file| file.len() > 0);
    if wait && !is_written() {
        tracing::info!(file = %path.display(), "waiting for the token file");
        while !is_written() {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
    token::from_file(path).map(drop)
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::pin::pin;

    use tokio::time::timeout;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn wait_lasts_until_file_has_content() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("token");
        let hour = Duration::from_secs(3600);
        assert!(check(&path, false).await.is_err());
        let mut waiting = pin!(check(&path, true));
        assert!(timeout(POLL_INTERVAL * 5, &mut waiting).await.is_err());
        fs::write(&path, "").unwrap();
        assert!(timeout(POLL_INTERVAL * 5, &mut waiting).await.is_err());
        fs::write(&path, "no token").unwrap();
        assert!(timeout(hour, waiting).await.unwrap().is_err());
    }
}
