//! Checks the zone's token file before the first sync.

use std::path::Path;
use std::time::Duration;

use torii_auth::token::{self, TokenFileError};

/// The file's directory need not exist yet, so it cannot be watched.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Checks that the file holds a token. With `wait`, first waits until the file exists.
pub(super) async fn check(path: &Path, wait: bool) -> Result<(), TokenFileError> {
    if wait && !path.exists() {
        tracing::info!(file = %path.display(), "waiting for the token file");
        while !path.exists() {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
    token::from_file(path).map(drop)
}
