//! Checks that an ingress or egress can bind its port before it registers. Once registered, it
//! receives traffic whether or not Envoy is listening.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use tokio::net::TcpSocket;
use tokio::time::{Instant, sleep};

use super::DataplaneError;

/// Interval between bind attempts.
const RETRY_INTERVAL: Duration = Duration::from_millis(100);

/// Waits until Envoy will be able to listen on `address`.
///
/// A port in use may belong to a previous instance that is shutting down, so this waits up to
/// `timeout`. With `None`, a port in use is accepted, because a proxy being replaced exits only
/// after this one has registered.
///
/// # Errors
/// Fails if the address is not local or the port stays in use.
pub(crate) async fn wait_for_port(
    address: SocketAddr,
    timeout: Option<Duration>,
) -> Result<(), DataplaneError> {
    let listen_error = |reason| DataplaneError::Listen { address, reason };
    let start = Instant::now();
    let mut warned = false;
    loop {
        match bind(address).map_err(|error| error.kind()) {
            Err(io::ErrorKind::AddrNotAvailable) => {
                return Err(listen_error(
                    "this host has no such address; networking.address must be a local IP (for an ingress, put the public IP in \
                     advertisedAddress)",
                ));
            }
            Err(io::ErrorKind::AddrInUse) => {}
            // Envoy may have capabilities that this process lacks.
            Ok(()) | Err(_) => return Ok(()),
        }
        let in_use = listen_error(
            "the port is in use; stop the process that uses it, or choose another networking.port",
        );
        if !std::mem::replace(&mut warned, true) {
            tracing::warn!("{in_use}");
        }
        match timeout {
            None => return Ok(()),
            Some(timeout) if start.elapsed() >= timeout => return Err(in_use),
            Some(_) => sleep(RETRY_INTERVAL).await,
        }
    }
}

/// Binds like Envoy but does not listen, so no client can connect.
fn bind(address: SocketAddr) -> io::Result<()> {
    let socket = match address {
        SocketAddr::V4(_) => TcpSocket::new_v4(),
        SocketAddr::V6(_) => TcpSocket::new_v6(),
    }?;
    socket.set_reuseaddr(true)?;
    socket.bind(address)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn waits_until_previous_instance_releases_port() {
        let predecessor = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let address = predecessor.local_addr().unwrap();
        let mut waiting = std::pin::pin!(wait_for_port(address, Some(Duration::MAX)));
        tokio::select! {
            biased;
            early = &mut waiting => panic!("returned without waiting: {early:?}"),
            () = std::future::ready(()) => drop(predecessor),
        }
        waiting.await.unwrap();
    }
}
