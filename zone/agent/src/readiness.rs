//! A port that says whether the proxy serves, for balancers and clusters: Envoy's own word for it is in a socket file.

use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use axum::Router;
use axum::extract::{Request, State};
use axum::http::{Method, StatusCode};
use axum::routing::get;
use tokio::net::TcpListener;
use tokio::sync::Semaphore;
use tokio::time::Instant;
use tokio_util::sync::{CancellationToken, DropGuard};
use torii_runtime::{ServeOptions, serve_plain};

use super::{Admin, ApplicationProbe, DataplaneError, SharedDnsTable};

const FLAG: &str = "--readiness-address";
/// Questions to Envoy at a time. Anybody may ask here, and Envoy answers on the thread that takes its configuration.
const AT_A_TIME: usize = 4;
/// Longest wait for names while Envoy serves already. Applications that start after it ask for them at once, and a zone of
/// Kuma's may have none.
const NAMES: Duration = Duration::from_secs(10);

/// Reads `IP:PORT`. An IPv6 address may do without brackets: whoever puts it together from a variable has none.
///
/// # Errors
/// A sentence that shows the form.
pub(crate) fn readiness_address(text: &str) -> Result<SocketAddr, String> {
    let read = || {
        let (ip, port) = text.rsplit_once(':')?;
        let ip = ip.trim_start_matches('[').trim_end_matches(']');
        Some(SocketAddr::new(ip.parse().ok()?, port.parse().ok()?))
    };
    read().ok_or_else(|| "it must be IP:PORT, e.g. 10.0.0.7:9902".to_owned())
}

/// `/ready`: Envoy has everything that it was to begin with, names are answered, and it does not take leave. `/healthy`: it answers at all. Open
/// until this is dropped.
#[derive(Debug)]
pub(crate) struct ReadinessPort {
    /// Address that it listens on.
    pub(crate) address: SocketAddr,
    _open: DropGuard,
}

impl ReadinessPort {
    /// Opens the port.
    ///
    /// # Errors
    /// When somebody else has it.
    pub(crate) async fn open(
        address: SocketAddr,
        admin: Admin,
        names: Option<SharedDnsTable>,
        probes: Vec<ApplicationProbe>,
    ) -> Result<Self, DataplaneError> {
        let wrong = |error: std::io::Error| DataplaneError::Flag {
            flag: FLAG,
            reason: format!("cannot listen on {address}: {error}"),
        };
        let listener = TcpListener::bind(address).await.map_err(wrong)?;
        let address = listener.local_addr().map_err(wrong)?;
        let router = Router::new()
            .route("/ready", get(ready))
            .route("/healthy", get(healthy))
            .with_state(Asked {
                admin,
                names,
                serves: Arc::default(),
                places: Arc::new(Semaphore::new(AT_A_TIME)),
            })
            .fallback(move |request: Request| application(address, probes, request));
        let stop = CancellationToken::new();
        let options = ServeOptions::for_anybody("readiness");
        let served = serve_plain(listener, router, stop.clone(), options);
        tokio::spawn(async move {
            if let Err(error) = served.await {
                tracing::error!(%error, "nobody can ask any more whether the proxy serves");
            }
        });
        Ok(Self {
            address,
            _open: stop.drop_guard(),
        })
    }
}

/// Envoy, for those who ask about it.
#[derive(Clone)]
struct Asked {
    admin: Admin,
    /// Names that applications may ask for, if they ask here.
    names: Option<SharedDnsTable>,
    /// Since when Envoy serves.
    serves: Arc<OnceLock<Instant>>,
    places: Arc<Semaphore>,
}

async fn ready(State(asked): State<Asked>) -> (StatusCode, &'static str) {
    // It is never closed.
    let _place = asked.places.acquire().await;
    let serves = asked.admin.get("/ready").await.is_ok();
    said(serves && asked.has_names())
}

impl Asked {
    /// Whether there are names, or nobody waits for them any more.
    fn has_names(&self) -> bool {
        let since = self.serves.get_or_init(Instant::now);
        let names = self.names.as_ref();
        names.is_none_or(|names| names.borrow().is_some()) || since.elapsed() > NAMES
    }
}

