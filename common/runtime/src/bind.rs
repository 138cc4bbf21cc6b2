//! Binds listening sockets, with errors that name the flag to change.

use std::io;
use std::net::SocketAddr;

use tokio::net::TcpListener;

/// Failure to bind a listening socket.
#[derive(Debug, thiserror::Error)]
#[error("failed to listen on {address} (port {port}) for {purpose}: {reason}; {advice}", port = .address.port())]
pub struct BindError {
    /// The requested address.
    pub address: SocketAddr,
    /// Purpose of the port, such as `the REST API`.
    pub purpose: &'static str,
    reason: String,
    advice: String,
    #[source]
    source: io::Error,
}

/// Listens on `address`. Errors name the port's `purpose` and the `flag` that changes it.
///
/// `SO_REUSEPORT` is never set, because two processes would then silently share the port's
/// connections.
///
/// # Errors
/// Fails if the port is in use, the address is not local, or the OS rejects the bind.
pub async fn bind(
    address: SocketAddr,
    purpose: &'static str,
    flag: &'static str,
) -> Result<TcpListener, BindError> {
    TcpListener::bind(address).await.map_err(|source| {
        let (reason, advice) = match source.kind() {
            io::ErrorKind::AddrInUse => (
                "address already in use".to_owned(),
                format!("stop the process that uses it, or choose another port with {flag}"),
            ),
            io::ErrorKind::AddrNotAvailable => (
                "the address is not assigned to this host".to_owned(),
                "specify a local address with --address".to_owned(),
            ),
            io::ErrorKind::PermissionDenied => (
                "permission denied (ports below 1024 require privileges)".to_owned(),
                format!("choose another port with {flag}"),
            ),
            _ => (source.to_string(), format!("change it with {flag}")),
        };
        BindError {
            address,
            purpose,
            reason,
            advice,
            source,
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn port_in_use_error_names_port_address_and_flag() {
        let first = bind("127.0.0.1:0".parse().unwrap(), "tests", "--address")
            .await
            .unwrap();
        let address = first.local_addr().unwrap();
        let error = bind(address, "the REST API", "--address")
            .await
            .unwrap_err()
            .to_string();
        assert!(error.contains(&address.to_string()), "{error}");
        assert!(error.contains(&address.port().to_string()), "{error}");
        assert!(error.contains("the REST API"), "{error}");
        assert!(error.contains("--address"), "{error}");
    }

    #[tokio::test]
    async fn non_local_address_error_suggests_address_flag() {
        let error = bind("192.0.2.1:0".parse().unwrap(), "tests", "--api-port")
            .await
            .unwrap_err()
            .to_string();
        assert!(error.contains("not assigned to this host"), "{error}");
        assert!(
            error.ends_with("--address"),
            "changing the port would not help: {error}"
        );
    }
}
