//! The socket on which `torii dp reload` asks a running agent to reload, and gets the result.
//!
//! It is an abstract Unix socket that is named after the agent's process ID, so it needs no writable
//! directory. Such a socket has no permissions, so each side checks the other's credentials.

use std::ffi::OsString;
use std::io;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{UnixListener, UnixStream};
use tokio::sync::mpsc;
use tokio_util::task::AbortOnDropHandle;

use crate::DataplaneError;

/// Maximum size of the response, in bytes.
const MAX_RESPONSE_BYTES: u64 = 64 << 10;

/// Time in which a client sends its request.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

/// How to start `torii dp run`. Its `Debug` output omits the variables, which can hold secrets.
#[derive(Clone, Serialize, Deserialize)]
pub struct CommandLine {
    /// The program, and then its arguments.
    pub arguments: Vec<OsString>,
    /// The whole environment.
    pub variables: Vec<(OsString, OsString)>,
}

impl CommandLine {
    pub(crate) fn of_this_process() -> Self {
        Self {
            arguments: std::env::args_os().collect(),
            variables: std::env::vars_os().collect(),
        }
    }
}

impl std::fmt::Debug for CommandLine {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_list().entries(&self.arguments).finish()
    }
}

fn socket_name(pid: u32) -> String {
    format!("\0torii-dp-reload-{pid}")
}

/// Reloads the `torii dp run` that has the process ID `pid`, and waits for the result. The successor has
/// `command_line`, or else that of its predecessor.
///
/// # Errors
/// Fails if there is no such agent, or if the reload failed. The old proxy then keeps serving.
pub async fn request_reload(
    pid: u32,
    command_line: Option<&CommandLine>,
) -> Result<(), DataplaneError> {
    let exchange = async {
        let mut stream = UnixStream::connect(socket_name(pid)).await?;
        if stream.peer_cred()?.pid() != i32::try_from(pid).ok() {
            return Err(io::Error::other("another process has its socket"));
        }
        if let Some(command_line) = command_line {
            stream.write_all(&serde_json::to_vec(command_line)?).await?;
        }
        stream.shutdown().await?;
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
pub(crate) struct ReloadSocket {
    requests: mpsc::Receiver<ReloadRequest>,
    _task: AbortOnDropHandle<()>,
}

impl ReloadSocket {
    /// Listens for this process. After a failure, which is logged, only SIGHUP reloads it.
    pub(crate) fn listen() -> Self {
        let listener = UnixListener::bind(socket_name(std::process::id()));
        let (sender, requests) = mpsc::channel(1);
        let task = tokio::spawn(async move {
            match listener {
                Ok(listener) => receive_requests(&listener, &sender).await,
                Err(error) => {
                    tracing::warn!(%error, "failed to listen for `torii dp reload`; use SIGHUP")
                }
            }
        });
        Self {
            requests,
            _task: AbortOnDropHandle::new(task),
        }
    }

    /// Returns the next request of root or of this process's user. Cancel safe.
    pub(crate) async fn accept(&mut self) -> ReloadRequest {
        match self.requests.recv().await {
            Some(request) => request,
            None => std::future::pending().await,
        }
    }
}

async fn receive_requests(listener: &UnixListener, requests: &mpsc::Sender<ReloadRequest>) {
    loop {
        let Ok((mut stream, _)) = listener.accept().await else {
            tokio::time::sleep(Duration::from_secs(1)).await;
            continue;
        };
        let result = read_request(&mut stream).await;
        let mut request = ReloadRequest {
            client: Some(stream),
            command_line: None,
        };
        match result {
            Ok(command_line) => {
                request.command_line = command_line;
                // The receiver owns this task.
                let _ = requests.send(request).await;
            }
            Err(reason) => request.reply(Err(reason)),
        }
    }
}

async fn read_request(stream: &mut UnixStream) -> Result<Option<CommandLine>, String> {
    let user = rustix::process::geteuid().as_raw();
    let peer = stream.peer_cred();
    if !peer.is_ok_and(|peer| [0, user].contains(&peer.uid())) {
        return Err("only root and the user of the proxy can reload it".to_owned());
    }
    let mut body = Vec::new();
    // A body that is incomplete does not parse.
    let _ = tokio::time::timeout(REQUEST_TIMEOUT, stream.read_to_end(&mut body)).await;
    if body.is_empty() {
        return Ok(None);
    }
    serde_json::from_slice(&body).map_err(|_| "the request is invalid".to_owned())
}

/// A request for a reload. The default is that of a signal, whose sender gets no reply.
#[derive(Debug, Default)]
pub(crate) struct ReloadRequest {
    client: Option<UnixStream>,
    /// Replaces that of the running worker.
    pub(crate) command_line: Option<CommandLine>,
}

impl ReloadRequest {
    /// Sends the result, unless the client has gone.
    pub(crate) fn reply(self, result: Result<(), String>) {
        if let (Some(mut stream), Ok(response)) = (self.client, serde_json::to_vec(&result)) {
            tokio::spawn(async move { stream.write_all(&response).await });
        }
    }
}
