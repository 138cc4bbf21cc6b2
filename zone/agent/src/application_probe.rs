//! Forwards health probes to the application, bypassing the sidecar. Probers such as the kubelet
//! have no mesh certificate.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::str::FromStr;
use std::time::Duration;

use axum::http::{HeaderMap, StatusCode};
use bytes::Bytes;
use http::uri::PathAndQuery;
use http::{Method, Request};
use http_body_util::{BodyExt as _, Empty};
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use tokio::net::{TcpSocket, TcpStream};

/// Timeout for the application's response. Probers normally time out sooner.
const PROBE_TIMEOUT: Duration = Duration::from_secs(60);

/// An application endpoint that can be probed without authentication: an HTTP check (`8080/health`)
/// or a TCP check (`5432`).
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ApplicationProbe {
    port: u16,
    path: Option<PathAndQuery>,
}

impl FromStr for ApplicationProbe {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let invalid =
            || format!("invalid probe {text:?}: expected PORT or PORT/PATH, e.g. 8080/health");
        let (port, path) = match text.split_once('/') {
            Some((port, path)) => (port, Some(format!("/{path}"))),
            None => (text, None),
        };
        let port = port.parse().ok().filter(|port| *port > 0);
        let path = path.map(|path| path.parse()).transpose();
        Ok(Self {
            port: port.ok_or_else(invalid)?,
            path: path.map_err(|_| invalid())?,
        })
    }
}

impl ApplicationProbe {
    /// Returns whether a request path such as `/8080/health` or `/5432` selects this probe.
    pub(super) fn matches(&self, requested: &PathAndQuery) -> bool {
        let rest = requested.as_str().strip_prefix('/');
        let rest = rest.and_then(|rest| rest.strip_prefix(&self.port.to_string()));
        rest == Some(self.path.as_ref().map_or("", PathAndQuery::as_str))
    }

    /// Probes the application and returns its status code, or 502 or 504 if it does not respond. A
    /// TCP check only connects.
    pub(super) async fn run(&self, host: SocketAddr, headers: HeaderMap) -> StatusCode {
        let address = SocketAddr::new(host.ip(), self.port);
        let result = tokio::time::timeout(PROBE_TIMEOUT, self.send(address, headers)).await;
        match result {
            Ok(Ok(status)) => status,
            Ok(Err(_)) => StatusCode::BAD_GATEWAY,
            Err(_) => StatusCode::GATEWAY_TIMEOUT,
        }
    }

    async fn send(&self, address: SocketAddr, headers: HeaderMap) -> io::Result<StatusCode> {
        let connection = connect(address).await?;
        let Some(path) = &self.path else {
            return Ok(StatusCode::OK);
        };
        let mut request = Request::builder()
            .method(Method::GET)
            .uri(path.as_str())
            .body(Empty::<Bytes>::new())
            .map_err(io::Error::other)?;
        *request.headers_mut() = headers;
        // Uses hyper, because reqwest cannot send on this connection, and it rewrites the path.
        let handshake = http1::handshake(TokioIo::new(connection)).await;
        let (mut sender, connection) = handshake.map_err(io::Error::other)?;
        let status = async move {
            let response = sender.send_request(request).await?;
            let status = response.status();
            response.into_body().collect().await.map(|_| status)
        };
        // The connection ends when `status` completes and drops the sender.
        let (status, _) = tokio::join!(status, connection);
        status.map_err(io::Error::other)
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

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn probe_connects_from_exempt_source_address() {
        let application = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = application.local_addr().unwrap();
        let any = SocketAddr::new(Ipv4Addr::UNSPECIFIED.into(), address.port());
        for address in [address, any] {
            let (connected, accepted) = tokio::join!(connect(address), async {
                let accepted = application.accept();
                tokio::time::timeout(PROBE_TIMEOUT, accepted).await.unwrap()
            });
            connected.unwrap();
            assert_eq!(accepted.unwrap().1.ip().to_string(), "127.0.0.6");
        }
    }

    #[test]
    fn only_configured_path_matches() {
        let probe: ApplicationProbe = "8080/health?deep=1".parse().unwrap();
        let matches = |path: &str| probe.matches(&path.parse().unwrap());
        assert!(matches("/8080/health?deep=1"));
        for other in [
            "/8080/health",
            "/8080/",
            "/80/80/health?deep=1",
            "/808/health?deep=1",
            "/8081/health?deep=1",
        ] {
            assert!(!matches(other), "{other}");
        }
        for invalid in ["health", "0", "0/health", "/health", "x/health", "8080/a b"] {
            assert!(invalid.parse::<ApplicationProbe>().is_err(), "{invalid}");
        }
    }

    #[tokio::test]
    async fn tcp_probe_reports_whether_port_is_listening() {
        // Bind now and listen later, because another test could take a released port.
        let application = TcpSocket::new_v4().unwrap();
        application.bind((Ipv4Addr::LOCALHOST, 0).into()).unwrap();
        let host = application.local_addr().unwrap();
        let port = host.port();
        let probe: ApplicationProbe = port.to_string().parse().unwrap();
        assert!(probe.matches(&format!("/{port}").parse().unwrap()));
        assert!(!probe.matches(&format!("/{port}/").parse().unwrap()));
        let status = probe.run(host, HeaderMap::new()).await;
        assert_eq!(status, StatusCode::BAD_GATEWAY);
        let _listener = application.listen(1).unwrap();
        assert_eq!(probe.run(host, HeaderMap::new()).await, StatusCode::OK);
    }
}
