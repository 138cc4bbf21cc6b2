//! The socket in a plane's data folder, at which whoever owns the machine gets a token of the operator, also when every other token is worthless. (Its other
//! end is in `torii-api`, of which this program needs nothing else.)

use std::fs::File;
use std::io;
use std::os::fd::AsRawFd as _;
use std::path::Path;

use serde::Deserialize;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::UnixStream;

pub(super) const SOCKET: &str = "admin.sock";

#[derive(Default, Deserialize)]
#[serde(default)]
struct Answer {
    token: String,
    error: String,
}

/// Asks the plane whose data are in `folder` for a token that is good for so long.
///
/// # Errors
/// When it does not run, or gives none.
pub(super) async fn token(folder: &Path, valid_for: &str) -> io::Result<String> {
    // By way of the open folder: a socket's path may be 100 bytes long, and a zone's name 253.
    let open = File::open(if folder.as_os_str().is_empty() {
        Path::new(".")
    } else {
        folder
    })?;
    let path = format!("/proc/self/fd/{}/{SOCKET}", open.as_raw_fd());
    let mut stream = UnixStream::connect(path).await?;
    let question = format!("{valid_for}\n");
    stream.write_all(question.as_bytes()).await?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer).await?;
    let answer: Answer = serde_json::from_str(&answer)?;
    if answer.token.is_empty() {
        return Err(io::Error::other(answer.error));
    }
    Ok(answer.token)
}
