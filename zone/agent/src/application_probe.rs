//! Forwards health probes to the application, bypassing the sidecar. Probers such as the kubelet
//! have no mesh certificate.
//!
//! Each check has the result that it would have if the kubelet ran it directly. There is no
//! timeout, because a check is canceled when the prober closes its connection.

mod grpc;
mod http_get;
#[cfg(test)]
mod tests;

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::str::FromStr;

use axum::http::{HeaderMap, StatusCode};
use http::uri::PathAndQuery;
use percent_encoding::percent_decode_str;
use tokio::net::{TcpSocket, TcpStream};

use http_get::HttpTarget;

/// An application endpoint that can be probed without authentication: `8080/health`,
/// `https/8443/health`, `grpc/9000/SERVICE`, or `5432` for a TCP check.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ApplicationProbe {
    /// The request that selects this probe: its text after a slash.
    selector: PathAndQuery,
    port: u16,
    check: Check,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Check {
    Tcp,
    Http { is_tls: bool, path: PathAndQuery },
    Grpc { service: String },
}

impl FromStr for ApplicationProbe {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let parse = || {
            let (protocol, rest) = match text.split_once('/') {
                Some((protocol @ ("https" | "grpc"), rest)) => (protocol, rest),
                _ => ("", text),
            };
            let (port, path) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
            let check = match (protocol, path) {
                ("", "") => Check::Tcp,
                ("grpc", _) => {
                    let service = percent_decode_str(path.get(1..).unwrap_or_default());
                    let service = service.decode_utf8().ok()?.into_owned();
                    Check::Grpc { service }
                }
                (_, "") => return None,
                _ => Check::Http {
                    is_tls: protocol == "https",
                    path: path.parse().ok()?,
                },
            };
            Some(Self {
                selector: format!("/{text}").parse().ok()?,
                port: port.parse().ok().filter(|port| *port > 0)?,
                check,
            })
        };
        parse().ok_or_else(|| {
            format!(
                "invalid probe {text:?}: expected PORT, PORT/PATH, https/PORT/PATH or grpc/PORT/SERVICE with a percent-encoded path, e.g. 8080/health"
            )
        })
    }
}

impl ApplicationProbe {
    /// Returns whether a request path such as `/8080/health` or `/5432` selects this probe.
    pub(super) fn matches(&self, requested: &PathAndQuery) -> bool {
        *requested == self.selector
    }

    /// Probes the application and returns its HTTP status code. Returns 200 if a TCP or gRPC check
    /// passes, 503 if a gRPC service is not serving, and 502 if the application does not respond.
    ///
    /// `host` is the address of the readiness port, and `headers` are those of the prober.
    pub(super) async fn run(&self, host: SocketAddr, mut headers: HeaderMap) -> StatusCode {
        let address = SocketAddr::new(host.ip(), self.port);
        let result = match &self.check {
            Check::Tcp => connect(address).await.map(|_| StatusCode::OK),
            Check::Grpc { service } => grpc::check_health(address, service).await,
            Check::Http { is_tls, path } => {
                // Keep a Host header that the probe sets, but not the one that names this port.
                let own_port = format!(":{}", host.port());
                let authority = headers.get(http::header::HOST);
                if authority.is_some_and(|value| value.as_bytes().ends_with(own_port.as_bytes())) {
                    headers.remove(http::header::HOST);
                }
                let target = HttpTarget {
                    is_tls: *is_tls,
                    address,
                    path: path.clone(),
                };
                target.get(headers).await
            }
        };
        result.unwrap_or(StatusCode::BAD_GATEWAY)
    }
}

/// Connects from the source address that the transparent proxy rules exempt. Other local
/// connections from this user are redirected to the sidecar, which may require mTLS.
pub(crate) async fn connect(mut address: SocketAddr) -> io::Result<TcpStream> {
    // A wildcard address means this host. The kernel would resolve it to the source address below,
    // where few applications listen.
    match address.ip() {
        IpAddr::V4(ip) if ip.is_unspecified() => address.set_ip(Ipv4Addr::LOCALHOST.into()),
        IpAddr::V6(ip) if ip.is_unspecified() => address.set_ip(Ipv6Addr::LOCALHOST.into()),
        _ => {}
    }
    let (socket, source) = match address {
        SocketAddr::V4(_) => (
            TcpSocket::new_v4()?,
            IpAddr::from(Ipv4Addr::new(127, 0, 0, 6)),
        ),
        SocketAddr::V6(_) => {
            let source = Ipv6Addr::new(0, 0, 0, 0, 0, 0, 0, 6);
            (TcpSocket::new_v6()?, source.into())
        }
    };
    match socket.bind(SocketAddr::new(source, 0)) {
        // This IPv6 address exists only when the transparent proxy is installed.
        Err(error) if error.kind() != io::ErrorKind::AddrNotAvailable => return Err(error),
        _ => {}
    }
    socket.connect(address).await
}
