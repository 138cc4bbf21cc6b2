//! HTTP health endpoints for load balancers and Kubernetes, which cannot reach Envoy's own `/ready`
//! on its Unix socket.

use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use axum::Router;
use axum::extract::{Request, State};
use axum::http::{Method, StatusCode, Uri};
use axum::routing::get;
use tokio::net::{TcpListener, TcpSocket};
use tokio::sync::Semaphore;
use tokio::time::Instant;
use tokio_util::sync::{CancellationToken, DropGuard};
use torii_runtime::{ServeOptions, serve_plain};

use super::zone_drain::ClosingConnections;
use super::{ApplicationProbe, DataplaneError, EnvoyAdmin, SharedDnsTable};

const FLAG: &str = "--readiness-address";
/// Maximum concurrent requests to Envoy. This port is unauthenticated, and Envoy serves admin
/// requests on the thread that applies configuration.
const MAX_CONCURRENT_CHECKS: usize = 4;
/// Maximum time to wait for the DNS table once Envoy is ready. Applications resolve hostnames as
/// soon as they start, but a Kuma zone may never send a table.
const DNS_TABLE_TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum time for which `/ready?wait` holds a request, and the interval of its checks.
const MAX_WAIT: Duration = Duration::from_secs(20);
const WAIT_INTERVAL: Duration = Duration::from_millis(200);
/// Maximum lifetime of a connection. A forwarded lifecycle hook can take minutes.
const CONNECTION_LIFETIME: Duration = Duration::from_secs(3600);

/// Parses `IP:PORT`. Brackets around an IPv6 address are optional, because addresses built from a
/// variable have none.
///
/// # Errors
/// Returns a message with the expected format.
pub(crate) fn parse_readiness_address(text: &str) -> Result<SocketAddr, String> {
    let parse = || {
        let (ip, port) = text.rsplit_once(':')?;
        let ip = ip.trim_start_matches('[').trim_end_matches(']');
        Some(SocketAddr::new(ip.parse().ok()?, port.parse().ok()?))
    };
    parse().ok_or_else(|| "expected IP:PORT, e.g. 10.0.0.7:9902".to_owned())
}

/// The readiness server, which runs until it is dropped.
///
/// `/ready` succeeds when Envoy has its initial configuration and the mTLS certificate that it
/// needs, the DNS table is loaded and the proxy is not draining. `/ready?wait` waits for that.
/// `/healthy` succeeds when Envoy responds at all.
#[derive(Debug)]
pub(crate) struct ReadinessPort {
    /// The bound address.
    pub(crate) address: SocketAddr,
    _shutdown: DropGuard,
}

impl ReadinessPort {
    /// Binds the port so that a successor can share it during a reload. Only a successor
    /// (`is_shared`) can bind a port that is in use.
    ///
    /// # Errors
    /// Fails if the address is not local or the port is in use.
    pub(crate) fn bind(address: SocketAddr, is_shared: bool) -> std::io::Result<TcpListener> {
        let socket = match address {
            SocketAddr::V4(_) => TcpSocket::new_v4(),
            SocketAddr::V6(_) => TcpSocket::new_v6(),
        }?;
        socket.set_reuseaddr(true)?;
        socket.set_reuseport(is_shared)?;
        socket.bind(address)?;
        socket.set_reuseport(true)?;
        socket.listen(1024)
    }

    /// Starts the server on the result of [`bind`](Self::bind).
    ///
    /// # Errors
    /// Fails if the address could not be bound.
    pub(crate) fn open(
        address: SocketAddr,
        listener: std::io::Result<TcpListener>,
        check: ReadinessCheck,
        probes: Vec<ApplicationProbe>,
    ) -> Result<Self, DataplaneError> {
        let bind_error = |error: std::io::Error| DataplaneError::Flag {
            flag: FLAG,
            reason: format!("failed to listen on {address}: {error}"),
        };
        let listener = listener.map_err(bind_error)?;
        let address = listener.local_addr().map_err(bind_error)?;
        let router = Router::new()
            .route("/ready", get(ready))
            .route("/healthy", get(healthy))
            .with_state(check)
            .fallback(move |request: Request| probe_application(address, probes, request));
        let stop = CancellationToken::new();
        let options = ServeOptions {
            authn_timeout: CONNECTION_LIFETIME,
            ..ServeOptions::for_unauthenticated("readiness")
        };
        let server = serve_plain(listener, router, stop.clone(), options);
        tokio::spawn(async move {
            if let Err(error) = server.await {
                tracing::error!(%error, "readiness server failed");
            }
        });
        Ok(Self {
            address,
            _shutdown: stop.drop_guard(),
        })
    }
}

