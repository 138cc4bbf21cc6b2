//! Client for the Envoy admin API on a Unix socket.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};
use std::time::Duration;

use http::{HeaderMap, Method};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde::Deserialize;
use torii_ir::SecretName;

use super::drain::DownstreamLoad;
use super::unix_http::{send_limited_request, send_request};

/// Timeout for a page that an operator requested. Envoy takes seconds to dump thousands of routes.
const PAGE_TIMEOUT: Duration = Duration::from_secs(10);

/// A client for one Envoy's admin API.
#[derive(Clone, Debug)]
pub struct EnvoyAdmin {
    socket: PathBuf,
}

impl EnvoyAdmin {
    /// Creates a client for the given socket path.
    pub fn new(socket: &Path) -> Self {
        Self {
            socket: socket.to_owned(),
        }
    }

    /// Sets whether Envoy's health check passes. While it does not, `/ready` fails and Envoy closes
    /// connections after each response.
    ///
    /// # Errors
    /// Fails if the admin request fails.
    pub(crate) async fn set_health_check(&self, passes: bool) -> io::Result<()> {
        let path = if passes {
            "/healthcheck/ok"
        } else {
            "/healthcheck/fail"
        };
        self.request(Method::POST, path).await.map(drop)
    }

    /// Returns whether Envoy's health check passes, or `None` if it is not initialized or does not respond.
    pub(crate) async fn passes_health_check(&self) -> Option<bool> {
        let response = send_request(&self.socket, Method::GET, "/ready", HeaderMap::new())
            .await
            .ok()?;
        let passes = response.status().is_success();
        // The body is the name of the server's state.
        (passes || response.body().starts_with(b"DRAINING")).then_some(passes)
    }

    /// Closes all listeners. Existing connections stay open.
    ///
    /// # Errors
    /// Fails if the admin request fails.
    pub(crate) async fn close_listeners(&self) -> io::Result<()> {
        self.request(Method::POST, "/drain_listeners")
            .await
            .map(drop)
    }

    /// Returns the IP addresses and ports of all listeners.
    ///
    /// # Errors
    /// Fails if the admin request fails.
    pub(crate) async fn listener_addresses(&self) -> io::Result<Vec<SocketAddr>> {
        let page: ListenersPage = serde_json::from_str(&self.get("/listeners?format=json").await?)?;
        let mut addresses = Vec::new();
        for listener in page.listener_statuses {
            addresses.extend(listener.local_address.socket());
            let others = listener.additional_local_addresses.iter();
            addresses.extend(others.filter_map(Address::socket));
        }
        Ok(addresses)
    }

    /// Overrides values of Envoy's runtime. An empty value removes an override.
    ///
    /// # Errors
    /// Fails if the admin request fails.
    pub(crate) async fn set_runtime(&self, values: &[(String, &str)]) -> io::Result<()> {
        let mut query = Vec::new();
        for (key, value) in values {
            query.push(format!(
                "{}={value}",
                utf8_percent_encode(key, NON_ALPHANUMERIC)
            ));
        }
        let path = format!("/runtime_modify?{}", query.join("&"));
        self.request(Method::POST, &path).await.map(drop)
    }

    /// Makes Envoy open its log files again, after they were renamed.
    ///
    /// # Errors
    /// Fails if the admin request fails.
    pub(crate) async fn reopen_logs(&self) -> io::Result<()> {
        self.request(Method::POST, "/reopen_logs").await.map(drop)
    }

    /// Returns Envoy's current request and connection counts.
    ///
    /// # Errors
    /// Fails if the admin request fails.
    pub(crate) async fn downstream_load(&self) -> io::Result<DownstreamLoad> {
        let path = "/stats?usedonly&filter=downstream_((rq|cx)_(active|total)|sess_rx_datagrams)$";
        Ok(DownstreamLoad::parse(&self.get(path).await?))
    }

    /// Returns whether a listener still waits for its routes, filters or secrets.
    ///
    /// # Errors
    /// Fails if the admin request fails.
    pub(crate) async fn has_warming_listeners(&self) -> io::Result<bool> {
        let statistics = self.get("/stats?filter=total_listeners_warming$").await?;
        Ok(statistics.lines().any(|line| !line.ends_with(": 0")))
    }

