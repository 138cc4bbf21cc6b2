//! The socket on which `torii dp reload` asks a running agent to reload, and gets the result.
//!
//! It is an abstract Unix socket that is named after the agent's process ID, so it needs no writable
//! directory. Such a socket has no permissions, so each side checks the other's credentials.

use std::io;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{UnixListener, UnixStream};

use crate::DataplaneError;

/// Maximum size of the response, in bytes.
const MAX_RESPONSE_BYTES: u64 = 64 << 10;

fn socket_name(pid: u32) -> String {
    format!("\0torii-dp-reload-{pid}")
}

/// Reloads the `torii dp run` that has the process ID `pid`, and waits for the result.
///
/// # Errors
/// Fails if there is no such agent, or if the reload failed. The old proxy then keeps serving.
pub async fn request_reload(pid: u32) -> Result<(), DataplaneError> {
    let exchange = async {
        let stream = UnixStream::connect(socket_name(pid)).await?;
        if stream.peer_cred()?.pid() != i32::try_from(pid).ok() {
            return Err(io::Error::other("another process has its socket"));
        }
        let mut response = String::new();
        stream
            .take(MAX_RESPONSE_BYTES)
            .read_to_string(&mut response)
            .await?;
        serde_json::from_str::<Result<(), String>>(&response)
            .map_err(|_| io::Error::other("it exited during the reload"))
    };
    let result = exchange.await.unwrap_or_else(|error| {
        Err(format!(
            "no answer from process {pid} ({error}). Give the process ID of `torii dp run`, in its network namespace"
        ))
    });
    result.map_err(DataplaneError::Reload)
}

/// The agent's end of the socket.
#[derive(Debug)]
pub(crate) struct ReloadSocket(Option<UnixListener>);

impl ReloadSocket {
    /// Listens for this process. After a failure, which is logged, only SIGHUP reloads it.
    pub(crate) fn listen() -> Self {
        let listener = UnixListener::bind(socket_name(std::process::id())).inspect_err(|error| {
            tracing::warn!(%error, "failed to listen for `torii dp reload`; use SIGHUP");
        });
        Self(listener.ok())
    }

    /// Returns the next request of root or of this process's user. Cancel safe.
    pub(crate) async fn accept(&self) -> ReloadRequest {
        let user = rustix::process::geteuid().as_raw();
        while let Some(listener) = &self.0 {
            let Ok((stream, _)) = listener.accept().await else {
                tokio::time::sleep(std::time::Duration::from_secs(1)).await;
                continue;
            };
            let is_allowed = stream
                .peer_cred()
                .is_ok_and(|peer| [0, user].contains(&peer.uid()));
            let request = ReloadRequest(Some(stream));
            if is_allowed {
                return request;
            }
            request.reply(Err(
                "only root and the user of the proxy can reload it".to_owned()
            ));
        }
        std::future::pending().await
    }
}

/// A request for a reload. The default is that of a signal, whose sender gets no reply.
#[derive(Debug, Default)]
pub(crate) struct ReloadRequest(Option<UnixStream>);

impl ReloadRequest {
    /// Sends the result, unless the client has gone.
    pub(crate) fn reply(self, result: Result<(), String>) {
        if let (Some(mut stream), Ok(response)) = (self.0, serde_json::to_vec(&result)) {
            tokio::spawn(async move { stream.write_all(&response).await });
        }
    }
}