/// Decides whether the proxy is ready. Clones share the same state.
#[derive(Clone, Debug)]
pub(crate) struct ReadinessCheck {
    admin: EnvoyAdmin,
    mesh: Arc<str>,
    /// The DNS table, if the DNS proxy is enabled.
    dns_table: Option<SharedDnsTable>,
    /// When Envoy first became ready.
    ready_since: Arc<OnceLock<Instant>>,
    permits: Arc<Semaphore>,
    /// The proxies of a drained zone stay ready, or Kubernetes would stop sending requests to them.
    pub(crate) closing: ClosingConnections,
}

async fn ready(State(state): State<ReadinessCheck>, uri: Uri) -> (StatusCode, &'static str) {
    check_response(match uri.query() {
        Some("wait") => tokio::time::timeout(MAX_WAIT, state.wait()).await.is_ok(),
        _ => state.is_ready().await,
    })
}

impl ReadinessCheck {
    /// `mesh` is empty for a zone ingress or egress.
    pub(crate) fn new(admin: EnvoyAdmin, mesh: &str, dns_table: Option<SharedDnsTable>) -> Self {
        Self {
            admin,
            mesh: mesh.into(),
            dns_table,
            ready_since: Arc::default(),
            permits: Arc::new(Semaphore::new(MAX_CONCURRENT_CHECKS)),
            closing: ClosingConnections::default(),
        }
    }

    /// Waits until the proxy is ready.
    pub(crate) async fn wait(&self) {
        while !self.is_ready().await {
            // Envoy has no readiness notification, so poll.
            tokio::time::sleep(WAIT_INTERVAL).await;
        }
    }

    /// Returns whether the proxy is ready now.
    pub(crate) async fn is_ready(&self) -> bool {
        // The semaphore is never closed.
        let _permit = self.permits.acquire().await;
        let was_closing = self.closing.is_set();
        let passes = self.admin.passes_health_check().await;
        passes.is_some_and(|passes| passes || was_closing || self.closing.is_set())
            && self.is_dns_ready()
            && (self.mesh.is_empty()
                || matches!(self.admin.lacks_certificate(&self.mesh).await, Ok(false)))
    }

    /// Returns whether the DNS table is loaded, not needed, or overdue.
    fn is_dns_ready(&self) -> bool {
        let since = self.ready_since.get_or_init(Instant::now);
        let dns_table = self.dns_table.as_ref();
        dns_table.is_none_or(|dns_table| dns_table.borrow().is_some())
            || since.elapsed() > DNS_TABLE_TIMEOUT
    }
}

/// Runs the application probe that matches the request, if any.
async fn probe_application(
    host: SocketAddr,
    probes: Vec<ApplicationProbe>,
    request: Request,
) -> StatusCode {
    let (head, _) = request.into_parts();
    let path = if head.method == Method::GET {
        head.uri.path_and_query()
    } else {
        None
    };
    let probe = probes
        .iter()
        .find(|probe| path.is_some_and(|path| probe.matches(path)));
    match probe {
        Some(probe) => probe.run(host, head.headers).await,
        None => StatusCode::NOT_FOUND,
    }
}

async fn healthy(State(state): State<ReadinessCheck>) -> (StatusCode, &'static str) {
    let _permit = state.permits.acquire().await;
    check_response(state.admin.is_alive().await)
}