    /// Returns the number of HTTP requests and WebSockets that are open.
    ///
    /// # Errors
    /// Fails if the admin request fails.
    pub(crate) async fn open_requests(&self) -> io::Result<u64> {
        let statistics = self
            .get("/stats?type=Gauges&filter=downstream_rq_active$")
            .await?;
        Ok(DownstreamLoad::parse(&statistics).active)
    }

    /// Returns the memory that Envoy has reserved.
    ///
    /// # Errors
    /// Fails if the admin request fails.
    pub(crate) async fn heap_bytes(&self) -> io::Result<u64> {
        let memory: serde_json::Value = serde_json::from_str(&self.get("/memory").await?)?;
        memory["heap_size"]
            .as_str()
            .unwrap_or("0")
            .parse()
            .map_err(io::Error::other)
    }

    /// Returns whether the overload manager refuses requests, which it does near `max_heap_bytes`.
    ///
    /// # Errors
    /// Fails if the admin request fails.
    pub(crate) async fn is_overloaded(&self, max_heap_bytes: u64) -> io::Result<bool> {
        // Envoy scans all statistics for any filter, on the thread that also loads certificates.
        if self.heap_bytes().await? < max_heap_bytes / 4 * 3 {
            return Ok(false);
        }
        let path = "/stats?type=Gauges&filter=^overload.*stop_accepting_requests.active$";
        Ok(self
            .get(path)
            .await?
            .lines()
            .any(|line| line.ends_with(": 1")))
    }

    /// Returns whether Envoy responds at all, with any status. The check is cheap.
    pub(crate) async fn is_alive(&self) -> bool {
        let response = send_request(&self.socket, Method::GET, "/ready", HeaderMap::new());
        response.await.is_ok()
    }

    /// Returns whether Envoy needs its mTLS certificate for `mesh` and does not have it. Envoy
    /// reports ready in that state, but resets every connection that uses the certificate.
    ///
    /// # Errors
    /// Fails if the admin request fails.
    pub(crate) async fn lacks_certificate(&self, mesh: &str) -> io::Result<bool> {
        let path = "/config_dump?resource=dynamic_warming_secrets&name_regex=identity_cert:.*";
        let name = format!("\"{}\"", SecretName::identity(mesh).as_str());
        Ok(self.get(path).await?.contains(&name))
    }

    /// Fetches an admin endpoint such as `/clusters`.
    ///
    /// # Errors
    /// Fails if the admin request fails.
    pub async fn get(&self, path: &str) -> io::Result<String> {
        self.request(Method::GET, path).await
    }

    /// Fetches an admin endpoint that can be large and slow.
    ///
    /// # Errors
    /// Fails if the admin request fails or the response is longer than `max_bytes`.
    pub(crate) async fn get_at_most(&self, path: &str, max_bytes: usize) -> io::Result<Vec<u8>> {
        let response = send_limited_request(
            &self.socket,
            Method::GET,
            path,
            HeaderMap::new(),
            PAGE_TIMEOUT,
            max_bytes,
        )
        .await?;
        match response.status() {
            status if status.is_success() => Ok(response.into_body().into()),
            status => {
                let text = String::from_utf8_lossy(response.body());
                Err(io::Error::other(format!("{status}: {text}")))
            }
        }
    }

    async fn request(&self, method: Method, path: &str) -> io::Result<String> {
        let response = send_request(&self.socket, method, path, HeaderMap::new()).await?;
        let text = String::from_utf8_lossy(response.body()).into_owned();
        match response.status() {
            status if status.is_success() => Ok(text),
            status => Err(io::Error::other(format!("{status}: {text}"))),
        }
    }
}

/// The relevant part of the `/listeners` JSON response.
#[derive(Debug, Deserialize)]
struct ListenersPage {
    #[serde(default)]
    listener_statuses: Vec<ListenerStatus>,
}

#[derive(Debug, Deserialize)]
struct ListenerStatus {
    local_address: Address,
    #[serde(default)]
    additional_local_addresses: Vec<Address>,
}

/// An address in a JSON response.
#[derive(Debug, Deserialize)]
pub(crate) struct Address {
    socket_address: Option<IpAndPort>,
}

#[derive(Debug, Deserialize)]
struct IpAndPort {
    address: IpAddr,
    port_value: u16,
}

impl Address {
    /// Returns `None` for a Unix socket or an internal listener.
    pub(crate) fn socket(&self) -> Option<SocketAddr> {
        let socket = self.socket_address.as_ref()?;
        Some(SocketAddr::new(socket.address, socket.port_value))
    }
}
