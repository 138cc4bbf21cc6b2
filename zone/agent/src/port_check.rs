//! The port of an ingress or egress, tried before the zone hears of the proxy: it is an endpoint of others from then on, whether
//! Envoy can listen or not.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use tokio::net::TcpSocket;
use tokio::time::{Instant, sleep};

use super::DataplaneError;

/// Time between two attempts.
const AGAIN: Duration = Duration::from_millis(100);

/// Returns when Envoy will be able to listen there. A port that is in use may be that of a predecessor which ends: it has `patience` for
/// that. Without any the port may stay in use, by a proxy that goes only when this one has taken its name.
///
/// # Errors
/// When the machine has no such address, or the port stays in use.
pub(crate) async fn wait_for_own_port(
    address: SocketAddr,
    patience: Option<Duration>,
) -> Result<(), DataplaneError> {
    let refused = |reason| DataplaneError::Listen { address, reason };
    let (start, mut told) = (Instant::now(), false);
    loop {
        match bind(address).map_err(|error| error.kind()) {
            Err(io::ErrorKind::AddrNotAvailable) => {
                return Err(refused(
                    "this machine has no such address: let networking.address be one of its own; an ingress has the one by which others \
                     reach it as advertisedAddress",
                ));
            }
            Err(io::ErrorKind::AddrInUse) => {}
            // Envoy may have rights that this program has not.
            Ok(()) | Err(_) => return Ok(()),
        }
        let in_use = refused(
            "the port is in use: end what listens there, or choose another networking.port",
        );
        if !std::mem::replace(&mut told, true) {
            tracing::warn!("{in_use}");
        }
        match patience {
            None => return Ok(()),
            Some(patience) if start.elapsed() >= patience => return Err(in_use),
            Some(_) => sleep(AGAIN).await,
        }
    }
}

/// Binds as Envoy does. It does not listen, so nobody connects.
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
    async fn a_port_is_waited_for_until_its_predecessor_has_ended() {
        let predecessor = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let address = predecessor.local_addr().unwrap();
        let mut waiting = std::pin::pin!(wait_for_own_port(address, Some(Duration::MAX)));
        tokio::select! {
            biased;
            early = &mut waiting => panic!("it does not wait: {early:?}"),
            () = std::future::ready(()) => drop(predecessor),
        }
        waiting.await.unwrap();
    }
}