/// Returns a fixed response, so that Envoy's own response is not exposed.
fn check_response(passed: bool) -> (StatusCode, &'static str) {
    if passed {
        (StatusCode::OK, "yes\n")
    } else {
        (StatusCode::SERVICE_UNAVAILABLE, "no\n")
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::{TcpStream, UnixListener};
    use tokio::sync::watch;
    use torii_testing::Client;

    use super::*;

    /// Starts a fake admin API that always returns `status`.
    fn envoy(socket: &Path, status: &'static str) -> tokio::task::JoinHandle<()> {
        let listener = UnixListener::bind(socket).unwrap();
        tokio::spawn(async move {
            while let Ok((mut stream, _)) = listener.accept().await {
                let mut buffer = [0; 1024];
                let _ = stream.read(&mut buffer).await.unwrap();
                let response = format!("HTTP/1.1 {status}\r\ncontent-length: 0\r\n\r\n");
                stream.write_all(response.as_bytes()).await.unwrap();
                // Wait for the client to close the connection.
                let _ = stream.read(&mut buffer).await;
            }
        })
    }

    async fn status(address: SocketAddr, path: &str) -> u16 {
        let mut client = Client::connect(address).await.unwrap();
        client.get("x", path).await.unwrap().status
    }

    #[test]
    fn parses_ipv4_and_ipv6_addresses() {
        for (text, address) in [
            ("10.0.0.7:9902", "10.0.0.7:9902"),
            ("fd00::7:9902", "[fd00::7]:9902"),
            ("[fd00::7]:9902", "[fd00::7]:9902"),
        ] {
            assert_eq!(parse_readiness_address(text), Ok(address.parse().unwrap()));
        }
        assert!(parse_readiness_address("9902").is_err());
    }

    #[tokio::test]
    async fn endpoints_reflect_envoy_state_until_dropped() {
        let dir = tempfile::tempdir().unwrap();
        let socket = dir.path().join("admin.sock");
        let any = "127.0.0.1:0".parse().unwrap();
        let application = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let app_port = application.local_addr().unwrap().port();
        let router = Router::new().route("/health", get(|| async { StatusCode::IM_A_TEAPOT }));
        tokio::spawn(async move { axum::serve(application, router).await });
        let probes = vec![format!("{app_port}/health").parse().unwrap()];
        let (table_tx, dns_table) = watch::channel(None);
        let check = ReadinessCheck::new(EnvoyAdmin::new(&socket), "m", Some(dns_table));
        let listener = ReadinessPort::bind(any, false);
        let port = ReadinessPort::open(any, listener, check.clone(), probes).unwrap();
        let health = format!("/{app_port}/health");
        assert_eq!(
            status(port.address, &health).await,
            418,
            "the application's status"
        );
        let other = format!("/{app_port}/secret");
        assert_eq!(status(port.address, &other).await, 404);
        assert_eq!(status(port.address, "/ready").await, 503, "no Envoy yet");
        let waiting = tokio::spawn(status(port.address, "/ready?wait"));
        let live = envoy(&socket, "200 OK");
        assert_eq!(
            status(port.address, "/ready").await,
            503,
            "no DNS table yet"
        );
        table_tx.send_replace(Some(Arc::default()));
        assert_eq!(status(port.address, "/ready").await, 200);
        assert_eq!(waiting.await.unwrap(), 200);
        assert_eq!(status(port.address, "/healthy").await, 200);
        assert_eq!(
            status(port.address, "/stats").await,
            404,
            "other admin endpoints are not exposed"
        );
        live.abort();
        std::fs::remove_file(&socket).unwrap();
        let draining = envoy(&socket, "503 Service Unavailable");
        assert_eq!(status(port.address, "/ready").await, 503);
        assert_eq!(
            status(port.address, "/healthy").await,
            200,
            "a draining Envoy is alive"
        );
        draining.abort();
        std::fs::remove_file(&socket).unwrap();
        assert_eq!(status(port.address, "/healthy").await, 503);
        let address = port.address;
        drop(ReadinessPort::bind(address, true).expect("a successor shares the port"));
        let listener = ReadinessPort::bind(address, false);
        let second = ReadinessPort::open(address, listener, check, Vec::new());
        assert!(second.unwrap_err().to_string().contains(FLAG));
        drop(port);
        while TcpStream::connect(address).await.is_ok() {
            tokio::task::yield_now().await;
        }
    }
}