/// Asks an application of the machine, if that is allowed.
async fn application(
    machine: SocketAddr,
    probes: Vec<ApplicationProbe>,
    request: Request,
) -> StatusCode {
    let (head, _) = request.into_parts();
    let asked = head
        .uri
        .path_and_query()
        .filter(|_| head.method == Method::GET);
    let probe = probes
        .iter()
        .find(|probe| asked.is_some_and(|asked| probe.is_asked(asked)));
    match probe {
        Some(probe) => probe.ask(machine, head.headers).await,
        None => StatusCode::NOT_FOUND,
    }
}

async fn healthy(State(asked): State<Asked>) -> (StatusCode, &'static str) {
    let _place = asked.places.acquire().await;
    said(asked.admin.answers().await)
}

/// Envoy's other words stay with it.
fn said(yes: bool) -> (StatusCode, &'static str) {
    if yes {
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

    use super::*;

    /// An admin interface that says this to everybody.
    fn envoy(socket: &Path, status: &'static str) -> tokio::task::JoinHandle<()> {
        let listener = UnixListener::bind(socket).unwrap();
        tokio::spawn(async move {
            while let Ok((mut stream, _)) = listener.accept().await {
                let mut asked = [0; 1024];
                let _ = stream.read(&mut asked).await.unwrap();
                let answer = format!("HTTP/1.1 {status}\r\ncontent-length: 0\r\n\r\n");
                stream.write_all(answer.as_bytes()).await.unwrap();
                // Who was answered closes the connection.
                let _ = stream.read(&mut asked).await;
            }
        })
    }

    async fn status(address: SocketAddr, path: &str) -> String {
        let mut stream = TcpStream::connect(address).await.unwrap();
        let request = format!("GET {path} HTTP/1.1\r\nhost: x\r\nconnection: close\r\n\r\n");
        stream.write_all(request.as_bytes()).await.unwrap();
        let mut answer = String::new();
        stream.read_to_string(&mut answer).await.unwrap();
        answer[9..12].to_owned()
    }

    #[test]
    fn addresses_of_both_sorts_are_read() {
        for (text, address) in [
            ("10.0.0.7:9902", "10.0.0.7:9902"),
            ("fd00::7:9902", "[fd00::7]:9902"),
            ("[fd00::7]:9902", "[fd00::7]:9902"),
        ] {
            assert_eq!(readiness_address(text), Ok(address.parse().unwrap()));
        }
        assert!(readiness_address("9902").is_err());
    }

    #[tokio::test]
    async fn the_port_says_what_envoy_says_until_it_is_dropped() {
        let folder = tempfile::tempdir().unwrap();
        let socket = folder.path().join("admin.sock");
        let any = "127.0.0.1:0".parse().unwrap();
        let application = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let its_port = application.local_addr().unwrap().port();
        let said = Router::new().route("/health", get(|| async { StatusCode::IM_A_TEAPOT }));
        tokio::spawn(async move { axum::serve(application, said).await });
        let probes = vec![format!("{its_port}/health").parse().unwrap()];
        let (known, names) = watch::channel(None);
        let port = ReadinessPort::open(any, Admin::at(&socket), Some(names), probes)
            .await
            .unwrap();
        let health = format!("/{its_port}/health");
        assert_eq!(status(port.address, &health).await, "418", "its own word");
        let other = format!("/{its_port}/secret");
        assert_eq!(status(port.address, &other).await, "404");
        assert_eq!(status(port.address, "/ready").await, "503", "no Envoy yet");
        let live = envoy(&socket, "200 OK");
        assert_eq!(status(port.address, "/ready").await, "503", "no names yet");
        known.send_replace(Some(Arc::default()));
        assert_eq!(status(port.address, "/ready").await, "200");
        assert_eq!(status(port.address, "/healthy").await, "200");
        assert_eq!(
            status(port.address, "/stats").await,
            "404",
            "nothing else is told"
        );
        live.abort();
        std::fs::remove_file(&socket).unwrap();
        let leaving = envoy(&socket, "503 Service Unavailable");
        assert_eq!(status(port.address, "/ready").await, "503");
        assert_eq!(status(port.address, "/healthy").await, "200", "it lives");
        leaving.abort();
        std::fs::remove_file(&socket).unwrap();
        assert_eq!(status(port.address, "/healthy").await, "503");
        let address = port.address;
        let taken = ReadinessPort::open(address, Admin::at(&socket), None, Vec::new()).await;
        assert!(taken.unwrap_err().to_string().contains(FLAG));
        drop(port);
        while TcpStream::connect(address).await.is_ok() {
            tokio::task::yield_now().await;
        }
    }
}
