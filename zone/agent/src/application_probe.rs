//! Questions whether an application serves, which must not go through its proxy: who asks, such as a node of Kubernetes, has no
//! certificate of the mesh.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::str::FromStr;
use std::time::Duration;

use axum::http::{HeaderMap, StatusCode};
use bytes::Bytes;
use http::uri::PathAndQuery;
use http::{Method, Request};
use http_body_util::Empty;
use tokio::net::{TcpSocket, TcpStream};

use super::unix_http::exchange;

/// Timeout of the application's answer; whoever asks gives up before that.
const PATIENCE: Duration = Duration::from_secs(60);

/// A port and a path of an application that anybody may ask for: `8080/health`; or a port alone, `5432`, of which anybody may know whether it takes
/// connections.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ApplicationProbe {
    port: u16,
    path: Option<PathAndQuery>,
}

impl FromStr for ApplicationProbe {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let form = || format!("{text:?} is not of the form PORT/PATH, e.g. 8080/health, or PORT");
        let (port, path) = match text.split_once('/') {
            Some((port, path)) => (port, Some(format!("/{path}"))),
            None => (text, None),
        };
        let port = port.parse().ok().filter(|port| *port > 0);
        let path = path.map(|path| path.parse()).transpose();
        Ok(Self {
            port: port.ok_or_else(form)?,
            path: path.map_err(|_| form())?,
        })
    }
}

impl ApplicationProbe {
    /// Whether a request for `/8080/health`, or for `/5432`, means this.
    pub(super) fn is_asked(&self, asked: &PathAndQuery) -> bool {
        let rest = asked.as_str().strip_prefix('/');
        let rest = rest.and_then(|rest| rest.strip_prefix(&self.port.to_string()));
        rest == Some(self.path.as_ref().map_or("", PathAndQuery::as_str))
    }

    /// Asks the application, and returns the status of its answer without the body; 502 or 504: there is none. Without a path a connection is answer
    /// enough.
    pub(super) async fn ask(&self, machine: SocketAddr, headers: HeaderMap) -> StatusCode {
        let address = SocketAddr::new(machine.ip(), self.port);
        let answered = tokio::time::timeout(PATIENCE, self.answer(address, headers)).await;
        match answered {
            Ok(Ok(status)) => status,
            Ok(Err(_)) => StatusCode::BAD_GATEWAY,
            Err(_) => StatusCode::GATEWAY_TIMEOUT,
        }
    }

    async fn answer(&self, address: SocketAddr, headers: HeaderMap) -> io::Result<StatusCode> {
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
        let answer = exchange(connection, request).await?;
        Ok(answer.status())
    }
}

/// Connects from the address that the machine's rules let through to applications: what else this user opens to a port of the
/// machine comes to the proxy, which may want a certificate of the mesh.
async fn connect(mut address: SocketAddr) -> io::Result<TcpStream> {
    // Who asks on all addresses means this machine; to the kernel it would be the address below, where few applications listen.
    match address.ip() {
        IpAddr::V4(ip) if ip.is_unspecified() => address.set_ip(Ipv4Addr::LOCALHOST.into()),
        IpAddr::V6(ip) if ip.is_unspecified() => address.set_ip(Ipv6Addr::LOCALHOST.into()),
        _ => {}
    }
    let (socket, from) = match address {
        SocketAddr::V4(_) => (
            TcpSocket::new_v4()?,
            IpAddr::from(Ipv4Addr::new(127, 0, 0, 6)),
        ),
        SocketAddr::V6(_) => {
            let from = Ipv6Addr::new(0, 0, 0, 0, 0, 0, 0, 6);
            (TcpSocket::new_v6()?, from.into())
        }
    };
    match socket.bind(SocketAddr::new(from, 0)) {
        // Without such rules a machine has no such address of IPv6.
        Err(error) if error.kind() != io::ErrorKind::AddrNotAvailable => return Err(error),
        _ => {}
    }
    socket.connect(address).await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn an_application_is_asked_from_where_no_rule_leads_to_the_proxy() {
        let application = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = application.local_addr().unwrap();
        let any = SocketAddr::new(Ipv4Addr::UNSPECIFIED.into(), address.port());
        for address in [address, any] {
            let (connected, accepted) = tokio::join!(connect(address), async {
                let accepted = application.accept();
                tokio::time::timeout(PATIENCE, accepted).await.unwrap()
            });
            connected.unwrap();
            assert_eq!(accepted.unwrap().1.ip().to_string(), "127.0.0.6");
        }
    }

    #[test]
    fn only_what_was_allowed_is_asked_for() {
        let probe: ApplicationProbe = "8080/health?deep=1".parse().unwrap();
        let is_asked = |path: &str| probe.is_asked(&path.parse().unwrap());
        assert!(is_asked("/8080/health?deep=1"));
        for other in [
            "/8080/health",
            "/8080/",
            "/80/80/health?deep=1",
            "/808/health?deep=1",
            "/8081/health?deep=1",
        ] {
            assert!(!is_asked(other), "{other}");
        }
        for wrong in ["health", "0", "0/health", "/health", "x/health", "8080/a b"] {
            assert!(wrong.parse::<ApplicationProbe>().is_err(), "{wrong}");
        }
    }

    #[tokio::test]
    async fn a_port_alone_says_whether_somebody_listens() {
        // The port is ours before anybody listens there: one that is given back may be another test's at once.
        let application = TcpSocket::new_v4().unwrap();
        application.bind((Ipv4Addr::LOCALHOST, 0).into()).unwrap();
        let machine = application.local_addr().unwrap();
        let port = machine.port();
        let probe: ApplicationProbe = port.to_string().parse().unwrap();
        assert!(probe.is_asked(&format!("/{port}").parse().unwrap()));
        assert!(!probe.is_asked(&format!("/{port}/").parse().unwrap()));
        let answer = probe.ask(machine, HeaderMap::new()).await;
        assert_eq!(answer, StatusCode::BAD_GATEWAY);
        let _listener = application.listen(1).unwrap();
        assert_eq!(probe.ask(machine, HeaderMap::new()).await, StatusCode::OK);
    }
}
