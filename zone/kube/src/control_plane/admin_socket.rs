//! Client for the admin socket in the control plane's data directory. The socket issues an admin
//! token to a local user, even if all other tokens are invalid. The server is in `torii-api`, which
//! this crate does not otherwise need.

use std::fs::File;
use std::io;
use std::os::fd::AsRawFd as _;
use std::path::Path;

use serde::Deserialize;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::UnixStream;

pub(super) const SOCKET_FILE: &str = "admin.sock";

#[derive(Default, Deserialize)]
#[serde(default)]
struct TokenResponse {
    token: String,
    error: String,
}

/// Requests an admin token with lifetime `valid_for` from the control plane whose data directory is
/// `dir`.
///
/// # Errors
/// Fails if the control plane is not running or does not issue a token.
pub(super) async fn request_token(dir: &Path, valid_for: &str) -> io::Result<String> {
    // Connect through the directory's descriptor, because a socket path is limited to about 100
    // bytes and a zone name can have 253.
    let dir_handle = File::open(if dir.as_os_str().is_empty() {
        Path::new(".")
    } else {
        dir
    })?;
    let path = format!("/proc/self/fd/{}/{SOCKET_FILE}", dir_handle.as_raw_fd());
    let mut stream = UnixStream::connect(path).await?;
    let request = format!("{valid_for}\n");
    stream.write_all(request.as_bytes()).await?;
    let mut response = String::new();
    stream.read_to_string(&mut response).await?;
    let response: TokenResponse = serde_json::from_str(&response)?;
    if response.token.is_empty() {
        return Err(io::Error::other(response.error));
    }
    Ok(response.token)
}
