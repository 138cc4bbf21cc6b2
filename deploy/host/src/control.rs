//! The socket on which `torii host` reaches the `torii run` of a data directory.
//!
//! It is an abstract Unix socket, so it needs no writable disk. Such a socket has no permissions, so each side
//! checks that the other is root or owns the directory. A request is JSON up to the end of the stream.

use std::io;
use std::net::IpAddr;
use std::os::unix::fs::MetadataExt as _;
use std::time::Duration;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{UnixListener, UnixStream};
use tokio::sync::mpsc;

use crate::{DataDir, HostError, Invitation};

/// Time in which a client sends its request, which can hold a backup.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(60);
/// Time between two checks whether a client still waits for its answer.
const CLIENT_CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// What a command asks of the supervisor. Unless it says otherwise, the answer is `()`.
#[derive(Debug, Serialize, Deserialize)]
pub enum Request {
    /// The answer is a [`HostStatus`].
    Status,
    /// Replace the binaries and the settings.
    Reload,
    /// Write all files to the store, whether or not they have changed.
    ApplyFiles,
    /// A request that needs the membership to stand still.
    Membership(MembershipRequest),
}

/// A request about the host's place in its installation.
#[derive(Debug, Serialize, Deserialize)]
pub enum MembershipRequest {
    /// Listen where other hosts can connect. The answer is a `Context` for the global control plane.
    Publish {
        /// The default is the current address, or else that of the default route.
        address: Option<IpAddr>,
    },
    /// Join, or get new tokens. The answer is the host's name.
    Join(Invitation),
    /// Make this host's node the only member of the store.
    Recover,
    /// Create the store from a backup, which is unencrypted and in base64.
    Restore(torii_client::context::RedactedString),
}

/// What a running host says about itself.
#[derive(Debug, Serialize, Deserialize)]
pub struct HostStatus {
    /// Its errors, each with the fix.
    pub problems: Vec<String>,
}

/// The client of one request.
#[derive(Debug)]
pub struct Responder(pub(crate) Option<UnixStream>);

impl Responder {
    /// Waits until the client has gone. Returns at once if it already has.
    pub async fn closed(&self) {
        // The request ended with the stream, so only a write can tell. An empty one sends nothing.
        let fails = |stream| rustix::io::write(stream, &[]).is_err();
        while !self.0.as_ref().is_some_and(fails) {
            tokio::time::sleep(CLIENT_CHECK_INTERVAL).await;
        }
    }

    /// Sends the result, unless the client has gone.
    pub fn reply(self, result: Result<impl Serialize, impl ToString>) {
        let result = result.map_err(|error| error.to_string());
        if let (Some(mut stream), Ok(json)) = (self.0, serde_json::to_vec(&result)) {
            tokio::spawn(async move {
                stream.write_all(&json).await?;
                // After a reload, standard input has the same socket.
                stream.shutdown().await
            });
        }
    }
}

/// Returns the name of the socket, and the user that owns the directory.
fn socket(dir: &DataDir) -> io::Result<(String, u32)> {
    let metadata = dir.path().metadata()?;
    let name = format!("\0torii-run-{}-{}", metadata.dev(), metadata.ino());
    Ok((name, metadata.uid()))
}

fn is_trusted(stream: &UnixStream, owner: u32) -> bool {
    let user = rustix::process::geteuid().as_raw();
    let peer = stream.peer_cred();
    peer.is_ok_and(|peer| [0, owner, user].contains(&peer.uid()))
}

/// Returns whether this user can reach a `torii run` with this directory.
pub async fn is_running(dir: &DataDir) -> bool {
    send::<HostStatus>(dir, &Request::Status).await.is_ok()
}

/// Sends a request, and waits for the answer.
///
/// # Errors
/// Fails if the host does not run, or if the request fails.
pub async fn send<T: DeserializeOwned>(dir: &DataDir, request: &Request) -> Result<T, HostError> {
    let exchange = async {
        let (name, owner) = socket(dir)?;
        let mut stream = UnixStream::connect(name).await?;
        if !is_trusted(&stream, owner) {
            return Err(io::Error::other("another user has its socket"));
        }
        stream.write_all(&serde_json::to_vec(request)?).await?;
        stream.shutdown().await?;
        let mut response = Vec::new();
        stream.read_to_end(&mut response).await?;
        serde_json::from_slice::<Result<T, String>>(&response)
            .map_err(|_| io::Error::other("it has stopped"))
    };
    let result = exchange.await.unwrap_or_else(|error| {
        Err(format!(
            "no answer from the `torii run` of {}: {error}. Check that it is running, and run this command as root or as its user",
            dir.path().display()
        ))
    });
    result.map_err(HostError::Other)
}

/// Starts to listen, and returns a future that passes on the requests. It never ends.
pub(crate) fn listen(
    dir: &DataDir,
    requests: mpsc::Sender<(Request, Responder)>,
) -> io::Result<impl Future<Output = !> + use<>> {
    let (name, owner) = socket(dir)?;
    let listener = UnixListener::bind(name)?;
    Ok(async move {
        loop {
            match listener.accept().await {
                Ok((stream, _)) if is_trusted(&stream, owner) => {
                    tokio::spawn(receive(stream, requests.clone()));
                }
                Ok(_) => {}
                // Usually there is no free file descriptor.
                Err(_) => tokio::time::sleep(Duration::from_secs(1)).await,
            }
        }
    })
}

async fn receive(mut stream: UnixStream, requests: mpsc::Sender<(Request, Responder)>) {
    let mut body = Vec::new();
    // A body that is incomplete does not parse.
    let _ = tokio::time::timeout(REQUEST_TIMEOUT, stream.read_to_end(&mut body)).await;
    let responder = Responder(Some(stream));
    match serde_json::from_slice(&body) {
        // Without a receiver, the process is stopping.
        Ok(request) => drop(requests.send((request, responder)).await),
        Err(_) => responder.reply(Err::<(), _>(
            "the running `torii run` does not know this request: reload it first",
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn is_closed(responder: &Responder) -> bool {
        let closed = tokio::time::timeout(Duration::ZERO, responder.closed());
        closed.await.is_ok()
    }

    #[tokio::test]
    async fn client_has_not_gone_when_its_request_ends() {
        let (mut client, server) = UnixStream::pair().unwrap();
        let responder = Responder(Some(server));
        client.shutdown().await.unwrap();
        assert!(!is_closed(&responder).await);
        drop(client);
        assert!(is_closed(&responder).await);
    }
}
